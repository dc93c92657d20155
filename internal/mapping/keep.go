package mapping

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// This file has the meaning of an entry under keep, which is a pattern or a list of patterns.

// Keeps reports whether an entry under keep protects a key. A stored entry may be a list, so its items count as well as the whole text.
func (s Spec) Keeps(key string) bool {
	matches := func(pattern string) bool { return matchesStars(pattern, key) }
	return slices.ContainsFunc(s.Keep, func(entry string) bool {
		items, isList := s.itemsLikeKeys(entry)
		if isList || len(items) == 0 {
			return matches(entry) || slices.ContainsFunc(items, matches)
		}

		// A comma also separates the items of a list with a misspelled one, whereas a space may then be a part of a key. But nobody
		// lists further items beside one that keeps everything, so user:*,* means the keys with a comma.
		mayBeList := strings.Contains(entry, ",") && !slices.ContainsFunc(items, func(item string) bool { return slices.Contains(s.KeepingAll(), item) })
		return matches(entry) || (mayBeList && slices.ContainsFunc(items, matches))
	})
}

// SplitKeep returns the items of an entry under keep if each looks like a key of the cache, and otherwise the entry as one pattern.
func (s Spec) SplitKeep(entry string) []string {
	if items, isList := s.itemsLikeKeys(entry); isList {
		return items
	}
	return []string{entry}
}

func isListSeparator(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) }

// itemsLikeKeys splits an entry at its separators, and returns the items that look like keys of the cache. isList reports whether
// all of them do.
func (s Spec) itemsLikeKeys(entry string) (items []string, isList bool) {
	if !strings.ContainsFunc(entry, isListSeparator) {
		return nil, false
	}

	templates := s.Templates()
	keysHaveSeparator := strings.ContainsFunc(strings.Join(templates, ""), func(r rune) bool {
		return isListSeparator(r) && strings.ContainsRune(entry, r)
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

	all := strings.FieldsFunc(entry, isListSeparator)
	if keysHaveSeparator {
		// The separator is a part of each key, so a new item begins only where a key does.
		var joined []string
		from := 0
		for at, r := range entry {
			if next := at + len(string(r)); isListSeparator(r) && looksLikeKey(entry[next:]) {
				joined, from = append(joined, strings.TrimRightFunc(entry[from:at], isListSeparator)), next
			}
		}
		all = append(joined, entry[from:])
	}

	// Nobody lists *:json beside items that keep everything, so user:*,*:json is one pattern, for the keys with a comma.
	isMissing := func(pattern string) bool { return !slices.Contains(all, pattern) }
	if strings.Contains(entry, "*,*") && !slices.ContainsFunc(s.KeepingAll(), isMissing) {
		return nil, false
	}

	items = slices.DeleteFunc(slices.Clone(all), func(item string) bool { return !looksLikeKey(item) })
	return items, len(items) > 0 && len(items) == len(all)
}

// CheckKeep finds the patterns under keep that would not protect what they seem to. It returns a refusal for the first new one, or
// else a warning for each that the stored specification has too. spellList shows how the user would write several patterns.
func (s Spec) CheckKeep(stored Spec, spellList func(patterns []string) string) (refusal string, warnings []string) {
	for _, entry := range s.Keep {
		for _, pattern := range s.SplitKeep(entry) {
			isStored := slices.ContainsFunc(stored.Keep, func(old string) bool { return slices.Contains(stored.SplitKeep(old), pattern) })
			switch why := s.whyUnprotected(pattern, spellList); {
			case why == "":
			case isStored && stored.isUnderPrefix(pattern) == s.isUnderPrefix(pattern):
				warnings = append(warnings, why)
			default:
				return why, nil
			}
		}
	}
	return "", warnings
}

func (s Spec) isUnderPrefix(pattern string) bool {
	return slices.ContainsFunc(s.Prefixes, func(prefix string) bool { return strings.HasPrefix(pattern, prefix) })
}

// foreignSyntax matches what has a meaning in a template, in a pattern of Redis or in a list, but is plain text under keep.
var foreignSyntax = regexp.MustCompile(`\{[\pL_][\pL\d_:|]*\}|\[.*?\]|[?,]`)

// whyUnprotected returns why a pattern probably does not protect the keys that its author means, with the correction, or "".
func (s Spec) whyUnprotected(pattern string, spellList func([]string) string) string {
	templates := s.Templates()
	beginning, _, _ := strings.Cut(pattern, "*")
	beginsAlike := func(template string) bool {
		fixed, _, _ := strings.Cut(template, "{")
		return strings.HasPrefix(beginning, fixed) || strings.HasPrefix(fixed, beginning)
	}

	switch {
	case s.isUnderPrefix(pattern):
		return fmt.Sprintf("keep does not protect %s, because each change deletes all keys under a prefix; choose a longer prefix", pattern)
	case !slices.ContainsFunc(templates, beginsAlike):
		return fmt.Sprintf("the pattern %s under keep fits no template of the cache; correct it, or leave it out", pattern)
	}

	for _, syntax := range foreignSyntax.FindAllString(pattern, -1) {
		switch {
		case strings.Contains(strings.Join(templates, " "), syntax): // the keys have this text, such as a hash tag
		case syntax == ",":
			return fmt.Sprintf("%s under keep has a comma, but not each of its parts looks like a key; for several patterns, write %s, "+
				"and for a comma in a key, write *", pattern, spellList(strings.Split(pattern, ",")))
		default:
			return fmt.Sprintf("in the pattern %s under keep, %s is plain text, because only * stands for other text; write %s",
				pattern, syntax, strings.ReplaceAll(pattern, syntax, "*"))
		}
	}
	return ""
}
