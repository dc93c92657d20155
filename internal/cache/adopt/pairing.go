package adopt

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// pairing compares the objects at one place of some values with their rows. If a key does not name one row by a unique index,
// its objects do so by their ids. That needs no index on the key's columns, and works for lists.
type pairing struct {
	forms.Sample
	place forms.Place
	byID  bool

	rows      [][]mapping.Row // of each key
	keys      int             // that have an object with a row
	strangers int             // objects whose rows have other keys

	equal, differing int // members
}

// pair returns the pairing for a place. m parses the keys, and rows has what their names lead to.
func (t *table) pair(ctx context.Context, m *mapping.Mapping, s *sample, place forms.Place, rows [][]mapping.Row) (pairing, error) {
	p := pairing{place: place, rows: rows}
	var ids [][]string
	if place.List || !t.isUniqueIndex(m.Spec().KeyColumns) {
		ids = t.idsAt(s, place)
	}

	var byID map[string]*mapping.Row
	if len(ids) > 0 {
		var err error
		byID, err = t.source.ReadRows(ctx, t.idReader(), ids)
		if errors.Is(err, mysql.ErrBatchTooLarge) {
			return p, nil
		}
		if err != nil {
			return p, err
		}
		p.byID = true
		p.rows = make([][]mapping.Row, len(s.samples))
	}

	var paired []*mapping.Row
	var values []mapping.Actual
	for i, key := range s.samples {
		before := len(paired)
		for _, object := range s.objects[i][place] {
			row := byID[mapping.EncodeKey(t.idOf(object))]
			switch {
			case !p.byID && !place.List && len(rows[i]) == 1:
				row = &rows[i][0]
			case row == nil:
				continue
			case !hasKey(m, row, key):
				p.strangers++
				continue
			default:
				p.rows[i] = append(p.rows[i], *row)
			}
			paired = append(paired, row)
			values = append(values, object.Value)
		}
		p.keys += min(len(paired)-before, 1)
	}

	p.Sample = forms.NewSample(m, paired, values)
	p.keys = min(p.keys, p.Values)
	for _, c := range p.Columns {
		p.equal += c.Equal
		if c.Understood() {
			p.differing += c.Differing
		}
	}
	return p, nil
}

// refutes reports whether the values hold rows of the table that mostly belong to other keys.
func (p pairing) refutes() bool { return p.strangers > 0 && p.strangers >= p.Values }

// hasKey reports whether a whole row has a key of m.
func hasKey(m *mapping.Mapping, row *mapping.Row, key string) bool {
	if len(m.Spec().UsedKeyColumns()) == 0 {
		return true
	}
	var cells []mapping.Cell
	for _, c := range m.KeyColumns() {
		cells = append(cells, row.Values[slices.Index(namesOf(m.Columns()), c.Name)])
	}
	tuple, _ := m.RowKey(cells)
	return tuple != nil && slices.Contains(m.DistinctKeys(tuple), key)
}

func (t *table) idsAt(s *sample, place forms.Place) (ids [][]string) {
	for _, objects := range s.objects {
		for _, object := range objects[place] {
			if id := t.idOf(object); id != nil {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// idOf returns the primary key that an object has, as a tuple of idReader, or nil.
func (t *table) idOf(object forms.Object) []string {
	m := t.idReader()
	if m == nil {
		return nil
	}
	key := idPrefix
	for _, c := range m.PrimaryKey() {
		part, exists := object.Members[forms.PlainName(c.Name)]
		if !exists && len(m.PrimaryKey()) == 1 { // models often have id for user_id
			part = object.Members["id"]
		}
		if c.Kind == mapping.KindBinary {
			part = strings.ToLower(strings.ReplaceAll(part, "-", ""))
		}
		if part == "" {
			return nil
		}
		key += ":" + part
	}
	tuple, _ := m.Parse(key)
	return tuple
}

const idPrefix = "row"

// newIDReader returns a mapping that reads whole rows by their primary key, or nil if there is none.
func (t *table) newIDReader() *mapping.Mapping {
	columns := mapping.PrimaryKeyOf(t.columns)
	if !t.identifiedBy(columns) {
		return nil
	}
	return t.reader(templateOf(idPrefix+strings.Repeat(":"+hole, len(columns)), columns))
}
