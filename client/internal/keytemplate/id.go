package keytemplate

import (
	"database/sql/driver"
	"fmt"
	"reflect"
	"uuid"
)

// An id of bytes, such as a UUID or a ULID, does not say how it is stored. The same UUID is 0198c4f2-… in a CHAR(36), and 0198c4f2… in a
// CHAR(32) or a BINARY(16). The leader spells what the column has, so the column's type decides:
//
//   - If the column is made for what the type sends to the driver, which is a text or bytes, the loader passes the id as it is.
//   - Otherwise the loader converts the id, and the exact length of the column shows to what.
//   - If the length shows nothing, there is no key.

const (
	uuidBytes = 16
	uuidRunes = 36
)

// spellID spells a value of classBytes.
func spellID(v reflect.Value, c column) (string, bool) {
	for v.Kind() == reflect.Struct { // an sql.Null
		if valid := v.FieldByName("Valid"); !valid.IsValid() || !valid.Bool() {
			return "", false
		}
		if v = reflect.Indirect(v.Field(0)); !v.IsValid() {
			return "", false
		}
	}

	id, raw := v.Interface(), bytesOf(v)
	switch sent := sentFor(id, raw).(type) {
	case nil:
		return "", false
	case []byte:
		if c.base == "" || c.isBinary() {
			return spellBytes(sent, c.spelling)
		}
	case string:
		isText := c.base == "" && c.spelling == ""
		if isText || (c.isText() && c.holds(len(sent))) {
			return sent, true
		}
		if c.spelling == "text" || (c.isBinary() && c.length == len(sent) && !c.isSpelledAsUUID()) {
			return spellBytes([]byte(sent), c.spelling)
		}
	default:
		return spellValue(reflect.ValueOf(sent), c.spelling)
	}
	return spellConverted(id, raw, c)
}

// sentFor returns what database/sql sends for an id, or nil for NULL. The MySQL driver takes neither a plain array, of which a loader
// passes a slice, nor the standard UUID, of which it passes the text.
func sentFor(id any, raw []byte) driver.Value {
	switch id := id.(type) {
	case uuid.UUID:
		return id.String()
	case driver.Valuer:
		if sent, err := id.Value(); err == nil {
			return sent
		}
		return nil
	}
	return raw
}

// spellConverted spells an id that the loader must convert for its column.
func spellConverted(id any, raw []byte, c column) (string, bool) {
	var printed string
	if stringer, ok := id.(fmt.Stringer); ok {
		printed = stringer.String()
	}

	// A column that has room for the id's own text, and more, could hold either form.
	mayHoldPrinted := printed != "" && len(printed) <= c.length
	switch {
	case c.base == "", c.isSpelledAsUUID():
		return spellBytes(raw, c.spelling)
	case c.isBinary():
		text, ok := spellBytes(raw, c.spelling)
		return text, ok && c.holds(len(raw)) && !mayHoldPrinted
	case c.base == "uuid":
		return spellBytes(raw, "uuid")
	case !c.isText():
		return "", false
	case mayHoldPrinted:
		return printed, len(printed) == c.length
	case c.length == uuidRunes:
		return spellBytes(raw, "uuid")
	}
	digits, _ := spellBytes(raw, "hex")
	return digits, len(digits) == c.length
}
