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

// column describes the column behind a part of a template.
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

// Learn takes the types of the template's columns from the caches that remove its keys.
func (t *Template[K, V]) Learn(caches []Declared) {
	pattern, isDeclared := Pattern(t.text), false
	columns := make([][]column, len(t.parts))
	for _, cache := range caches {
		theirs := Template[any, any]{text: cache.Text}
		if Pattern(cache.Text) != pattern || theirs.parse() != nil {
			continue
		}
		isDeclared = true

		for i, p := range theirs.parts {
			// The type says nothing about this template if the cache spells its column in another way.
			c := column{spelling: t.parts[i].spelling}
			if p.spelling == c.spelling {
				c = newColumn(cache.Types[p.column], p.spelling)
			}
			if !slices.Contains(columns[i], c) {
				columns[i] = append(columns[i], c)
			}
		}
	}
	t.columns.Store(&columns)
	t.isUndeclared.Store(!isDeclared)
}

// Text returns the template as it was written.
func (t *Template[K, V]) Text() string { return t.text }

// NeedsTypes reports whether the key or the value has an id whose spelling depends on its column. See [Template.Learn].
func (t *Template[K, V]) NeedsTypes() bool {
	return slices.ContainsFunc(t.parts, func(p part) bool {
		return p.inKey.class == classBytes || (p.inValue != nil && p.inValue.class == classBytes)
	})
}

// columnsOf returns the columns behind the part with some index. There is at least one, whose type may be unknown.
func (t *Template[K, V]) columnsOf(index int) []column {
	if learned := t.columns.Load(); learned != nil && len((*learned)[index]) > 0 {
		return (*learned)[index]
	}
	return t.parts[index].unknown[:]
}

// spell returns a field of a key or a value as the part with some index has it. It returns false if the leader has no such spelling.
func (t *Template[K, V]) spell(index int, f field, whole reflect.Value) (string, bool) {
	if f.class == classBytes {
		if forms := t.formsOf(index, f, whole); len(forms) > 0 {
			return forms[0], true
		}
		return "", false
	}

	v, ok := f.in(whole)
	if !ok {
		return "", false
	}
	text, ok := spell(v, t.parts[index].spelling)
	return text, ok && slices.ContainsFunc(t.columnsOf(index), func(c column) bool { return c.prints(text) })
}

// formsOf returns the distinct spellings of an id of bytes in all columns of a part. A column that cannot hold the id adds none: it
// may belong to another table with the same template.
func (t *Template[K, V]) formsOf(index int, f field, whole reflect.Value) (all []string) {
	v, ok := f.in(whole)
	if !ok {
		return nil
	}
	id, ok := idOf(v)
	if !ok {
		return nil
	}

	for _, c := range t.columnsOf(index) {
		for _, form := range id.forms(c) {
			if isCertain(form) && !slices.Contains(all, form) {
				all = append(all, form)
			}
		}
	}
	return all
}
