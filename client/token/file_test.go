package token

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFile_TakesTheFileAsEditorsSaveIt(t *testing.T) {
	t.Parallel()
	path, want := filepath.Join(t.TempDir(), "token"), Token{ID: 7}
	for _, text := range []string{"\ufeff" + want.String() + "\r\n", "\xff\xfe" + strings.Join(strings.Split(want.String()+"\n", ""), "\x00") + "\x00"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if source, err := File(path); err != nil || source.Token() != want {
			t.Errorf("a file with %q does not yield the token %q; error: %v", text, want, err)
		}
	}
	if err := os.Truncate(path, 1<<40); err != nil { // it is sparse
		t.Fatal(err)
	}
	if _, err := File(path); !errors.Is(err, ErrMalformed) {
		t.Errorf("a huge file: %v", err)
	}
}
