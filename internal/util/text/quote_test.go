package text

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"unicode"

	"golang.org/x/text/unicode/rangetable"
)

func TestQuote_EscapesWhatIsNewerThanItsUnicode(t *testing.T) {
	t.Parallel()
	const owner = "ж \"a\"\n\xff \U0001FAEA" // the last character is new in Unicode 17
	if got, want := Quote(owner), `"ж \"a\"\n\xff `+"\U0001FAEA\""; got != want {
		t.Errorf("got %s, want %s", got, want)
	}

	// This is what a later Go does with a character of Unicode 18.
	if got, want := quote(owner, rangetable.Assigned("15.0.0")), `"ж \"a\"\n\xff \U0001faea"`; got != want {
		t.Errorf("with Unicode 15: got %s, want %s", got, want)
	}
}

// A later Unicode could move a known character into a class that is not printed, or out of one. Quote then needs an exception for it.
func TestQuote_PrintsEveryCharacterAsGo127Does(t *testing.T) {
	t.Parallel()
	const want = "c82643feec2507f45ab5922c68704319c5a75984b17bdd96d94ea13fb8c27df4" // of fmt.Sprintf("%q", all) with Go 1.27

	var all strings.Builder
	for r := range rune(unicode.MaxRune + 1) {
		all.WriteRune(r)
	}
	if got := fmt.Sprintf("%x", sha256.Sum256([]byte(Quote(all.String())))); got != want {
		t.Errorf("the quoted characters have the checksum %s, want %s", got, want)
	}
}
