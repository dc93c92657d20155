package fsm

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A text that is built with the Unicode tables of Go differs between two builds, and so would their digests (I1).
func TestSources_UseNoUnicodeTablesOfGo(t *testing.T) {
	t.Parallel()
	usesTables := regexp.MustCompile(`%#?q|%#[vU]|"unicode"|"regexp"|strconv\.(Append)?Quote|strconv\.Is|text\.(Escape|Unseen)|` +
		`(strings|bytes)\.(ToLower|ToUpper|ToTitle|EqualFold)`)
	isNeverStored := regexp.MustCompile(`fmt\.Errorf\(|panic\(`)

	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for i, line := range strings.Split(string(source), "\n") {
			if found := usesTables.FindString(line); found != "" && !isNeverStored.MatchString(line) {
				t.Errorf("%s:%d: %s depends on the version of Go; quote with text.Quote", file, i+1, found)
			}
		}
	}
}
