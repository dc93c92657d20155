package text_test

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/util/text"
)

func TestUnseen_NamesTheCharacterThatNobodySees(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"order/42": "", "a b": "", "жабa": "", "日本語": "", "😀": "", "é": "", "e\u0301": "", "ภาษา": "", "": "",
		"a\u200b":     "holds U+200B, which cannot be seen",
		"\ufeffa":     "holds U+FEFF, which cannot be seen",
		"a\u00a0b":    "holds U+00A0, which cannot be seen",
		"a\u3164":     "holds U+3164, which cannot be seen",
		"a\ufe0f":     "holds U+FE0F, which cannot be seen",
		"a\u2800":     "holds U+2800, which cannot be seen",
		"a\u2028b":    "holds U+2028, which cannot be seen",
		"a\tb":        "holds U+0009, which cannot be seen",
		"a\u202ebc":   "holds U+202E, which changes the direction of the text",
		"a\u2067bc":   "holds U+2067, which changes the direction of the text",
		"a\U000e0041": "holds U+E0041, which cannot be seen",
	} {
		if got := text.Unseen(name); got != want {
			t.Errorf("%+q %q, want %q", name, got, want)
		}
	}
}

func TestEscape_ShowsThemAndKeepsTheRest(t *testing.T) {
	t.Parallel()
	for s, want := range map[string]string{
		"ж 日 😀 \"a\" \\":       "ж 日 😀 \"a\" \\",
		"a\u200b\u202eb\ufe0f": `a\u200b\u202eb\ufe0f`,
		"a\x1b[2J\n":           `a\x1b[2J\n`,
		"a\U000e0041":          `a\U000e0041`,
	} {
		if got := text.Escape(s); got != want {
			t.Errorf("%+q is shown as %q, want %q", s, got, want)
		}
	}
}

func FuzzEscape(f *testing.F) {
	f.Add("ж\u200b😀\u202e\xff")
	f.Fuzz(func(t *testing.T, s string) {
		shown := text.Escape(s)
		if text.Unseen(shown) != "" {
			t.Errorf("%+q is shown as %+q", s, shown)
		}
		if text.Unseen(s) == "" && shown != strings.Clone(s) {
			t.Errorf("%+q needs no change, and is shown as %+q", s, shown)
		}
	})
}
