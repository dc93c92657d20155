package adopt

import (
	"context"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// This file finds the columns without an index that may stand in the holes of a form.

// smallRowsMax is the size of the largest table that is searched without an index.
const smallRowsMax = 2_000

// candidatesMax limits the columns that are tried in one hole.
const candidatesMax = 4

// unindexedFor returns the lists of columns that fit the holes of a form, and are not those of an index.
func (t *table) unindexedFor(ctx context.Context, s *sample) ([][]string, error) {
	holes := strings.Count(s.name, hole)
	hasUnrelatedHoles := holes > 1 && !s.joined
	if hasUnrelatedHoles {
		return nil, nil
	}
	if len(s.placesOf(t)) == 0 && !t.isNamedBy(s.name) {
		return nil, nil
	}
	if err := t.readIfSmall(ctx); err != nil {
		return nil, err
	}
	lookups := [][]string{nil}
	for n := range holes {
		var longer [][]string
		for _, column := range t.columnsFor(s, n) {
			for _, columns := range lookups {
				longer = append(longer, append(slices.Clone(columns), column))
			}
		}
		lookups = longer
	}
	return slices.DeleteFunc(lookups, func(columns []string) bool {
		return slices.ContainsFunc(t.lookups, func(index []string) bool { return slices.Equal(index, columns) })
	}), nil
}

// columnsFor returns the columns that have what most keys have in one hole: as a member of their values, or in a row of a small table.
func (t *table) columnsFor(s *sample, holeNumber int) (columns []string) {
	places := s.placesOf(t)
	pattern := patternOf(s.name)
	fitting := make([]int, len(t.columns))
	for i, key := range s.samples {
		parts := pattern.FindStringSubmatch(key)
		if parts == nil {
			continue
		}

		part := parts[1+holeNumber]
		for at, c := range t.columns {
			isMember := func(object forms.Object) bool { return strings.EqualFold(object.Members[t.plainColumns[at]], part) }
			_, inRow := slices.BinarySearch(t.cells, cellHash(c.Name, part))
			if inRow || (len(places) > 0 && slices.ContainsFunc(s.objects[i][places[0]], isMember)) {
				fitting[at]++
			}
		}
	}

	for at, c := range t.columns {
		if 2*fitting[at] > len(s.samples) && len(columns) < candidatesMax {
			columns = append(columns, c.Name)
		}
	}
	return columns
}

// readIfSmall notes which texts and ids a small table has. It does so once.
func (t *table) readIfSmall(ctx context.Context) error {
	m := t.idReader()
	if t.sized || m == nil {
		return nil
	}

	t.sized = true
	estimate, err := t.source.EstimateRows(ctx, m, mysql.Part{})
	if err != nil || estimate > smallRowsMax {
		return err
	}
	rows, err := t.source.ReadChunk(ctx, m, nil, smallRowsMax+1)
	if err != nil || len(rows) > smallRowsMax || mapping.BytesOf(rows) > mysql.ReadBytesAim {
		return err
	}

	t.small = true
	for at, c := range m.Columns() {
		if c.Kind != mapping.KindText && c.KeyPart == 0 && !isReference(c.Name) {
			continue
		}
		for _, row := range rows {
			t.cells = append(t.cells, cellHash(c.Name, string(row.Values[at].Bytes)))
		}
	}

	slices.Sort(t.cells)
	t.cells = slices.Clone(slices.Compact(t.cells))
	return nil
}

var cellSeed = maphash.MakeSeed()

func cellHash(column, text string) uint32 {
	return uint32(maphash.String(cellSeed, column+hole+strings.ToLower(text)))
}

// isReference reports whether a column has a name such as tenant_id.
func isReference(column string) bool {
	words := wordsOf(column)
	return len(words) > 1 && words[len(words)-1] == "id"
}
