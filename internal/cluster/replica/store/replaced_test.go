package store

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestSaveReplaced_KeepsTheNewestFewAndNothingHalf(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := openIn(t, testConfig(t, dir, WAL))
	save := func(text string, after error) (string, error) {
		return s.SaveReplaced(func(w io.Writer) error {
			_, err := io.WriteString(w, text)
			return errors.Join(err, after)
		})
	}
	var paths []string
	for i := range replacedMax + 2 {
		path, err := save(fmt.Sprint(i), nil)
		noError(t, err)
		paths = append(paths, path)
	}
	full := errors.New("no space left")
	if path, err := save("half", full); !errors.Is(err, full) || path != "" {
		t.Errorf("a state that was not written whole: %q, %v", path, err)
	}
	entries, err := os.ReadDir(filepath.Join(dir, replacedDir))
	noError(t, err)
	if len(entries) != replacedMax {
		t.Errorf("%d files are kept: %v", len(entries), entries)
	}
	for i, path := range paths[len(paths)-replacedMax:] {
		if text, err := os.ReadFile(path); err != nil || string(text) != fmt.Sprint(i+2) {
			t.Errorf("%s holds %q, %v", path, text, err)
		}
	}
}
