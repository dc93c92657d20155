package mapping

import (
	"encoding/json"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// A table can hold values that no key can: a text with the key's separator or a control character, a very long one, or a zero date.
// Such a row has no key in Redis, so its changes leave nothing stale, and concern no other row. That distinguishes it from a malformed
// event, which may stand for any row.

// UnkeyedRow describes a row that cannot have a key.
type UnkeyedRow struct {
	Why             string
	Columns, Values []string // that identify the row; they may have personal data
}

// UnkeyedError means that an event is well-formed, but names a row that cannot have a key.
type UnkeyedError struct {
	Row UnkeyedRow
	Err error
}

func (e *UnkeyedError) Error() string { return e.Err.Error() }

// Unwrap returns the error for which the key was refused.
func (e *UnkeyedError) Unwrap() error { return e.Err }

// UnkeyedRowOf describes a row whose key columns were refused, from the values that the server printed.
func (m *Mapping) UnkeyedRowOf(cells []Cell, why string) UnkeyedRow {
	row := UnkeyedRow{Why: why}
	for i, c := range m.keyColumns {
		if !cells[i].Null {
			row.Columns = append(row.Columns, c.Name)
			row.Values = append(row.Values, keyOfCell(c.class, cells[i].Bytes))
		}
	}
	return row
}

// UnkeyedRowIn is [Mapping.UnkeyedRowOf] for a key that [Mapping.Tuple] has refused. It returns false if no row can have these values.
func (m *Mapping) UnkeyedRowIn(raw []json.RawMessage, why string) (UnkeyedRow, bool) {
	if len(raw) != len(m.keyColumns) {
		return UnkeyedRow{}, false
	}

	row := UnkeyedRow{Why: why}
	for i, c := range m.keyColumns {
		if string(raw[i]) == "null" {
			continue
		}

		// The limit of keyPartText is for values that have a key, so a longer text is read here.
		value, malformed := keyPartText(raw[i], c.class)
		if malformed != "" {
			isLongText := len(raw[i]) > keyPartBytesMax && json.Unmarshal(raw[i], &value) == nil
			if !isLongText {
				return UnkeyedRow{}, false
			}
		}
		if _, refused := c.partOf(value); refused != "" && !c.holdsWithoutKey(value) {
			return UnkeyedRow{}, false
		}

		row.Columns = append(row.Columns, c.Name)
		row.Values = append(row.Values, value)
	}
	return row, true
}

// printedDate matches what the server prints for a date or a time of any validity.
var printedDate = regexp.MustCompile(`^\d{4}-(0\d|1[0-2])-([0-2]\d|3[01])( ([01]\d|2[0-3]):[0-5]\d:[0-5]\d(\.\d+)?)?$`)

// holdsWithoutKey reports whether the column can hold a value that partOf has refused.
func (c keyColumn) holdsWithoutKey(value string) bool {
	switch c.class {
	case keyText:
		return utf8.RuneCountInString(strings.TrimRight(value, " ")) <= c.Length && c.outsideCharset(value) == ""
	case keyMember:
		return c.Base() == "set" || slices.Contains(c.Members(), value)
	case keyDate, keyDateTime:
		return printedDate.MatchString(value) && len(value) == len(c.examplePart())
	case keyInet6:
		address, err := netip.ParseAddr(value)
		return err == nil && address.Is6() && address.Zone() == ""
	}
	return false
}
