package mapping

// Examined is the result of comparing a key: the verdict, and the digests of the expected and the actual value. If a
// Has field is false, that side has no value.
type Examined struct {
	Verdict                Verdict
	Expected, Actual       [16]byte
	HasExpected, HasActual bool
	Why                    string // of NotComparable: the reason, without any values
}

// Examiner combines Compare, DigestRow and DigestActual for callers that need all three for many keys. It renders each
// row once and reuses its buffers. It builds the canonical form of a row from the cells and not from the rendering, so
// that an error in one step cannot make both digests wrong in the same way. It belongs to one goroutine.
type Examiner struct {
	m       *Mapping
	value   []byte
	fields  []Field
	managed []Field
	parts   []byte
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
		out.Expected, out.HasExpected = x.digestRow(key, row, want)
	}
	if out.Verdict == Equal && actual.Type == TypeString && out.HasExpected {
		out.Actual, out.HasActual = out.Expected, true // the same bytes
		return out, nil
	}
	out.Actual, out.HasActual = x.digestActual(key, actual)
	return out, nil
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
	if cap(x.parts) > roomMax {
		x.parts = nil
	}
}

func (x *Examiner) digestRow(key string, row *Row, want content) (d [16]byte, ok bool) {
	if x.m.IsGroup() {
		return x.m.digestString(key, want.Value), true
	}
	switch x.m.spec.Encoding {
	case Hash:
		x.parts = appendHash(x.parts[:0], key, want.Fields)
		return digestParts(x.parts), present(want.Fields) > 0
	case JSON:
		parts, err := x.m.appendCanonical(append(beginDigest(x.parts[:0], key, kindJSON), make([]byte, lengthBytes)...), row)
		if err == nil {
			x.parts = parts
			return digestParts(parts), true // an object never marks a missing row
		}
	}
	x.parts = appendPart(beginDigest(x.parts[:0], key, kindRaw), want.Value)
	return digestParts(x.parts), !x.m.standsForNothing(want.Value)
}

func (x *Examiner) digestActual(key string, actual Actual) (d [16]byte, ok bool) {
	if actual.Type != TypeHash || x.m.spec.Encoding != Hash {
		return x.m.DigestActual(key, actual)
	}
	x.managed = x.m.managed(x.managed[:0], actual.Fields)
	x.parts = appendHash(x.parts[:0], key, x.managed)
	return digestParts(x.parts), present(x.managed) > 0
}

// appendCanonical appends the canonical JSON of a row after its length, without rendering the row first. The cells must
// have been checked.
func (m *Mapping) appendCanonical(b []byte, row *Row) ([]byte, error) {
	start := len(b)
	for at, i := range m.byName {
		b = append(b, choose[byte](at == 0, '{', ','))
		b = append(append(b, m.names[i]...), ':')
		cell := row.Values[i]
		if cell.Null || m.columns[i].Kind != KindJSON {
			b = m.appendCell(b, i, cell)
			continue
		}
		var err error
		if b, err = appendCanonicalJSON(b, cell.Bytes, 1); err != nil {
			return nil, err
		}
	}
	return putLength(append(b, '}'), start), nil
}
