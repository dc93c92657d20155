package binlog

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// token is a word, a quoted name or a sign of a statement.
type token struct {
	text   string
	quoted bool
}

func (t token) is(words ...string) bool {
	return !t.quoted && slices.ContainsFunc(words, func(w string) bool { return strings.EqualFold(w, t.text) })
}

// tokensMax bounds the work for a statement. One that has more is taken to concern every table.
const tokensMax = 100_000

// tokenize leaves out comments and string literals. It keeps the comments that the server executes.
func tokenize(text string) (tokens []token) {
	inWord := func(r rune) bool {
		return r >= utf8.RuneSelf || r == '_' || r == '$' || r >= '0' && r <= '9' || r|0x20 >= 'a' && r|0x20 <= 'z'
	}
	for text != "" && len(tokens) < tokensMax {
		switch c := text[0]; {
		case c <= ' ':
			text = text[1:]
		case strings.HasPrefix(text, "/*!"), strings.HasPrefix(text, "/*M!"):
			text = strings.TrimLeft(text[strings.IndexByte(text, '!')+1:], "0123456789")
		case strings.HasPrefix(text, "*/"):
			text = text[2:]
		case strings.HasPrefix(text, "/*"):
			_, text, _ = strings.Cut(text[2:], "*/")
		case c == '#', strings.HasPrefix(text, "--") && (len(text) == 2 || text[2] <= ' '):
			_, text, _ = strings.Cut(text, "\n")
		case c == '\'':
			_, text = unquote(text)
		case c == '`', c == '"': // a name if sql_mode has ANSI_QUOTES
			var name string
			name, text = unquote(text)
			tokens = append(tokens, token{name, true})
		default:
			n := max(1, len(text)-len(strings.TrimLeftFunc(text, inWord)))
			tokens, text = append(tokens, token{text: text[:n]}), text[n:]
		}
	}
	return tokens
}

func unquote(text string) (inner, rest string) {
	quote := text[:1]
	for i := 1; i < len(text); i++ {
		switch {
		case text[i] == '\\' && quote != "`", strings.HasPrefix(text[i:], quote+quote):
			i++
		case text[i] == quote[0]:
			return strings.ReplaceAll(text[1:i], quote+quote, quote), text[i+1:]
		}
	}
	return text[1:], ""
}

// effect describes the changes that a logged statement may have made.
type effect struct {
	verb      string
	tables    []tableName // that it may have changed or replaced
	databases []string    // of which it may have changed or replaced any table
	anywhere  bool        // it may have changed any table
	writes    bool        // it changes rows only

	ifAbsent    bool // it does nothing to a table that exists
	keepsValues bool // it changes only indexes, or how rows are stored
}

var objects = []string{"TABLE", "TABLES", "INDEX", "DATABASE", "SCHEMA", "TEMPORARY", "TRIGGER", "VIEW", "PROCEDURE", "FUNCTION", "EVENT", "USER", "ROLE", "SEQUENCE", "SERVER", "TABLESPACE", "PACKAGE"}

// effectOf errs on the side of too many tables. database is the default one of the statement's session.
func effectOf(database, statement string) effect {
	tokens := tokenize(statement)
	if len(tokens) > 1 && tokens[0].is("SET") && tokens[1].is("STATEMENT") { // MariaDB's prefix of settings
		tokens = tokens[slices.IndexFunc(tokens, func(t token) bool { return t.is("FOR") })+1:]
	}
	if len(tokens) == 0 {
		return effect{}
	}
	verb, object := tokens[0], token{}
	if at := slices.IndexFunc(tokens, func(t token) bool { return t.is(objects...) }); at >= 0 {
		object = tokens[at]
	}
	e := effect{verb: strings.ToUpper(verb.text), anywhere: len(tokens) >= tokensMax}
	switch defines := verb.is("CREATE", "ALTER", "DROP", "RENAME"); {
	case verb.is("GRANT", "REVOKE", "ANALYZE", "FLUSH", "SAVEPOINT", "RELEASE", "ROLLBACK", "SET", "INSTALL", "UNINSTALL"):
		return effect{}
	case defines && object.is("DATABASE", "SCHEMA"):
		if verb.is("DROP") || tokens[1].is("OR") {
			e.databases = []string{tokens[len(tokens)-1].text}
			for _, t := range names("", tokens, "DATABASE", "SCHEMA", "EXISTS") {
				e.databases = append(e.databases, t.table)
			}
		}
	case defines && object.is("INDEX"):
		e.tables, e.keepsValues = names(database, tokens, "ON"), !slices.ContainsFunc(tokens, isPrimary)
	case defines && object.text != "" && !object.is("TABLE", "TABLES"):
		return effect{}
	case verb.is("CREATE"):
		e.tables, e.ifAbsent = names(database, tokens, "TABLE", "EXISTS"), begins(tokens, "CREATE", "TABLE", "IF", "NOT", "EXISTS")
	case verb.is("ALTER"):
		e.tables = names(database, tokens, "TABLE", "EXISTS", "RENAME", "TO", "AS")
		e.keepsValues = altersNoValue(tokens)
	case defines, verb.is("TRUNCATE", "OPTIMIZE", "REPAIR"):
		e.tables, e.keepsValues = names(database, tokens), verb.is("OPTIMIZE")
	default: // through triggers, views and functions it may write tables that it does not name
		e.writes, e.databases = true, []string{database}
		for _, t := range names(database, tokens) {
			e.databases = append(e.databases, t.database)
		}
		e.databases = slices.Compact(e.databases)
	}
	return e
}

