package mapping

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	keyPartBytesMax = 4 * (adoptedTextRunesMax + keyPadRunes) * 3 // as JSON: an escaped character takes six or twelve bytes
	numberBytesMax  = 64
	// exactFloatMax is the first integer that a float64 cannot distinguish from the next one: JSON numbers from here on
	// may have been rounded.
	exactFloatMax = 1 << 53
	// exactDecimalDigits is how many decimal digits a float64 preserves.
	exactDecimalDigits = 15
)

// KeyError describes which part of a key is wrong and why. Its code in the API is pk_invalid.
type KeyError struct {
	Part   int    // from 0; -1 if the key as a whole is wrong
	Column string // "" if unknown
	Reason string
}

func (e *KeyError) Error() string {
	if e.Part < 0 {
		return "key invalid: " + e.Reason
	}
	return fmt.Sprintf("key invalid: the value of column %s %s", e.Column, e.Reason)
}

// Tuple canonicalizes a key: one JSON string or number for each key column, in order. It returns nil if null parts leave
// the tuple without a key. It never relies on MySQL's conversions, which would match wrong rows: '1abc' = 1 and
// 18446744073709551616 = 18446744073709551615.
func (m *Mapping) Tuple(raw []json.RawMessage) ([]string, error) {
	if len(raw) != len(m.keyColumns) {
		return nil, &KeyError{Part: -1, Reason: fmt.Sprintf("has %d parts, and the cache's key has %d: %s", len(raw), len(m.keyColumns), strings.Join(m.keyNames(), ", "))}
	}
	tuple := make([]string, len(raw))
	for i := range m.keyColumns {
		if string(raw[i]) == "null" || m.partial && string(raw[i]) == `"\u0000"` { // the API shows NoValue so
			tuple[i] = NoValue
			continue
		}
		column := &m.keyColumns[i]
		text, reason := keyPartText(raw[i], column.class)
		if reason == "" {
			text, reason = column.partOf(m.fromUUID(i, text))
		}
		if reason != "" {
			return nil, &KeyError{Part: i, Column: column.Name, Reason: reason}
		}
		tuple[i] = text
	}
	if m.firstFit(tuple) < 0 {
		return nil, nil
	}
	if err := m.checkKeys(tuple); err != nil {
		return nil, err
	}
	return tuple, nil
}

// CheckTuple returns an error unless the tuple is in the canonical form of [Mapping.Tuple] and its keys may be written.
func (m *Mapping) CheckTuple(tuple []string) error {
	if len(tuple) != len(m.keyColumns) {
		return &KeyError{Part: -1, Reason: fmt.Sprintf("has %d parts, and the cache's key has %d: %s", len(tuple), len(m.keyColumns), strings.Join(m.keyNames(), ", "))}
	}
	for i := range m.keyColumns {
		if tuple[i] == NoValue && m.partial && m.firstFit(tuple) >= 0 {
			continue
		}
		column := &m.keyColumns[i]
		text, reason := column.partOf(tuple[i])
		if reason == "" && text != tuple[i] {
			reason = "is not in canonical form"
		}
		if reason != "" {
			return &KeyError{Part: i, Column: column.Name, Reason: reason}
		}
	}
	return m.checkKeys(tuple)
}

// RowKey returns the canonical tuple of a row's key columns, from the values that the server printed. It returns nil
// for a row without a key. Then why is empty if a key column is NULL. Otherwise why names the value that has no
// canonical form, so that no event can identify the row.
func (m *Mapping) RowKey(cells []Cell) (tuple []string, why string) {
	tuple = make([]string, len(m.keyColumns))
	for i := range m.keyColumns {
		if cells[i].Null {
			tuple[i] = NoValue
		}
	}
	if m.firstFit(tuple) < 0 {
		return nil, ""
	}
	for i := range m.keyColumns {
		if cells[i].Null {
			continue
		}
		column := &m.keyColumns[i]
		text, reason := column.partOf(keyOfCell(column.class, cells[i].Bytes))
		if reason != "" && m.constant && m.partial { // no key has the column
			return m.TableTuple(), ""
		}
		if reason != "" {
			return nil, "key column " + column.Name + " " + reason
		}
		tuple[i] = text
	}
	if err := m.checkKeys(tuple); err != nil {
		return nil, err.Error()
	}
	return tuple, ""
}

// checkKeys checks the rendered keys if the templates alone do not show that each may be written.
func (m *Mapping) checkKeys(tuple []string) error {
	if !m.keysVary {
		return nil
	}
	for i := range m.templates {
		if m.partial && !m.templates[i].fits(tuple) {
			continue
		}
		if reason := m.templates[i].refuses(tuple, m.guardPrefix); reason != "" {
			return &KeyError{Part: -1, Reason: reason}
		}
	}
	return nil
}

func (m *Mapping) keyNames() []string {
	names := make([]string, len(m.keyColumns))
	for i := range m.keyColumns {
		names[i] = m.keyColumns[i].Name
	}
	return names
}

// keyPartText returns the text of a JSON string, or of a JSON number if the class has numbers and no digit can have
// been lost.
func keyPartText(raw json.RawMessage, class keyClass) (text, reason string) {
	if len(raw) == 0 || len(raw) > keyPartBytesMax {
		return "", fmt.Sprintf("must be 1 to %d bytes", keyPartBytesMax)
	}
	if raw[0] == '"' {
		if plain, ok := plainText(raw); ok {
			return plain, ""
		}
		if err := json.Unmarshal(raw, &text); err != nil {
			return "", "is not a JSON string"
		}
		if loneSurrogate(raw) {
			return "", "holds half of a surrogate pair"
		}
		return text, ""
	}
	switch class {
	case keyInteger, keyYear:
		return integerText(raw)
	case keyDecimal:
		return decimalText(raw)
	}
	return "", "must be a JSON string"
}

