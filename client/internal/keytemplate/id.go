package keytemplate

import (
	"database/sql/driver"
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"uuid"
)

// An id of bytes, such as a UUID or a ULID, does not say how it is stored. The same UUID is 0198c4f2-… in a CHAR(36), and 0198c4f2… in a
// CHAR(32) or a BINARY(16). The leader spells what the column has. So an id has several forms, of which the column's type usually leaves
// one. If it leaves more, or is unknown, the value is stored under the first form, and depends on the others as aliases.

const (
	uuidBytes = 16
	uuidRunes = 36
)

// byteID is a value of classBytes.
type byteID struct {
	value any
	raw   []byte
	sent  driver.Value // by its method Value, or nil
}

// idOf returns false for NULL.
func idOf(v reflect.Value) (id byteID, ok bool) {
	for v.Kind() == reflect.Struct { // an sql.Null
		if valid := v.FieldByName("Valid"); !valid.IsValid() || !valid.Bool() {
			return id, false
		}
		if v = reflect.Indirect(v.Field(0)); !v.IsValid() {
			return id, false
		}
	}

	id = byteID{value: v.Interface(), raw: bytesOf(v)}
	valuer, isValuer := id.value.(driver.Valuer)
	if !isValuer {
		return id, true
	}

	sent, err := valuer.Value()
	id.sent = sent
	if raw, isBytes := sent.([]byte); isBytes {
		id.raw = raw
	}
	return id, err == nil && sent != nil
}

// forms returns the spellings that the leader may have for the id in a column, the likeliest first.
func (id byteID) forms(c column) []string {
	forms := id.printedForms(c)
	if c.isBinary() || c.spelling != "" {
		return forms
	}

	// An id that is printed in capitals, as a ULID is, may be stored in lower case, and MySQL finds that row too.
	for _, printed := range id.printed() {
		if isInCapitals := printed == strings.ToUpper(printed); isInCapitals && slices.Contains(forms, printed) {
			forms = append(forms, strings.ToLower(printed))
		}
	}
	return forms
}

func (id byteID) printedForms(c column) []string {
	sentText, sendsText := id.sent.(string)
	_, sendsBytes := id.sent.([]byte)

	switch {
	case id.sent != nil && !sendsText && !sendsBytes: // such as an integer
		return only(spellValue(reflect.ValueOf(id.sent), c.spelling))
	case c.base == "uuid":
		return only(spellBytes(id.raw, "uuid"))
	case c.isBinary(), c.spelling != "":
		return id.binaryForms(c)
	case c.isText() && sendsText && len(sentText) <= c.length: // the loader passes the id as it is
		return []string{sentText}
	case c.isText() && sendsText: // it may do so as soon as a migration has widened the column, before the cluster names the new type
		return append(fitting(id.textForms(), c), sentText)
	case c.isText():
		return fitting(id.textForms(), c)
	case c.base == "":
		return id.textForms() // they include the hexadecimal digits of a binary column
	}
	return nil
}

// printed returns the texts that the id's type has for it.
func (id byteID) printed() (texts []string) {
	if text, isText := id.sent.(string); isText {
		texts = append(texts, text)
	}
	if marshaler, ok := id.value.(encoding.TextMarshaler); ok {
		if text, err := marshaler.MarshalText(); err == nil {
			return append(texts, string(text))
		}
	}
	if stringer, ok := id.value.(fmt.Stringer); ok {
		texts = append(texts, stringer.String())
	}
	return texts
}

// textForms returns the texts to which a loader may convert the id. The first one is the form of a type that the loader passes as it is.
func (id byteID) textForms() []string {
	printed, digits := id.printed(), only(spellBytes(id.raw, "hex"))
	_, sendsText := id.sent.(string)
	_, isStandard := id.value.(uuid.UUID)
	if !sendsText && !isStandard {
		printed, digits = digits, printed
	}
	return slices.Concat(printed, digits, only(spellBytes(id.raw, "uuid")))
}

// binaryForms returns the spellings for a binary column, which may have the id's bytes or those of its text.
func (id byteID) binaryForms(c column) (forms []string) {
	stored := []string{string(id.raw)}
	switch _, sendsBytes := id.sent.([]byte); {
	case c.spelling == "uuid_swapped" && len(id.raw) == uuidBytes: // the loader may pass them through UUID_TO_BIN(id, 1), or as they are
		swapped := slices.Concat(id.raw[4:8], id.raw[2:4], id.raw[:2], id.raw[8:])
		return slices.Concat(only(spellBytes(id.raw, "uuid")), only(spellBytes(swapped, "uuid")))
	case c.spelling == "text":
		stored = append(id.printed(), stored...)
	case c.isBinary() && !sendsBytes && !c.isSpelledAsUUID():
		stored = append(stored, id.printed()...)
	}

	if c.isBinary() {
		stored = fitting(stored, c)
	}
	for _, raw := range stored {
		forms = append(forms, only(spellBytes([]byte(raw), c.spelling))...)
	}
	return forms
}

// fitting returns the values that a column can hold. If one fills a column of a fixed length, that column was made for it.
func fitting(values []string, c column) []string {
	isFixed := c.base == "char" || c.base == "binary"
	fills := func(value string) bool { return len(value) == c.length }
	if c.base == "binary" || (isFixed && slices.ContainsFunc(values, fills)) {
		return slices.DeleteFunc(values, func(value string) bool { return !fills(value) })
	}
	return slices.DeleteFunc(values, func(value string) bool { return len(value) > c.length })
}

func only(form string, ok bool) []string {
	if !ok {
		return nil
	}
	return []string{form}
}
