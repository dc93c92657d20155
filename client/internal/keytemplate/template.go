package keytemplate

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"unicode/utf8"
)

// The leader's limits.
const (
	keyBytesMax  = 512
	textRunesMax = 255
	templatesMax = 64
)

// Template makes keys of K, for values of V.
type Template[K, V any] struct {
	text   string
	prefix string
	parts  []part

	columns      atomic.Pointer[[][]column] // for each part, the columns of the tables that remove the keys
	isUndeclared atomic.Bool                // the cluster has no cache with these keys
}

// part is a column in braces, with the text that follows it.
type part struct {
	column, spelling string
	after            string
	inKey            field
	inValue          *field    // nil if the value lacks the column
	unknown          [1]column // its columns while their types are unknown
}

// tokens matches a doubled brace, which stands for one, a column in braces, or a single brace, which is a mistake.
var tokens = regexp.MustCompile(`\{\{|\}\}|\{[^{}]+\}|[{}]|[^{}]+`)

// New parses a template such as order:{shop_id}:{id}. With several columns, K is a struct with a field for each.
func New[K, V any](text string) (*Template[K, V], error) {
	t := &Template[K, V]{text: text}
	if err := t.parse(); err != nil {
		return nil, err
	}
	if err := t.bindKey(reflect.TypeFor[K]()); err != nil {
		return nil, err
	}
	for i := range t.parts {
		t.parts[i].bindValue(reflect.TypeFor[V]())
	}
	return t, nil
}

// Derive parses another template for the same K, which has some of this template's columns or none.
func (t *Template[K, V]) Derive(text string) (*Template[K, V], error) {
	derived := &Template[K, V]{text: text}
	if err := derived.parse(); err != nil {
		return nil, err
	}
	if Pattern(text) == Pattern(t.text) {
		return nil, errors.New("these are the cache's own keys; name other keys, such as any:articles")
	}
	for i := range derived.parts {
		p := &derived.parts[i]
		at := slices.IndexFunc(t.parts, func(own part) bool { return own.column == p.column })
		if at < 0 {
			return nil, fmt.Errorf("{%s} must also be a column of the cache's own template", p.column)
		}
		p.inKey = t.parts[at].inKey
		p.inValue = t.parts[at].inValue
	}
	return derived, nil
}

func (t *Template[K, V]) parse() error {
	if t.text == "" || !isPrintable(t.text) {
		return errors.New("a template is a text such as article:{id}")
	}

	literal := &t.prefix
	for _, token := range tokens.FindAllString(t.text, -1) {
		switch {
		case token == "{{" || token == "}}":
			*literal += token[:1]
		case token == "{" || token == "}":
			return fmt.Errorf("a %s has no partner; a brace of the key itself is written twice", token)
		case token[0] != '{':
			*literal += token
		case strings.Contains(token, "|"):
			return fmt.Errorf("%s is a family; give each member a typed cache of its own", token)
		case len(t.parts) > 0 && *literal == "":
			return fmt.Errorf("two rows could share a key; put a colon before %s", token)
		default:
			name, spelling, _ := strings.Cut(strings.Trim(token, "{}"), ":")
			if spelling != "" && !slices.Contains(spellings, spelling) {
				return fmt.Errorf("%s has none of the spellings %s", token, strings.Join(spellings, ", "))
			}
			t.parts = append(t.parts, part{column: name, spelling: spelling, unknown: [1]column{{spelling: spelling}}})
			literal = &t.parts[len(t.parts)-1].after
		}
	}
	return nil
}

func (t *Template[K, V]) bindKey(key reflect.Type) error {
	if class := classOf(key); class != classNone && len(t.parts) == 1 {
		t.parts[0].inKey = field{class: class}
		return nil
	}
	if classOf(key) != classNone && len(t.parts) == 0 {
		return fmt.Errorf("the key has the type %s, but the template has no column for it; name the column in braces, as in user:{id}", key)
	}
	if key.Kind() != reflect.Struct || key.NumField() != len(t.parts) {
		return fmt.Errorf("the key has the type %s; use an integer, a string or a UUID for one column, and otherwise a struct with one field for each", key)
	}
	used := map[int]bool{}
	for i := range t.parts {
		p := &t.parts[i]
		f := fieldOf(key, p.column)
		if f == nil || len(f.index) != 1 || f.class == classNone || used[f.index[0]] {
			return fmt.Errorf("%s needs an exported field for {%s} that is an integer, a string or a UUID", key, p.column)
		}
		used[f.index[0]] = true
		p.inKey = *f
	}
	return nil
}

