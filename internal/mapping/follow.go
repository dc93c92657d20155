package mapping

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Followed is the effect of a table's change on a mapping.
type Followed struct {
	Columns []Column // to use from now on
	Changed string   // why the mapping no longer fits, as a clause; empty if it fits
	Need    string   // why existing values may have changed although the mapping fits; empty if they have not

	CanConfirm bool // with Changed: the same specification is valid for the new columns

	// These are only set by [Spec.Adapt].
	Inactive    string // one sentence on the templates and tables that can no longer be followed as they were declared
	IsRespelled bool   // Inactive begins with a [Respelling]
	KeepsKeys   bool   // each row certainly has the same keys as before
}

// Follow compares a table with the columns that the mapping knows. The mapping continues if every existing value keeps
// its key and its rendering: after a wider type, a new column, or a longer ENUM. A column that became narrower may have
// lost values, and needs reconciliation. If it is part of the primary key, it keeps its old bounds, for events of
// deleted rows.
func (s Spec) Follow(was, now []Column) Followed {
	now = spelledAs(was, now)
	merged, needs := slices.Clone(now), []string(nil)
	s.markMixedIntegers(merged, was)
	for _, old := range was {
		old := old.measured()
		role := s.role(old)
		if role == roleNone {
			continue
		}
		at := slices.IndexFunc(now, func(c Column) bool { return c.Name == old.Name && c.Table == old.Table })
		if at < 0 {
			return s.changed(was, now, "column "+old.fullName()+" is gone"+newNames(columnsOf(was, old.Table), columnsOf(now, old.Table)))
		}
		c := merged[at]
		refolded := s.Fold != "" && c.Table == "" && slices.Contains(s.keyColumns(), c.Name) && old.folds() != c.folds()
		// No key of Redis contains the key of a parent. With another collation, a row may only find another parent, or none.
		rejoined := role == roleKey && s.isOnlyParent(old.Table) && old.Base() == c.Base() && old.Collation != c.Collation
		// Only the keys of texts with trailing spaces change, as the server's own lookups do.
		unpadded := role == roleKey && !s.Sharded && old.Base() == "varchar" && c.Base() == "varchar" && old.padded() && !c.padded()
		changesKeys := role == roleKey && !rejoined && !unpadded && !old.keepsKeys(c)
		switch {
		case !old.keepsTexts(c), changesKeys, refolded:
			return s.changed(was, now, describeChange(old, c))
		case old.IsBoolean() && !c.IsBoolean() && s.writes() && s.formatsAsBool(old):
			reason := describeChange(old, c) + ", and format bool writes 2 as true in any type but tinyint(1)"
			return s.changed(was, now, reason)
		case old.Kind != c.Kind && s.Codec == CodecShortFloat: // a DOUBLE has all its digits
			needs = append(needs, describeChange(old, c))
		case !old.IsBoolean() && c.IsBoolean() && s.writes() && s.formatsAsBool(old): // a key may have true for 2
			needs = append(needs, describeChange(old, c))
		case !old.fitsInto(c):
			needs = append(needs, describeChange(old, c))
			if role == roleKey {
				c.Type, c.Bits, c.Unsigned, c.Length = old.Type, old.Bits, old.Unsigned, old.Length
				merged[at] = c
			}
		case c.Descending != old.Descending: // a scan that is under way may skip rows
			needs = append(needs, "column "+c.Name+" is read in the other direction")
		case rejoined, unpadded, role == roleWhere && c.Collation != old.Collation:
			needs = append(needs, describeChange(old, c))
		}
	}
	if _, err := Compile(s, 0, merged); err != nil {
		reason := err.Error()
		if invalid, ok := errors.AsType[*InvalidError](err); ok {
			reason = invalid.Faults[0].Field + " " + invalid.Faults[0].Reason
		}
		return s.changed(was, now, reason)
	}
	return Followed{Columns: merged, Need: strings.Join(needs, "; ")}
}

// spelledAs returns columns with the names that they had before, where only the letter case differs. MySQL ignores that.
func spelledAs(was, now []Column) []Column {
	now = slices.Clone(now)
	for i, c := range now {
		if old, existed := sameColumn(was, c); existed {
			now[i].Name = old.Name
		}
	}
	return now
}

