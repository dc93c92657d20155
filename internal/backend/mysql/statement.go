package mysql

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// readOnly is an expression for [writable]. The readers of Aurora have only innodb_read_only set.
const readOnly = "IF(@@global.innodb_read_only, 1, @@global.read_only)"

// proof is joined to every read. It always returns one row, so a result without it is incomplete.
const proof = "(SELECT " + readOnly + " AS ro, @@server_id AS sid) AS s"

// shape describes the columns of a result: the proof, the primary key, other key columns, whether the row belongs to
// the mapping, and the values.
type shape struct {
	primary, keys, values int
	conditional           bool
}

func shapeOf(m *mapping.Mapping) shape {
	s := shape{primary: len(m.PrimaryKey()), values: len(m.Selected()), conditional: len(m.Where()) > 0}
	if m.InList() && !m.IsParent() {
		s.values += listPlaceCells
	}
	if keysApart(m) {
		s.keys = len(m.KeyColumns())
	}
	return s
}

// keysApart reports whether the key columns are selected besides the primary key. A key has the name of a member of an ENUM
// or SET, and a cursor has its number.
func keysApart(m *mapping.Mapping) bool {
	return !m.KeyIsPrimary() || slices.ContainsFunc(m.PrimaryKey(), byNumber)
}

func (s shape) width() int {
	n := proofColumns + s.primary + s.keys + s.values
	if s.conditional {
		n++
	}
	return n
}

// selectRows returns a query for the rows of canonical tuples. Literals have the columns' own types. Otherwise the
// server may compare an integer column with text as floats, and 9007199254740993 would match its neighbour.
func selectRows(m *mapping.Mapping, h hints, tuples [][]string) string {
	return selectRowsBy(m, h, m.KeyColumns(), tuples)
}

// selectRowsBy is selectRows for tuples of some of the key columns.
func selectRowsBy(m *mapping.Mapping, h hints, keys []mapping.Column, tuples [][]string) string {
	table := quote(m.Spec().Table) + " AS t" + h.byValues(m.Spec().Table, keys)
	return "SELECT s.ro, s.sid" + columnsOf(m, "t.") + " FROM " + proof + " LEFT JOIN " + table + " ON " + hasKey(keys, tuples)
}

// hasKey returns a condition for the rows of the table t that have one of some tuples.
func hasKey(keys []mapping.Column, tuples [][]string) string {
	var b strings.Builder
	if len(keys) > 1 && slices.ContainsFunc(keys, needsConversion) {
		return anyOf(keys, tuples)
	}
	if len(keys) == 1 && keys[0].Kind == mapping.KindInteger {
		if ranges := inRanges("t."+quote(keys[0].Name), tuples); ranges != "" {
			return ranges
		}
	}
	if len(keys) == 1 {
		b.WriteString("t." + quote(keys[0].Name))
	} else {
		for i, c := range keys {
			b.WriteString(separator(i, ", ", "(") + "t." + quote(c.Name))
		}
		b.WriteString(")")
	}
	b.WriteString(" IN (")
	for i, tuple := range tuples {
		b.WriteString(separator(i, ", ", ""))
		if len(tuple) == 1 {
			b.WriteString(keyLiteral(keys[0], tuple[0]))
			continue
		}
		for j, text := range tuple {
			b.WriteString(separator(j, ", ", "(") + keyLiteral(keys[j], text))
		}
		b.WriteString(")")
	}
	b.WriteString(")")
	return b.String()
}

// columnsOf returns the columns that follow the proof, each after a comma and the prefix table.
func columnsOf(m *mapping.Mapping, table string) string { return keysOf(m, table) + valuesOf(m, table) }

// keysOf returns those of columnsOf that identify a row.
func keysOf(m *mapping.Mapping, table string) string {
	var b strings.Builder
	for _, c := range m.PrimaryKey() {
		b.WriteString(", " + cursorOf(table+quote(c.Name), c))
	}
	if keysApart(m) {
		for _, c := range m.KeyColumns() {
			b.WriteString(", " + valueOf(table+quote(c.Name), c))
		}
	}
	return b.String()
}

// valuesOf returns the others.
func valuesOf(m *mapping.Mapping, table string) string {
	var b strings.Builder
	if len(m.Where()) > 0 {
		b.WriteString(", " + condition(m.Where(), table))
	}
	for _, c := range m.Selected() {
		b.WriteString(", " + valueOf(table+quote(c.Name), c))
	}
	return b.String()
}

// needsConversion reports whether a column has another character set or type than its literals.
func needsConversion(c mapping.Column) bool {
	if byNumber(c) || c.Kind == mapping.KindYear || c.Base() == "timestamp" {
		return true
	}
	return c.Collation != "" && !strings.HasPrefix(c.Collation, "utf8mb4")
}

