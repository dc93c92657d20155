package mapping

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// A tuple has a column of bytes in lower-case hexadecimal. A template may spell it otherwise, as in page:{title:text}.

// The spellings of a column of bytes.
const (
	spellHex         = "hex" // the default
	spellUpperHex    = "HEX"
	spellText        = "text"
	spellUUID        = "uuid"
	spellUpperUUID   = "UUID"
	spellSwappedUUID = "uuid_swapped" // as BIN_TO_UUID(column, 1) prints it
)

// Spellings lists them, the default first.
var Spellings = []string{spellHex, spellText, spellUpperHex, spellUUID, spellUpperUUID, spellSwappedUUID}

const (
	uuidDigits     = 32
	upperHexDigits = "0123456789ABCDEF"
)

// spelling is how one part of a template is written. The zero value leaves the part as the tuple has it.
type spelling struct {
	name string

	// paddedTo is the length of a BINARY column. The server fills shorter values with zero bytes, which a text does not have.
	paddedTo int
}

// splitSpelling divides what stands between two braces. The name of a column may contain a colon itself.
func splitSpelling(inner string, columns []string) (column, spelled string) {
	if slices.Contains(columns, inner) {
		return inner, ""
	}
	column, spelled, _ = strings.CutLast(inner, ":")
	return column, spelled
}

func (s spelling) isUUID() bool {
	return s.name == spellUUID || s.name == spellUpperUUID || s.name == spellSwappedUUID
}

// bind combines the spelling with its column, and returns the form of the part.
func (s *spelling) bind(c keyColumn) (partForm, error) {
	form := c.form()
	if c.Base() == "binary" {
		s.paddedTo = c.Length
	}

	holdsUUID := c.Length == uuidDigits/2 || (s.paddedTo == 0 && c.Length > uuidDigits/2)
	switch {
	case s.name == "":
	case c.class != keyBinary:
		return form, fmt.Errorf("spells {%s} as %s, which is only for BINARY and VARBINARY, and its type is %s; write {%[1]s}", c.Name, s.name, c.Type)
	case s.isUUID() && !holdsUUID:
		return form, fmt.Errorf("spells {%s} as a UUID, which has 16 bytes, and its type is %s", c.Name, c.Type)
	case s.isUUID():
		form = partForm{width: uuidBytes, max: uuidBytes, alphabet: hexDigits + "ABCDEF-"}
	case s.name == spellUpperHex:
		form.alphabet = upperHexDigits
	case s.name == spellText:
		form = partForm{}
	}
	return form, nil
}

// write returns a part of a tuple as the key has it.
func (s spelling) write(part string) string {
	switch {
	case s.name == spellUpperHex:
		return strings.ToUpper(part)
	case s.name == spellText:
		raw, _ := hex.DecodeString(part) // a tuple has only hexadecimal digits here
		if s.paddedTo > 0 {
			raw = bytes.TrimRight(raw, "\x00")
		}
		return string(raw)
	case !s.isUUID() || len(part) != uuidDigits:
		return part
	case s.name == spellSwappedUUID:
		part = part[8:16] + part[4:8] + part[:4] + part[16:]
	case s.name == spellUpperUUID:
		part = strings.ToUpper(part)
	}
	return part[:8] + "-" + part[8:12] + "-" + part[12:16] + "-" + part[16:20] + "-" + part[20:]
}

// read is the inverse of write. For a text that write never returns, the result is one that write does not turn into that text.
func (s spelling) read(text string) string {
	switch {
	case s.name == spellUpperHex:
		return strings.ToLower(text)
	case s.name == spellText:
		padding := max(0, s.paddedTo-len(text))
		return hex.EncodeToString([]byte(text)) + strings.Repeat("00", padding)
	case !s.isUUID():
		return text
	}
	part := strings.ToLower(strings.ReplaceAll(text, "-", ""))
	if s.name == spellSwappedUUID && len(part) == uuidDigits {
		return part[12:16] + part[8:12] + part[:8] + part[16:]
	}
	return part
}

// refuses returns why a part of a tuple cannot be spelled so, or "".
func (s spelling) refuses(part string) string {
	if s.isUUID() && len(part) != uuidDigits {
		return "is not a UUID of 16 bytes"
	}
	if s.name != spellText {
		return ""
	}
	text := s.write(part)
	if !utf8.ValidString(text) || strings.ContainsFunc(text, isControl) {
		return "is not UTF-8, or holds a control character"
	}
	return ""
}

func isUUIDWithDashes(text string) bool {
	if len(text) != uuidBytes {
		return false
	}
	_, reason := canonicalUUID(text)
	return reason == ""
}

// fromUUID converts a UUID with dashes for a binary key column. It returns any other text unchanged.
func (m *Mapping) fromUUID(keyColumn int, text string) string {
	if !isUUIDWithDashes(text) {
		return text
	}

	if spelled, isDeclared := m.spellingOfUUID(keyColumn); isDeclared {
		return spelled.read(text)
	}
	if m.hasUUIDOfUnknownOrder(keyColumn) { // see WithSwappedUUIDs
		return strings.ReplaceAll(text, "-", "")
	}
	return text
}

// spellingOfUUID returns what a template says about a key column: whether it has a UUID's text, or in which order it has the bytes.
func (m *Mapping) spellingOfUUID(keyColumn int) (spelled spelling, isDeclared bool) {
	for _, t := range m.templates {
		if at := slices.Index(t.parts, keyColumn); at >= 0 && (t.spellings[at].isUUID() || t.spellings[at].name == spellText) {
			return t.spellings[at], true
		}
	}
	return spelled, false
}

func (m *Mapping) hasUUIDOfUnknownOrder(keyColumn int) bool {
	_, isDeclared := m.spellingOfUUID(keyColumn)
	c := &m.keyColumns[keyColumn]
	return !isDeclared && c.class == keyBinary && c.Length == uuidDigits/2
}

// WithSwappedUUIDs returns the key of an event with the bytes of each UUID as UUID_TO_BIN(id, 1) stores them, where nothing says that
// its column has them in their own order. It returns nil if the key has no such UUID.
func (m *Mapping) WithSwappedUUIDs(key []json.RawMessage) (changed []json.RawMessage) {
	for i, part := range key[:min(len(key), len(m.keyColumns))] {
		text := strings.Trim(string(part), `"`)
		if !m.hasUUIDOfUnknownOrder(i) || !isUUIDWithDashes(text) {
			continue
		}

		if changed == nil {
			changed = slices.Clone(key)
		}
		changed[i] = json.RawMessage(`"` + spelling{name: spellSwappedUUID}.read(text) + `"`)
	}
	return changed
}

// WithoutDashes returns the key of an event with only the digits of each UUID whose text column may store it so. A CHAR(36) does not,
// because it was made for the dashes. WithoutDashes returns nil if the key has no such UUID.
func (m *Mapping) WithoutDashes(key []json.RawMessage) (changed []json.RawMessage) {
	for i, part := range key[:min(len(key), len(m.keyColumns))] {
		c := &m.keyColumns[i]
		hasRoom := c.class == keyText && c.Length >= uuidDigits
		isMadeForDashes := c.Base() == "char" && c.Length == uuidBytes
		if !hasRoom || isMadeForDashes || !isUUIDWithDashes(strings.Trim(string(part), `"`)) {
			continue
		}

		if changed == nil {
			changed = slices.Clone(key)
		}
		changed[i] = bytes.ReplaceAll(part, []byte("-"), nil)
	}
	return changed
}
