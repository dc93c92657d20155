// Package codec turns the Go values of a typed cache into bytes, and back without a loss.
//
// The usual encodings each lose something that a model of a table has: JSON and CBOR leave out fields with json:"-", gob
// turns a pointer to zero into nil, and MessagePack drops the offset of a time. So this package walks a type itself, and
// leaves the bytes to protowire. The same walk finds the types that cannot come back whole, and describes a type for its
// fingerprint.
//
// # The format
//
// A value has no names or tags, because only a reader with the same fingerprint reads it. Integers are varints, floats have
// 64 bits, and texts begin with their length. A struct is its fields in their order. A pointer, slice or map begins with 0
// if it is nil, and otherwise with its length plus 1. The entries of a map are sorted. An interface begins with the number of
// the type that it holds. Change formatVersion with the format.
//
// # Invariants
//
//   - A decoded value equals the encoded one, except for fields with the tag quiesce:"-", and the monotonic clock of a time.
//   - Equal values have equal bytes.
//   - No input makes Decode panic, or allocate more elements than it has bytes.
//
// A Codec is immutable, and has no goroutine.
package codec