// anyOf returns (a, b) IN (…) as a disjunction. In a list of tuples MariaDB does not convert texts to the column's
// character set, and finds no row.
func anyOf(keys []mapping.Column, tuples [][]string) string {
	var b strings.Builder
	for i, tuple := range tuples {
		b.WriteString(separator(i, " OR ", ""))
		for j, text := range tuple {
			b.WriteString(separator(j, " AND ", "(") + "t." + quote(keys[j].Name) + " = " + keyLiteral(keys[j], text))
		}
		b.WriteString(")")
	}
	return b.String()
}

// selectChunk returns a query for the rows that meet a condition, in the order of the primary key. Each row has the
// proof, so an empty result has none. With a join the server would copy and sort whole rows, which fails for values
// larger than its sort buffer.
func selectChunk(m *mapping.Mapping, h hints, where string, limit int) string {
	return selectTaggedChunk(m, h, "@@server_id", where, limit)
}

// selectTaggedChunk is selectChunk with another second column.
func selectTaggedChunk(m *mapping.Mapping, h hints, tag, where string, limit int) string {
	return "SELECT " + readOnly + ", " + tag + columnsOf(m, "") + " FROM " + quote(m.Spec().Table) + h.inOrder(m) +
		where + orderOf(m) + " LIMIT " + strconv.Itoa(limit)
}

// orderOf returns the order in which the index of the primary key has the rows. A group is one row.
func orderOf(m *mapping.Mapping) string { return orderIn(quote(m.Spec().Table), m) }

// orderIn is orderOf for a statement in which the table has another name.
func orderIn(table string, m *mapping.Mapping) string {
	var b strings.Builder
	if m.IsGroup() {
		b.WriteString(" GROUP BY " + table + "." + strings.Join(quotedNames(m.PrimaryKey()), ", "+table+"."))
	}
	for i, c := range m.PrimaryKey() {
		b.WriteString(separator(i, ", ", " ORDER BY ") + table + "." + quote(c.Name))
		if c.Descending {
			b.WriteString(" DESC")
		}
	}
	return b.String()
}

// Rows before or after a cursor.
const (
	before     = "<"
	upTo       = "<="
	from       = ">="
	afterwards = ">"
)

// keyset returns (a, b) > (x, y), or another comparison, as a disjunction. The server can use index ranges for that,
// while it evaluates a comparison of tuples by a scan from the start of the index.
func keyset(primaryKey []mapping.Column, side string, cursor []string) string {
	var b strings.Builder
	for last := range primaryKey {
		b.WriteString(separator(last, " OR ", "(") + "(")
		for i := range last {
			b.WriteString(quote(primaryKey[i].Name) + " = " + cursorLiteral(primaryKey[i], cursor[i]) + " AND ")
		}
		op := side
		if last < len(primaryKey)-1 {
			op = side[:1] // the last column decides whether the cursor itself is included
		}
		if primaryKey[last].Descending {
			op = mirrored[op]
		}
		b.WriteString(comparison(primaryKey[last], op, cursor[last]) + ")")
	}
	return b.String() + ")"
}

var mirrored = map[string]string{before: afterwards, upTo: from, from: upTo, afterwards: before}

// listedMax is the largest number of values of an ENUM or SET that a comparison lists.
const listedMax = 1024

// comparison compares a column with its part of a cursor. The server uses the index of an ENUM or SET only for
// equality, so their values are listed.
func comparison(c mapping.Column, op, text string) string {
	at, err := strconv.Atoi(text)
	highest := strings.Count(c.Type, "','") + 1 // too high if a member has these characters, which is harmless
	if c.Base() == "set" {
		highest = 1<<min(highest, 16) - 1
	}
	if c.Base() != "enum" && c.Base() != "set" || err != nil || highest > listedMax {
		return quote(c.Name) + " " + op + " " + cursorLiteral(c, text)
	}
	var values []string
	for n := range highest + 1 {
		if n < at && op[:1] == before || n > at && op[:1] == afterwards || n == at && len(op) == 2 {
			values = append(values, strconv.Itoa(n))
		}
	}
	if len(values) == 0 {
		return "FALSE"
	}
	return quote(c.Name) + " IN (" + strings.Join(values, ", ") + ")"
}

// condition returns an expression that is 1 for a row that meets all predicates, and 0 otherwise. NULL meets only IS
// NULL.
func condition(where []mapping.Predicate, table string) string {
	var b strings.Builder
	for i, p := range where {
		b.WriteString(separator(i, " AND ", "(") + table + quote(p.Column.Name))
		switch p.Op {
		case mapping.WhereIsNull:
			b.WriteString(" IS NULL")
			continue
		case mapping.WhereNotNull:
			b.WriteString(" IS NOT NULL")
			continue
		case mapping.WhereIn:
			for j, text := range p.Values {
				b.WriteString(separator(j, ", ", " IN (") + valueLiteral(p.Column, text))
			}
			b.WriteString(")")
			continue
		}
		b.WriteString(" " + p.Op + " " + valueLiteral(p.Column, p.Values[0]))
	}
	return b.String() + ") IS TRUE"
}

