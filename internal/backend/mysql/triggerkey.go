package mysql

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	keyRunesKept = mapping.TriggerRunesKept // so that the application's statement does not fail for a longer text
	keyBytesKept = mapping.TriggerBytesKept // the same for longer binary columns

	// longTextsMax is how many long texts certainly fit into the outbox table's TEXT, even if each character needs an escape.
	longTextsMax = 3
)

// In these expressions for a part of a key, %s is the column. A check recognizes existing triggers by them, so a changed expression
// must remain among those of [fittingKeyParts].
const (
	asPrinted = "CAST(%s AS CHAR CHARACTER SET utf8mb4)"
	asNumber  = "CAST(%s + 0 AS CHAR CHARACTER SET utf8mb4)"
)

func asText() string { return fmt.Sprintf("LEFT(CONVERT(%%s USING utf8mb4), %d)", keyRunesKept) }

func asLongText() string { return fmt.Sprintf("LEFT(%s, %d)", asPrinted, mapping.TriggerLongRunesKept) }

func asHex(bytesKept int) string {
	return fmt.Sprintf("CONVERT(LOWER(HEX(LEFT(%%s, %d))) USING utf8mb4)", bytesKept)
}

// asUTC does not depend on the time zone of the application's session.
func asUTC(fractionDigits int) string {
	const utc = "TIMESTAMP'1970-01-01 00:00:00' + INTERVAL UNIX_TIMESTAMP(%s) SECOND"
	return fmt.Sprintf("CAST(CAST(%s AS DATETIME(%d)) AS CHAR CHARACTER SET utf8mb4)", utc, fractionDigits)
}

// keyPart returns the expression with which a new trigger writes a column's part of the key, or "" if the column cannot be part of one.
// JSON_ARRAY turns text into a string, and NULL into null.
func keyPart(c mapping.Column) string {
	if parts := fittingKeyParts(c); len(parts) > 0 {
		return parts[0]
	}
	return ""
}

// ownArray is array for the three triggers on a mapping's own table. In an adopted cache, it keeps as much of a long text as a key may
// have. Checks compare the other triggers by their text, which must therefore stay as it is.
func (w triggerWriter) ownArray(row string) string {
	array := w.array(row)
	isShort := func(name string) bool { c := w.columns[name]; return c.Base() != "varchar" || c.Length <= keyRunesKept }
	long := slices.DeleteFunc(slices.Clone(w.key), isShort)
	if !w.spec.keepsLongTexts || len(long) > longTextsMax {
		return array
	}

	// A migration may widen the column, so even a text that fits now is cut.
	for _, name := range long {
		column := row + "." + quote(name)
		array = strings.Replace(array, fmt.Sprintf(asText(), column), fmt.Sprintf(asLongText(), column), 1)
	}
	return array
}

// withShortTexts returns a trigger's body as it would be without the longer texts of ownArray. A trigger is not replaced only for that
// difference, because the repair after a replacement would delete the keys of an adopted cache.
func withShortTexts(body string) string {
	longBegin, longEnd, _ := strings.Cut(asLongText(), "%s")
	shortBegin, shortEnd, _ := strings.Cut(asText(), "%s")
	return strings.NewReplacer(longBegin, shortBegin, longEnd, shortEnd).Replace(body)
}

// fittingKeyParts returns the expressions that write each value of a key column correctly. New triggers get the first. Existing triggers
// may have another, if the column had another type when they were created.
func fittingKeyParts(c mapping.Column) []string {
	switch c.Base() {
	case "bit":
		return []string{asNumber}
	case "year":
		return []string{asNumber, asPrinted, asText()}
	case "tinyint", "smallint", "mediumint", "int", "bigint", "decimal":
		return []string{asPrinted, asText(), asNumber}
	case "date", "time", "datetime", "uuid", "inet4", "inet6":
		return []string{asPrinted, asText()}
	case "char", "varchar", "enum", "set":
		return []string{asText(), asPrinted}
	case "timestamp":
		return []string{asUTC(c.Fsp)}
	case "binary", "varbinary":
		switch {
		case c.Length < keyRunesKept:
			return []string{asHex(keyRunesKept), asHex(keyBytesKept)}
		case c.Length == keyRunesKept:
			return []string{asHex(keyBytesKept), asHex(keyRunesKept)}
		}
		return []string{asHex(keyBytesKept)}
	}
	return nil
}
