package mapping

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"
)

// This file has what a mapping needs for a cache that an application fills itself (cache-aside).

const (
	// RepeatAfterDefault is the default of [Spec.RepeatAfterMillis].
	RepeatAfterDefault = 10 * time.Second

	repeatAfterMillisMin = 1_000
	repeatAfterMillisMax = 3_600_000

	removedKeysMax = 64 // templates of mode invalidate, with each member of a family
)

// ReadersFill reports whether applications write the keys, and may so write an old row after its change was delivered.
func (s Spec) ReadersFill() bool { return s.Mode == Invalidate || s.Mode == WriteIfPresent }

// RepeatAfter returns how long a reader may take to store what it has read. It is 0 if changes are delivered only once.
func (s Spec) RepeatAfter() time.Duration {
	switch {
	case !s.ReadersFill():
		return 0
	case s.RepeatAfterMillis == nil:
		return RepeatAfterDefault
	}
	return time.Duration(*s.RepeatAfterMillis) * time.Millisecond
}

// Opaque reports whether the mapping has keys whose values it cannot compare with their rows.
func (s Spec) Opaque() bool {
	return s.Mode == Invalidate && len(s.Compare) < len(s.Templates())+len(s.Prefixes)
}

// HasValues reports whether the columns and the encoding describe values, which Quiesce writes or compares.
func (s Spec) HasValues() bool { return s.writes() || len(s.Compare) > 0 }

func (s Spec) validateAside(f *faults) {
	switch ms := s.RepeatAfterMillis; {
	case ms == nil:
	case !s.ReadersFill():
		f.add("repeat_after_ms", "has no meaning in mode write_through, where only Quiesce writes the keys")
	case *ms != 0 && (*ms < repeatAfterMillisMin || *ms > repeatAfterMillisMax):
		f.add("repeat_after_ms", "must be 0 (deliver each change only once) or between %d and %d", repeatAfterMillisMin, repeatAfterMillisMax)
	}

	for _, text := range s.MayBeAbsent {
		if !slices.Contains(s.Templates(), text) {
			f.add("may_be_absent", "must list templates of the cache, and has %q", text)
		}
	}
	if s.Fold == FoldBoth && s.Mode != Invalidate {
		f.add("fold", "can be both only in mode invalidate; write lower")
	}

	switch {
	case len(s.Compare) == 0:
		return
	case s.Mode != Invalidate:
		f.add("compare", "is only for mode invalidate; in the other modes all keys are compared")
	case len(s.Embed) > 0:
		f.add("compare", "cannot be combined with embed")
	}
	for i, text := range s.Compare {
		if !slices.Contains(s.Templates(), text) || slices.Contains(s.Compare[:i], text) {
			f.add("compare", "must list templates of key or keys, each once, and has %q", text)
		}
	}
}

// members returns the templates that a family stands for: "a:{en|de}" has "a:en" and "a:de". It stops after
// removedKeysMax+1 of them.
func members(text string, columns []string) []string {
	for at := 0; at < len(text); at++ {
		if text[at] != '{' {
			continue
		}
		if strings.HasPrefix(text[at:], "{{") {
			at++
			continue
		}
		inner, rest, closed := strings.Cut(text[at+1:], "}")
		if !closed || !strings.Contains(inner, "|") || strings.Contains(inner, "{") || slices.Contains(columns, inner) {
			continue
		}

		var all []string
		endings := members(rest, columns)
		for member := range strings.SplitSeq(inner, "|") {
			for _, ending := range endings[:min(len(endings), removedKeysMax+1-len(all))] {
				all = append(all, text[:at]+member+ending)
			}
		}
		return all
	}
	return []string{text}
}

// resolveCompared finds the columns of the values that are compared. One that does not fit the table is left out, because an
// application's migration must not leave its cache stale. So is one whose changes are ignored, which is stale by design.
func (m *Mapping) resolveCompared(byName map[string]Column) {
	resolveColumns(&m.uncomparable, m.spec, byName)
	var compared []ColumnSpec
	for _, listed := range m.spec.Columns {
		alone := m.spec
		alone.Columns = []ColumnSpec{listed}
		var misfits faults
		resolved := resolveColumns(&misfits, alone, byName)
		if len(misfits) > 0 || slices.Contains(m.spec.IgnoreChanges, listed.Name) {
			m.masksAll = m.masksAll || listed.Mask
			continue
		}
		compared = append(compared, listed)
		m.columns = append(m.columns, resolved...)
	}
	m.spec.Columns = compared
}

