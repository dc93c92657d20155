package mapping

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/keycase"
)

// In mode invalidate a template may use only some key columns, or none. A tuple of such a mapping may be partial: it has
// NoValue for a column that is NULL or unknown, and stands for the keys of the templates that do without that column.

// NoValue is the part of a tuple that is NULL or unknown. No text has this form, because keys never have this character.
const NoValue = "\x00"

// fits reports whether a tuple has all parts that the template needs.
func (t *template) fits(tuple []string) bool {
	return !slices.ContainsFunc(t.parts, func(part int) bool { return tuple[part] == NoValue })
}

// firstFit returns the first template that a tuple fits, or -1.
func (m *Mapping) firstFit(tuple []string) int {
	for i := range m.templates {
		if m.templates[i].fits(tuple) {
			return i
		}
	}
	return -1
}

// keyOf returns a tuple's key of one template. If the tuple lacks a part of it, another of its keys takes the place, so that
// all tuples have as many keys.
func (m *Mapping) keyOf(i int, tuple []string) string {
	if m.partial && !m.templates[i].fits(tuple) {
		i = max(0, m.firstFit(tuple))
	}
	return m.templates[i].render(tuple)
}

// DistinctKeys returns the result of [Mapping.Keys] without repetitions.
func (m *Mapping) DistinctKeys(tuple []string) []string {
	all := m.Keys(tuple)
	keys := all[:0]
	for _, key := range all {
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// TableTuple returns the tuple that stands for the keys of the whole table, such as products:all. It is nil if there are none.
func (m *Mapping) TableTuple() []string {
	tuple := slices.Repeat([]string{NoValue}, len(m.keyColumns))
	if m.firstFit(tuple) < 0 {
		return nil
	}
	return tuple
}

// EventKey returns the name of a tuple's event. If no template has a column, all rows share one event.
func (m *Mapping) EventKey(tuple []string) string {
	if m.constant {
		return EncodeKey(m.TableTuple())
	}
	return EncodeKey(tuple)
}

// Widened returns a tuple from before further key columns were added, with NoValue for these.
func (m *Mapping) Widened(tuple []string) []string {
	tuple = ActiveParts(m, tuple)
	if m.partial && !slices.ContainsFunc(tuple, func(part string) bool { return part != NoValue }) {
		tuple = nil // it stands for the whole table, whichever columns it had
	}
	for m.partial && len(tuple) < len(m.keyColumns) {
		tuple = append(tuple, NoValue)
	}
	return tuple
}

// Loose reports whether a tuple may stand for a row whose own tuple is another one: because it is partial, or has another case.
// Such rows are found by [Mapping.Lookup].
func (m *Mapping) Loose() bool { return m.partial || m.spec.Fold == FoldBoth }

// Lookup returns the positions of the key columns by which a tuple's row is found: the primary key if the tuple has it, and
// otherwise all parts that it has.
func (m *Mapping) Lookup(tuple []string) []int {
	var known, primary []int
	for i, c := range m.keyColumns {
		if tuple[i] == NoValue {
			continue
		}
		if known = append(known, i); c.KeyPart > 0 {
			primary = append(primary, i)
		}
	}
	if len(primary) == len(m.primaryKey) {
		return primary
	}
	return known
}

// LookupKey returns a text that two tuples share if they name the same rows in these columns.
func (m *Mapping) LookupKey(columns []int, tuple []string) string {
	parts := make([]string, len(columns))
	for i, at := range columns {
		if parts[i] = tuple[at]; m.keyColumns[at].anyCase {
			parts[i] = keycase.Lower(parts[i])
		}
	}
	return EncodeKey(parts)
}

// Parse returns the tuple of a key. It is the inverse of [Mapping.Keys]: ok is true only if the tuple renders to exactly this
// key. The tuple is partial if the key's template lacks a key column.
func (m *Mapping) Parse(key string) (tuple []string, ok bool) {
	if m.Foreign() { // the key may fit a template better that is not compared
		tuple, t := m.whole.match(key)
		return tuple, t != nil && t.compared
	}
	tuple, t := m.match(key)
	return tuple, t != nil
}

// TemplateOf returns the position in [Spec.Templates] of a key's template, or -1.
func (m *Mapping) TemplateOf(key string) int {
	if _, t := m.match(key); t != nil {
		return t.declared
	}
	return -1
}

// match returns the template of a key, or nil. A text matches nearly anything, so in mode invalidate the one counts that
// leaves the least to its texts.
func (m *Mapping) match(key string) (best []string, of *template) {
	least := 0
	for i := range m.templates {
		t := &m.templates[i]
		tuples, free := m.fit(t, key)
		if tuples == nil {
			continue
		}
		if m.spec.Mode != Invalidate {
			return tuples[0], t
		}
		if of == nil || free < least {
			best, of, least = tuples[0], t, free
		}
	}
	return best, of
}

// fit returns the tuples of a key by one template, or nil. free grows with the bytes that the template leaves to texts.
func (m *Mapping) fit(t *template, key string) (tuples [][]string, free int) {
	tuples, _ = m.split(t, key)
	if tuples == nil {
		return nil, 0
	}

	for j := range t.parts {
		if t.forms[j].text() {
			free += 1 + len(t.part(j, tuples[0]))
		}
	}
	return tuples, free
}

// Match is one way to read a key.
type Match struct {
	Tuple    []string
	Template int // the position in [Spec.Templates]
}

// Matches returns all templates that fit a key as well as that of [Mapping.Parse], which comes first. There are several if they
// differ only in their columns, as user:{name} and user:{email} do. A template comes once for each way in which it reads the key.
func (m *Mapping) Matches(key string) (all []Match) {
	_, best := m.match(key)
	if best == nil || best.open {
		return nil
	}
	_, least := m.fit(best, key)

	for i := range m.templates {
		t := &m.templates[i]
		tuples, free := m.fit(t, key)
		if t.open || free != least {
			continue
		}
		for _, tuple := range tuples {
			isListed := slices.ContainsFunc(all, func(x Match) bool { return x.Template == t.declared && slices.Equal(x.Tuple, tuple) })
			if !isListed {
				all = append(all, Match{Tuple: tuple, Template: t.declared})
			}
		}
	}
	return all
}

// Fits reports whether a template is among the [Mapping.Matches] of a key.
func (m *Mapping) Fits(key string, template int) bool {
	return slices.ContainsFunc(m.Matches(key), func(match Match) bool { return match.Template == template })
}

// Spills reports whether a text of a tuple has a separator, so that its key probably has another form: product:{slug} also
// matches product:42:draft.
func (m *Mapping) Spills(tuple []string) bool {
	for _, t := range m.templates {
		for i, part := range t.parts {
			if t.forms[i].text() && strings.ContainsAny(t.spellings[i].write(tuple[part]), ":/") {
				return true
			}
		}
	}
	return false
}

// UsableRowKey returns the tuple of those keys that a row has although [Mapping.RowKey] refuses it, or nil if there are none.
func (m *Mapping) UsableRowKey(cells []Cell) []string {
	return m.usable(func(i int) (string, bool) {
		return keyOfCell(m.keyColumns[i].class, cells[i].Bytes), !cells[i].Null
	})
}

// UsableTuple is the same for a key that [Mapping.Tuple] refuses.
func (m *Mapping) UsableTuple(raw []json.RawMessage) []string {
	if len(raw) != len(m.keyColumns) {
		return nil
	}
	return m.usable(func(i int) (string, bool) {
		text, reason := keyPartText(raw[i], m.keyColumns[i].class)
		return text, reason == ""
	})
}

// usable returns a partial tuple. It takes over one column after another, the primary key first, and leaves out each with which
// the tuple would be refused.
func (m *Mapping) usable(valueOf func(column int) (text string, known bool)) []string {
	if !m.partial {
		return nil
	}

	tuple := slices.Repeat([]string{NoValue}, len(m.keyColumns))
	for _, primary := range []bool{true, false} {
		for i, c := range m.keyColumns {
			text, known := valueOf(i)
			if !known || primary != (c.KeyPart > 0) {
				continue
			}
			text, reason := c.partOf(text)
			tuple[i] = text
			if reason != "" || m.checkKeys(tuple) != nil || m.WhyNoEvent(EncodeKey(tuple), encodedKeyBytesMax) != "" {
				tuple[i] = NoValue
			}
		}
	}

	if m.firstFit(tuple) < 0 {
		return nil
	}
	return tuple
}