func sameColumn(among []Column, c Column) (Column, bool) {
	for _, other := range among {
		if other.Table == c.Table && strings.EqualFold(other.Name, c.Name) {
			return other, true
		}
	}
	return Column{}, false
}

// Covering returns known columns whose keys can also have the integers of another table.
func (s Spec) Covering(known, other []Column) []Column {
	known = slices.Clone(known)
	s.markMixedIntegers(known, other)
	return known
}

// markMixedIntegers sets [Column].AnyInteger in columns if neither their type nor that among others holds all values of both.
func (s Spec) markMixedIntegers(columns, others []Column) {
	for _, other := range others {
		at := slices.IndexFunc(columns, func(c Column) bool { return c.Name == other.Name && c.Table == other.Table })
		if at < 0 || other.Kind != KindInteger || columns[at].Kind != KindInteger || s.role(other) != roleKey {
			continue
		}
		c := &columns[at]
		differ := !other.measured().fitsInto(*c) && !c.fitsInto(other.measured())
		c.AnyInteger = c.AnyInteger || other.AnyInteger || differ
	}
}

// changed returns the result for a mapping that no longer fits.
func (s Spec) changed(was, now []Column, reason string) Followed {
	_, err := Compile(s, 0, now)
	return Followed{Columns: was, Changed: reason, CanConfirm: err == nil}
}

// newNames lists the columns that the mapping does not know, because a missing column may have been renamed.
func newNames(was, now []Column) string {
	var names []string
	for _, c := range now {
		if !slices.ContainsFunc(was, func(old Column) bool { return old.Name == c.Name }) {
			names = append(names, c.Name)
		}
	}
	switch len(names) {
	case 0:
		return ", or the source's account may not see it"
	case 1:
		return " and " + names[0] + " is new: it may have been renamed"
	}
	return fmt.Sprintf(" and %d columns are new: it may have been renamed", len(names))
}

func describeChange(was, is Column) string {
	if strings.EqualFold(was.Type, is.Type) {
		return fmt.Sprintf("column %s now has collation %s, was %s", is.fullName(), is.Collation, was.Collation)
	}
	return fmt.Sprintf("column %s is now %s, was %s", is.fullName(), is.Type, was.Type)
}

func (c Column) fullName() string { return strings.TrimPrefix(c.Table+"."+c.Name, ".") }

// measured fills in fields that records of an older version lack.
func (c Column) measured() Column {
	m := NewColumn(c.Name, c.Type, c.Nullable)
	m.KeyPart, m.Collation, m.Descending, m.Table = c.KeyPart, c.Collation, c.Descending, c.Table
	if !c.Zerofill() { // those records have no kind for it
		m.Kind = c.Kind
	}
	return m
}

// role is how a mapping uses a column. If it does so in several ways, the strictest one counts.
type role int

const (
	roleNone role = iota
	roleValue
	roleWhere
	roleKey
)

func (s Spec) role(c Column) role {
	strictest := roleNone
	if c.Table == "" {
		strictest = s.ownRole(c.Name)
	}
	for _, l := range s.Lists() {
		if c.Table != choose(s.Group != nil, "", l.Table) {
			continue
		}
		if l.IsParent {
			strictest = max(strictest, l.ownRole(c.Name))
			continue
		}
		if strictest = max(strictest, l.ownRole(c.Name)); slices.Contains(l.Uses(), c.Name) || c.KeyPart > 0 { // its order may depend on the collation
			strictest = max(strictest, roleWhere)
		}
	}
	return strictest
}

// isOnlyParent reports whether the table of a [Column] is a parent, and is not embedded too.
func (s Spec) isOnlyParent(table string) bool {
	isParent := false
	for _, l := range s.Lists() {
		if l.Table != table {
			continue
		}
		if !l.IsParent {
			return false
		}
		isParent = true
	}
	return isParent
}

func (s Spec) ownRole(column string) role {
	switch {
	case slices.Contains(s.PrimaryKey, column), slices.Contains(s.KeyColumns, column):
		return roleKey
	case slices.ContainsFunc(s.Where, func(c Condition) bool { return c.Column == column }), slices.Contains(s.ReferringColumns(), column):
		return roleWhere
	case s.writes() && slices.ContainsFunc(s.Columns, func(c ColumnSpec) bool { return c.Name == column }):
		return roleValue
	}
	return roleNone
}

