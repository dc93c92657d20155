package keytemplate

import (
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/client/keycase"
)

// aliasesMax limits the combinations of spellings for a key with several texts.
const aliasesMax = 16

// Aliases returns the other keys that the leader may remove instead of a key's own, because MySQL finds the rows cafe for Café, and
// the rows 7 for 07, and an id of bytes may have several forms. It returns false if there are too many. The key must have a name, see [Template.Key].
func (t *Template[K, V]) Aliases(key K) ([]string, bool) {
	if !slices.ContainsFunc(t.parts, func(p part) bool { return p.isFreeText() || p.inKey.class == classBytes }) {
		return nil, true
	}

	// The key of a list may have many ids, and their forms do not matter if only the keys of DependsOn are removed.
	aliases, ok := t.aliases(key, true)
	if !ok && t.isUndeclared.Load() {
		return t.aliases(key, false)
	}
	return aliases, ok
}

func (t *Template[K, V]) aliases(key K, withFormsOfIDs bool) ([]string, bool) {
	names := []string{t.prefix}
	for i, p := range t.parts {
		var spellings, longer []string
		if p.inKey.class == classBytes && withFormsOfIDs {
			spellings = t.formsOf(i, p.inKey, reflect.ValueOf(key))
		} else {
			text, _ := t.spell(i, p.inKey, reflect.ValueOf(key))
			spellings = p.spellingsOf(text)
		}

		for _, spelled := range spellings {
			for _, name := range names {
				longer = append(longer, name+spelled+p.after)
			}
		}
		if len(longer) > 1+aliasesMax {
			return nil, false
		}
		names = longer
	}
	return names[min(1, len(names)):], len(names) > 0
}

// isFreeText reports whether a key has the text of this part as its caller spells it.
func (p part) isFreeText() bool {
	return p.inKey.class == classText && (p.spelling == "" || strings.HasPrefix(p.spelling, "uuid"))
}

// spellingsOf returns a text, followed by its other spellings.
func (p part) spellingsOf(text string) []string {
	if !p.isFreeText() {
		return []string{text}
	}
	lower := keycase.Lower(text)
	all := slices.Compact([]string{text, lower, keycase.WithoutAccents(lower)})
	mayBeInteger := p.spelling == "" && (p.inValue == nil || p.inValue.class == classInteger)
	if !mayBeInteger {
		return all
	}
	if integer := integerOf(text); integer != "" && integer != text {
		all = append(all, integer)
	}
	return all
}

var leadingNumber = regexp.MustCompile(`^[+-]?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][+-]?[0-9]+)?`)

// integerOf returns the integer that MySQL reads from the beginning of a text, or "".
func integerOf(text string) string {
	digits := leadingNumber.FindString(strings.TrimLeft(text, " "))
	if exact, err := strconv.ParseInt(digits, 10, 64); err == nil {
		return strconv.FormatInt(exact, 10)
	}
	number, err := strconv.ParseFloat(digits, 64)
	if err != nil || number != float64(int64(number)) {
		return ""
	}
	return strconv.FormatInt(int64(number), 10)
}
