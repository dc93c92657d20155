package binlog

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// valuePrinter appends a field of the log byte for byte as package mysql selects it. certain is false for a value of which
// that is not known.
type valuePrinter func(out, stored []byte) (text []byte, certain bool)

// The types that have a valuePrinter, besides the integers.
var (
	textTypes   = []string{"tinytext", "text", "mediumtext", "longtext"}
	blobTypes   = []string{"tinyblob", "blob", "mediumblob", "longblob"}
	imagedTypes = slices.Concat(textTypes, blobTypes, []string{"decimal", "double", "bit", "date", "datetime", "timestamp", "time", "year",
		"char", "varchar", "binary", "varbinary", "enum", "set"})
)

// whyUnprinted returns why a column has no valuePrinter, as the end of a sentence, or "" if it has one.
func (c column) whyUnprinted() string {
	base := c.Base()
	hasMembers := base == "enum" || base == "set"
	switch {
	case c.generated:
		return "is generated"
	case c.Kind != mapping.KindInteger && !slices.Contains(imagedTypes, base), c.Type == "year(2)", strings.Contains(c.Type, "/*") && !hasMembers:
		return "has type " + c.Type
	case c.RareCharset() != "":
		return "has character set " + c.RareCharset()
	case hasMembers && c.MembersUncertain(), base == "set" && slices.Contains(c.Members(), ""):
		return "has members whose names are not certain"
	}
	return ""
}

// valuePrinterOf returns nil if the log has a column of another type in the place of c. The column must be printable.
func valuePrinterOf(c mapping.Column, kind byte, meta uint16) valuePrinter {
	base, printer := c.Base(), printerOf(c, kind, meta)
	isLong := kind == gomysql.MYSQL_TYPE_BLOB

	switch {
	case base == "double" && kind == gomysql.MYSQL_TYPE_DOUBLE:
		return appendDouble
	case isLong && slices.Contains(blobTypes, base):
		return func(out, stored []byte) ([]byte, bool) { return append(out, stored...), true }
	case isLong && slices.Contains(textTypes, base):
		return textPrinter(c.Collation)
	case printer == nil:
		return nil
	case base == "varchar":
		return textPrinter(c.Collation)
	case base == "char":
		appendText := textPrinter(c.Collation)
		return func(out, stored []byte) ([]byte, bool) { return appendText(out, bytes.TrimRight(stored, " ")) }
	case base == "enum", base == "set":
		return printing(printer, func(text []byte) ([]byte, bool) { return text, !bytes.Contains(text, []byte(unknownMember)) })
	case c.Kind == mapping.KindDecimal:
		return printing(printer, shortDecimal)
	}
	return func(out, stored []byte) ([]byte, bool) { return printer(out, stored), true }
}

// printing returns a printer whose text is then shortened in place, and judged, by finish.
func printing(printer printer, finish func(text []byte) (shorter []byte, certain bool)) valuePrinter {
	return func(out, stored []byte) ([]byte, bool) {
		all := printer(out, stored)
		text, certain := finish(all[len(out):])
		return all[:len(out)+len(text)], certain
	}
}

// shortDecimal removes leading zeros. Whether a negative zero keeps its sign depends on the server.
func shortDecimal(number []byte) (shorter []byte, certain bool) {
	number = withoutLeadingZeros(number)
	return number, number[0] != '-' || bytes.ContainsAny(number, "123456789")
}

// textPrinter converts latin1, and otherwise accepts only bytes that are valid in their character set, which the server might replace.
func textPrinter(collation string) valuePrinter {
	switch charset, _, _ := strings.Cut(collation, "_"); charset {
	case "latin1":
		return func(out, stored []byte) ([]byte, bool) {
			all := appendLatin1(out, stored)
			return all, !bytes.ContainsRune(all[len(out):], utf8.RuneError)
		}
	case "ascii":
		return func(out, stored []byte) ([]byte, bool) { return append(out, stored...), isASCII(stored) }
	}
	return func(out, stored []byte) ([]byte, bool) { return append(out, stored...), utf8.Valid(stored) }
}

func isASCII(text []byte) bool {
	return !slices.ContainsFunc(text, func(b byte) bool { return b >= utf8.RuneSelf })
}

// Servers print a DOUBLE of such a size without an exponent. If that many digits denote it, no other digits of that number do, so all
// programs that print the fewest digits agree.
const (
	doubleMin       = 1e-4
	doubleLimit     = 1e15
	doubleDigitsMax = 15
)

func appendDouble(out, stored []byte) (text []byte, certain bool) {
	bits := binary.LittleEndian.Uint64(stored)
	number := math.Float64frombits(bits)
	all := strconv.AppendFloat(out, number, 'f', -1, 64)

	significant := bytes.Trim(all[len(out):], "-0.")
	digits := len(significant) - bytes.Count(significant, []byte("."))
	hasUsualSize := math.Abs(number) >= doubleMin && math.Abs(number) < doubleLimit
	return all, bits == 0 || (hasUsualSize && digits <= doubleDigitsMax)
}
