package mapping

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// The application chooses the keys of an adopted cache, so a text in them may be as long as an index allows, and a date may be zero.

const (
	adoptedTextRunesMax = 3_072
	zeroDate            = "0000-00-00"
)

// Some triggers cut the values of a key to these lengths.
const (
	TriggerRunesKept     = keyTextRunesMax + 1
	TriggerLongRunesKept = adoptedTextRunesMax + 1
	TriggerBytesKept     = 512
)

// WhyCut returns why a key that a trigger has reported may be only the beginning of the row's key, or "".
func (m *Mapping) WhyCut(tuple []string) string {
	for i, part := range tuple {
		c := &m.keyColumns[i]
		isCutText := c.class == keyText && c.Length > TriggerRunesKept && utf8.RuneCountInString(part) == TriggerRunesKept
		isCutBinary := c.class == keyBinary && c.Length > TriggerBytesKept && len(part) == 2*TriggerBytesKept
		if isCutText || isCutBinary {
			return "a trigger may have cut off the value of key column " + c.Name
		}
	}
	return ""
}

// isZeroDate reports whether a value is the zero date as the server prints it for the column.
func (c *keyColumn) isZeroDate(value string) bool {
	isDate := c.class == keyDate || c.class == keyDateTime
	return isDate && strings.HasPrefix(value, zeroDate) && value == zeroDate+c.examplePart()[len(zeroDate):]
}

// WhyNoEvent returns why an event key is longer than a limit allows, or "".
func (m *Mapping) WhyNoEvent(key string, bytesMax int) string {
	if len(key) > bytesMax {
		return fmt.Sprintf("its key has %d bytes, and at most %d are allowed", len(key), bytesMax)
	}
	return ""
}

// UsablePart returns a short event for those keys of a row that do without its long columns, or "" if there are none.
func (m *Mapping) UsablePart(key string) string {
	tuple, _ := DecodeKey(key) // an invalid key has no parts
	if len(tuple) != len(m.keyColumns) {
		return ""
	}

	if part := m.usable(func(i int) (string, bool) { return tuple[i], tuple[i] != NoValue }); part != nil {
		return m.EventKey(part)
	}
	return ""
}

// UsableEventKeys returns events for the keys that a row has although no single event can name them all. Columns may fit alone, but not
// together.
func (m *Mapping) UsableEventKeys(cells []Cell, bytesMax int) (keys []string) {
	if !m.partial {
		return nil
	}

	var tuples [][]string
	add := func(tuple []string) {
		if tuple != nil && m.WhyNoEvent(m.EventKey(tuple), bytesMax) == "" {
			tuples = append(tuples, tuple)
			keys = append(keys, m.EventKey(tuple))
		}
	}

	add(m.UsableRowKey(cells))
	for i := range m.templates {
		t := &m.templates[i]
		if slices.ContainsFunc(tuples, t.fits) {
			continue
		}

		own := slices.Clone(cells)
		for column := range own {
			own[column].Null = own[column].Null || !slices.Contains(t.parts, column)
		}
		if tuple, _ := m.RowKey(own); tuple != nil && t.fits(tuple) {
			add(tuple)
		}
	}
	return keys
}
