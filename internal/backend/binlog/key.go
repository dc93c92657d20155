package binlog

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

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
	case base == "timestamp" && kind == gomysql.MYSQL_TYPE_TIMESTAMP2:
		return func(out, stored []byte) []byte { return appendTimestamp(out, stored, int(meta)) }
	case base == "time" && kind == gomysql.MYSQL_TYPE_TIME2:
		return func(out, stored []byte) []byte { return appendTime(out, stored, int(meta)) }
	case base == "year" && kind == gomysql.MYSQL_TYPE_YEAR:
		return appendYear
	case base == "bit" && kind == gomysql.MYSQL_TYPE_BIT:
		return func(out, stored []byte) []byte { return strconv.AppendUint(out, bigEndian(stored), 10) }
	case base == "enum" && kind == gomysql.MYSQL_TYPE_STRING && byte(meta>>8) == gomysql.MYSQL_TYPE_ENUM && !c.MembersUncertain():
		return enumPrinter(c.Members())
	case base == "set" && kind == gomysql.MYSQL_TYPE_STRING && byte(meta>>8) == gomysql.MYSQL_TYPE_SET && !c.MembersUncertain():
		return setPrinter(c.Members())
	case ((base == "char" && fixed) || (base == "varchar" && varying)) && strings.HasPrefix(c.Collation, "latin1"):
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
	return appendFraction(out, bigEndian(fraction), digits)
}

// appendFraction appends the fraction of a second, which is stored with an even number of digits.
func appendFraction(out []byte, fraction uint64, digits int) []byte {
	if digits == 0 {
		return out
	}
	out = fmt.Appendf(out, ".%0*d", digits+digits%2, fraction)
	return out[:len(out)-digits%2]
}

// appendTimestamp prints in UTC.
func appendTimestamp(out, stored []byte, digits int) []byte {
	if bigEndian(stored) == 0 {
		out = append(out, "0000-00-00 00:00:00"...)
	} else {
		out = time.Unix(int64(bigEndian(stored[:4])), 0).UTC().AppendFormat(out, time.DateTime)
	}
	return appendFraction(out, bigEndian(stored[4:]), digits)
}

// appendTime prints a TIME. With its fraction it is one number, to which half of its range was added.
func appendTime(out, stored []byte, digits int) []byte {
	n := int64(bigEndian(stored)) - 1<<(8*len(stored)-1)
	if n < 0 {
		out, n = append(out, '-'), -n
	}

	fractionBits := 8 * (len(stored) - 3)
	clock := n >> fractionBits
	out = fmt.Appendf(out, "%02d:%02d:%02d", clock>>12, clock>>6&63, clock&63)
	return appendFraction(out, uint64(n-clock<<fractionBits), digits)
}

func appendYear(out, stored []byte) []byte {
	if stored[0] == 0 {
		return append(out, "0000"...)
	}
	return strconv.AppendInt(out, 1900+int64(stored[0]), 10)
}

// unknownMember is printed for a member that the column no longer has. No key can be made of it.
const unknownMember = "\x00"

func enumPrinter(members []string) printer {
	names := slices.Concat([]string{""}, members, []string{unknownMember}) // an invalid value is stored as 0
	return func(out, stored []byte) []byte {
		return append(out, names[min(int(gomysql.FixedLengthInt(stored)), len(names)-1)]...)
	}
}

func setPrinter(members []string) printer {
	members = append(members, unknownMember)
	return func(out, stored []byte) []byte {
		var names []string
		for i := range 8 * len(stored) {
			if bit(stored, i) {
				names = append(names, members[min(i, len(members)-1)])
			}
		}
		return append(out, strings.Join(names, ",")...)
	}
}

// appendLatin1 converts the server's latin1, which is Windows-1252.
func appendLatin1(out, stored []byte) []byte {
	for _, b := range stored {
		out = append(out, string(charmap.Windows1252.DecodeByte(b))...)
	}
	return out
}
