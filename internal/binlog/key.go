package binlog

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	"golang.org/x/text/encoding/charmap"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// printer appends a field of the log as a SELECT would return it.
type printer func(out, stored []byte) []byte

var integerTypes = map[int]byte{8: gomysql.MYSQL_TYPE_TINY, 16: gomysql.MYSQL_TYPE_SHORT, 24: gomysql.MYSQL_TYPE_INT24, 32: gomysql.MYSQL_TYPE_LONG, 64: gomysql.MYSQL_TYPE_LONGLONG}

// printerOf returns the printer of a key column, or nil if the log has a column of another type in its place. The log
// does not always say whether an integer has a sign, or which character set a text has.
func printerOf(c mapping.Column, kind byte, meta uint16) printer {
	fixed := kind == gomysql.MYSQL_TYPE_STRING && byte(meta>>8)|0x30 == gomysql.MYSQL_TYPE_STRING
	varying := kind == gomysql.MYSQL_TYPE_VARCHAR
	switch base := c.Base(); {
	case c.Kind == mapping.KindInteger && kind == integerTypes[c.Bits]:
		return func(out, stored []byte) []byte { return appendInteger(out, stored, c.Unsigned) }
	case c.Kind == mapping.KindDecimal && kind == gomysql.MYSQL_TYPE_NEWDECIMAL:
		return func(out, stored []byte) []byte { return appendDecimal(out, stored, int(meta>>8), int(meta&0xff)) }
	case base == "date" && kind == gomysql.MYSQL_TYPE_DATE:
		return appendDate
	case base == "datetime" && kind == gomysql.MYSQL_TYPE_DATETIME2:
		return func(out, stored []byte) []byte { return appendDateTime(out, stored, int(meta)) }
	case (base == "char" && fixed || base == "varchar" && varying) && strings.HasPrefix(c.Collation, "latin1"):
		return appendLatin1
	case base == "char" && fixed, base == "varchar" && varying, base == "varbinary" && varying:
		return func(out, stored []byte) []byte { return append(out, stored...) }
	case base == "binary" && fixed:
		return func(out, stored []byte) []byte { return append(out, padded(stored, c.Length)...) }
	case base == "uuid" && fixed && meta&0xff == 16:
		return func(out, stored []byte) []byte { return hex.AppendEncode(out, padded(stored, 16)) }
	case base == "inet6" && fixed && meta&0xff == 16, base == "inet4" && fixed && meta&0xff == 4:
		return func(out, stored []byte) []byte {
			address, _ := netip.AddrFromSlice(padded(stored, int(meta&0xff)))
			return address.AppendTo(out)
		}
	}
	return nil
}

// printable reports whether a column of this type and character set has a printer.
func printable(c mapping.Column) bool {
	charset, _, _ := strings.Cut(c.Collation, "_")
	if !slices.Contains([]string{"", "utf8mb4", "utf8mb3", "utf8", "ascii", "latin1"}, charset) {
		return false
	}
	bases := []string{"date", "datetime", "char", "varchar", "binary", "varbinary", "uuid", "inet4", "inet6"}
	return c.Kind == mapping.KindInteger || c.Kind == mapping.KindDecimal || slices.Contains(bases, c.Base())
}

// padded adds the zeros at the end of a value, which the log leaves out.
func padded(stored []byte, length int) []byte {
	return slices.Concat(stored, make([]byte, max(0, length-len(stored))))
}

func appendInteger(out, stored []byte, unsigned bool) []byte {
	n := gomysql.FixedLengthInt(stored)
	if unsigned {
		return strconv.AppendUint(out, n, 10)
	}
	unused := 64 - 8*len(stored)
	return strconv.AppendInt(out, int64(n<<unused)>>unused, 10)
}

// appendDecimal keeps leading zeros, which the mapping removes.
func appendDecimal(out, stored []byte, precision, scale int) []byte {
	stored = bytes.Clone(stored)
	if stored[0] ^= 0x80; stored[0]&0x80 != 0 { // all bits of a negative number are inverted
		out = append(out, '-')
		for i := range stored {
			stored[i] = ^stored[i]
		}
	}
	group := func(digits int) {
		if n := decimalBytes(digits); n > 0 {
			out, stored = fmt.Appendf(out, "%0*d", digits, bigEndian(stored[:n])), stored[n:]
		}
	}
	out = append(out, '0')
	group((precision - scale) % groupDigits)
	for range (precision - scale) / groupDigits {
		group(groupDigits)
	}
	if scale > 0 {
		out = append(out, '.')
	}
	for range scale / groupDigits {
		group(groupDigits)
	}
	group(scale % groupDigits)
	return out
}

func appendDate(out, stored []byte) []byte {
	n := gomysql.FixedLengthInt(stored)
	return fmt.Appendf(out, "%04d-%02d-%02d", n>>9, n>>5&15, n&31)
}

func appendDateTime(out, stored []byte, digits int) []byte {
	n, fraction := bigEndian(stored[:5])&(1<<39-1), stored[5:]
	months := n >> 22
	out = fmt.Appendf(out, "%04d-%02d-%02d %02d:%02d:%02d", months/13, months%13, n>>17&31, n>>12&31, n>>6&63, n&63)
	if digits > 0 { // each byte has two digits
		out = fmt.Appendf(out, ".%0*d", 2*len(fraction), bigEndian(fraction))
		out = out[:len(out)-digits%2]
	}
	return out
}

// appendLatin1 converts the server's latin1, which is Windows-1252.
func appendLatin1(out, stored []byte) []byte {
	for _, b := range stored {
		out = append(out, string(charmap.Windows1252.DecodeByte(b))...)
	}
	return out
}
