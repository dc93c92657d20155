package adopt

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/util/secret"
)

// This file decides whether the values of some keys show that they cache the rows that their names lead to.

// These limit a text that is looked for in a value, of which only the beginning is read.
const (
	textBytesMin = 4
	textBytesMax = 200
)

// strength orders the kinds of evidence.
type strength int

const (
	fitsByName strength = iota
	sharesText
	wrapsRow
	looksLikeRow // the members are the columns, but have no text of the row
	isRow        // or a list of rows, the row's id, or one of its columns
)

// weigh fills in the evidence of a proposal, and reports whether its keys may belong to its table. rows has what their names lead to.
func (x *proposal) weigh(ctx context.Context, s *sample, rows [][]mapping.Row) (fits bool, err error) {
	best := pairing{rows: rows}
	refuted := false
	for _, place := range s.placesOf(x.table) {
		p, err := x.table.pair(ctx, x.reader, s, place, rows)
		if err != nil {
			return false, err
		}

		lacksIDs := place.List && !p.byID && !x.unique
		hasLostRows := p.byID && !x.hasColumns() // the first rows of the table then say nothing
		isFallback := best.Values == 0 && (lacksIDs || hasLostRows)
		if p.refutes() {
			refuted = refuted || place.Path == ""
		} else if p.equal > best.equal || isFallback {
			best = p
		}
	}
	if refuted && best.Values == 0 {
		return false, nil
	}

	x.rows = slices.Concat(best.rows...)
	x.kind = commonest(typesOf(s.values))
	x.bytesMax = largest(x.rows, s.values)
	x.likeness = 2*best.equal + best.differing

	x.classify(s, best)
	x.addDoubt(s)
	x.doubtKeys(s, best)
	return x.byValue() || x.Agreeing > x.Rowless, nil
}

// classify decides what the values hold.
func (x *proposal) classify(s *sample, p pairing) {
	informative, withText, withID := x.countKeys(s, p)
	isNamed := x.table.isNamedBy(x.form)
	suffices := func(agreeing int) bool {
		isBackedByName := isNamed && (x.Rowless == 0 || p.Values > 0)
		isNoChance := agreeing > 1 || p.Values > 1 || isBackedByName
		return agreeing > 0 && 2*agreeing >= informative && isNoChance
	}

	columns := s.columnsAt(x.table, p.place)
	hasMostColumns := 2*columns > len(x.table.columns)
	agrees := columns > 2 && p.equal > 4*p.differing
	isPaired := suffices(p.keys) || (p.place.List && !p.byID)
	idLeadsToKey := p.byID && x.table.hasKind(x.reader.Spec().UsedKeyColumns(), mapping.KindText) // as good as a text in the value

	switch {
	case isPaired && (suffices(withText) || idLeadsToKey):
		x.holdsRows(p, isRow, max(p.keys, withText))
	case suffices(p.keys) && hasMostColumns && (isNamed || agrees):
		x.holdsRows(p, looksLikeRow, p.keys)
	case suffices(withID) && 2*withID > informative && (isNamed || x.namesColumn()): // a flag that is always 1 equals one id
		x.holds(api.HoldsID, isRow, withID)
	default:
		x.weighColumn(s, p.rows)
		if !x.byValue() && suffices(withText) {
			x.Column = ""
			x.holds("", sharesText, withText)
		}
	}
}

// countKeys counts the keys with and without a row. It returns how many of the former have a real value, a text of their rows, and
// only their id.
func (x *proposal) countKeys(s *sample, p pairing) (informative, withText, withID int) {
	readable := make([]mapping.Actual, len(s.values))
	for i, value := range s.values {
		readable[i] = spelledOut(value)
	}

	for i, own := range p.rows {
		if len(own) > 0 {
			x.Agreeing++
		}
		lacksObject := p.byID && len(s.objects[i][p.place]) == 0
		if forms.IsPlaceholder(s.values[i]) || lacksObject {
			continue
		}
		if len(own) == 0 {
			x.Rowless++
			continue
		}

		informative++
		if holdsOwnText(readable, i, textsOf(x.reader, s.samples[i], own)) {
			withText++
			x.bytesMin = min(cmp.Or(x.bytesMin, math.MaxInt), sizeOf(s.values[i]))
		}
		if len(own) == 1 && x.hasColumns() && !x.reader.KeyIsPrimary() && forms.HoldsID(x.reader, &own[0], s.values[i]) {
			withID++
		}
	}
	return informative, withText, withID
}

