package textfile

import (
	"errors"
	"strings"
	"testing"
)

func TestRead_GivesTheSameTextHoweverItWasSaved(t *testing.T) {
	t.Parallel()
	for _, saved := range []string{"aé😀", "\ufeffaé😀", "\xff\xfea\x00\xe9\x00\x3d\xd8\x00\xde", "\xfe\xff\x00a\x00\xe9\xd8\x3d\xde\x00"} {
		if got, err := ReadFrom(strings.NewReader(saved), "f", len(saved)); err != nil || string(got) != "aé😀" {
			t.Errorf(`%q: got %q, %v; want "aé😀"`, saved, got, err)
		}
	}
}

func TestRead_StopsAtTheLimit(t *testing.T) {
	t.Parallel()
	in := strings.NewReader(strings.Repeat("x", 1_000))
	if _, err := ReadFrom(in, "f", 10); !errors.Is(err, ErrTooLarge) || in.Len() != 989 {
		t.Errorf("%v, with %d bytes left", err, in.Len())
	}
}

func TestRead_ChangesNothingInAFileWithoutAMark(t *testing.T) {
	t.Parallel()
	for _, saved := range []string{"", "a", "a\r\nb\r\n", "caf\xe9"} {
		if got, err := ReadFrom(strings.NewReader(saved), "f", len(saved)); err != nil || string(got) != saved {
			t.Errorf("%q: got %q, %v; want the same bytes", saved, got, err)
		}
	}
}