// keyLiteral is valueLiteral for a part of a key. A text may have characters that a rare character set lacks, which would
// make the whole statement fail. CONVERT replaces them, and the caller ignores rows with another key than it asked for.
func keyLiteral(c mapping.Column, text string) string {
	if charset := c.RareCharset(); charset != "" {
		return "CONVERT(" + valueLiteral(c, text) + " USING " + quote(charset) + ") COLLATE " + quote(c.Collation)
	}
	return valueLiteral(c, text)
}

// valueLiteral returns a checked value of a column as a literal. Texts and bytes are hexadecimal; all other types have
// no quotes in their values.
func valueLiteral(c mapping.Column, text string) string {
	switch c.Kind {
	case mapping.KindInteger, mapping.KindDecimal, mapping.KindBit, mapping.KindYear:
		return text
	case mapping.KindBinary:
		return "x'" + text + "'"
	}
	switch c.Base() {
	case "date":
		return "DATE'" + text + "'"
	case "datetime", "timestamp":
		return "TIMESTAMP'" + text + "'"
	case "time":
		return "TIME'" + text + "'"
	case "uuid", "inet4", "inet6":
		return "'" + text + "'"
	}
	return "_utf8mb4 x'" + hex.EncodeToString([]byte(text)) + "'"
}

// byNumber reports whether the server orders the column by the number of its value and not by its text.
func byNumber(c mapping.Column) bool {
	base := c.Base()
	return base == "enum" || base == "set" || c.Kind == mapping.KindBit
}

// cursorOf returns an expression for a primary-key column, as the text after which the next read continues.
func cursorOf(column string, c mapping.Column) string {
	if byNumber(c) {
		return column + " + 0"
	}
	return valueOf(column, c)
}

// cursorAlphabets has the characters that a cursor may contain. Cursors come back from the replicated log.
const (
	numberAlphabet = "-.0123456789"
	hexAlphabet    = "0123456789abcdef"
	plainAlphabet  = hexAlphabet + "-.: "
)

// cursorLiteral returns the literal for a text from cursorOf. Dates are quoted text, because a zero date is a valid
// cursor but not a valid date.
func cursorLiteral(c mapping.Column, text string) string {
	switch {
	case byNumber(c):
		return text
	case c.Kind == mapping.KindText && plain(c):
		return "'" + text + "'"
	}
	return valueLiteral(c, text)
}

func plain(c mapping.Column) bool {
	switch c.Base() {
	case "date", "time", "datetime", "timestamp", "uuid", "inet4", "inet6":
		return true
	}
	return false
}

// checkCursor refuses a cursor with characters that could end its literal.
func checkCursor(primaryKey []mapping.Column, cursor []string) error {
	if len(cursor) != len(primaryKey) {
		return &mapping.KeyError{Part: -1, Reason: "has another number of parts than the primary key"}
	}
	for i, c := range primaryKey {
		alphabet, empty := "", false
		switch {
		case byNumber(c) || c.Kind != mapping.KindText && c.Kind != mapping.KindBinary:
			alphabet = numberAlphabet
		case c.Kind == mapping.KindBinary:
			alphabet, empty = hexAlphabet, true
		case plain(c):
			alphabet = plainAlphabet
		default:
			continue // hexadecimal
		}
		odd := c.Kind == mapping.KindBinary && len(cursor[i])%2 != 0
		if cursor[i] == "" && !empty || odd || strings.Trim(cursor[i], alphabet) != "" {
			return &mapping.KeyError{Part: i, Column: c.Name, Reason: "is no value of the primary key"}
		}
	}
	return nil
}

// valueOf returns an expression for a column whose text the driver does not change: see the package documentation.
// DOUBLE is treated like FLOAT, so that a column that was altered from one to the other does not lose digits unnoticed.
// But MySQL prints at most 22 characters of it, and rounds longer ones. The length is specified because a derived table
// truncates a text to the length that the server expects for a number, which may be within its exponent.
func valueOf(column string, c mapping.Column) string {
	if c.Zerofill() {
		column = "(" + column + " + 0)"
	}
	number := "CAST(" + column + " + 0e0 AS CHAR(40))"
	switch c.Kind {
	case mapping.KindFloat:
		return number
	case mapping.KindDouble:
		return "IF(ABS(" + column + ") < 1e308 AND " + number + " + 0e0 = " + column + ", " + number + ", CAST(" + column + " AS CHAR(40)))"
	case mapping.KindYear:
		return "CAST(" + column + " AS CHAR)"
	case mapping.KindBit:
		return column + " + 0"
	}
	return column
}

func quote(identifier string) string {
	return "`" + strings.ReplaceAll(identifier, "`", "``") + "`"
}

func separator(i int, between, first string) string {
	if i == 0 {
		return first
	}
	return between
}
