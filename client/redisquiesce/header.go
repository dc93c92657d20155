package redisquiesce

import (
	"encoding/binary"
	"math/rand/v2"

	"google.golang.org/protobuf/encoding/protowire"
)

// A typed value begins with a header: the marker, a fingerprint of its type and its tokens, and a number that tells it from every
// other fill. The marker and the fingerprint are its prefix. No text begins with the marker, so nobody takes the value for JSON.
//
// The high bits of the number are the time at which the load began, in milliseconds by the clock of Redis. They are random if the
// cache had no bound, which nearly always gives a time that is years away. A byte of the type's id follows, and then random bits.
//
// After the header comes a byte that says whether there is a row, and the encoded row. A value with a lineage has an envelope in between:
// the byte inEnvelope, the type's id, and the lineage with its length. It has another prefix, so SDKs without envelopes take it for a miss.
//
// Only AllowStale reads the type's id. So any other value of more than smallBytesMax has an envelope with a random id of its fill in that
// place. The first byte of that id differs from the type's byte in the header, which tells the two kinds of ids apart.
const (
	typedMarker = "\xc1Q"
	prefixBytes = len(typedMarker) + 8
	headerBytes = prefixBytes + 8
	stampShift  = 22
	tagShift    = stampShift - 8
	typeIDBytes = 8

	identityBytes = headerBytes + 1 + typeIDBytes // a reader fetches this much to recognize a fill

	rowAbsent  = 0
	rowPresent = 1
	inEnvelope = 2
)

func prefixOf(fingerprint uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(typedMarker), fingerprint))
}

// envelopePrefix returns the prefix that a value has if it has an envelope.
func envelopePrefix(prefix string) string {
	flipped := []byte(prefix)
	flipped[prefixBytes-1] ^= 1
	return string(flipped)
}

// newHeader takes 0 for a time that is unknown.
func newHeader(prefix string, loadedMs int64, typeTag byte) []byte {
	number := rand.Uint64()
	if loadedMs > 0 {
		number = uint64(loadedMs)<<stampShift | uint64(typeTag)<<tagShift | number>>(64-tagShift)
	}
	return binary.BigEndian.AppendUint64([]byte(prefix), number)
}

func hasHeader(stored []byte) bool {
	return len(stored) >= headerBytes && string(stored[:len(typedMarker)]) == typedMarker
}

// stampOf returns the time in the header of a value, or 0.
func stampOf(stored []byte) int64 {
	if !hasHeader(stored) {
		return 0
	}
	return int64(binary.BigEndian.Uint64(stored[prefixBytes:]) >> stampShift)
}

// typeTagOf returns the first byte of the type's id from a header that has a time.
func typeTagOf(stored []byte) byte {
	return byte(binary.BigEndian.Uint64(stored[prefixBytes:]) >> tagShift)
}

// newFillID takes the type's byte from the header, as hasFillID does, because that byte is random in a header without a time.
func newFillID(header []byte) []byte {
	id := binary.BigEndian.AppendUint64(nil, rand.Uint64())
	id[0] = ^typeTagOf(header)
	return id
}

// hasFillID reports whether no other fill begins with the same identityBytes. It may also be true for a value of an earlier SDK whose header
// has no time, which has 64 random bits instead.
func hasFillID(stored []byte) bool {
	id := contentsOf(stored).id
	return hasHeader(stored) && id != nil && id[0] != typeTagOf(stored)
}

// contents has the parts of a typed value after its header. Without an envelope, it has only a row.
type contents struct{ id, lineage, row []byte }

// contentsOf returns no row for a damaged value.
func contentsOf(stored []byte) contents {
	body := stored[min(headerBytes, len(stored)):]
	if len(body) <= typeIDBytes || body[0] != inEnvelope {
		return contents{row: body}
	}

	id, rest := body[1:1+typeIDBytes], body[1+typeIDBytes:]
	lineage, size := protowire.ConsumeBytes(rest)
	if size < 0 {
		return contents{id: id}
	}
	return contents{id: id, lineage: lineage, row: rest[size:]}
}

// appendEnvelope appends the contents to a header.
func (c contents) appendEnvelope(header []byte) []byte {
	value := append(header, inEnvelope)
	value = append(value, c.id...)
	value = protowire.AppendBytes(value, c.lineage)
	return append(value, c.row...)
}
