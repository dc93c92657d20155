package binlog

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// token is a word, a quoted name or a sign of a statement.
type token struct {
	text    string
	quoted  bool
	strings string // the string literals that follow it, with their quotes
}

func (t token) is(words ...string) bool {
	return !t.quoted && slices.ContainsFunc(words, func(w string) bool { return strings.EqualFold(w, t.text) })
}

// tokensMax bounds the work for a statement. One that has more is taken to concern every table.
const tokensMax = 100_000

// literalsBytesMax is more than a value of an ENUM can have.
const literalsBytesMax = 2 << 10

// tokenize makes no tokens of comments and string literals. It keeps the comments that the server executes.
func tokenize(text string) (tokens []token) {
	inWord := func(r rune) bool {
		return r >= utf8.RuneSelf || r == '_' || r == '$' || (r >= '0' && r <= '9') || (r|0x20 >= 'a' && r|0x20 <= 'z')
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
			_, rest := unquote(text)
			if last := len(tokens) - 1; last >= 0 && len(tokens[last].strings) < literalsBytesMax {
				tokens[last].strings += text[:len(text)-len(rest)]
			}
			text = rest
		case c == '`', c == '"': // a name if sql_mode has ANSI_QUOTES
			var name string
			name, text = unquote(text)
			tokens = append(tokens, token{text: name, quoted: true})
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

	strict     bool // its session has a strict sql_mode
	deletes    bool // it only deletes the rows of a table or of some partitions
	fills      bool // it creates a table with the rows of a query
	ifAbsent   bool // it does nothing to a table that exists
	understood bool // it changes only indexes, how rows are stored, and what the alteration says
	alteration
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
	emptiesPartition := verb.is("ALTER") && (contains(tokens, "DROP", "PARTITION") || contains(tokens, "TRUNCATE", "PARTITION"))
	e.deletes = verb.is("TRUNCATE") || emptiesPartition
	switch defines := verb.is("CREATE", "ALTER", "DROP", "RENAME"); {
	case verb.is("ANALYZE") && has(tokens[:min(3, len(tokens))], "TABLE", "TABLES"): // MariaDB executes any other statement that it analyzes
		return effect{}
	case verb.is("GRANT", "REVOKE", "FLUSH", "SAVEPOINT", "RELEASE", "ROLLBACK", "SET", "INSTALL", "UNINSTALL"):
		return effect{}
	case defines && object.is("DATABASE", "SCHEMA"):
		if verb.is("DROP") || tokens[1].is("OR") {
			e.databases = []string{tokens[len(tokens)-1].text}
			for _, t := range names("", tokens, "DATABASE", "SCHEMA", "EXISTS") {
				e.databases = append(e.databases, t.table)
			}
		}
	case defines && object.is("INDEX"):
		e.tables, e.understood = names(database, tokens, "ON"), !slices.ContainsFunc(tokens, isPrimary)
	case defines && object.text != "" && !object.is("TABLE", "TABLES"):
		return effect{}
	case verb.is("CREATE"):
		e.tables, e.ifAbsent = names(database, tokens, "TABLE", "EXISTS"), begins(tokens, "CREATE", "TABLE", "IF", "NOT", "EXISTS")
		e.fills = has(tokens, "SELECT", "ROW") || len(names(database, tokens, "TABLE")) > 1
	case verb.is("ALTER"):
		e.tables = names(database, tokens, "TABLE", "EXISTS", "RENAME", "TO", "AS")
		if e.alteration, e.understood = parseAlter(database, tokens); e.understood {
			e.tables = e.tables[:1]
		}
		e.understood = e.understood && (e.empty() || utf8.ValidString(statement)) // names have the character set of the client
	case defines, verb.is("TRUNCATE", "OPTIMIZE", "REPAIR"):
		e.tables, e.understood = names(database, tokens), verb.is("OPTIMIZE")
	default:
		e.writes, e.databases = true, written(database, tokens)
	}
	return e
}

// written returns the databases of which a statement may write any table: through triggers, views and functions, it may write
// tables that it does not name. A database that it certainly only reads is left out, as with pt-table-checksum.
func written(database string, tokens []token) (databases []string) {
	if target, rest, single := singleTarget(database, tokens); single && !mayCallStoredFunction(rest) {
		return []string{target.database}
	}

	databases = []string{database}
	for _, t := range names(database, tokens) {
		databases = append(databases, t.database)
	}
	return slices.Compact(databases)
}

// singleTarget returns the table that a statement writes, and what follows its name. single is false for other forms than the
// plain ones with one table.
func singleTarget(database string, tokens []token) (target tableName, rest []token, single bool) {
	var next []string // the words that may follow the name
	switch {
	case begins(tokens, "INSERT", "INTO"), begins(tokens, "REPLACE", "INTO"):
		rest, next = tokens[2:], []string{"(", "VALUES", "SELECT", "SET"}
	case begins(tokens, "DELETE", "FROM"):
		rest, next = tokens[2:], []string{"WHERE"}
	case begins(tokens, "UPDATE"):
		rest, next = tokens[1:], []string{"SET"}
	}

	if len(rest) > 2 && rest[1].is(".") {
		database, rest = rest[0].text, rest[2:]
	}
	if len(rest) < 2 || !rest[1].is(next...) {
		return tableName{}, nil, false
	}
	return tableName{database, rest[0].text}, rest[1:], true
}

// beforeParenthesis has signs, keywords and built-in functions. A stored function that has such a name can be called only with
// the name of its database.
var beforeParenthesis = strings.Fields(`( , = < > + - * / VALUES SELECT FROM JOIN ON WHERE AND OR NOT IN EXISTS INDEX
	BIT_XOR CAST COALESCE CONCAT CONCAT_WS CONV CONVERT COUNT CRC32 HEX IF IFNULL ISNULL LENGTH LOWER LPAD MAX MD5 MIN NOW ROUND SHA1
	SUBSTRING SUM TRIM UNIX_TIMESTAMP`)

func mayCallStoredFunction(tokens []token) bool {
	for i := 1; i < len(tokens); i++ {
		qualified := i > 1 && tokens[i-2].is(".")
		if tokens[i].is("(") && (qualified || !tokens[i-1].is(beforeParenthesis...)) {
			return true
		}
	}
	return false
}

// begins reports whether the first tokens are the given words.
func begins(tokens []token, words ...string) bool {
	return len(tokens) >= len(words) && slices.EqualFunc(tokens[:len(words)], words, func(t token, word string) bool { return t.is(word) })
}

func has(tokens []token, words ...string) bool {
	return slices.ContainsFunc(tokens, func(t token) bool { return t.is(words...) })
}

// isPrimary is true for the quoted word too, which is the name of the primary key's index.
func isPrimary(t token) bool { return strings.EqualFold(t.text, "PRIMARY") }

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
			mayBeSameName := foreign && utf8.RuneCountInString(t.database+t.table) < len(t.database+t.table)
			return v.name(named.database, named.table) == t || mayBeSameName
		})
}
