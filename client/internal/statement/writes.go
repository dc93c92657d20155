package statement

import "slices"

// readingKeywords begin the statements that change no data.
var readingKeywords = []string{"SELECT", "WITH", "(", "SHOW", "SET", "USE", "DO", "BEGIN", "START", "COMMIT", "ROLLBACK"}

// Writes reports whether a statement may change data, by its first word.
func Writes(query string) bool {
	if query = skipSpace(query); query == "" {
		return false
	}
	first, _ := cutToken(query)
	return !slices.Contains(readingKeywords, first.keyword)
}
