package binlog

import (
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// alteration has what an ALTER TABLE does to columns and foreign keys. Names of columns are in lower case.
type alteration struct {
	added, removed []string // a renamed column is in both
	dropped        []string // the removed columns that were not renamed
	renamed        []mapping.Rename
	redefined      []definition
	moves          bool // columns may have other places in a row afterwards

	created  []definition // the added columns that certainly did not exist
	inserted []string     // the added columns that have FIRST or AFTER
	reorders bool         // an existing column has FIRST or AFTER
	moved    []string     // all columns that have it
	anchors  []string     // the columns after which others were put; "" stands for FIRST

	toUnicode   bool // all texts are converted to utf8mb4, which can hold each of them
	setsCharset bool // the default of the table, which a column takes when it is declared without one

	addedKeys []foreignKey // that cascade
	addsKeys  bool         // of any kind
	dropsKeys bool

	partitioning
}

func (a alteration) empty() bool {
	return len(a.added)+len(a.removed)+len(a.redefined)+len(a.addedKeys) == 0 && !a.dropsKeys && !a.toUnicode
}

// harmlessClauses has the beginnings of the clauses of ALTER TABLE that change neither values nor the order of columns.
var harmlessClauses = [][]string{
	{"ADD", "INDEX"}, {"ADD", "KEY"}, {"ADD", "UNIQUE"}, {"ADD", "FULLTEXT"}, {"ADD", "SPATIAL"}, {"ADD", "CHECK"},
	{"DROP", "INDEX"}, {"DROP", "KEY"}, {"DROP", "CHECK"}, {"RENAME", "INDEX"}, {"RENAME", "KEY"}, {"ENABLE", "KEYS"}, {"DISABLE", "KEYS"},
	{"ALTER"}, // a default, or whether a column, an index or a constraint is in use
}

// harmlessOptions are the words of the table options that change no value. A clause may have several options.
var harmlessOptions = []string{"=", "COMMENT", "FORCE", "ENGINE", "INNODB", "ALGORITHM", "DEFAULT", "INSTANT", "INPLACE", "NOCOPY", "COPY",
	"LOCK", "NONE", "SHARED", "EXCLUSIVE", "AUTO_INCREMENT", "ROW_FORMAT", "DYNAMIC", "COMPACT", "COMPRESSED", "REDUNDANT", "KEY_BLOCK_SIZE",
	"STATS_PERSISTENT", "STATS_AUTO_RECALC", "STATS_SAMPLE_PAGES"}

func isHarmlessOption(t token) bool {
	isNumber := !t.quoted && strings.Trim(t.text, "0123456789") == ""
	return isNumber || t.is(harmlessOptions...)
}

// parseAlter reads an ALTER TABLE. understood is false unless all its clauses are harmless, or described by the alteration.
// With IGNORE before TABLE, MariaDB deletes the rows that a new unique index refuses.
func parseAlter(database string, tokens []token) (a alteration, understood bool) {
	if !begins(tokens, "ALTER", "TABLE") || len(tokens) < 4 {
		return alteration{}, false
	}

	rest := tokens[3:]
	if len(rest) > 2 && rest[0].is(".") {
		database, rest = tokens[2].text, rest[2:]
	}
	if slices.ContainsFunc(rest, isPrimary) || isTemporal(rest) {
		return alteration{}, false
	}
	if rest[len(rest)-1].is(";") {
		rest = rest[:len(rest)-1]
	}

	for _, clause := range clauses(rest) {
		if a.takePartitioning(clause, rest) {
			break
		}
		if has(clause, "PARTITION") || !a.take(database, clause) {
			return alteration{}, false
		}
	}
	return a, true
}

// isTemporal reports whether an ALTER TABLE concerns MariaDB's system versioning or periods. A column may be named period.
func isTemporal(tokens []token) bool {
	return contains(tokens, "SYSTEM", "VERSIONING") || contains(tokens, "PERIOD", "FOR") || contains(tokens, "PERIOD", "IF")
}

// takeOptions reports whether a clause has only table options that change no value.
func (a *alteration) takeOptions(clause []token) bool {
	setsCharset := false
	for len(clause) > 0 {
		isCharset := begins(clause, "CHARACTER", "SET") || clause[0].is("CHARSET", "COLLATE")
		switch {
		case isCharset, clause[0].is("COMMENT"):
			setsCharset = setsCharset || isCharset
			clause = afterOption(skip(clause, "CHARACTER"))
		case isHarmlessOption(clause[0]):
			clause = clause[1:]
		default:
			return false
		}
	}

	a.setsCharset = a.setsCharset || setsCharset
	return true
}

// afterOption removes a keyword with its value. A value in single quotes is no token of its own.
func afterOption(tokens []token) []token {
	if begins(tokens[1:], "=") {
		tokens = tokens[1:]
	}
	if tokens[0].strings != "" {
		return tokens[1:]
	}
	return tokens[min(2, len(tokens)):]
}

// take adds a clause, and reports whether it is understood. database is that of the table.
func (a *alteration) take(database string, clause []token) bool {
	if begins(clause, "ADD", "CONSTRAINT") { // its name is optional
		at := slices.IndexFunc(clause, func(t token) bool { return t.is("UNIQUE", "CHECK", "FOREIGN") })
		if at < 0 {
			return false
		}
		clause = slices.Concat(clause[:1], clause[at:])
	}

	switch {
	case has(clause, "ENGINE") && !has(clause, "INNODB"): // as in ENGINE='BLACKHOLE': strings are no tokens
		return false
	case a.takeOptions(clause):
		return true
	case slices.ContainsFunc(harmlessClauses, func(words []string) bool { return begins(clause, words...) }):
		return true
	case begins(clause, "CONVERT", "TO"):
		target := skip(clause[2:], "CHARACTER")
		a.toUnicode = len(target) > 0 && charsetName(target) == "utf8mb4"
		return a.toUnicode
	case begins(clause, "DROP", "FOREIGN", "KEY"), begins(clause, "DROP", "CONSTRAINT"):
		a.dropsKeys = true
		return true
	case begins(clause, "ADD", "FOREIGN", "KEY"):
		a.addsKeys = true
		k, ok := parseForeignKey(database, clause)
		if acts(k.onDelete) || acts(k.onUpdate) {
			a.addedKeys = append(a.addedKeys, k)
		}
		return ok
	case begins(clause, "ADD", "("), begins(clause, "ADD", "COLUMN", "("):
		return a.takeList(database, clause)
	}
	return a.takeColumn(clause)
}

// takeList takes ADD COLUMN (y INT, z INT) as one ADD for each entry.
func (a *alteration) takeList(database string, clause []token) bool {
	list := skip(clause[1:], "COLUMN")
	if !list[len(list)-1].is(")") {
		return false
	}

	for _, entry := range clauses(list[1 : len(list)-1]) {
		if !a.take(database, slices.Concat(clause[:1], entry)) {
			return false
		}
	}
	return true
}

func (a *alteration) takeColumn(clause []token) bool {
	verb, rest := clause[0], skip(clause[1:], "COLUMN")
	rest = skip(skip(rest, "IF", "EXISTS"), "IF", "NOT", "EXISTS")
	if len(rest) == 0 || rest[0].is("(") || has(rest, "REFERENCES") {
		return false
	}

	name, rest := strings.ToLower(rest[0].text), rest[1:]
	hasPlace := has(rest, "FIRST", "AFTER")
	a.moves = a.moves || hasPlace
	a.reorders = a.reorders || (hasPlace && !verb.is("ADD"))
	if hasPlace {
		a.notePlace(name, rest)
	}
	switch {
	case verb.is("ADD"):
		a.add(definition{name, rest}, hasPlace, has(clause, "EXISTS"))
	case verb.is("DROP") && len(rest) == 0:
		a.removed, a.moves = append(a.removed, name), true
		a.dropped = append(a.dropped, name)
	case begins(clause, "RENAME", "COLUMN") && len(rest) == 2:
		a.rename(name, rest[1].text)
	case verb.is("MODIFY") && len(rest) > 0:
		a.redefined = append(a.redefined, definition{name, rest})
	case verb.is("CHANGE") && len(rest) > 1:
		a.redefined = append(a.redefined, definition{name, rest[1:]})
		a.rename(name, rest[0].text)
	default:
		return false
	}
	return true
}

func (a *alteration) notePlace(name string, rest []token) {
	anchor := ""
	if last := len(rest) - 1; last > 0 && rest[last-1].is("AFTER") {
		anchor = strings.ToLower(rest[last].text)
	}
	a.moved = append(a.moved, name)
	a.anchors = append(a.anchors, anchor)
}

func (a *alteration) add(d definition, hasPlace, mayExist bool) {
	a.added = append(a.added, d.name)
	if hasPlace {
		a.inserted = append(a.inserted, d.name)
	}
	if !mayExist && len(d.tokens) > 0 {
		a.created = append(a.created, d)
	}
}

// rename does nothing if only the letter case changes, which MySQL ignores.
func (a *alteration) rename(from, to string) {
	if to = strings.ToLower(to); to != from {
		a.removed, a.added = append(a.removed, from), append(a.added, to)
		a.renamed = append(a.renamed, mapping.Rename{From: from, To: to})
	}
}

// skip removes some words from the beginning of tokens, if they are there.
func skip(tokens []token, words ...string) []token {
	if begins(tokens, words...) {
		return tokens[len(words):]
	}
	return tokens
}

// parseForeignKey reads ADD FOREIGN KEY. The name of the parent has the case that the statement gives it.
func parseForeignKey(database string, clause []token) (k foreignKey, ok bool) {
	parents := names(database, clause, "REFERENCES")
	k.columns, clause = nameList(clause)
	k.referenced, clause = nameList(clause)
	if len(parents) != 1 || len(k.columns) == 0 || len(k.columns) != len(k.referenced) {
		return foreignKey{}, false
	}

	k.parent = parents[0]
	ruleOf := func(event string) string {
		for i := range clause {
			if begins(clause[i:], "ON", event, "CASCADE") {
				return ruleCascade
			}
			if begins(clause[i:], "ON", event, "SET", "NULL") {
				return ruleSetNull
			}
		}
		return ""
	}
	k.onDelete, k.onUpdate = ruleOf("DELETE"), ruleOf("UPDATE")
	return k, true
}

// nameList returns the names within the first parentheses, and what follows those.
func nameList(tokens []token) (list []string, rest []token) {
	open := slices.IndexFunc(tokens, func(t token) bool { return t.is("(") })
	end := slices.IndexFunc(tokens, func(t token) bool { return t.is(")") })
	if open < 0 || end < open {
		return nil, nil
	}

	for _, t := range tokens[open+1 : end] {
		if !t.is(",") {
			list = append(list, strings.ToLower(t.text))
		}
	}
	return list, tokens[end+1:]
}

// clauses splits tokens at the commas that are outside parentheses.
func clauses(tokens []token) (all [][]token) {
	depth, start := 0, 0
	for i, t := range tokens {
		switch {
		case t.is("("):
			depth++
		case t.is(")"):
			depth--
		case t.is(",") && depth == 0:
			all, start = append(all, tokens[start:i]), i+1
		}
	}
	return append(all, tokens[start:])
}

// Renamed is a column that has got another name in one of the tables of a mapping.
type Renamed struct {
	Mapping string
	mapping.Rename
}
