package mapping

import (
	"cmp"
	"slices"
	"strings"
)

// The readers of an adopted cache usually ask for no barrier, so a cache that stopped after a migration would simply serve stale
// values. It therefore follows every change of its table, and is repaired once.
//
// Its specification may no longer fit, for example because the column of users:email:{email} was dropped. The specification is the
// user's, and stays as it is. The stored columns are marked as migrated instead, and [Compile] then derives the largest part of the
// specification that fits them. When the table or the specification is corrected, the marks disappear.

// adaptation describes how a mapping differs from its specification. It is zero if it does not.
type adaptation struct {
	declaredKey []string // the key columns of the specification
	inactive    []string // templates, and tables that are joined
}

// IsAdapted reports whether the mapping was derived from a specification that no longer fits its table.
func (m *Mapping) IsAdapted() bool { return m.declaredKey != nil }

// ActiveParts removes the columns that only inactive templates have from a key of the specification. Applications, triggers and
// pending events go on naming them. Any other key is returned as it is.
func ActiveParts[T any](m *Mapping, key []T) []T {
	if !m.IsAdapted() || len(key) != len(m.declaredKey) {
		return key
	}

	var active []T
	for _, name := range m.keyNames() {
		at := slices.Index(m.declaredKey, name)
		if at < 0 {
			return key
		}
		active = append(active, key[at])
	}
	return active
}

// Adapt is [Spec.Follow], except that an adopted cache goes on for as long as any of its templates can be rendered.
func (s Spec) Adapt(was, now []Column) Followed {
	return s.KeepKeyForms(was, s.adaptTemplates(was, now))
}

func (s Spec) adaptTemplates(was, now []Column) Followed {
	strict := s.Follow(was, now)
	if strict.Changed == "" && !isMigrated(was) {
		_, strict.KeepsKeys = s.keyChanges(was, now)
		return strict
	}
	if s.Mode != Invalidate {
		return strict
	}

	now = spelledAs(was, now)
	s.markMixedIntegers(now, was)
	after, err := Compile(s, 0, now)
	if err != nil {
		markMigrated(was, now)
		after, err = Compile(s, 0, now)
	}
	before, unusable := Compile(s, 0, was)
	if err != nil || unusable != nil {
		return strict
	}

	needs, keepsKeys := after.spec.keyChanges(was, now)
	if !slices.Equal(before.spec.PrimaryKey, after.spec.PrimaryKey) {
		needs = append(needs, "it has another primary key")
	}
	if !slices.Equal(before.inactive, after.inactive) || len(before.where) != len(after.where) {
		needs = append(needs, "a column or table that the cache uses is gone, unusable or back")
		keepsKeys = keepsKeys && len(before.inactive) == 0 // the keys of an inactive template have missed deletions
	}
	return Followed{Columns: now, Need: strings.Join(needs, "; "), KeepsKeys: keepsKeys, Inactive: after.describeInactive()}
}

// keyChanges describes the changes of used columns that may have changed a key, or whether a row has one. keepsKeys is true if the
// new types print each value that they can hold as the former types did.
func (s Spec) keyChanges(was, now []Column) (changes []string, keepsKeys bool) {
	keepsKeys = true
	for _, old := range was {
		old = old.measured()
		c, exists := sameColumn(now, old)
		if !exists || s.role(old) == roleNone {
			continue
		}

		keepsKeys = keepsKeys && old.PrintsAlike(c)
		if !old.keepsTexts(c) || !old.keepsKeys(c) || !old.fitsInto(c) || old.Collation != c.Collation {
			changes = append(changes, describeChange(old, c))
		}
	}
	return changes, keepsKeys
}

// PrintsAlike reports whether a column with another type prints each of this column's values as before, provided that it can hold it.
func (c Column) PrintsAlike(now Column) bool {
	isFreeText := now.Base() == "char" || now.Base() == "varchar"
	return c.keepsTexts(now) || (c.Kind == KindInteger && !c.Zerofill() && isFreeText)
}

