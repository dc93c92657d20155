package orphan

import (
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// ParentLine returns the line for a deleted parent in a need of the replicated state, such as [["user_id"],["7"]]. It has the columns
// of the children's foreign key, and their values. It is empty for bytes that are no text, which no cached value shows as they are.
func ParentLine(columns, values []string) string {
	if slices.ContainsFunc(values, func(value string) bool { return !utf8.ValidString(value) }) {
		return ""
	}
	line, _ := json.Marshal([][]string{columns, values}) // they are texts
	return string(line) + "\n"
}

// DeletedParents recognizes the cached values of rows that a cascade has deleted. The zero value recognizes none. It belongs to one
// goroutine.
type DeletedParents struct {
	mapping     *mapping.Mapping
	examiner    *forms.Examiner
	isOfRows    func(member string) bool
	foreignKeys [][]string
	lines       map[string]bool
}

// NewDeletedParents reads the results of [ParentLine] for a cache. isOfRows reports whether the values of existing rows have a
// member that is not compared, such as a computed one.
func NewDeletedParents(m *mapping.Mapping, lines string, isOfRows func(member string) bool) DeletedParents {
	readable := m.Whole()
	if !readable.NeedsRow() {
		readable = readable.Compared()
	}
	if readable == nil {
		return DeletedParents{}
	}

	d := DeletedParents{mapping: m.Whole(), examiner: forms.NewExaminer(readable, forms.Rules{}), isOfRows: isOfRows, lines: map[string]bool{}}
	for line := range strings.Lines(lines) {
		var parts [2][]string
		if json.Unmarshal([]byte(line), &parts) != nil || len(parts[0]) == 0 {
			continue
		}

		d.lines[line] = true
		if !slices.ContainsFunc(d.foreignKeys, func(known []string) bool { return slices.Equal(known, parts[0]) }) {
			d.foreignKeys = append(d.foreignKeys, parts[0])
		}
	}
	return d
}

// Prove reports whether a key without a row holds the row that it names, and that row refers to one of the deleted parents.
func (d DeletedParents) Prove(key string, value mapping.Actual) bool {
	if len(d.foreignKeys) == 0 {
		return false
	}

	// A draft can have the fields of a row too. Any further content that cached rows lack may exist only in Redis, and so may a value that
	// never expires.
	row, others := d.examiner.RowIn(key, value)
	hasFormOfRows := !slices.ContainsFunc(others, func(member string) bool { return member == forms.UnnamedMember || !d.isOfRows(member) })
	isCachedRow := hasFormOfRows && value.TTLMillis != mapping.NoExpiry
	if d.mapping.NeedsRow() {
		isCachedRow = forms.IsOwn(d.mapping, key, value)
	}
	if !isCachedRow {
		return false
	}

	return slices.ContainsFunc(d.foreignKeys, func(columns []string) bool {
		var values []string
		for _, name := range columns {
			if text, isShown := row[name]; isShown {
				values = append(values, text)
			}
		}
		return d.lines[ParentLine(columns, values)]
	})
}
