package forms

import (
	"bytes"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Rules describe the program that writes the cache.
type Rules struct {
	// Zone is the program's time zone. It applies to DATETIME and DATE, and to a TIMESTAMP that the program writes
	// without a zone. Nil means that of a mapping whose keys readers fill, or else UTC.
	Zone *time.Location

	// OtherMembers is told which members of an adopted value were not compared. It may be nil.
	OtherMembers func(names []string)

	declared *time.Location // the mapping's zone, which its formats use
}

// Examiner compares keys as [mapping.Examiner] does, but by the meaning of their values. It belongs to one goroutine.
type Examiner struct {
	*mapping.Examiner
	m     *mapping.Mapping
	rules Rules
}

// NewExaminer returns an Examiner for a mapping.
func NewExaminer(m *mapping.Mapping, rules Rules) *Examiner {
	rules.declared = m.Zone()
	if rules.Zone == nil && m.Spec().ReadersFill() {
		rules.Zone = m.Zone()
	}
	return &Examiner{Examiner: mapping.NewExaminer(m), m: m, rules: rules}
}

// Examine compares what Redis holds for one of the row's keys. A value with the same meaning as the row gets the row's
// digest.
func (x *Examiner) Examine(key string, row *mapping.Row, actual mapping.Actual) (mapping.Examined, error) {
	out, err := x.Examiner.Examine(key, row, actual)
	if out.Verdict == mapping.WrongTTL { // the program that writes the key chooses when it expires
		out.Verdict = mapping.Equal
	}
	if x.m.Foreign() && out.Verdict == mapping.Stale && row != nil && row.Excluded && !x.HoldsRow(actual) {
		return mapping.Examined{Verdict: mapping.NotComparable, Why: WhyNoColumn}, nil
	}
	if err != nil || !x.readable(row, actual) {
		return out, err
	}
	switch found := x.judge(row, actual); {
	case found.why != "":
		return mapping.Examined{Verdict: mapping.NotComparable, Why: found.why}, nil
	case found.equal:
		out.Verdict, out.Actual, out.HasActual = mapping.Equal, out.Expected, out.HasExpected
		if x.m.Spec().TTLMillis > 0 && actual.TTLMillis < 0 {
			out.Verdict = mapping.NoTTL
		}
	default:
		out.Verdict = mapping.Stale
		if out.Actual == out.Expected { // these are the bytes that Quiesce would write, but for this program they mean something else
			out.Actual, out.HasActual = mapping.Digest(key, "other", actual.Value), true
		}
	}
	return out, nil
}

// Differing returns the name of the first member, in the mapping's order, whose value differs from the row's. It
// returns "" if the whole value differs, or nothing.
func (x *Examiner) Differing(row *mapping.Row, actual mapping.Actual) string {
	if !x.readable(row, actual) {
		return ""
	}
	return x.judge(row, actual).member
}

// readable reports whether both values exist and have a meaning to compare. Raw bytes have none.
func (x *Examiner) readable(row *mapping.Row, actual mapping.Actual) bool {
	want := mapping.TypeString
	if x.m.Spec().Encoding == mapping.Hash {
		want = mapping.TypeHash
	}
	return x.m.NeedsRow() && !x.m.IsGroup() && (row == nil || row.Fault == nil) && x.m.Spec().Encoding != mapping.Raw && row != nil && !row.Excluded && actual.Type == want && len(row.Values) == len(x.m.Columns())
}

// judgement is the result of comparing a value with the table. why is set if they cannot be compared.
type judgement struct {
	equal  bool
	why    string
	member string // the member that determines the result
}

var (
	same      = judgement{equal: true}
	different = judgement{}
)

func sameIf(equal bool) judgement { return judgement{equal: equal} }

func (x *Examiner) judge(row *mapping.Row, actual mapping.Actual) judgement {
	if x.m.Foreign() {
		found := x.Inspect(row, actual)
		return found.judgement()
	}
	switch x.m.Spec().Encoding {
	case mapping.Hash:
		return x.judgeMembers(row, fieldsOf(actual))
	case mapping.JSON:
		document, why := unwrap(actual.Value)
		if why != "" {
			return judgement{why: why}
		}
		return x.judgeMembers(row, x.membersOf(document))
	}
	return x.rules.sameBare(x.m.Columns()[0], x.m.Spec().Columns[0], row.Values[0], value{kind: text, text: string(actual.Value), bare: true})
}

func fieldsOf(actual mapping.Actual) map[string]value {
	fields := make(map[string]value, len(actual.Fields))
	for _, f := range actual.Fields {
		if !f.Null {
			fields[f.Name] = value{kind: text, text: string(f.Value), bare: true}
		}
	}
	return fields
}

// judgeMembers compares each column with its member. An absent member means NULL, as in many libraries. But if all
// members are absent, the value cannot be compared.
func (x *Examiner) judgeMembers(row *mapping.Row, members map[string]value) judgement {
	columns, present, unclear := x.m.Spec().Columns, 0, judgement{}
	for i, c := range x.m.Columns() {
		name := columns[i].Field()
		v, there := members[name]
		if there {
			present++
		} else {
			v = value{kind: null}
		}
		switch j := x.rules.sameMember(c, columns[i], row.Values[i], v); {
		case j.why != "" && unclear.why == "":
			unclear = judgement{why: name + " holds " + j.why, member: name}
		case j.why == "" && !j.equal:
			return judgement{member: name}
		}
	}
	if present == 0 || unclear.why != "" {
		return unclear
	}
	return same
}

func (r Rules) sameMember(c mapping.Column, spec mapping.ColumnSpec, cell mapping.Cell, v value) judgement {
	if v.bare {
		return r.sameBare(c, spec, cell, v)
	}
	return r.sameCell(c, spec, cell, v)
}

// sameBare compares a value that was a field of a hash, or the whole string. It may be in quotes.
func (r Rules) sameBare(c mapping.Column, spec mapping.ColumnSpec, cell mapping.Cell, held value) judgement {
	j := r.sameCell(c, spec, cell, held)
	inner, wrapped := quoted([]byte(held.text))
	switch {
	case !wrapped || j.equal && c.Kind != mapping.KindText:
		return j
	case j.equal:
		return judgement{why: "text in quotes, which may belong to it or to its form"}
	}
	return r.sameCell(c, spec, cell, value{kind: text, text: inner, bare: true})
}

// quoted removes the quotes of JSON or PHP from a text.
func quoted(held []byte) (inner string, ok bool) {
	if php, ok := phpScalar(held); ok {
		return string(php), true
	}
	if len(held) > 1 && held[0] == '"' {
		if canonical, err := mapping.CanonicalJSON(bytes.TrimSpace(held)); err == nil {
			return valueOf(canonical).text, true
		}
	}
	return "", false
}
