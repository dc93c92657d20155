package catalog

import (
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// The binary log names no columns, so capture reads the keys of a row by their places. If columns changed places outside the log while no
// leader was watching, it reads earlier deletions as those of other rows. A later statement in the log hides that from capture, because it
// explains the table's new time of creation. The stored order of the columns still shows it.

// causeReordered is why a cache needs a repair that also looks for keys without a row.
const causeReordered fsm.Cause = "its table's columns have changed places while no leader was watching"

// mayHaveMisread reports whether capture may have read a mapping's keys from the wrong columns before this leader's first check.
func (c *TableChecks) mayHaveMisread(name string, spec mapping.Spec, was, is []mapping.Column) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	isFirstCheck := c.seen[name].Checked.IsZero()
	isReordered := !slices.Equal(sharedColumns(was, is), sharedColumns(is, was))
	hasMoved := func(name string) bool { return placeOf(name, was) != placeOf(name, is) }
	return spec.Way == mapping.WayBinlog && isFirstCheck && isReordered && slices.ContainsFunc(slices.Concat(spec.PrimaryKey, spec.KeyColumns), hasMoved)
}

func placeOf(name string, columns []mapping.Column) int {
	return slices.IndexFunc(columns, func(c mapping.Column) bool { return c.Table == "" && strings.EqualFold(c.Name, name) })
}

// sharedColumns returns the names of the own table's columns that another description has too, in their order.
func sharedColumns(columns, other []mapping.Column) (names []string) {
	for _, column := range columns {
		isSame := func(x mapping.Column) bool { return x.Table == "" && x.Name == column.Name }
		if column.Table == "" && slices.ContainsFunc(other, isSame) {
			names = append(names, column.Name)
		}
	}
	return names
}
