package text_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/util/text"
)

func TestShell_QuotesOnlyWhatNeedsIt(t *testing.T) {
	t.Parallel()
	for given, want := range map[string]string{
		"shop/w-1.a": "shop/w-1.a", "use:x": "use:x", "": "''", "use:*": "'use:*'", "x;id": "'x;id'", "=ls": "'=ls'",
		"it's": `'it'\''s'`, "größe": "'größe'", "a\n'1": `$'a\012\0471'`,
	} {
		if got := text.Shell(given); got != want {
			t.Errorf("%q is quoted as %s, want %s", given, got, want)
		}
	}
}

func TestShell_BashReadsBackWhatWasQuoted(t *testing.T) {
	t.Parallel()
	words := []string{"", "w1 $(echo made)", "`echo made`", "{a,b}", "a\u202eb", "a\u009b'$(echo made)", "€😀"}
	for b := 1; b < 256; b++ {
		c := string([]byte{byte(b)})
		words = append(words, c, "a"+c+"7")
	}
	script := `printf '%s\0'`
	for _, word := range words {
		script += " " + text.Shell(word)
	}
	bash := exec.CommandContext(t.Context(), "bash", "-c", script)
	bash.Dir = t.TempDir()
	got, err := bash.Output()
	if want := strings.Join(words, "\x00") + "\x00"; err != nil || string(got) != want {
		t.Errorf("%v:\n got %q\nwant %q", err, got, want)
	}
}
