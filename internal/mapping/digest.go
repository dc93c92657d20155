package mapping

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
)

// Kinds of digested values. They distinguish a string and a hash with the same bytes.
const (
	kindJSON = "json"
	kindRaw  = "raw" // any other string
	kindHash = "hash"
)

// Digest returns the first 128 bits of the SHA-256 of the parts, each after its length. It includes the key, so that
// two rows with exchanged values are detected, and the lengths, so that moving a byte from one part to the next changes
// the digest.
func Digest(key, kind string, value []byte) [16]byte {
	return digestParts(appendPart(beginDigest(nil, key, kind), value))
}

// beginDigest appends the parts before the value. The value follows after its length.
func beginDigest(b []byte, key, kind string) []byte { return appendPart(appendPart(b, key), kind) }

func digestParts(parts []byte) [16]byte {
	sum := sha256.Sum256(parts)
	return [16]byte(sum[:16])
}

func appendPart[T string | []byte](b []byte, part T) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(len(part)))
	return append(b, part...)
}

// Sum is a digest of a set of keys: their number, and the sums of the upper and lower halves of their digests, modulo
// 2^64. It does not depend on their order, and can be merged and updated. It uses addition instead of XOR, because with
// XOR a key that is counted twice would have no effect.
type Sum struct {
	Count uint64 `json:"count"`
	Hi    uint64 `json:"hi"`
	Lo    uint64 `json:"lo"`
}

// Add adds a digest.
func (s *Sum) Add(d [16]byte) {
	s.Count++
	s.Hi += binary.BigEndian.Uint64(d[:8])
	s.Lo += binary.BigEndian.Uint64(d[8:])
}

// Sub removes a digest that was added before.
func (s *Sum) Sub(d [16]byte) {
	s.Count--
	s.Hi -= binary.BigEndian.Uint64(d[:8])
	s.Lo -= binary.BigEndian.Uint64(d[8:])
}

// Merge adds the sum of a disjoint set.
func (s *Sum) Merge(o Sum) {
	s.Count += o.Count
	s.Hi += o.Hi
	s.Lo += o.Lo
}

// DigestRow returns the digest of the expected value of one of the row's keys. ok is false if the key should be absent
// or only mark a missing row, and always in mode invalidate, where readers fill the value.
func (m *Mapping) DigestRow(key string, row *Row) (d [16]byte, ok bool, err error) {
	if m.spec.Mode == Invalidate || m.missing(row) {
		return d, false, nil
	}
	w, err := m.content(row.Key, row)
	if err != nil {
		return d, false, err
	}
	if m.spec.Encoding == Hash {
		return digestHash(key, w.Fields), present(w.Fields) > 0, nil
	}
	return m.digestString(key, w.Value), !m.standsForNothing(w.Value), nil
}

// DigestActual returns the digest of what Redis holds for a key. It equals DigestRow's if and only if the key has the bytes
// that delivery writes. The expiry is not part of it. ok is false if the key is absent or only marks a missing row, and
// always in mode invalidate.
func (m *Mapping) DigestActual(key string, actual Actual) (d [16]byte, ok bool) {
	if actual.Type == TypeNone || m.spec.Mode == Invalidate {
		return d, false
	}
	hash := m.spec.Encoding == Hash
	switch {
	case actual.Type == TypeHash && hash:
		managed := m.managed(nil, actual.Fields)
		return digestHash(key, managed), present(managed) > 0
	case actual.Type == m.spec.Encoding.Type():
		return m.digestString(key, actual.Value), !m.standsForNothing(actual.Value)
	}
	return Digest(key, actual.Type, nil), true // wrong type: never equal to an expected value
}

// standsForNothing reports whether a value is the marker of a missing row. A row with an empty text looks the same, on
// both sides.
func (m *Mapping) standsForNothing(value []byte) bool {
	switch {
	case m.spec.NegativeTTLMillis == 0:
		return false
	case m.spec.Encoding == JSON:
		return string(bytes.Trim(value, " \t\r\n")) == "null"
	}
	return len(value) == 0
}

func (m *Mapping) digestString(key string, value []byte) [16]byte {
	return digestParts(m.appendString(nil, key, value))
}

func (m *Mapping) appendString(b []byte, key string, value []byte) []byte {
	kind := choose(m.spec.Encoding == JSON, kindJSON, kindRaw)
	return appendPart(beginDigest(b, key, kind), value)
}

// digestHash returns the digest of fields, which must be sorted by name. NULL has no field in Redis, so it does not
// affect the digest.
func digestHash(key string, fields []Field) [16]byte {
	return digestParts(appendHash(nil, key, fields))
}

func appendHash(b []byte, key string, fields []Field) []byte {
	b = append(beginDigest(b, key, kindHash), make([]byte, lengthBytes)...)
	start := len(b)
	for _, f := range fields {
		if !f.Null {
			b = appendPart(appendPart(b, f.Name), f.Value)
		}
	}
	return putLength(b, start)
}

const lengthBytes = 8

// putLength fills in the length of a part that was appended in several steps.
func putLength(b []byte, start int) []byte {
	binary.BigEndian.PutUint64(b[start-lengthBytes:start], uint64(len(b)-start))
	return b
}

// managed appends those fields that the mapping writes, in the order of their names, and then the former ones.
func (m *Mapping) managed(out, fields []Field) []Field {
	for i, column := range m.byField {
		if at := findField(fields, m.spec.Columns[column].Field(), i); at >= 0 {
			out = append(out, fields[at])
		}
	}
	for _, name := range m.formerFields {
		if at := findField(fields, name, 0); at >= 0 {
			out = append(out, fields[at])
		}
	}
	return out
}

// findField finds a field by name. It first looks at hint, because a small hash that was written at once keeps its
// order.
func findField(fields []Field, name string, hint int) int {
	if hint < len(fields) && fields[hint].Name == name {
		return hint
	}
	for i := range fields {
		if fields[i].Name == name {
			return i
		}
	}
	return -1
}
