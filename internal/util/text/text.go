package text

import (
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Clip returns the beginning of s as valid UTF-8 of at most bytesMax bytes. It never splits a character, and replaces
// invalid bytes by U+FFFD.
func Clip(s string, bytesMax int) string {
	return cut(strings.ToValidUTF8(cut(s, bytesMax), "\ufffd"), bytesMax) // a replacement is longer than the replaced byte
}

// leftOut stands for the omitted beginning of a text.
const leftOut = "…"

// Around returns a part of s, as Clip does, that contains the byte at a position, and the new position of that byte.
// The part begins at the beginning of s if the position is within its first half.
func Around(s string, at, bytesMax int) (part string, now int) {
	at, bytesMax = min(max(at, 0), len(s)), max(bytesMax, 0)
	if len(s) <= bytesMax || at < bytesMax/2 {
		part = Clip(s, bytesMax)
		return part, min(len(Clip(s[:at], bytesMax)), len(part))
	}
	from := max(0, min(at-bytesMax/4, len(s)-bytesMax+len(leftOut))) // leaves no room unused at the end
	for from < at && !utf8.RuneStart(s[from]) {
		from++
	}
	part = Clip(leftOut+s[from:], bytesMax)
	return part, min(len(Clip(leftOut+s[from:at], bytesMax)), len(part))
}

// cut returns at most bytesMax bytes of s, without splitting a character.
func cut(s string, bytesMax int) string {
	if len(s) <= bytesMax {
		return s
	}
	end := max(bytesMax, 0)
	for end > 0 && end > bytesMax-utf8.UTFMax && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end]
}

// Thousands returns a number with commas between its groups of three digits.
func Thousands(n uint64) string {
	digits := strconv.FormatUint(n, 10)
	for at := len(digits) - 3; at > 0; at -= 3 {
		digits = digits[:at] + "," + digits[at:]
	}
	return digits
}

// Count returns a number with a noun whose plural ends in s, such as "1 row" or "2,000 rows".
func Count(n uint64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return Thousands(n) + " " + noun + "s"
}

// Size returns a number of bytes in the largest unit that it fills, such as "312 bytes" or "1.5 MiB".
func Size(bytes uint64) string {
	for i, unit := range []string{"GiB", "MiB", "KiB"} {
		if one := uint64(1<<30) >> (10 * i); bytes >= one {
			return strconv.FormatFloat(float64(bytes)/float64(one), 'f', 1, 64) + " " + unit
		}
	}
	return Count(bytes, "byte")
}

// Hidden stands in a sentence for a key or a value that is not shown.
const Hidden = "[hidden]"

// List joins the first few names, and counts the others.
func List(names []string) string {
	const namedMax, nameBytesMax = 6, 80
	var named []string
	for _, name := range names[:min(len(names), namedMax)] {
		named = append(named, Clip(name, nameBytesMax))
	}
	list := strings.Join(named, ", ")
	if len(names) > namedMax {
		list += " and " + strconv.Itoa(len(names)-namedMax) + " more"
	}
	return list
}

// Duration returns a duration without its last units if they are zero, such as 1h in place of 1h0m0s.
func Duration(d time.Duration) string {
	short := strings.Replace(d.String(), "m0s", "m", 1)
	if hours, isWhole := strings.CutSuffix(short, "h0m"); isWhole {
		return hours + "h"
	}
	return short
}
