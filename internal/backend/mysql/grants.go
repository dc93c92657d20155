package mysql

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// MappingGrants returns the smallest grants with which the accounts of [OutboxGrants] can serve one mapping: for the
// columns that are read and, if relayed is true, for the outbox tables.
func MappingGrants(database string, partialRevokes bool, m *mapping.Mapping, relayed bool) []string {
	if spec := m.Spec(); spec.Sharded { // a new shard needs no further grant
		pattern := cmp.Or(spec.Database, database)
		scope := PatternScope(pattern)
		if WhyNoPatternGrant(pattern, partialRevokes) != "" {
			scope = DatabaseScope(database, partialRevokes) // each database needs such a grant
		}
		return []string{"GRANT SELECT ON " + scope + " TO 'quiesce_read'@'%'"}
	}
	grants := selectGrants(database, m)
	for _, grant := range OutboxGrants(database, partialRevokes) {
		if relayed && strings.HasPrefix(grant, "GRANT ") && strings.Contains(grant, "'quiesce_outbox'@") {
			grants = append(grants, grant)
		}
	}
	return grants
}

// selectGrants returns the grant for a mapping's table, and then one for each of its lists.
func selectGrants(database string, m *mapping.Mapping) []string {
	var referring []mapping.Column
	var ofLists []string
	for _, l := range m.Watched() {
		key := slices.Concat(l.Rows.PrimaryKey(), l.Rows.KeyColumns())
		if l.Spec().IsParent {
			key = l.Referred
		}
		referring = append(referring, l.Referring...)
		ofLists = append(ofLists, selectGrant(database, l.Rows, key, l.Order))
	}
	return slices.Insert(ofLists, 0, selectGrant(database, m, slices.Concat(m.PrimaryKey(), m.KeyColumns()), referring))
}

// selectGrant covers the values and the conditions of a mapping, with some columns before and after them.
func selectGrant(database string, m *mapping.Mapping, key, further []mapping.Column) string {
	columns := slices.Clone(key)
	for _, p := range m.Where() {
		columns = append(columns, p.Column)
	}
	names := distinct(quotedNames(slices.Concat(columns, m.Selected(), further)))
	return "GRANT SELECT (" + strings.Join(names, ", ") + ") ON " + quote(database) + "." + quote(m.Spec().Table) + " TO 'quiesce_read'@'%'"
}