func (m *Mapping) describeInactive() string {
	if len(m.inactive) == 0 {
		return ""
	}
	return "after a migration, it no longer follows " + strings.Join(m.inactive, ", ")
}

func isMigrated(columns []Column) bool { return len(columns) > 0 && columns[0].Migrated }

func markMigrated(was, now []Column) {
	for i, c := range now {
		old, existed := sameColumn(was, c)
		now[i].Migrated = true
		now[i].Added = !existed || old.Added
	}
}

// beforeMigration returns the names that the columns of one table had while the specification fitted, as far as they are known.
func beforeMigration(columns []Column, used []string) []Column {
	former := slices.DeleteFunc(slices.Clone(columns), func(c Column) bool { return c.Added })
	for _, name := range used {
		if !slices.ContainsFunc(former, func(c Column) bool { return c.Name == name }) {
			former = append(former, Column{Name: name})
		}
	}
	return former
}

// compileAdapted takes over one template, condition and joined table after another, and leaves out each that does not fit.
func compileAdapted(declared Spec, revision uint64, migrated []Column) (*Mapping, error) {
	columns := slices.Clone(migrated)
	for i := range columns {
		columns[i].Migrated = false
	}

	var inactive, templates []string
	spec := declared.withTemplates(nil, columns)
	tryTo := func(change func(next *Spec)) (fits bool) {
		next := spec
		change(&next)
		if _, err := Compile(next, revision, columns); err != nil {
			return false
		}
		spec = next
		return true
	}

	for _, template := range declared.Templates() {
		more := append(slices.Clip(templates), template)
		if tryTo(func(next *Spec) { *next = declared.withTemplates(more, columns) }) {
			templates = more
		} else {
			inactive = append(inactive, template)
		}
	}

	// Without a condition, more keys are invalidated, so none can go stale.
	for _, condition := range declared.Where {
		tryTo(func(next *Spec) { next.Where = append(next.Where, condition) })
	}
	for _, embed := range declared.Embed {
		if !tryTo(func(next *Spec) { next.Embed = append(next.Embed, embed) }) {
			inactive = append(inactive, "table "+embed.Table)
		}
	}
	for _, parent := range declared.Parents {
		if !tryTo(func(next *Spec) { next.Parents = append(next.Parents, parent) }) {
			inactive = append(inactive, "table "+parent.Table)
		}
	}

	m, err := Compile(spec, revision, columns)
	if err != nil {
		return nil, err
	}
	m.adaptation = adaptation{declaredKey: declared.keyColumns(), inactive: inactive}
	return m, nil
}

// withTemplates returns the specification for some of its templates, without conditions and joined tables. The settings that follow
// from the table are derived anew.
func (s Spec) withTemplates(templates []string, columns []Column) Spec {
	own, declaredKey := columnsOf(columns, ""), s.keyColumns()
	isInactive := func(template string) bool { return !slices.Contains(templates, template) }
	s.SetTemplates(templates)
	s.Compare = slices.DeleteFunc(slices.Clone(s.Compare), isInactive)
	s.MayBeAbsent = slices.DeleteFunc(slices.Clone(s.MayBeAbsent), isInactive)
	s.Where, s.Embed, s.Parents = nil, nil, nil

	// The key columns keep their order, so that pending events keep their meaning.
	var named []string
	for _, template := range templates {
		named = append(named, TemplateColumns(template, declaredKey)...)
	}
	s.KeyColumns = slices.DeleteFunc(slices.Clone(declaredKey), func(name string) bool { return !slices.Contains(named, name) })

	if s.PrimaryKey = PrimaryKeyOf(own); len(s.PrimaryKey) == 0 {
		s.PrimaryKey = choose(len(named) > 0, s.TableKeyColumns(), StandInKey(nil, own))
		s.Compare = nil
	}
	if len(s.Compare) == 0 {
		s.Columns = nil
	}

	ignoresCase := slices.ContainsFunc(own, func(c Column) bool { return c.folds() && slices.Contains(s.keyColumns(), c.Name) })
	s.Fold = choose(ignoresCase, cmp.Or(s.Fold, FoldBoth), "")
	return s
}
