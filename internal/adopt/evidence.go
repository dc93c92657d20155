package adopt

import (
	"bytes"
	"slices"
	"unicode/utf8"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// This file decides whether the values of some keys show that they cache the rows that their names lead to.

// These limit a text that is looked for in a value, of which only the beginning is read.
const (
	textBytesMin = 4
	textBytesMax = 200
)

// weigh fills in the evidence of a proposal. m reads whole rows, and rows has those of each of the proposal's samples.
func (x *proposal) weigh(m *mapping.Mapping, rows [][]mapping.Row, values []mapping.Actual) {
	readable := make([]mapping.Actual, len(values))
	for i, value := range values {
		readable[i] = spelledOut(value)
	}
	informative, withText, withID := 0, 0, 0
	for i, own := range rows {
		if len(own) > 0 {
			x.Agreeing++
		}
		if forms.IsPlaceholder(values[i]) {
			continue
		}
		if len(own) == 0 {
			x.Rowless++
			continue
		}
		informative++
		if holdsOwnText(readable, i, textsOf(m, x.samples[i], own)) {
			withText++
		}
		if x.unique && !m.KeyIsPrimary() && forms.HoldsID(m, &own[0], values[i]) {
			withID++
		}
	}
	var sample forms.Sample
	if x.unique {
		sample = forms.NewSample(m, firstRows(rows), values)
	}
	for _, c := range sample.Columns {
		x.likeness += 2*c.Equal + c.Differing + c.Unread
	}
	isNamed := x.table.namedIn(x.form)
	suffices := func(agreeing int) bool {
		return agreeing > 0 && 2*agreeing >= informative && (agreeing > 1 || isNamed && x.Rowless == 0)
	}
	isRow := len(sample.Columns) > max(1, len(sample.Others)) && 2*len(sample.Columns) > len(m.Columns())
	isIndex := (isNamed || x.namesColumn()) && !x.maySignIn()
	switch {
	case suffices(withID) && 2*withID > informative && isIndex: // a flag that is always 1 equals one id
		x.holds(api.HoldsID, withID)
	case suffices(withText):
		x.holds("", withText)
	case suffices(sample.Values) && isRow && isNamed:
		x.holds(api.HoldsColumns, sample.Values)
	}
}

// maySignIn reports whether the keys may map a login to its user, which looks like the cache of a unique index.
func (x *proposal) maySignIn() bool { return hasWord(x.form, signInKey) && !x.namesColumn() }

func (x *proposal) holds(what string, agreeing int) {
	x.Evidence = api.EvidenceValue
	x.Holds = what
	x.Agreeing = agreeing
}

// firstRows returns one row of each key, or nil for a key without any.
func firstRows(rows [][]mapping.Row) []*mapping.Row {
	first := make([]*mapping.Row, len(rows))
	for i, own := range rows {
		if len(own) > 0 {
			first[i] = &own[0]
		}
	}
	return first
}

// spelledOut returns a value without compression, and without the escapes that JSON allows for any letter.
func spelledOut(value mapping.Actual) mapping.Actual {
	value.Value = forms.Unpacked(value.Value)
	if canonical, err := mapping.CanonicalJSON(value.Value); err == nil {
		value.Value = slices.Concat(value.Value, canonical)
	}
	return value
}

// textsOf returns the texts of rows that their key does not have itself.
func textsOf(m *mapping.Mapping, key string, rows []mapping.Row) (texts [][]byte) {
	for _, row := range rows {
		for i, c := range m.Columns() {
			text := row.Values[i].Bytes
			isText := c.Kind == mapping.KindText || (c.Kind == mapping.KindBinary && utf8.Valid(text))
			if isText && len(text) >= textBytesMin && !bytes.Contains([]byte(key), text) {
				texts = append(texts, text[:min(len(text), textBytesMax)])
			}
		}
	}
	return texts
}

// contains reports whether a value has a text among its bytes, which it does in every format that is not compressed.
func contains(value mapping.Actual, text []byte) bool {
	inField := func(f mapping.Field) bool { return bytes.Contains(f.Value, text) }
	return bytes.Contains(value.Value, text) || slices.ContainsFunc(value.Fields, inField)
}

// holdsOwnText reports whether one of several values has a text of its own rows that most of the others lack.
func holdsOwnText(values []mapping.Actual, own int, texts [][]byte) bool {
	return slices.ContainsFunc(texts, func(text []byte) bool {
		others := count(values, func(value mapping.Actual) bool { return contains(value, text) }) - 1
		return contains(values[own], text) && 2*others < len(values)
	})
}
