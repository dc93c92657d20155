package plan

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// completeKeep splits a pattern under keep that is a list, and refuses a pattern that would not protect what it seems to. A pattern
// that the cache has already only gets a warning, so that the file which has declared the cache goes on working.
func (d *draft) completeKeep() error {
	var patterns []string
	for _, pattern := range d.spec.Keep {
		items := d.splitPatterns(pattern)
		if limit := mapping.ListMax("keep"); len(items) > limit {
			return invalid("keep: has %d entries, at most %d are allowed", len(items), limit)
		}
		patterns = appendNew(patterns, items)
	}
	d.spec.Keep = patterns

	for _, pattern := range patterns {
		why := d.whyUnprotected(pattern)
		isOld := d.old != nil && slices.Contains(d.old.Keep, pattern) && isUnder(d.old.Prefixes, pattern) == isUnder(d.spec.Prefixes, pattern)
		switch {
		case why == "":
		case isOld:
			d.caution("%s", why)
		default:
			return invalid("%s", why)
		}
	}
	return nil
}

func isListSeparator(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) }

// splitPatterns returns the items of a list if each looks like a key of the cache, and otherwise the text as one pattern.
func (d *draft) splitPatterns(written string) []string {
	templates := d.spec.Templates()
	keysHaveSeparator := strings.ContainsFunc(strings.Join(templates, ""), func(r rune) bool {
		return isListSeparator(r) && strings.ContainsRune(written, r)
	})
	looksLikeKey := func(item string) bool {
		return slices.ContainsFunc(templates, func(template string) bool {
			fixed, _, _ := strings.Cut(template, "{")
			_, rest, _ := strings.Cut(template, "}")
			afterColumn, _, _ := strings.Cut(rest, "{")
			switch {
			case fixed != "" && strings.HasPrefix(item, fixed): // user:lock for user:{id}
				return true
			case keysHaveSeparator:
				return false
			case len(item) > 1 && item[0] == '*':
				return true
			}
			hasWord := strings.ContainsFunc(afterColumn, unicode.IsLetter)
			return fixed == "" && hasWord && strings.Contains(item, afterColumn) // eu:user:lock for {region}:user:{id}
		})
	}

	items := strings.FieldsFunc(written, isListSeparator)
	isList := len(items) > 1 || (len(items) == 1 && !keysHaveSeparator)
	if isList && !slices.ContainsFunc(items, func(item string) bool { return !looksLikeKey(item) }) {
		return items
	}
	return []string{written}
}

func isUnder(prefixes []string, pattern string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(pattern, prefix) })
}

// foreignSyntax matches what has a meaning in a template, in a pattern of Redis or in a list, but is plain text under keep.
var foreignSyntax = regexp.MustCompile(`\{[\pL_][\pL\d_:|]*\}|\[.*?\]|[?,]`)

// whyUnprotected returns why a pattern probably does not protect the keys that its author means, with the correction, or "".
func (d *draft) whyUnprotected(pattern string) string {
	templates := d.spec.Templates()
	beginning, _, _ := strings.Cut(pattern, "*")
	beginsAlike := func(template string) bool {
		fixed, _, _ := strings.Cut(template, "{")
		return strings.HasPrefix(beginning, fixed) || strings.HasPrefix(fixed, beginning)
	}

	switch {
	case isUnder(d.spec.Prefixes, pattern):
		return fmt.Sprintf("keep does not protect %s, because each change deletes all keys under a prefix; choose a longer prefix", pattern)
	case !slices.ContainsFunc(templates, beginsAlike):
		return fmt.Sprintf("the pattern %s under keep fits no template of the cache; correct it, or leave it out", pattern)
	}

	for _, syntax := range foreignSyntax.FindAllString(pattern, -1) {
		switch {
		case strings.Contains(strings.Join(templates, " "), syntax): // the keys have this text, such as a hash tag
		case syntax == ",":
			return fmt.Sprintf("%s under keep is one pattern with a comma; for several, write %s, and for a comma in a key, write *",
				pattern, d.spellOption("--keep", "keep", withoutEmpty(strings.Split(pattern, ","))...)) // an empty one would drop the present patterns
		default:
			return fmt.Sprintf("in the pattern %s under keep, %s is plain text, because only * stands for other text; write %s",
				pattern, syntax, strings.ReplaceAll(pattern, syntax, "*"))
		}
	}
	return ""
}
