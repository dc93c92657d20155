package mapping

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Formats of a column.
const (
	FormatBool    = "bool"    // 0 is false, and any other number true, except in a TINYINT(1): see [Column.IsBoolean]
	FormatISO8601 = "iso8601" // 2024-02-29T12:00:00Z, with the column's fraction of a second
	FormatRFC3339 = "rfc3339" // the same, but a date is its midnight, and a zero date is in the year 1
	FormatUnixMs  = "unix_ms" // milliseconds since 1970
	FormatUUID    = "uuid"    // 16 bytes, or 32 hexadecimal digits, with dashes
)

var formats = []string{FormatBool, FormatISO8601, FormatRFC3339, FormatUnixMs, FormatUUID}

// IsBoolean reports whether the column has the type of MySQL's BOOLEAN, which can hold 256 numbers. FormatBool may be only a guess for
// such a column, so it leaves the numbers other than 0 and 1 as they are. On any other integer, a person has chosen that format.
func (c Column) IsBoolean() bool { return strings.HasPrefix(strings.ToLower(c.Type), "tinyint(1)") }

// keepsNumber reports whether FormatBool writes a value of the column as a number.
func (c Column) keepsNumber(value []byte) bool {
	return c.IsBoolean() && isNumber(value) && string(value) != "0" && string(value) != "1"
}

// formatsAsBool reports whether a column has FormatBool in the mapping's values or in one of their lists.
func (s Spec) formatsAsBool(c Column) bool {
	isBool := func(cached ColumnSpec) bool { return cached.Name == c.Name && cached.Format == FormatBool }
	isInList := func(l ListSpec) bool { return l.Table == c.Table && slices.ContainsFunc(l.Columns, isBool) }
	return (c.Table == "" && slices.ContainsFunc(s.Columns, isBool)) || slices.ContainsFunc(s.Lists(), isInList)
}

func (c Column) isTime() bool {
	return slices.Contains([]string{"date", "datetime", "timestamp"}, c.Base())
}

// unformattable returns the types that a format needs, or "" if the column has one of them.
func (c Column) unformattable(format string) string {
	switch {
	case format == FormatBool && c.Kind != KindInteger && c.Kind != KindBit:
		return "an integer or BIT"
	case (format == FormatISO8601 || format == FormatRFC3339 || format == FormatUnixMs) && !c.isTime():
		return "DATE, DATETIME or TIMESTAMP"
	case format == FormatUUID && (c.Kind != KindBinary || c.Length != 16) && (c.Kind != KindText || c.Length < 32) && c.Base() != "uuid":
		return "BINARY(16), or text of 32 characters or more"
	}
	return ""
}

// Format returns a value in a format. ok is false if it has no such form, as a zero date. A nil zone means UTC.
func (c Column) Format(format string, value []byte, zone *time.Location) (text []byte, ok bool) {
	switch {
	case c.unformattable(format) != "":
		return nil, false
	case format == FormatBool && c.keepsNumber(value):
		return value, true
	case format == FormatBool:
		return strconv.AppendBool(nil, string(value) != "0"), true
	case format == FormatUUID:
		digits := string(value)
		if c.Kind == KindBinary {
			digits = hex.EncodeToString(value)
		}
		uuid, reason := canonicalUUID(digits)
		return []byte(uuid), reason == ""
	}
	return c.formatTime(format, value, zone)
}