// ShowsRow reports whether each column of the table is in the value or in its key. Otherwise an application may have made the
// value from a column that cannot be compared, as it does when it caches only rows that are not marked as deleted.
// It is false with parents, because a value that equals its row may still have an old parent.
func (m *Mapping) ShowsRow() bool { return m.showsRow }

// omits reports whether a column of the table is neither in the compared values nor in all of their keys.
func (m *Mapping) omits(c Column) bool {
	inValue := slices.ContainsFunc(m.spec.Columns, func(listed ColumnSpec) bool { return listed.Name == c.Name })
	lacksIt := func(keyColumns []string) bool { return !slices.Contains(keyColumns, c.Name) }
	return !inValue && slices.ContainsFunc(m.spec.ComparedColumns(), lacksIt)
}

// Uncomparable returns why some columns of the values under compare cannot be compared with the table as it is.
func (m *Mapping) Uncomparable() []Fault { return m.uncomparable }

// Compared returns the part of a mapping of mode invalidate whose values can be read, as a mapping that would write those
// keys if they are present. It is for comparisons by package forms, never for deliveries. It is nil if there is no such part.
func (m *Mapping) Compared() *Mapping { return m.compared }

// Foreign reports whether the mapping is the result of [Mapping.Compared].
func (m *Mapping) Foreign() bool { return m.whole != nil }

// Whole returns the mapping of which this one is the compared part, or else this one.
func (m *Mapping) Whole() *Mapping { return cmp.Or(m.whole, m) }

func (m *Mapping) deriveCompared() {
	if len(m.spec.Compare) == 0 || len(m.columns) == 0 {
		return
	}
	part := *m
	part.whole, part.optional = m, true
	part.spec.Mode, part.spec.OnWrongType = WriteIfPresent, ""
	part.templates = slices.DeleteFunc(slices.Clone(m.templates), func(t template) bool { return !t.compared })
	part.deriveTableKey()
	m.compared = &part
}

// ComparedColumns returns the key columns of each template whose values are compared.
func (s Spec) ComparedColumns() (all [][]string) {
	for _, text := range s.Compare {
		all = append(all, TemplateColumns(text, s.keyColumns()))
	}
	return all
}

// UsedKeyColumns returns the key columns, or nil if no template has a column.
func (s Spec) UsedKeyColumns() []string {
	for _, text := range s.Templates() {
		if len(TemplateColumns(text, s.keyColumns())) > 0 {
			return slices.Clone(s.keyColumns())
		}
	}
	return nil
}

// KeyTypes returns the type of each column that the keys are made of. It takes the columns that are stored with the specification.
func (s Spec) KeyTypes(storedColumns []byte) map[string]string {
	var columns []struct{ Name, Table, Type string }
	_ = json.Unmarshal(storedColumns, &columns) // a mapping has none until the leader has seen its table

	keyColumns := s.UsedKeyColumns()
	types := map[string]string{}
	for _, c := range columns {
		if c.Table == "" && slices.Contains(keyColumns, c.Name) {
			types[c.Name] = c.Type
		}
	}
	return types
}

// HasTableKeys reports whether the mapping has keys that no row names: those under a prefix, or of a template without a column.
func (s Spec) HasTableKeys() bool {
	isConstant := func(text string) bool { return len(TemplateColumns(text, s.keyColumns())) == 0 }
	return len(s.Prefixes) > 0 || slices.ContainsFunc(s.Templates(), isConstant)
}

// OverdueAfter is how long a change may wait for the transactions that were open at its time,
// before its cache no longer counts as in step.
const OverdueAfter = 20 * time.Second

// OnlyRemoves reports whether a change does nothing but remove the keys that its row names. Such removals need no order.
func (m *Mapping) OnlyRemoves() bool { return m.spec.Mode == Invalidate && len(m.spec.Prefixes) == 0 }

// partOf returns the canonical form of a value in a tuple, or why it has none. In an adopted cache, a text may have every control
// character but NoValue and packedMark.
func (c *keyColumn) partOf(value string) (part, reason string) {
	part, reason = c.canonical(c.class, c.fold, value)
	if c.adopted && c.isZeroDate(value) {
		return value, ""
	}
	if reason == "" || !c.adopted || c.class != keyText {
		return part, reason
	}

	printable := []byte(value)
	for i, b := range printable {
		if b > 0 && b < ' ' {
			printable[i] = '_'
		}
	}
	if _, reason := c.canonicalText(c.fold, string(printable), min(max(c.Length, keyTextRunesMax), adoptedTextRunesMax)); reason != "" {
		return "", reason
	}

	if c.padded() {
		value = strings.TrimRight(value, " ")
	}
	if c.fold {
		return foldLower(value)
	}
	return value, ""
}
