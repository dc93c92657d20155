package clusterkey

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/util/textfile"
)

func TestReadRing_TakesTheFileAsEditorsSaveIt(t *testing.T) {
	t.Parallel()
	path, a, b := filepath.Join(t.TempDir(), "key"), strings.TrimSpace(New()), strings.TrimSpace(New())
	for text, keys := range map[string]int{"\ufeff" + a: 1, a + "\r\n\r\n# the new one\r\n" + b + "\r\n": 2, a + "\r" + b: 2, "\n# none\n": 0} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if ring, err := ReadRing(path); len(ring) != keys || (err != nil) != (keys == 0) {
			t.Errorf("%d keys, want %d: %v", len(ring), keys, err)
		}
	}
	if err := os.Truncate(path, 1<<40); err != nil { // it is sparse
		t.Fatal(err)
	}
	if _, err := ReadRing(path); !errors.Is(err, textfile.ErrTooLarge) {
		t.Errorf("a huge file: %v", err)
	}
}