// plainText reads a JSON string that has only ASCII characters and no escapes.
func plainText(raw []byte) (text string, ok bool) {
	if len(raw) < len(`""`) || raw[len(raw)-1] != '"' {
		return "", false
	}
	inner := raw[1 : len(raw)-1]
	for _, c := range inner {
		if c < 0x20 || c >= utf8.RuneSelf || c == '"' || c == '\\' {
			return "", false
		}
	}
	return string(inner), true
}

func integerText(raw []byte) (text, reason string) {
	n, err := strconv.ParseInt(string(raw), 10, 64)
	if err != nil || len(raw) > numberBytesMax || !isNumber(raw) {
		return "", "must be an integer, as a JSON string or as a JSON number below 2^53"
	}
	if n >= exactFloatMax || n <= -exactFloatMax {
		return "", "is a JSON number of 2^53 or more, which many clients round; send it as a string"
	}
	return string(raw), ""
}

func decimalText(raw []byte) (text, reason string) {
	text = string(raw)
	if len(raw) > numberBytesMax || !isNumber(raw) || strings.ContainsAny(text, "eE") {
		return "", "must be a decimal number, as a JSON string or as a JSON number without an exponent"
	}
	if len(strings.Trim(text, "-")) > exactDecimalDigits+1 {
		return "", fmt.Sprintf("is a JSON number of more than %d digits, which many clients round; send it as a string", exactDecimalDigits)
	}
	return text, ""
}

// canonicalInteger removes leading zeros and the sign of zero, and checks the range of the column's type.
func (c Column) canonicalInteger(s string) (text, reason string) {
	digits, negative := strings.CutPrefix(s, "-")
	if digits == "" || strings.Trim(digits, "0123456789") != "" {
		return "", "is not a decimal integer"
	}
	digits = strings.TrimLeft(digits, "0")
	if digits == "" {
		return "0", ""
	}
	if c.AnyInteger {
		c.Bits = 64
		c.Unsigned = !negative
	}
	if c.Unsigned && negative {
		return "", "is negative, and the column is UNSIGNED"
	}
	if c.Unsigned {
		if _, err := strconv.ParseUint(digits, 10, c.Bits); err != nil {
			return "", "is out of the range of " + c.Type
		}
		return digits, ""
	}
	if negative {
		digits = "-" + digits
	}
	if _, err := strconv.ParseInt(digits, 10, c.Bits); err != nil {
		return "", "is out of the range of " + c.Type
	}
	return digits, ""
}

// EncodeKey returns a tuple as the text by which the replicated state identifies a row: a JSON array of strings, such
// as ["42"]. If that is too long for the state, hexadecimal parts are packed.
func EncodeKey(tuple []string) string {
	key := arrayOf(tuple)
	if len(key) > encodedKeyBytesMax {
		if packed := packKey(tuple); len(packed) <= encodedKeyBytesMax {
			return packed
		}
	}
	return key
}

func arrayOf(tuple []string) string {
	var room [keyRoomBytes]byte
	b := append(room[:0], '[')
	for i, part := range tuple {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendString(b, part)
	}
	return string(append(b, ']'))
}

// keyRoomBytes is enough for most keys, so that only the returned string is allocated.
const keyRoomBytes = 96

// DecodeKey is the inverse of [EncodeKey]. It refuses any other spelling of the same array, because each row must have
// exactly one key.
func DecodeKey(s string) ([]string, error) {
	if tuple := plainKey(s); tuple != nil && len(s) <= encodedKeyBytesMax {
		return tuple, nil
	}
	return decodeKey(s)
}

// plainKey reads a key without escapes, as nearly all are. The parts are slices of s. It returns nil for all others,
// and for invalid keys. It exists because a delivery reads the key of each event, and encoding/json took a tenth of the
// leader's time for that.
func plainKey(s string) []string {
	const opening, closing, between = `["`, `"]`, `","`
	if len(s) < len(opening)+len(closing) || s[:len(opening)] != opening {
		return nil
	}
	var tuple []string
	for start, i := len(opening), len(opening); i < len(s); i++ {
		switch c := s[i]; {
		case c < 0x20 || c == '\\' || c >= packedMark[0]:
			return nil
		case c != '"':
			continue
		case s[i:] == closing:
			return append(tuple, s[start:i])
		case !strings.HasPrefix(s[i:], between):
			return nil
		}
		tuple = append(tuple, s[start:i])
		i += len(between) - 1
		start = i + 1
	}
	return nil
}

func decodeKey(s string) ([]string, error) {
	var parts []*string
	if err := json.Unmarshal([]byte(s), &parts); err != nil || len(parts) == 0 {
		return nil, &KeyError{Part: -1, Reason: "is not a JSON array of strings"}
	}
	tuple := make([]string, len(parts))
	for i, part := range parts {
		if part == nil {
			return nil, &KeyError{Part: -1, Reason: "is not a JSON array of strings"}
		}
		tuple[i] = unpackPart(*part)
	}
	if EncodeKey(tuple) != s {
		return nil, &KeyError{Part: -1, Reason: "is not in canonical form"}
	}
	return tuple, nil
}
