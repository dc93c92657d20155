package mapping

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	embedsMax       = 8
	listRowsDefault = 1_000
	listRowsMax     = 10_000
)

// Embed adds the rows of another table that belong to a row to its value, as a JSON array of objects.
type Embed struct {
	As      string            `json:"as,omitempty"` // name in the value; default: the table's
	Table   string            `json:"table" form:"alone"`
	On      map[string]string `json:"on"` // its columns, each with the key column of the parent that it equals
	Columns []ColumnSpec      `json:"columns,omitempty"`
	Where   []Condition       `json:"where,omitempty"`
	OrderBy []string          `json:"order_by,omitempty"` // see Group, also for the next two
	Limit   int               `json:"limit,omitempty"`
	Max     int               `json:"max,omitempty"`
}

// Group makes one value of all rows that have the same key.
type Group struct {
	OrderBy []string `json:"order_by,omitempty"` // columns, each perhaps followed by " desc"; the primary key decides the rest
	Limit   int      `json:"limit,omitempty"`    // only the first rows count
	Max     int      `json:"max,omitempty"`      // without a limit: more rows make a dead letter; default 1,000
	Score   string   `json:"score,omitempty"`    // column, in encoding zset
}

// ListSpec describes the rows of one table that have the same key: those of a group, of one embed, or one parent.
type ListSpec struct {
	Spec         // of one row: table, key columns, columns and conditions
	Group        // their order and number
	Field string // path in the specification
	As    string // name in the value; empty for a group

	IsParent  bool
	Referring []string // of a parent: the columns of the mapping's table that equal KeyColumns
}

// Lists returns the lists of a specification.
func (s Spec) Lists() (lists []ListSpec) {
	row := Spec{Source: s.Source, Database: s.Database, Target: s.Target, Mode: s.Mode, Encoding: JSON, Codec: s.Codec, Fold: s.Fold}
	if g := s.Group; g != nil {
		row.Table, row.KeyColumns, row.Columns, row.Where = s.Table, s.keyColumns(), slices.Clone(s.Columns), s.Where
		if g.Score != "" {
			row.Columns = append(row.Columns, ColumnSpec{Name: g.Score})
		}
		return []ListSpec{{Spec: row, Group: *g, Field: "group"}}
	}

	for i, e := range s.Embed {
		row.Table, row.KeyColumns, row.Columns, row.Where = e.Table, nil, e.Columns, e.Where
		for _, parent := range s.keyColumns() {
			for _, own := range slices.Sorted(maps.Keys(e.On)) {
				if e.On[own] == parent {
					row.KeyColumns = append(row.KeyColumns, own)
				}
			}
		}
		lists = append(lists, ListSpec{Spec: row, Group: Group{OrderBy: e.OrderBy, Limit: e.Limit, Max: e.Max}, Field: fmt.Sprintf("embed[%d]", i), As: cmp.Or(e.As, e.Table)})
	}
	return append(lists, s.parentLists(row)...)
}

// Tables returns the mapping's table, and then the embedded ones and those of its parents.
func (s Spec) Tables() []string {
	tables := []string{s.Table}
	for _, e := range s.Embed {
		tables = append(tables, e.Table)
	}
	for _, p := range s.Parents {
		tables = append(tables, p.Table)
	}
	return tables
}

// Uses returns the columns on whose values the list depends, beside its key columns.
func (l ListSpec) Uses() (names []string) {
	for _, c := range l.Columns {
		names = append(names, c.Name)
	}
	for _, c := range l.Where {
		names = append(names, c.Column)
	}
	for _, order := range l.OrderBy {
		name, _ := parseOrder(order)
		names = append(names, name)
	}
	return names
}

func parseOrder(order string) (column string, descending bool) {
	if at := strings.LastIndexByte(order, ' '); at > 0 {
		if word := strings.ToLower(order[at+1:]); word == "desc" || word == "asc" {
			return order[:at], word == "desc"
		}
	}
	return order, false
}

// within adds the faults of a part of the specification.
func (f *faults) within(field string, part faults) {
	for _, fault := range part {
		f.add(field+"."+fault.Field, "%s", fault.Reason)
	}
}

func (s Spec) validateLists(f *faults) {
	collection := s.Encoding == Set || s.Encoding == SortedSet
	switch g := s.Group; {
	case len(s.Embed) > embedsMax:
		f.add("embed", "has %d tables, at most %d are allowed", len(s.Embed), embedsMax)
		return
	case g == nil && collection:
		f.add("encoding", "%s needs a group", s.Encoding)
	case g == nil && len(s.Embed) > 0 && s.writes() && s.Encoding != JSON && s.Encoding != Hash:
		f.add("embed", "needs encoding json or hash")
	case g == nil:
	case len(s.Embed) > 0:
		f.add("group", "cannot be combined with embed")
	case len(s.KeyColumns) == 0:
		f.add("key_columns", "is needed: the columns whose value the rows of a group share")
	case !s.writes(), collection && s.Mode != WriteThrough:
		f.add("mode", "must be write_through for a group, or write_through_if_present with encoding json")
	case !collection && s.Encoding != JSON:
		f.add("encoding", "must be json, set or zset for a group")
	case (g.Score != "") != (s.Encoding == SortedSet):
		f.add("group.score", "is needed in encoding zset, and only there")
	case s.NegativeTTLMillis != 0:
		f.add("negative_ttl_ms", "has no meaning for a group: an empty one has no key")
	}

	fields := make([]string, len(s.Columns))
	for i, c := range s.Columns {
		fields[i] = c.Field()
	}
	if len(s.Compare) > 0 { // the application names the parts of its values
		fields = nil
	}
	for i, l := range s.Lists() {
		var own faults
		if l.validateSize(&own); l.As != "" || s.Group == nil {
			s.validateMember(&own, i, l, fields)
			fields = append(fields, l.As)
		}
		f.within(l.Field, own)
	}
}

func (l ListSpec) validateSize(f *faults) {
	switch {
	case l.Limit < 0 || l.Limit > listRowsMax || l.Max < 0 || l.Max > listRowsMax:
		f.add(choose(l.Limit != 0, "limit", "max"), "must be between 1 and %d", listRowsMax)
	case l.Limit > 0 && l.Max > 0:
		f.add("max", "has no meaning beside limit")
	case l.Limit > 0 && len(l.OrderBy) == 0:
		f.add("limit", "needs order_by, to say which rows are the first")
	}
}

// validateMember checks the list with some number, which is an embed or a parent.
func (s Spec) validateMember(f *faults, number int, l ListSpec, taken []string) {
	checkIdentifier(f, "table", l.Table)
	if l.As != l.Table {
		checkIdentifier(f, "as", l.As)
	}
	if slices.Contains(taken, l.As) {
		f.add("as", "repeats the name %q in the value", l.As)
	}
	if l.IsParent {
		l.validateReference(f)
	} else {
		s.validateJoin(f, s.Embed[number])
	}
	l.validateColumns(f)
	l.validateWhere(f)
	l.validateEncoding(f)
}

func (s Spec) validateJoin(f *faults, e Embed) {
	if parents := slices.Sorted(maps.Values(e.On)); !slices.Equal(parents, slices.Sorted(slices.Values(s.keyColumns()))) {
		f.add("on", "needs one column of %s for each key column, as in {its_column: %s}: a changed row must name its parent's key", e.Table, strings.Join(s.keyColumns(), ", …: "))
	}
}
