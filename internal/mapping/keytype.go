package mapping

import (
	"encoding/hex"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/quiescehq/quiesce/client/keycase"
)

const (
	keyTextRunesMax = 255
	keyPadRunes     = 64 // trailing spaces that are accepted beyond the limit, before they are removed

	decimalDefaultDigits = 10
	dateForm             = "2006-01-02"
	datetimeForm         = "2006-01-02 15:04:05"
	uuidBytes            = 36
	inet4BytesMax        = 15
	inet6BytesMax        = 45
)

// keyClass determines the spelling of a key column's values. Each value has exactly one spelling. The server finds the
// value's row by it, and perhaps others, but never only others.
type keyClass uint8

const (
	keyNone keyClass = iota
	keyInteger
	keyDecimal
	keyText
	keyBinary // lower-case hexadecimal
	keyDate
	keyDateTime
	keyUUID
	keyInet4
	keyInet6
	keyYear
	keyClock  // TIME
	keyMember // ENUM and SET, by the names of their members
)

var keyClasses = map[string]keyClass{
	"decimal": keyDecimal, "numeric": keyDecimal, "char": keyText, "varchar": keyText, "binary": keyBinary, "varbinary": keyBinary,
	"date": keyDate, "datetime": keyDateTime, "uuid": keyUUID, "inet4": keyInet4, "inet6": keyInet6,
	"timestamp": keyDateTime, "year": keyYear, "bit": keyInteger, "time": keyClock, "enum": keyMember, "set": keyMember,
}

// keyRefusals has the reasons why columns of some types cannot be key columns.
var keyRefusals = map[string]string{
	"float": "rounds its values, so that no text is sure to find its row again", "double": "rounds its values, so that no text is sure to find its row again",
	"real": "rounds its values, so that no text is sure to find its row again", "json": "has several spellings of one value",
}

// keyClass returns the class of a key column, or the reason why it cannot be one.
func (c Column) keyClass(fold bool) (keyClass, string) {
	base := c.Base()
	if c.Kind == KindInteger {
		return keyInteger, ""
	}
	class := keyClasses[base]
	switch {
	case class == keyText && c.Collation == "", class == keyMember && c.Collation == "binary":
		return class, "has no character set, so its text is unknown"
	case !fold && c.folds():
		return class, fmt.Sprintf("has collation %s, which finds 'abc' for 'ABC': declare \"fold\": \"lower\", or give the column a _bin collation", c.Collation)
	case class != keyNone && c.Kind != KindUnsupported:
		return class, ""
	case keyRefusals[base] != "":
		return keyNone, "has type " + c.Type + ", which " + keyRefusals[base]
	case c.Kind == KindUnsupported:
		return keyNone, c.unsupported()
	}
	return keyNone, "has type " + c.Type + ", of which an index holds only the beginning; a key needs VARCHAR or VARBINARY in its place"
}

// asKey returns the column as a part of the keys of a mapping with or without a fold, or the reason why it cannot be one.
func (c Column) asKey(fold bool) (keyColumn, string) {
	class, reason := c.keyClass(fold)
	return keyColumn{Column: c, class: class, fold: fold && c.folds()}, reason
}

// foldingCollations are the collations, without their character set, in which upper and lower case are equal regardless
// of the language. In Turkish collations, I is not the upper case of i, and in Danish ones aA is not equal to aa.
var foldingCollations = []string{"general", "unicode", "unicode_520", "uca1400", "0900", "swedish"}

// folds reports whether the server treats all texts of the column as equal that differ only in case. Only then can keys
// be lower case without two rows having the same key. Other text is part of a key as it is stored.
func (c Column) folds() bool {
	_, rules, _ := strings.Cut(strings.ToLower(c.Collation), "_")
	rules, insensitive := strings.CutSuffix(rules, "_ci")
	rules = strings.TrimSuffix(strings.TrimSuffix(rules, "_ai"), "_as")
	rules = strings.TrimSuffix(rules, "_nopad")
	return keyClasses[c.Base()] == keyText && c.RareCharset() == "" && insensitive && slices.Contains(foldingCollations, rules)
}

// RareCharset returns the column's character set if only the server can convert its text. It returns "" for UTF-8,
// latin1 and ascii, and for columns without text.
func (c Column) RareCharset() string {
	switch charset, _, _ := strings.Cut(strings.ToLower(c.Collation), "_"); charset {
	case "utf8mb4", "utf8mb3", "utf8", "ascii", "latin1":
		return ""
	default:
		return charset
	}
}