func (x *proposal) weighColumn(s *sample, rows [][]mapping.Row) {
	if !x.hasColumns() {
		return
	}
	held := x.table.heldColumn(x.reader, x.form, rows, s.values)
	if held.isEvident() {
		x.holds(api.HoldsColumn, isRow, held.equal)
	}
	if held.isEvident() || len(s.members) == 0 {
		x.Column = held.spec.Name
	}
}

func (x *proposal) holdsRows(p pairing, how strength, agreeing int) {
	x.place = p.place
	x.byID = p.byID
	what := api.HoldsColumns
	if p.place.List {
		what = api.HoldsRows
	}
	if p.place.Path != "" {
		how = wrapsRow
	}
	x.holds(what, how, agreeing)
}

func (x *proposal) holds(what string, how strength, agreeing int) {
	x.Evidence = api.EvidenceValue
	x.Holds = what
	x.strength = how
	x.Agreeing = agreeing
}

// addDoubt is the rule for an active line. The values must be nothing but their rows or a part of them, or else the keys must name
// the table. A row within something else never suffices, because that is how sessions look.
func (x *proposal) addDoubt(s *sample) {
	members := s.members[x.place]
	others := slices.DeleteFunc(slices.Collect(maps.Keys(members)), func(name string) bool { return slices.Contains(x.table.plainColumns, name) })
	isNamed := x.table.isNamedBy(x.form)
	hasManyOthers := 2*len(others) > len(members) || (!isNamed && 4*len(others) > len(members))
	hasOwnData := hasManyOthers || slices.ContainsFunc(others, secret.InTemplate)
	holdsInteger := x.Holds == api.HoldsColumn && x.table.hasKind([]string{x.Column}, mapping.KindInteger)
	switch {
	case holdsInteger && x.Preset == "" && (x.ExpiresMs == 0 || !isNamed):
		x.doubt(api.DoubtCounter, "The values are numbers that may be counted in Redis and saved later. Removing them would lose counts.")
	case !x.byValue(), x.Holds == api.HoldsColumn, x.Preset != "":
	case x.strength == sharesText && !isNamed:
		x.doubt(api.DoubtUnnamed, "The values only share some text with their rows, and the keys do not name the table.")
	case x.strength == wrapsRow, hasOwnData:
		x.doubt(api.DoubtWrapped, "The values wrap the row in other data, as a session does. Removing them may lose that data.")
	}
}

// doubtKeys is the rest of that rule: the keys must expire, and a single key must clearly hold its rows.
func (x *proposal) doubtKeys(s *sample, p pairing) {
	withRow, permanent := 0, 0
	for i, value := range s.values {
		if len(p.rows[i]) == 0 || value.Type == mapping.TypeNone {
			continue
		}
		withRow++
		if value.TTLMillis == mapping.NoExpiry {
			permanent++
		}
	}

	// Page 1 of a list often has row 1.
	listsOneRow := x.place.List && p.Values < 2
	mayBeChance := x.strength == sharesText || listsOneRow
	switch {
	case !x.byValue(), x.Preset != "":
	case x.Keys == 1 && x.hasColumns() && mayBeChance:
		x.doubt(api.DoubtSingle, "There is only one such key, and it may fit by chance, as the number of a page fits an id.")
	case 2*permanent > withRow:
		x.doubt(api.DoubtNoExpiry, "These keys never expire. They may be ahead of MySQL, or your application may not load them again.")
	}
}

// doubt makes the proposal a comment, unless it is one already.
func (x *proposal) doubt(code, caution string) {
	if x.Caution == "" || x.Doubt == api.DoubtNoExpiry { // any other reason says more
		x.Doubt = code
		x.Caution = caution
	}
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
