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
	grants := []string{selectGrant(database, m, nil)}
	for _, l := range m.Watched() {
		grants = append(grants, selectGrant(database, l.Rows, l.Order))
	}
	for _, grant := range OutboxGrants(database, partialRevokes) {
		if relayed && strings.HasPrefix(grant, "GRANT ") && strings.Contains(grant, "'quiesce_outbox'@") {
			grants = append(grants, grant)
		}
	}
	return grants
}

func selectGrant(database string, m *mapping.Mapping, order []mapping.Column) string {
	columns := slices.Concat(m.PrimaryKey(), m.KeyColumns())
	for _, p := range m.Where() {
		columns = append(columns, p.Column)
	}
	names := distinct(quotedNames(slices.Concat(columns, m.Selected(), order)))
	return "GRANT SELECT (" + strings.Join(names, ", ") + ") ON " + quote(database) + "." + quote(m.Spec().Table) + " TO 'quiesce_read'@'%'"
}