// padded reports whether the server treats 'a' and 'a ' as equal. A CHAR loses its trailing spaces anyway.
func (c Column) padded() bool {
	name := strings.ToLower(c.Collation)
	return c.Base() == "char" || !strings.Contains(name, "_nopad_") && !strings.Contains(name, "_0900_")
}

// canonical returns the one spelling of a value in its class, or the reason why the text is not a value of the column.
func (c Column) canonical(class keyClass, fold bool, s string) (text, reason string) {
	switch class {
	case keyInteger:
		c.Unsigned = c.Unsigned || c.Kind == KindBit
		return c.canonicalInteger(s)
	case keyYear:
		return canonicalYear(s)
	case keyClock:
		return c.canonicalTimeOfDay(s)
	case keyMember:
		return c.canonicalMembers(s)
	case keyDecimal:
		return c.canonicalDecimal(s)
	case keyText:
		return c.canonicalText(fold, s, keyTextRunesMax)
	case keyBinary:
		return c.canonicalHex(s)
	case keyDate:
		return canonicalTime(s, dateForm, "a real date such as 2024-02-29")
	case keyDateTime:
		return c.canonicalDateTime(s)
	case keyUUID:
		return canonicalUUID(s)
	case keyInet4:
		return canonicalInet(s, true)
	case keyInet6:
		return canonicalInet(s, false)
	}
	return "", "has a type that is no key"
}

// canonicalDecimal returns a number as the server prints it: with all digits of the scale, without leading zeros, and
// without the sign of zero.
func (c Column) canonicalDecimal(s string) (text, reason string) {
	digits, negative := strings.CutPrefix(s, "-")
	whole, fraction, point := strings.Cut(digits, ".")
	if whole == "" || point && fraction == "" || strings.Trim(whole+fraction, "0123456789") != "" {
		return "", "is not a decimal number"
	}
	if len(fraction) > c.Scale {
		if strings.Trim(fraction[c.Scale:], "0") != "" {
			return "", "has more digits after the point than " + c.Type
		}
		fraction = fraction[:c.Scale]
	}
	fraction += strings.Repeat("0", c.Scale-len(fraction))
	whole = strings.TrimLeft(whole, "0")
	size := c.Length
	if size == 0 {
		size = decimalDefaultDigits
	}
	if len(whole) > size-c.Scale {
		return "", "is out of the range of " + c.Type
	}
	zero := strings.Trim(whole+fraction, "0") == ""
	if negative && !zero && c.Unsigned {
		return "", "is negative, and the column is UNSIGNED"
	}
	if whole == "" {
		whole = "0"
	}
	if negative && !zero {
		whole = "-" + whole
	}
	if c.Scale == 0 {
		return whole, ""
	}
	return whole + "." + fraction, ""
}

func (c Column) canonicalText(fold bool, s string, runesMax int) (text, reason string) {
	if len(s) > (runesMax+keyPadRunes)*utf8.UTFMax {
		return "", fmt.Sprintf("is longer than %d characters", runesMax)
	}
	if c.padded() {
		s = strings.TrimRight(s, " ")
	}
	switch {
	case !utf8.ValidString(s):
		return "", "is not UTF-8"
	case utf8.RuneCountInString(s) > runesMax:
		return "", fmt.Sprintf("is longer than %d characters", runesMax)
	case strings.ContainsFunc(s, isControl):
		return "", "holds a control character"
	}
	if reason := c.outsideCharset(s); reason != "" {
		return "", reason
	}
	if !fold {
		return s, ""
	}
	return foldLower(s)
}

// latin1Extra are the characters above U+00FF in the server's latin1, which is Windows-1252.
const latin1Extra = "€‚ƒ„…†‡ˆ‰Š‹ŒŽ‘’“”•–—˜™š›œžŸ"

// outsideCharset refuses text that the column cannot hold. The server would compare such a text with every row instead
// of using the index.
func (c Column) outsideCharset(s string) string {
	charset, _, _ := strings.Cut(strings.ToLower(c.Collation), "_")
	var inside func(r rune) bool
	switch charset {
	case "ascii":
		inside = func(r rune) bool { return r < utf8.RuneSelf }
	case "latin1":
		inside = func(r rune) bool {
			return r < utf8.RuneSelf || r >= 0xa0 && r <= 0xff || strings.ContainsRune(latin1Extra, r)
		}
	case "utf8", "utf8mb3":
		inside = func(r rune) bool { return r <= 0xffff }
	default:
		return ""
	}
	for _, r := range s {
		if !inside(r) {
			return fmt.Sprintf("holds %q, which is no character of %s", r, charset)
		}
	}
	return ""
}

