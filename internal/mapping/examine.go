package mapping

import "bytes"

// Examined is the result of comparing a key: the verdict, and the digests of the expected and the actual value. If a
// Has field is false, that side has no value.
type Examined struct {
	Verdict                Verdict
	Expected, Actual       [16]byte
	HasExpected, HasActual bool
	Why                    string // of NotComparable: the reason, without any values
}

// Examiner combines Compare, DigestRow and DigestActual for callers that need all three for many keys. It renders each
// row once and reuses its buffers. It belongs to one goroutine.
type Examiner struct {
	m       *Mapping
	value   []byte
	fields  []Field
	managed []Field
	parts   []byte

	// The last input of SHA-256 and its result. Nearly all keys have the same bytes as their rows, so this halves the hashing.
	hashed []byte
	digest [16]byte
}

// NewExaminer returns an Examiner for a mapping.
func NewExaminer(m *Mapping) *Examiner { return &Examiner{m: m} }

// Examine compares what Redis holds for one of the row's keys. An absent key that may be absent has no digest on either
// side. A nil row means that the row does not exist. The errors are those of Compare.
func (x *Examiner) Examine(key string, row *Row, actual Actual) (Examined, error) {
	m := x.m
	var out Examined
	var tuple []string
	if row != nil {
		tuple = row.Key
	}
	if m.spec.Mode == Invalidate {
		verdict, err := m.Compare(tuple, row, actual)
		return Examined{Verdict: verdict}, err
	}
	want, err := m.contentIn(x.value[:0], x.fields[:0], tuple, row)
	if err != nil {
		return out, err
	}
	x.keep(want)
	out.Verdict = m.compareContent(want, row, actual)
	if !out.Verdict.Differs() && actual.Type == TypeNone {
		return out, nil
	}
	if !m.missing(row) {
		out.Expected, out.HasExpected = x.digestContent(key, want)
	}
	if !out.Verdict.Differs() || out.Verdict.OnlyExpiry() {
		out.Actual, out.HasActual = out.Expected, out.HasExpected // another notation is no difference
		return out, nil
	}
	out.Actual, out.HasActual = x.DigestActual(key, actual)
	return out, nil
}

// DigestRow is [Mapping.DigestRow] with the examiner's buffers. ok is also false for a row that cannot be rendered.
func (x *Examiner) DigestRow(key string, row *Row) (d [16]byte, ok bool) {
	if x.m.spec.Mode == Invalidate || x.m.missing(row) {
		return d, false
	}

	want, err := x.m.contentIn(x.value[:0], x.fields[:0], row.Key, row)
	if err != nil {
		return d, false
	}
	x.keep(want)
	return x.digestContent(key, want)
}

// roomMax is the largest buffer that is kept for the next value.
const roomMax = 1 << 20

func (x *Examiner) keep(want content) {
	if x.m.spec.Encoding == JSON && !x.m.IsGroup() && cap(want.Value) <= roomMax {
		x.value = want.Value
	}
	if len(want.Fields) > 0 {
		x.fields = want.Fields
	}
	if max(cap(x.parts), cap(x.hashed)) > roomMax {
		x.parts, x.hashed = nil, nil
	}
}

func (x *Examiner) digestContent(key string, want content) (d [16]byte, ok bool) {
	if x.m.spec.Encoding == Hash {
		return x.digestFields(key, want.Fields)
	}
	return x.digestValue(key, want.Value)
}

// DigestActual is [Mapping.DigestActual] with the examiner's buffers.
func (x *Examiner) DigestActual(key string, actual Actual) (d [16]byte, ok bool) {
	switch {
	case actual.Type != x.m.spec.Encoding.Type() || x.m.spec.Mode == Invalidate:
		return x.m.DigestActual(key, actual)
	case actual.Type == TypeHash:
		x.managed = x.m.managed(x.managed[:0], actual.Fields)
		return x.digestFields(key, x.managed)
	}
	return x.digestValue(key, actual.Value)
}

func (x *Examiner) digestFields(key string, fields []Field) (d [16]byte, ok bool) {
	x.parts = appendHash(x.parts[:0], key, fields)
	return x.digestParts(), present(fields) > 0
}

func (x *Examiner) digestValue(key string, value []byte) (d [16]byte, ok bool) {
	x.parts = x.m.appendString(x.parts[:0], key, value)
	return x.digestParts(), !x.m.standsForNothing(value)
}

func (x *Examiner) digestParts() [16]byte {
	if !bytes.Equal(x.parts, x.hashed) {
		x.digest = digestParts(x.parts)
		x.parts, x.hashed = x.hashed, x.parts
	}
	return x.digest
}
