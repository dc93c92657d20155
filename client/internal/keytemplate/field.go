package keytemplate

import (
	"database/sql/driver"
	"encoding/hex"
	"reflect"
	"strconv"
	"strings"
)

// class is what a Go type can be in a key.
type class uint8

const (
	classNone    class = iota // such as times and decimals, whose text depends on the column's precision
	classInteger              // also a bool
	classText
	classBytes // also a UUID
)

var spellings = []string{"hex", "HEX", "text", "uuid", "UUID", "uuid_swapped"}

// field is the place of a column in a Go value.
type field struct {
	index []int // empty for the value itself
	class class
}

func classOf(t reflect.Type) class {
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.Pointer:
		return classOf(t.Elem())
	case t.Kind() == reflect.Struct && t.PkgPath() == "database/sql": // such as sql.NullString
		return classOf(t.Field(0).Type)
	case zero.CanInt(), zero.CanUint(), t.Kind() == reflect.Bool:
		return classInteger
	case t.Kind() == reflect.String:
		return classText
	case (t.Kind() == reflect.Array || t.Kind() == reflect.Slice) && t.Elem().Kind() == reflect.Uint8:
		return classBytes
	}
	return classNone
}

// fieldOf returns the field of a struct that stands for a column, or nil. A tag of GORM or sqlx decides, and otherwise the
// name without regard to case and underscores.
func fieldOf(t reflect.Type, column string) (found *field) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	plain := strings.NewReplacer("_", "").Replace
	for _, f := range reflect.VisibleFields(t) {
		switch tagged := TaggedColumn(f.Tag); {
		case !f.IsExported():
		case strings.EqualFold(tagged, column):
			return &field{index: f.Index, class: classOf(f.Type)}
		case tagged == "" && found == nil && strings.EqualFold(plain(f.Name), plain(column)):
			found = &field{index: f.Index, class: classOf(f.Type)}
		}
	}
	return found
}

// TaggedColumn returns the column that a tag of GORM or sqlx names, or "".
func TaggedColumn(tag reflect.StructTag) string {
	for setting := range strings.SplitSeq(tag.Get("gorm"), ";") {
		if name, value, _ := strings.Cut(setting, ":"); strings.EqualFold(strings.TrimSpace(name), "column") {
			return strings.TrimSpace(value)
		}
	}
	column, _, _ := strings.Cut(tag.Get("db"), ",")
	return column
}

// in returns the field of a value, or false if a pointer on the way is nil.
func (f field) in(v reflect.Value) (reflect.Value, bool) {
	for _, i := range f.index {
		if v = reflect.Indirect(v); !v.IsValid() {
			return v, false
		}
		v = v.Field(i)
	}
	v = reflect.Indirect(v)
	return v, v.IsValid()
}

// spell returns an integer or a text as a key has it, or false for NULL.
func spell(v reflect.Value, spelling string) (string, bool) {
	if valuer, ok := v.Interface().(driver.Valuer); ok {
		stored, err := valuer.Value()
		if err != nil || stored == nil {
			return "", false
		}
		v = reflect.ValueOf(stored)
	}
	return spellValue(v, spelling)
}

func spellValue(v reflect.Value, spelling string) (string, bool) {
	switch {
	case v.CanInt():
		return strconv.FormatInt(v.Int(), 10), true
	case v.CanUint():
		return strconv.FormatUint(v.Uint(), 10), true
	case v.Kind() == reflect.Bool && v.Bool():
		return "1", true
	case v.Kind() == reflect.Bool:
		return "0", true
	case v.Kind() == reflect.String && strings.EqualFold(spelling, "hex"):
		return spellBytes([]byte(v.String()), spelling)
	case v.Kind() == reflect.String && spelling == "UUID":
		return strings.ToUpper(v.String()), true
	case v.Kind() == reflect.String:
		return v.String(), true
	case classOf(v.Type()) != classBytes:
		return "", false
	}
	return spellBytes(bytesOf(v), spelling)
}

func bytesOf(v reflect.Value) []byte {
	raw := make([]byte, v.Len())
	for i := range raw {
		raw[i] = byte(v.Index(i).Uint())
	}
	return raw
}

func spellBytes(raw []byte, spelling string) (string, bool) {
	digits := hex.EncodeToString(raw)
	if spelling == "HEX" || spelling == "UUID" {
		digits = strings.ToUpper(digits)
	}
	switch {
	case spelling == "text":
		return string(raw), true
	case spelling == "" || strings.EqualFold(spelling, "hex"):
		return digits, true
	case len(raw) != uuidBytes:
		return "", false
	case spelling == "uuid_swapped":
		return "", false // the bytes may be those of the column or of the UUID; a string leaves no doubt
	}
	return digits[:8] + "-" + digits[8:12] + "-" + digits[12:16] + "-" + digits[16:20] + "-" + digits[20:], true
}