// foldRanges are the upper-case letters whose lower case is the same in all accepted collations: Latin up to
// Extended-A, Greek, Cyrillic of living languages, and Armenian. Older collations do not know the cases of letters from
// later Unicode versions. (TestReadRows_FoldAgreesWithTheServersCollations)
var foldRanges = [...]struct{ first, last rune }{{'A', 0x17f}, {0x386, 0x3ab}, {0x400, 0x42f}, {0x490, 0x4bf}, {0x531, 0x556}}

func foldable(r rune) bool {
	for _, span := range foldRanges {
		if r >= span.first && r <= span.last {
			return true
		}
	}
	return false
}

// foldLower returns a text in lower case. It refuses upper-case letters whose lower case belongs to another letter,
// too, such as the Kelvin sign, because collations disagree on whether those are equal.
func foldLower(s string) (text, reason string) {
	for _, r := range s {
		lower := keycase.LowerLetter(r)
		if lower != r && (!foldable(r) || unicode.ToUpper(lower) != r) {
			return "", fmt.Sprintf("holds %q, whose lower case is not certain", r)
		}
	}
	return keycase.Lower(s), ""
}

func (c Column) canonicalHex(s string) (text, reason string) {
	s = strings.ToLower(s)
	if strings.Trim(s, hexDigits) != "" || len(s)%2 != 0 {
		return "", "is not hexadecimal"
	}
	n := len(s) / 2
	switch {
	case c.Base() == "binary" && n != c.Length:
		return "", fmt.Sprintf("has %d bytes, and %s has exactly %d", n, c.Type, c.Length)
	case n > c.Length:
		return "", fmt.Sprintf("has %d bytes, more than %s", n, c.Type)
	}
	return s, ""
}

func canonicalTime(s, form, want string) (text, reason string) {
	parsed, err := time.Parse(form, s)
	if err != nil || parsed.Year() == 0 || parsed.Format(form) != s {
		return "", "is not " + want
	}
	return s, ""
}

func (c Column) canonicalDateTime(s string) (text, reason string) {
	form := datetimeForm
	if c.Fsp > 0 {
		form += "." + strings.Repeat("0", c.Fsp)
	}
	return canonicalTime(s, form, "a real time in the form "+form)
}

// canonicalYear refuses years of two digits, to which the server would add a century.
func canonicalYear(s string) (text, reason string) {
	year, err := strconv.ParseUint(s, 10, 16)
	if err != nil || year != 0 && (year < 1901 || year > 2155) {
		return "", "is not a year from 1901 to 2155"
	}
	return fmt.Sprintf("%04d", year), ""
}

var clockForm = regexp.MustCompile(`^-?([1-7]\d\d|8[0-2]\d|83[0-8]|\d\d):[0-5]\d:[0-5]\d(\.\d+)?$`)

// canonicalTimeOfDay accepts a TIME only as the server prints it.
func (c Column) canonicalTimeOfDay(s string) (text, reason string) {
	_, fraction, _ := strings.Cut(s, ".")
	negativeZero := strings.HasPrefix(s, "-") && strings.Trim(s, "-0:.") == ""
	if !clockForm.MatchString(s) || len(fraction) != c.Fsp || negativeZero {
		return "", "is not a time such as " + strings.TrimSuffix("08:30:00."+strings.Repeat("0", c.Fsp), ".")
	}
	return s, ""
}

func canonicalUUID(s string) (text, reason string) {
	s = strings.ToLower(s)
	digits := strings.ReplaceAll(s, "-", "")
	if len(digits) != 32 || strings.Trim(digits, hexDigits) != "" {
		return "", "is not a UUID"
	}
	text = digits[:8] + "-" + digits[8:12] + "-" + digits[12:16] + "-" + digits[16:20] + "-" + digits[20:]
	if s != text && s != digits {
		return "", "is not a UUID"
	}
	return text, ""
}

// canonicalInet returns the text that both the server and net/netip print. They differ only for the obsolete addresses
// in ::/96.
func canonicalInet(s string, four bool) (text, reason string) {
	addr, err := netip.ParseAddr(s)
	if err != nil || addr.Zone() != "" || addr.Is4() != four {
		return "", "is not an address of the column's type"
	}
	if !four && !addr.Is4In6() {
		if b := addr.As16(); [12]byte(b[:12]) == [12]byte{} && addr != netip.IPv6Unspecified() && addr != netip.IPv6Loopback() {
			return "", "is one of ::/96, of which there are two spellings"
		}
	}
	return addr.String(), ""
}

// keyOfCell returns the text from which the key part of a value is canonicalized: bytes in hexadecimal, everything else
// as the server printed it.
func keyOfCell(class keyClass, cell []byte) string {
	if class == keyBinary {
		return hex.EncodeToString(cell)
	}
	return string(cell)
}