func (p *part) bindValue(value reflect.Type) {
	if f := fieldOf(value, p.column); f != nil && f.class != classNone {
		p.inValue = f
	}
}

// Key returns the Redis key, or false if the leader may have none for it, or another one.
func (t *Template[K, V]) Key(key K) (string, bool) {
	name, v := t.prefix, reflect.ValueOf(key)
	for i, p := range t.parts {
		text, ok := t.spell(i, p.inKey, v)
		if !ok || !isCertain(text) {
			return "", false
		}
		if isLast := i == len(t.parts)-1; !isLast && p.mayBeEscaped(text) {
			return "", false
		}
		name += text + p.after
	}
	return name, len(name) <= keyBytesMax
}

// isCertain reports whether the leader writes a text as it is, whatever the collation.
func isCertain(text string) bool {
	mayBeTrimmed := strings.HasSuffix(text, " ")
	return isPrintable(text) && !mayBeTrimmed && utf8.RuneCountInString(text) <= textRunesMax && !strings.ContainsAny(text, "{}")
}

func isPrintable(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == 0x7f })
}

func (p part) mayBeEscaped(text string) bool {
	return strings.Index(text+p.after, p.after) != len(text) || strings.Contains(text, "%")
}

// Misspelled returns the first column that a loaded value spells otherwise than its key, or "". isRow is false if the key may have
// parts that no table has, such as the number of a page.
func (t *Template[K, V]) Misspelled(key K, value V, isRow bool) string {
	for i, p := range t.parts {
		if p.inValue == nil {
			continue
		}
		asked, _ := t.spell(i, p.inKey, reflect.ValueOf(key))
		stored, ok := t.spell(i, *p.inValue, reflect.ValueOf(value))

		isWrong := !ok || stored != asked
		switch {
		case p.inKey.class == classBytes:
			isWrong = !ok || !slices.Contains(t.formsOf(i, p.inKey, reflect.ValueOf(key)), stored)
		case p.inValue.class == classBytes && t.columnsOf(i)[0].base != "": // a column that is unknown could have any form
			isWrong = !slices.Contains(t.formsOf(i, *p.inValue, reflect.ValueOf(value)), asked)
		}

		// Integers and UUIDs have one spelling, so another value is usually the id of a related row, or a column that the loader has
		// not read. But GORM leaves a zero out of a condition, and then returns any row.
		if p.inKey.class != classText && p.inValue.class != classText {
			isColumn := isRow || strings.EqualFold(p.column, "id")
			isWrong = isColumn && isZero(asked) && !isZero(stored)
		}
		if isWrong {
			return p.column
		}
	}
	return ""
}

func isZero(spelled string) bool { return strings.Trim(spelled, "0-") == "" }

var canonicalInteger = regexp.MustCompile(`^(0|-?[1-9][0-9]*)$`)

// IsPlain reports whether a key is spelled in the usual way: in ASCII and lower case, and with integers as MySQL prints them.
func (t *Template[K, V]) IsPlain(key K) bool {
	for i, p := range t.parts {
		if p.inKey.class != classText {
			continue
		}
		text, _ := t.spell(i, p.inKey, reflect.ValueOf(key))
		if p.inValue != nil && p.inValue.class == classInteger && !canonicalInteger.MatchString(text) {
			return false
		}
		if strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf || ('A' <= r && r <= 'Z') }) {
			return false
		}
	}
	return true
}

// Under reports whether all keys begin with a prefix.
func (t *Template[K, V]) Under(prefix string) bool { return strings.HasPrefix(t.prefix, prefix) }

// IsInKey reports whether a field of V, given by its index, repeats a column of the key.
func (t *Template[K, V]) IsInKey(index []int) bool {
	return slices.ContainsFunc(t.parts, func(p part) bool { return p.inValue != nil && slices.Equal(p.inValue.index, index) })
}
