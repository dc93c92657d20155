package text_test

import (
	"strings"
	"testing"
	"unicode/utf8"

	"time"

	"github.com/quiescehq/quiesce/internal/util/text"
)

func TestSize_NeverRoundsToNothing(t *testing.T) {
	t.Parallel()
	for bytes, want := range map[uint64]string{0: "0 bytes", 1: "1 byte", 1023: "1,023 bytes", 1024: "1.0 KiB", 3 << 19: "1.5 MiB", 2 << 40: "2048.0 GiB"} {
		if got := text.Size(bytes); got != want {
			t.Errorf("%d: %q, want %q", bytes, got, want)
		}
	}
}

func TestCount_OnlyOneIsSingular(t *testing.T) {
	t.Parallel()
	for n, want := range map[uint64]string{0: "0 rows", 1: "1 row", 2: "2 rows", 1001: "1,001 rows"} {
		if got := text.Count(n, "row"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestClip(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, in string
		max      int
		want     string
	}{
		{"short text is kept", "abc", 3, "abc"},
		{"one byte a character", "abcd", 3, "abc"},
		{"two bytes, cut inside", "жжж", 5, "жж"},
		{"two bytes, cut between", "жжж", 4, "жж"},
		{"three bytes", "日本語", 8, "日本"},
		{"four bytes", "a😀😀", 8, "a😀"},
		{"no room for one character", "😀", 3, ""},
		{"no room at all", "abc", 0, ""},
		{"not UTF-8", "a\xffb", 10, "a\ufffdb"},
		{"not UTF-8, and the replacement has no room", "abc\xff", 4, "abc"},
		{"nothing but continuation bytes", strings.Repeat("\x80", 9), 6, "\ufffd"},
		{"empty", "", 5, ""},
	} {
		if got := text.Clip(c.in, c.max); got != c.want {
			t.Errorf("%s: Clip(%q, %d) = %q, want %q", c.name, c.in, c.max, got, c.want)
		}
	}
}

func FuzzClip(f *testing.F) {
	f.Add("жaж😀\xff日", 7)
	f.Fuzz(func(t *testing.T, s string, bytesMax int) {
		got := text.Clip(s, bytesMax)
		switch {
		case !utf8.ValidString(got):
			t.Errorf("Clip(%q, %d) = %q: not UTF-8", s, bytesMax, got)
		case len(got) > max(bytesMax, 0):
			t.Errorf("Clip(%q, %d) has %d bytes", s, bytesMax, len(got))
		case utf8.ValidString(s) && !strings.HasPrefix(s, got):
			t.Errorf("Clip(%q, %d) = %q: not its beginning", s, bytesMax, got)
		case utf8.ValidString(s) && len(s) > bytesMax && bytesMax-len(got) >= utf8.UTFMax:
			t.Errorf("Clip(%q, %d) = %q: cuts more than it must", s, bytesMax, got)
		}
	})
}

func TestAround_KeepsThePlaceInWhatIsShown(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, in string
		at, max  int
		want     string // with | at the position
	}{
		{"all of it", "abc", 1, 3, "a|bc"},
		{"at the end", "abc", 3, 3, "abc|"},
		{"near the beginning", "abcdefghijkl", 2, 8, "ab|cdefgh"},
		{"in the middle", "abcdefghijklmnopqrstuvwxyz", 13, 12, "…klm|nopqrs"},
		{"near the end", "abcdefghijklmnopqrstuvwxyz", 25, 12, "…rstuvwxy|z"},
		{"not within a character", "жжжжжжжжжжжжжж", 14, 13, "…ж|жжжж"},
		{"beyond the end", "abc", 9, 3, "abc|"},
	} {
		got, at := text.Around(c.in, c.at, c.max)
		if at > len(got) || got[:at]+"|"+got[at:] != c.want {
			t.Errorf("%s: Around(%q, %d, %d) = %q, %d, want %q", c.name, c.in, c.at, c.max, got, at, c.want)
		}
	}
}

func FuzzAround(f *testing.F) {
	f.Add("жaж😀\xff日 and so on and on and on", 7, 20)
	f.Add("0", 7, -44)
	f.Fuzz(func(t *testing.T, s string, at, bytesMax int) {
		got, now := text.Around(s, at, bytesMax)
		if !utf8.ValidString(got) || len(got) > max(bytesMax, 0) || now < 0 || now > len(got) {
			t.Errorf("Around(%q, %d, %d) = %q, %d", s, at, bytesMax, got, now)
		}
		if at >= 0 && at < len(s) && bytesMax >= 24 && s[at] < utf8.RuneSelf && utf8.ValidString(s) && (now == len(got) || got[now] != s[at]) {
			t.Errorf("Around(%q, %d, %d) = %q, %d: the place is not there", s, at, bytesMax, got, now)
		}
	})
}

func TestDuration_LeavesOutTheLastUnitsIfTheyAreZero(t *testing.T) {
	t.Parallel()
	for _, want := range []string{"0s", "10ms", "10s", "1m", "10m", "1m0.5s", "1m30s", "1h", "1h0m10s", "1h10m", "240h"} {
		d, err := time.ParseDuration(want)
		if got := text.Duration(d); err != nil || got != want {
			t.Errorf("%v: got %q, %v; want %q", d, got, err, want)
		}
	}
}
