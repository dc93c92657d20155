package mapping

import (
	"regexp"
	"slices"
	"strings"
)

// The name of a database or a table is a pattern if it has a wildcard. It may have one star, which stands for any text, or else any
// number of {n}, each of which stands for digits. Beside a star, {n} is plain text.
const (
	star   = "*"
	number = "{n}"
)

// IsPattern reports whether a name has a wildcard.
func (n TableName) IsPattern() bool { return HasWildcard(n.Database) || HasWildcard(n.Table) }

// HasWildcard reports whether the name of a database or of a table is a pattern.
func HasWildcard(name string) bool { return strings.Contains(name, star) || isNumbered(name) }

func isNumbered(pattern string) bool {
	return strings.Contains(pattern, number) && !strings.Contains(pattern, star)
}

// FillWildcards returns a pattern with a text in place of each wildcard.
func FillWildcards(pattern, text string) string {
	return strings.ReplaceAll(pattern, choose(isNumbered(pattern), number, star), text)
}

// ShardOf reports whether a table of a source is one of the mapping's shards, and returns its value of [ShardColumn]. With wildcards
// in both names, that has both texts with a dot between them. Without any, it is the name of the source.
func (s Spec) ShardOf(source string, name TableName) (label string, isShard bool) {
	inDatabase, databaseMatches := matchPattern(s.Database, name.Database)
	inTable, tableMatches := matchPattern(s.Table, name.Table)
	skips := func(pattern string) bool { return name.isSkippedBy(strings.TrimPrefix(pattern, source+":")) }
	if !databaseMatches || !tableMatches || slices.ContainsFunc(s.SkipTables, skips) {
		return "", false
	}
	if strings.HasPrefix(s.Table, star) && isTemporary(name.Table) {
		return "", false
	}
	switch {
	case inDatabase != "" && inTable != "":
		return inDatabase + "." + inTable, true
	case inDatabase != "" || inTable != "":
		return inDatabase + inTable, true
	}
	return source, true
}

// matchPattern returns the part of a name from the first wildcard of a pattern to the last. That is at least one character.
func matchPattern(pattern, name string) (text string, matches bool) {
	wildcard := choose(isNumbered(pattern), number, star)
	literals := strings.Split(pattern, wildcard)
	if len(literals) == 1 {
		return "", pattern == name
	}
	text, begins := strings.CutPrefix(name, literals[0])
	text, ends := strings.CutSuffix(text, literals[len(literals)-1])
	between := literals[1 : len(literals)-1]
	if wildcard == star {
		return text, begins && ends && text != "" && len(between) == 0
	}
	return text, begins && ends && areNumbers(text, between)
}

// areNumbers reports whether a text consists of numbers with the given texts between them.
func areNumbers(text string, between []string) bool {
	if len(between) == 0 {
		return text != "" && strings.Trim(text, digitBytes) == ""
	}
	for end := 1; end <= len(text) && strings.Contains(digitBytes, text[end-1:end]); end++ {
		rest, follows := strings.CutPrefix(text[end:], between[0])
		if follows {
			return areNumbers(rest, between[1:])
		}
	}
	return false
}

func (n TableName) isSkippedBy(pattern string) bool {
	_, byTable := matchPattern(pattern, n.Table)
	_, byFullName := matchPattern(pattern, n.String())
	return byTable || byFullName
}

// temporaryPrefixes begin the names of the tables that gh-ost, pt-online-schema-change, Spirit, Vitess, LHM, the server and Quiesce
// create for themselves.
var temporaryPrefixes = []string{"_", "lhmn_", "lhma_", "#sql", "quiesce_"}

func isTemporary(table string) bool {
	return slices.ContainsFunc(temporaryPrefixes, func(prefix string) bool { return strings.HasPrefix(table, prefix) })
}

// InLowerCase returns the specification for a server that keeps the names of databases and tables in lower case.
func (s Spec) InLowerCase() Spec {
	s.Database = strings.ToLower(s.Database)
	s.Table = strings.ToLower(s.Table)
	s.SkipTables = visitAll(s.SkipTables, strings.ToLower)
	return s
}

var digitRun = regexp.MustCompile(`[0-9]+`)

// Numbered returns a pattern with {n} in place of each star that stands only for numbers in some tables. It reports whether
// there is such a star.
func (n TableName) Numbered(tables []TableName) (TableName, bool) {
	narrowed := TableName{
		Database: numbered(n.Database, tables, func(t TableName) string { return t.Database }),
		Table:    numbered(n.Table, tables, func(t TableName) string { return t.Table }),
	}
	return narrowed, narrowed != n
}

func numbered(pattern string, tables []TableName, nameOf func(TableName) string) string {
	forms := map[string]bool{}
	form := ""
	for _, table := range tables {
		text, _ := matchPattern(pattern, nameOf(table))
		form = formOf(text)
		forms[form] = true
	}
	if len(forms) != 1 || !isNumeric(form) {
		return pattern
	}
	return strings.Replace(pattern, star, form, 1)
}

// formOf returns a text with {n} in place of each number.
func formOf(text string) string { return digitRun.ReplaceAllLiteralString(text, number) }

// isNumeric reports whether a form has only numbers and separators.
func isNumeric(form string) bool {
	return strings.Contains(form, number) && strings.Trim(strings.ReplaceAll(form, number, ""), nameSeparators) == ""
}

const nameSeparators = "_-."

// copyMark matches what administrators add to the name of a table when they copy it.
var copyMark = regexp.MustCompile(`(?i)[_-]?(backup|bak|bkp|bk|copy|clone|old|new|restored?|tmp|temp|saved?|orig|archived?|dump|snapshot)[0-9]*` +
	`|[_-]20[0-9]{2}[_-]?[01][0-9][_-]?[0-3][0-9][0-9]*`)

// OddShards returns those values of [ShardColumn] that seem to belong to a copy or to another kind of table: one that is another
// with a mark such as _bak, and among numbered shards one of another form. It is a guess, so it may only lead to a question.
func OddShards(labels []string) map[string]bool {
	present := map[string]bool{}
	forms := map[string]int{}
	usual := ""
	for _, label := range slices.Sorted(slices.Values(labels)) {
		present[strings.Trim(label, nameSeparators)] = true
		form := formOf(label)
		forms[form]++
		if isNumeric(form) && forms[form] > forms[usual] {
			usual = form
		}
	}

	areNumbered := 2*forms[usual] >= len(labels)
	odd := map[string]bool{}
	for _, label := range labels {
		original := strings.Trim(copyMark.ReplaceAllString(label, ""), nameSeparators)
		isCopy := copyMark.MatchString(label) && present[original]
		if isCopy || (areNumbered && formOf(label) != usual) {
			odd[label] = true
		}
	}
	return odd
}
