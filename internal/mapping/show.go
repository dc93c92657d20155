package mapping

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// masked is shown in place of a masked value.
const masked = "***"

// ShowRow returns the expected value of the row's keys as text of at most bytesMax bytes. It returns "" if there should
// be no key, or the row cannot be rendered. It never shows values of masked columns.
func (m *Mapping) ShowRow(row *Row, bytesMax int) string { return text.Clip(m.showRow(row), bytesMax) }

func (m *Mapping) showRow(row *Row) string {
	if m.spec.Mode == Invalidate || row == nil || m.missing(row) {
		return ""
	}
	w, err := m.content(row.Key, row)
	if err != nil {
		return ""
	}
	return m.show(w.Value, w.Fields)
}

// ShowActual returns what Redis holds for a key in the same form. If the table has a secret, everything that is not
// the value of a harmless column is masked: fields that the mapping does not know, and a value that does not consist
// of its columns. Of the latter it shows the length and a digest.
func (m *Mapping) ShowActual(actual Actual, bytesMax int) string {
	return text.Clip(m.showActual(actual), bytesMax)
}

func (m *Mapping) showActual(actual Actual) string {
	switch actual.Type {
	case TypeNone:
		return ""
	case TypeSet, TypeSortedSet:
		if actual.Value != nil {
			return m.show(actual.Value, nil)
		}
	case TypeString, TypeHash:
		if m.hasMask() && (actual.Type == TypeHash) != (m.spec.Encoding == Hash) {
			return opaque(actual)
		}
		return m.show(actual.Value, actual.Fields)
	}
	return "(" + actual.Type + ")"
}

func (m *Mapping) show(value []byte, fields []Field) string {
	mask := m.hasMask()
	switch {
	case fields != nil:
		return m.showFields(fields, mask)
	case !mask:
		return string(value)
	case m.spec.Encoding == JSON:
		return m.showJSON(value)
	case m.single() && m.spec.Mode != Invalidate:
		return choose(m.Masks(), masked, string(value))
	}
	return opaque(Actual{Value: value})
}

func (m *Mapping) showFields(fields []Field, mask bool) string {
	fields = slices.Clone(fields)
	slices.SortFunc(fields, func(a, b Field) int { return strings.Compare(a.Name, b.Name) })
	var b strings.Builder
	for _, f := range fields {
		if f.Null {
			continue
		}
		if b.Len() > 0 {
			b.WriteByte(' ')
		}
		b.WriteString(f.Name + "=")
		if mask && m.hides(f.Name) {
			b.WriteString(masked)
		} else {
			b.Write(f.Value)
		}
	}
	return b.String()
}

// showJSON returns the object with its members in their original order and spelling.
func (m *Mapping) showJSON(value []byte) string {
	if string(bytes.TrimSpace(value)) == "null" {
		return "null" // it marks a missing row
	}
	members := json.NewDecoder(bytes.NewReader(value))
	if t, err := members.Token(); err != nil || t != json.Delim('{') || !json.Valid(value) {
		return opaque(Actual{Value: value})
	}
	b := []byte{'{'}
	for members.More() {
		name, err := members.Token()
		text, isText := name.(string)
		var member json.RawMessage
		if err != nil || !isText || members.Decode(&member) != nil {
			return opaque(Actual{Value: value})
		}
		if len(b) > 1 {
			b = append(b, ',')
		}
		b = append(appendString(b, []byte(text)), ':')
		if m.hides(text) {
			b = append(b, `"`+masked+`"`...)
		} else {
			b = append(b, member...)
		}
	}
	return string(append(b, '}'))
}

var (
	withoutContent = regexp.MustCompile(`^(|null|\*\*\*|\(\w+\)|\(\d+ bytes, digest \w+\))$`)
	shownField     = regexp.MustCompile(`(?:^| )([^ =]+)=(\S*)`)
)

// MayShow reports whether a stored text of [Mapping.ShowDifference] or [Mapping.ShowActual] masks all that the mapping masks now.
// If the table has a secret, that is false for a text whose beginning was cut off, because it may begin within the secret.
func (m *Mapping) MayShow(stored string) bool {
	switch {
	case !m.hasMask(), withoutContent.MatchString(stored):
		return true
	case m.single():
		return !m.Masks()
	case strings.HasPrefix(stored, "…"): // see text.Around
		return false
	case m.spec.Encoding == Hash:
		fields := shownField.FindAllStringSubmatch(stored, -1)
		isUnmasked := func(field []string) bool { return m.hides(field[1]) && !strings.HasPrefix(masked, field[2]) }
		return len(fields) > 0 && strings.HasPrefix(stored, fields[0][1]) && !slices.ContainsFunc(fields, isUnmasked)
	}
	return m.mayShowJSON(stored)
}

// mayShowJSON also accepts an object whose end was cut off.
func (m *Mapping) mayShowJSON(stored string) bool {
	members := json.NewDecoder(strings.NewReader(stored))
	if t, _ := members.Token(); t != json.Delim('{') {
		return false
	}

	for members.More() {
		name, err := members.Token()
		if err == nil {
			value := strings.TrimPrefix(stored[members.InputOffset():], ":")
			const maskedText = `"` + masked + `"`
			if m.hides(fmt.Sprint(name)) && !strings.HasPrefix(maskedText, value[:min(len(value), len(maskedText))]) {
				return false
			}
			err = members.Decode(new(json.RawMessage))
		}
		if err != nil {
			return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		}
	}
	return true
}

// ShowMember returns the stored value of a member or field, or a mask if the mapping masks it now.
func (m *Mapping) ShowMember(name, stored string) string {
	isMasked := strings.Trim(stored, `"`) == masked
	return choose(m.hasMask() && m.hides(name) && stored != "" && !isMasked, masked, stored)
}

// opaque returns a text by which two values can be compared, but not read.
func opaque(actual Actual) string {
	n, h := 0, sha256.New()
	for _, part := range append([]Field{{Value: actual.Value}}, actual.Fields...) {
		n += len(part.Name) + len(part.Value)
		h.Write(appendPart(appendPart(nil, part.Name), part.Value))
	}
	return fmt.Sprintf("(%d bytes, digest %s)", n, hex.EncodeToString(h.Sum(nil)[:6]))
}
