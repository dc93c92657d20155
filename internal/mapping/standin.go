package mapping

import (
	"fmt"
	"slices"
)

// A mapping that only removes keys need not tell rows apart that have the same keys. So its table may lack a primary key, as
// link tables often do. The key columns then stand in for it, and give the order in which the table is read.

// StandInKey returns what a mapping of mode invalidate has as its primary key if the table has none: the columns that its
// templates name, or else any column in whose order the table can be read.
func StandInKey(templates []string, columns []Column) (names []string) {
	all := make([]string, len(columns))
	for i, c := range columns {
		all[i] = c.Name
	}
	for _, template := range templates {
		for _, name := range TemplateColumns(template, all) {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	if len(names) > 0 {
		return names
	}

	for _, c := range columns {
		if _, reason := c.keyClass(true); reason == "" && c.unordered() == "" {
			return []string{c.Name}
		}
	}
	return nil
}

// StandsIn reports whether the table has no primary key, so that several rows may have the same [Mapping.PrimaryKey].
func (m *Mapping) StandsIn() bool { return m.standsIn }

func resolveStandIn(f *faults, spec Spec, byName map[string]Column) (key []Column) {
	if spec.HasValues() || len(spec.Lists()) > 0 || !slices.Equal(spec.TableKeyColumns(), spec.PrimaryKey) {
		f.add("table", "%q has no primary key, so its values cannot be compared, and primary_key must list the columns of the keys", spec.Table)
		return nil
	}

	for i, name := range spec.PrimaryKey {
		field := fmt.Sprintf("primary_key[%d]", i)
		c, exists := byName[name]
		switch {
		case !exists:
			f.add(field, "%q is not a column of %q", name, spec.Table)
		case c.unordered() != "":
			f.add(field, "%q has type %s, %s", name, c.Type, c.unordered())
		case c.Nullable && len(spec.PrimaryKey) > 1: // a repair would pass over rows that still have some keys
			f.add(field, "%q may be NULL, and the table has no primary key; adopt the keys of each column with a --name of their own", name)
		}
		key = append(key, c)
	}
	return key
}
