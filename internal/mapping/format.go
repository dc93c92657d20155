package mapping

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strconv"
	"time"
)

// Formats of a column.
const (
	FormatBool    = "bool"    // 0 is false, and any other number true
	FormatISO8601 = "iso8601" // 2024-02-29T12:00:00Z, with the column's fraction of a second
	FormatRFC3339 = "rfc3339" // the same, but a date is its midnight, and a zero date is in the year 1
	FormatUnixMs  = "unix_ms" // milliseconds since 1970
	FormatUUID    = "uuid"    // 16 bytes, or 32 hexadecimal digits, with dashes

	FormatBoolOrNumber = "bool_or_number" // 0 is false, 1 is true, and any other number stays as it is
)

var formats = []string{FormatBool, FormatBoolOrNumber, FormatISO8601, FormatRFC3339, FormatUnixMs, FormatUUID}

// MinLevel returns the level of the state machine that a node needs to follow a normalized specification, or 0 if any is enough.
func MinLevel(normalized []byte) int {
	const levelOfBoolOrNumber = 12
	// Quotes within a text are escaped, so only the format of a column matches, in whichever table it is.
	return choose(bytes.Contains(normalized, []byte(`"format":"`+FormatBoolOrNumber+`"`)), levelOfBoolOrNumber, 0)
}

func isBool(format string) bool { return format == FormatBool || format == FormatBoolOrNumber }

func (c Column) isTime() bool {
	return slices.Contains([]string{"date", "datetime", "timestamp"}, c.Base())
}

// unformattable returns the types that a format needs, or "" if the column has one of them.
func (c Column) unformattable(format string) string {
	switch {
	case isBool(format) && c.Kind != KindInteger && c.Kind != KindBit:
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
	case format == FormatBoolOrNumber && string(value) != "0" && string(value) != "1":
		return value, isNumber(value)
	case isBool(format):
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
