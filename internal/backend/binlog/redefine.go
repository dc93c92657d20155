package binlog

import (
	"encoding/binary"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// MODIFY and CHANGE declare a whole column again, and do not say what is new about it. So the declaration is compared with the column
// as it was before the statement. The table's present definition cannot serve, because later statements may have changed it back.

// definition is a column as MODIFY or CHANGE declares it.
type definition struct {
	name   string
	tokens []token // its type and attributes
}

// convertingWords are the attributes of a column that may change its values although its type stays.
var convertingWords = strings.Fields("AS CHAR ASCII UNICODE BYTE ZEROFILL COMPRESSED SERIAL")

// applyTo returns the column that the definition makes of a former one, and reports whether all of its values stay as they are. In
// strict mode, the server refuses NOT NULL for a column with a NULL, which it would otherwise replace.
//
// The caller must compare the collations, because a definition without one takes that of the table.
func (d definition) applyTo(was column, strict bool) (now column, keepsValues bool) {
	declared, attributes := d.split()
	if declared == "json" && was.Type == "longtext" && was.Collation == "utf8mb4_bin" { // MariaDB's name for it
		declared = was.Type
	}
	isTimestamp := was.Base() == "timestamp"
	notNull := was.KeyPart > 0 || contains(attributes, "NOT", "NULL")
	if isTimestamp && !has(attributes, "NULL") { // it depends on explicit_defaults_for_timestamp
		notNull = true
	}

	now = was
	sameType := plainType(declared) == plainType(was.Type)
	if !sameType {
		now.Column = mapping.NewColumn(was.Name, plainType(declared), false)
		now.KeyPart = was.KeyPart
		now.Collation = was.Collation
	}
	now.Nullable = !notNull
	now.counter = has(attributes, "AUTO_INCREMENT")
	now.inheritsCharset = !has(attributes, "CHARACTER", "CHARSET", "COLLATE")

	replacesNull := was.Nullable && notNull && (!strict || isTimestamp)
	replacesZero := now.counter && !was.counter
	mayConvertBack := was.inheritsCharset && !now.inheritsCharset
	switch {
	case was.generated, has(attributes, convertingWords...), replacesNull, replacesZero:
		return now, false
	case mayConvertBack, namesOtherCharset(attributes, was.Collation):
		return now, false
	}
	return now, sameType || widens(was.Column, now.Column)
}

// keepsTexts reports whether each value of a column is printed as before, although the column may have become narrower. In strict
// mode, the server refuses a statement that would cut a text or a number off.
func (d definition) keepsTexts(was column, strict bool) bool {
	declared, attributes := d.split()
	now := mapping.NewColumn(was.Name, plainType(declared), false)
	replacesZero := has(attributes, "AUTO_INCREMENT") && !was.counter

	// An ENUM takes the spelling of its member, and a SET their order.
	respells := slices.Contains([]string{"enum", "set"}, now.Base()) &&
		(was.Base() != "enum" || slices.ContainsFunc(was.Members(), func(name string) bool { return !slices.Contains(now.Members(), name) }))
	return strict && was.PrintsAlike(now) && !has(attributes, convertingWords...) && !replacesZero && !respells
}

// contains reports whether some words follow each other anywhere among tokens.
func contains(tokens []token, words ...string) bool {
	for i := range tokens {
		if begins(tokens[i:], words...) {
			return true
		}
	}
	return false
}

// namesOtherCharset reports whether the attributes of a column contradict a collation.
func namesOtherCharset(attributes []token, collation string) bool {
	charset, _, _ := strings.Cut(collation, "_")
	for i, t := range attributes {
		isOtherCharset := t.is("SET", "CHARSET") && charsetName(attributes[i:]) != charset
		isOtherCollation := t.is("COLLATE") && charsetName(attributes[i:]) != collation
		if isOtherCharset || isOtherCollation {
			return true
		}
	}
	return false
}

// charsetName returns the character set or collation that follows a keyword, as information_schema spells it.
func charsetName(fromKeyword []token) string {
	name := strings.Trim(fromKeyword[0].strings, "'")
	if name == "" && len(fromKeyword) > 1 {
		name = fromKeyword[1].text
	}

	name = strings.ToLower(name)
	if name == "utf8" || strings.HasPrefix(name, "utf8_") {
		return strings.Replace(name, "utf8", "utf8mb3", 1)
	}
	return name
}

// largeTypeBytes has the capacities of the TEXT and BLOB types.
var largeTypeBytes = map[string]int64{
	"tinytext": 1<<8 - 1, "text": 1<<16 - 1, "mediumtext": 1<<24 - 1, "longtext": 1<<32 - 1,
	"tinyblob": 1<<8 - 1, "blob": 1<<16 - 1, "mediumblob": 1<<24 - 1, "longblob": 1<<32 - 1,
}

// widens reports whether a type holds every value of a former one, and prints it alike. A longer BINARY, and more digits after
// the point, pad the values.
func widens(was, now mapping.Column) bool {
	const characterBytesMax = 4
	keepsSign := was.Unsigned || !now.Unsigned

	switch base := was.Base(); {
	case was.Kind != now.Kind, was.Zerofill():
		return false
	case was.Kind == mapping.KindInteger:
		return now.Bits > was.Bits && keepsSign
	case was.Kind == mapping.KindDecimal:
		return now.Length >= was.Length && now.Scale == was.Scale && keepsSign
	case base == "enum", base == "set":
		return strings.HasPrefix(now.Type, strings.TrimSuffix(was.Type, ")")+",")
	case base == now.Base():
		return slices.Contains([]string{"char", "varchar", "varbinary"}, base) && now.Length > was.Length
	case base == "varchar", base == "varbinary":
		return largeTypeBytes[now.Type] > int64(was.Length)*characterBytesMax
	}
	return largeTypeBytes[was.Type] > 0 && largeTypeBytes[now.Type] > largeTypeBytes[was.Type]
}

// isStrict reports whether the status variables of a logged statement have a strict sql_mode. Both kinds of server log the session's
// flags first, and then the mode, each after a code.
func isStrict(status []byte) bool {
	const (
		flagsCode, modeCode = 0, 1
		modeAt, modeBytes   = 6, 8
		strictModes         = 1<<21 | 1<<22 // STRICT_TRANS_TABLES and STRICT_ALL_TABLES
	)
	hasMode := len(status) >= modeAt+modeBytes && status[0] == flagsCode && status[modeAt-1] == modeCode
	return hasMode && binary.LittleEndian.Uint64(status[modeAt:])&strictModes != 0
}

// split returns the type in the notation of information_schema, and the attributes after it.
func (d definition) split() (declared string, attributes []token) {
	declared, attributes = strings.ToLower(d.tokens[0].text), skip(d.tokens[1:], "PRECISION")
	if begins(attributes, "(") {
		end := slices.IndexFunc(attributes, func(t token) bool { return t.is(")") })
		for _, t := range attributes[:end+1] {
			declared += t.text + t.strings
		}
		attributes = attributes[end+1:]
	}

	if has(attributes, "UNSIGNED") {
		declared += " unsigned"
	}
	return declared, attributes
}

var (
	typeSynonyms = map[string]string{"integer": "int", "bool": "tinyint", "boolean": "tinyint", "numeric": "decimal"}
	typeParts    = regexp.MustCompile(`(?s)^([a-z0-9]*)(\(.*\))?(.*)$`)
)

// plainType returns one spelling for the usual ways to write a type.
func plainType(declared string) string {
	parts := typeParts.FindStringSubmatch(declared)
	base, size := parts[1], parts[2]
	if synonym, known := typeSynonyms[base]; known {
		base = synonym
	}

	switch {
	case strings.HasSuffix(base, "int"), base == "year": // only a display width
		size = ""
	case base == "decimal" && size == "":
		size = "(10,0)"
	case base == "decimal" && !strings.Contains(size, ","):
		size = strings.TrimSuffix(size, ")") + ",0)"
	}
	return base + size + parts[3]
}
