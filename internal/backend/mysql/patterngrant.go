package mysql

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// In the patterns of this file, a star stands for any text.

// serversOwn are the databases in which a server keeps its accounts and its description.
var serversOwn = []string{"mysql", "sys", "information_schema", "performance_schema"}

// IsServersOwn reports whether a database belongs to the server, and not to an application.
func IsServersOwn(database string) bool { return slices.Contains(serversOwn, database) }

// MatchesPattern reports whether a pattern matches the name of a database.
func MatchesPattern(pattern, database string) bool { return like(likePattern(pattern), database) }

// PatternScope returns how a GRANT names all tables of the present and future databases that a pattern matches. Ask
// [WhyNoPatternGrant] first.
func PatternScope(pattern string) string { return quote(likePattern(pattern)) + ".*" }

// WhyNoPatternGrant returns why a pattern cannot or must not be granted, or "".
func WhyNoPatternGrant(pattern string, partialRevokes bool) string {
	if partialRevokes {
		return "a server with partial_revokes takes no pattern in a grant"
	}
	for _, own := range serversOwn {
		if MatchesPattern(strings.ToLower(pattern), own) { // the server may ignore case
			return "the pattern also matches the server's own database " + own
		}
	}
	if utf8.RuneCountInString(likePattern(pattern)) > patternCharactersMax {
		return "the pattern is too long for a grant"
	}
	return ""
}
