package binlog

import (
	"regexp"
	"slices"
	"strings"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
)

// A mapping can name columns whose changes do not count. An update names no key of that mapping if the log proves that all other
// columns have kept their values. In any doubt the update counts, because a needless removal costs only a miss.

// ignorable returns those of some columns whose changes can be ignored in the table, in lower case.
//
// The log need not have the value of a generated column. So if such a column counts, all from which it is computed count too.
func (t *shape) ignorable(listed []string) (names []string) {
	if len(listed) == 0 || t.versioned { // there, a deletion is logged as an update
		return nil
	}

	for _, name := range listed {
		names = append(names, strings.ToLower(name))
	}

	for {
		at := slices.IndexFunc(names, func(name string) bool { return t.feedsOthers(name, names) })
		if at < 0 {
			return names
		}
		names = slices.Delete(names, at, at+1)
	}
}

// feedsOthers reports whether a generated column that is not ignored may be computed from a column.
func (t *shape) feedsOthers(source string, ignored []string) bool {
	mention := regexp.MustCompile(`(?i)(^|\W)` + regexp.QuoteMeta(source) + `(\W|$)`)
	for name, c := range t.columns {
		if !slices.Contains(ignored, name) && mention.MatchString(c.expression) {
			return true
		}
	}
	return false
}

// placesAreCertain reports whether the rows of a transaction have their columns where [layout.column] finds them.
func (l *layout) placesAreCertain(in *transaction) bool {
	return !l.table.ahead(in) && l.placesAreLikely()
}

// placesAreLikely is [layout.placesAreCertain] apart from statements that the stream has yet to read.
func (l *layout) placesAreLikely() bool {
	hasNames := len(l.of.ColumnName) > 0
	hasSameCount := int(l.of.ColumnCount) == len(l.table.columns)
	return !l.table.isOutdated() && (hasNames || hasSameCount)
}

// indexesOf returns the places of those of some columns that the rows have.
func (l *layout) indexesOf(names []string) (indexes []int) {
	for _, name := range names {
		if c, found := l.column(name); found {
			indexes = append(indexes, c.index)
		}
	}
	return indexes
}

// changesOnly reports whether an UPDATE has certainly changed no columns but some, of which there must be at least one. With
// partialJSON, the second image may have edits in place of a document.
func (l *layout) changesOnly(indexes []int, partialJSON bool) bool {
	if len(indexes) == 0 {
		return false
	}

	for i, after := range l.after {
		mayBeEdits := partialJSON && after.present && l.of.ColumnType[i] == gomysql.MYSQL_TYPE_JSON
		if (mayBeEdits || l.changed(i)) && !slices.Contains(indexes, i) {
			return false
		}
	}
	return true
}