// begins reports whether the first tokens are the given words.
func begins(tokens []token, words ...string) bool {
	return len(tokens) >= len(words) && slices.EqualFunc(tokens[:len(words)], words, func(t token, word string) bool { return t.is(word) })
}

func has(tokens []token, word string) bool {
	return slices.ContainsFunc(tokens, func(t token) bool { return t.is(word) })
}

// isPrimary is true for the quoted word too, which is the name of the primary key's index.
func isPrimary(t token) bool { return strings.EqualFold(t.text, "PRIMARY") }

// harmlessClauses has the beginnings of the clauses of ALTER TABLE that change neither values nor the order of columns.
var harmlessClauses = [][]string{
	{"ADD", "INDEX"}, {"ADD", "KEY"}, {"ADD", "UNIQUE"}, {"ADD", "FULLTEXT"}, {"ADD", "SPATIAL"},
	{"DROP", "INDEX"}, {"DROP", "KEY"}, {"RENAME", "INDEX"}, {"RENAME", "KEY"}, {"ALTER", "INDEX"}, {"ENABLE", "KEYS"}, {"DISABLE", "KEYS"},
}

// harmlessOptions are the words of the table options that change no value. A clause may have several options.
var harmlessOptions = []string{"=", "COMMENT", "FORCE", "ENGINE", "INNODB", "ALGORITHM", "DEFAULT", "INSTANT", "INPLACE", "NOCOPY", "COPY",
	"LOCK", "NONE", "SHARED", "EXCLUSIVE"}

// altersNoValue reports whether all clauses of an ALTER TABLE are known to be harmless. With IGNORE before TABLE, MariaDB
// deletes the rows that a new unique index refuses.
func altersNoValue(tokens []token) bool {
	if !begins(tokens, "ALTER", "TABLE") || len(tokens) < 4 {
		return false
	}
	rest := tokens[3:]
	if len(rest) > 2 && rest[0].is(".") {
		rest = rest[2:]
	}
	if slices.ContainsFunc(rest, isPrimary) || has(rest, "PARTITION") {
		return false
	}
	for _, clause := range clauses(rest) {
		if len(clause) > 3 && begins(clause, "ADD", "CONSTRAINT") && clause[3].is("UNIQUE") {
			continue
		}
		onlyOptions := !slices.ContainsFunc(clause, func(t token) bool { return !t.is(harmlessOptions...) })
		if has(clause, "ENGINE") && !has(clause, "INNODB") { // as in ENGINE='BLACKHOLE': tokens leave strings out
			return false
		}
		if !onlyOptions && !slices.ContainsFunc(harmlessClauses, func(words []string) bool { return begins(clause, words...) }) {
			return false
		}
	}
	return true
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

// names returns the names that follow one of some words, or all names.
func names(database string, tokens []token, after ...string) (out []tableName) {
	for i := 1; i < len(tokens); i++ {
		switch {
		case len(after) > 0 && !tokens[i-1].is(after...):
		case i+2 < len(tokens) && tokens[i+1].is("."):
			out = append(out, tableName{tokens[i].text, tokens[i+2].text})
			i += 2
		default:
			out = append(out, tableName{database, tokens[i].text})
		}
	}
	return out
}

// concerns reports whether the statement may have changed a table.
func (e effect) concerns(v settings, t tableName) bool {
	return e.anywhere || slices.ContainsFunc(e.databases, func(database string) bool { return v.name(database, t.table) == t }) ||
		slices.ContainsFunc(e.tables, func(named tableName) bool {
			foreign := !utf8.ValidString(named.database + named.table) // the statement has the character set of its client
			return v.name(named.database, named.table) == t || foreign && utf8.RuneCountInString(t.database+t.table) < len(t.database+t.table)
		})
}
