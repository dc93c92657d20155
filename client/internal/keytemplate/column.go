package keytemplate

import (
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Declared is a template of one of the cluster's caches, with the types of its columns by name, such as char(36).
type Declared struct {
	Text  string
	Types map[string]string
}

// column is what is known about the column behind a part of a template.
type column struct {
	spelling      string
	base          string // such as char; empty if the cluster has not named the type
	length, scale int
}

var columnType = regexp.MustCompile(`^(\w*)(?:\((\d+)(?:,(\d+))?)?`)

func newColumn(sqlType, spelling string) column {
	found := columnType.FindStringSubmatch(sqlType)
	length, _ := strconv.Atoi(found[2]) // it is 0 for a type without a length
	scale, _ := strconv.Atoi(found[3])
	return column{spelling: spelling, base: found[1], length: length, scale: scale}
}

func (c column) isText() bool   { return c.base == "char" || c.base == "varchar" }
func (c column) isBinary() bool { return c.base == "binary" || c.base == "varbinary" }

func (c column) isSpelledAsUUID() bool { return strings.HasPrefix(strings.ToLower(c.spelling), "uuid") }

// holds reports whether the column stores a value of some length unchanged. A BINARY would pad a shorter one.
func (c column) holds(length int) bool {
	return length == c.length || (length < c.length && c.base != "binary")
}

// prints reports whether the leader can spell a value of the column as a text. MySQL also finds the row 1.50 for 1.5, but no change
// would remove that key.
func (c column) prints(text string) bool {
	switch {
	case c.isBinary() && c.spelling == "":
		return strings.Trim(text, "0123456789abcdefABCDEF") == ""
	case c.base == "uuid":
		return len(text) == uuidRunes
	case c.base == "decimal":
		_, fraction, _ := strings.Cut(text, ".")
		return len(fraction) == c.scale
	}
	return true
}

// Learn takes the types of the template's columns from the caches that remove its keys. It reports whether there is such a cache.
func (t *Template[K, V]) Learn(caches []Declared) (isDeclared bool) {
	pattern := Pattern(t.text)
	columns := make([][]column, len(t.parts))
	for _, cache := range caches {
		theirs := Template[any, any]{text: cache.Text}
		if Pattern(cache.Text) != pattern || theirs.parse() != nil {
			continue
		}
		isDeclared = true

		for i, p := range theirs.parts {
			c := newColumn(cache.Types[p.column], p.spelling)
			if c.base != "" && p.spelling == t.parts[i].spelling && !slices.Contains(columns[i], c) {
				columns[i] = append(columns[i], c)
			}
		}
	}
	t.columns.Store(&columns)
	return isDeclared
}

// NeedsTypes reports whether the spelling of a key depends on the types of its columns. See [Template.Learn].
func (t *Template[K, V]) NeedsTypes() bool {
	return slices.ContainsFunc(t.parts, func(p part) bool { return p.inKey.class == classBytes })
}

// spell returns a field of a key or a value as the template's part with some index has it. It returns false if the tables that remove
// the key would spell it differently.
func (t *Template[K, V]) spell(index int, f field, v reflect.Value) (string, bool) {
	learned := t.columns.Load()
	if learned == nil || len((*learned)[index]) == 0 {
		return f.spell(v, column{spelling: t.parts[index].spelling})
	}

	columns := (*learned)[index]
	text, ok := f.spell(v, columns[0])
	for _, c := range columns[1:] {
		other, otherOK := f.spell(v, c)
		ok = ok && otherOK && other == text
	}
	return text, ok
}
