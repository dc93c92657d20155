package text

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// shellSafe has the characters that mean nothing to a shell, wherever in an argument they stand.
const shellSafe = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+.,/:@"

// Shell returns s as one word of a POSIX shell. Every suggested command passes the text of users through it.
//
// A word with invisible characters or invalid bytes has the form $'…' with octal escapes, so that it survives being
// printed and copied. A shell that lacks this form reads another text, but still one word, and runs nothing.
func Shell(s string) string {
	switch {
	case s != "" && strings.Trim(s, shellSafe) == "":
		return s
	case utf8.ValidString(s) && !strings.ContainsFunc(s, unseen):
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	word := []byte("$'")
	for _, b := range []byte(s) {
		if strings.IndexByte(shellSafe, b) >= 0 {
			word = append(word, b)
		} else {
			word = fmt.Appendf(word, `\%03o`, b)
		}
	}
	return string(word) + "'"
}