// free has the types that store a text unchanged, and CHAR, which loses trailing spaces.
var free = []string{"char", "varchar", "tinytext", "text", "mediumtext", "longtext", "enum"}

// keepsTexts reports whether the server prints every existing value as before after the type has changed.
func (c Column) keepsTexts(now Column) bool {
	was, is := c.Base(), now.Base()
	switch {
	case c.Kind != now.Kind:
		return c.Kind == KindFloat && now.Kind == KindDouble
	case c.Kind == KindDecimal:
		return c.Scale == now.Scale
	case c.Kind == KindBinary && is == "binary": // values are padded to the column's length
		return was == is && c.Length == now.Length
	case c.Kind != KindText:
		return true
	case slices.Contains(free, was) && slices.Contains(free, is):
		return is != "char" || was == is
	}
	return was == is && c.Fsp == now.Fsp
}

// keepsKeys reports whether the column's part of existing keys stays the same. Compile reports other faults.
func (c Column) keepsKeys(now Column) bool {
	switch c.Base() {
	case "char", "varchar":
		return (now.Base() == "char" || now.Base() == "varchar") && c.padded() == now.padded()
	case "enum", "set": // a table is read in the order of their numbers
		return c.fitsInto(now)
	}
	return c.Kind == now.Kind
}

// fitsInto reports whether the column can hold each value that it could hold before.
func (c Column) fitsInto(now Column) bool {
	if strings.EqualFold(c.Type, now.Type) && c.Collation == now.Collation {
		return true
	}
	was, _, _ := strings.Cut(c.Collation, "_")
	is, _, _ := strings.Cut(now.Collation, "_")
	switch {
	case c.Kind == KindInteger:
		return now.Bits >= c.Bits && now.Unsigned == c.Unsigned || now.Bits > c.Bits && c.Unsigned
	case c.Kind == KindDecimal:
		return now.Length >= c.Length && (now.Unsigned == c.Unsigned || c.Unsigned)
	case c.Kind == KindBit:
		return now.Bits >= c.Bits
	case was != is && is != "utf8mb4" && is != "":
		return false
	case c.Base() == "enum" && now.Base() == "enum", c.Base() == "set":
		return strings.HasPrefix(now.Type, strings.TrimSuffix(c.Type, ")"))
	}
	return now.room() >= c.room()
}

// room returns about how many characters or bytes a column can hold.
func (c Column) room() int {
	switch base := c.Base(); {
	case c.Length > 0:
		return c.Length
	case strings.HasPrefix(base, "tiny"):
		return 1<<8 - 1
	case strings.HasPrefix(base, "medium"):
		return 1<<24 - 1
	case strings.HasPrefix(base, "long"):
		return 1<<32 - 1
	case base == "text", base == "blob":
		return 1<<16 - 1
	}
	return 0
}

// RenamedColumn returns OLD=NEW if the mapping's table has lost one column that it uses, and has got one other, and TABLE.OLD=NEW if
// the table of a parent has. Otherwise it returns "".
func (s Spec) RenamedColumn(was, now []Column) string {
	if renamed := s.renamedIn(s.Table, columnsOf(was, ""), columnsOf(now, "")); renamed != "" {
		return renamed
	}
	for _, p := range s.Parents {
		if renamed := s.renamedIn(p.Table, columnsOf(was, p.Table), columnsOf(now, p.Table)); renamed != "" {
			return p.Table + "." + renamed
		}
	}
	return ""
}

func (s Spec) renamedIn(table string, was, now []Column) string {
	lacking := func(all, others []Column) (names []string) {
		for _, c := range all {
			if !slices.ContainsFunc(others, func(other Column) bool { return other.Name == c.Name }) {
				names = append(names, c.Name)
			}
		}
		return names
	}
	if isMigrated(was) {
		was = beforeMigration(was, s.UsedColumns(table))
	}
	gone := lacking(was, now)
	added := lacking(now, was)
	if len(gone) != 1 || len(added) != 1 || !slices.Contains(s.UsedColumns(table), gone[0]) {
		return ""
	}
	return gone[0] + "=" + added[0]
}
