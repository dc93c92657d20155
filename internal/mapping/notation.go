package mapping

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"regexp"
	"unicode/utf8"
)

var (
	printedTime  = regexp.MustCompile(`^\d{4}-\d\d-\d\d( \d\d:\d\d:\d\d(\.\d+)?)?$`)
	isoTime      = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$`)
	printedClock = regexp.MustCompile(`^-?\d+:\d\d:\d\d(\.\d+)?$`)
	hexBytes     = regexp.MustCompile(`^([0-9a-f]{2})*$`)
)

// Quotes reports whether JSON has the values of a column as strings.
func (m *Mapping) Quotes(column int) bool {
	c := &m.spec.Columns[column]
	if c.Format != "" {
		return c.String || (c.Format != FormatBool && c.Format != FormatUnixMs)
	}
	switch m.columns[column].Kind {
	case KindInteger, KindDecimal, KindFloat, KindDouble, KindBit:
		return c.String
	case KindJSON:
		return false
	}
	return true
}

// CouldWrite reports whether a text has the notation in which the mapping writes the values of a column.
func (m *Mapping) CouldWrite(column int, text []byte) bool {
	c := m.columns[column]
	switch spec := m.spec.Columns[column]; {
	case spec.Format == FormatBool:
		return string(text) == "true" || string(text) == "false" || c.keepsNumber(text)
	case spec.Format == FormatUnixMs:
		return isNumber(text)
	case spec.Format == FormatUUID:
		uuid, reason := canonicalUUID(string(text))
		return reason == "" && uuid == string(text)
	case spec.Format == FormatISO8601 && c.Base() == "date":
		return printedTime.Match(text)
	case spec.Format != "":
		return isoTime.Match(text)
	case c.isTime():
		return printedTime.Match(text)
	case c.Base() == "time":
		return printedClock.Match(text)
	case c.Kind == KindBinary && spec.Binary == BinaryHex:
		return hexBytes.Match(text)
	}

	switch c.Kind {
	case KindBinary:
		_, err := base64.StdEncoding.AppendDecode(nil, text)
		return err == nil
	case KindDecimal:
		_, fraction, _ := bytes.Cut(text, []byte("."))
		return isNumber(text) && len(fraction) == c.Scale
	case KindInteger, KindFloat, KindDouble, KindBit:
		return isNumber(text)
	case KindJSON:
		return json.Valid(text)
	}
	return utf8.Valid(text)
}
