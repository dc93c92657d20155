package health

import (
	"encoding/json"
	"go/scanner"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

var (
	// decisionLine matches the lines of the golden table that have no sentence.
	decisionLine = regexp.MustCompile(`(?m)^(#|status:|barrier:|proposes:).*$`)
	// wordOrVerb matches what a sentence consists of. Verbs of fmt and escapes begin with another character than a letter.
	wordOrVerb = regexp.MustCompile(`%[\[\]\d.]*\w|\\\w+|[A-Za-z]+`)
)

// A build in which every sentence is gibberish must decide as the real one does.
func TestDecisions_DependOnNoSentence(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	told := filepath.Join(t.TempDir(), "decisions.txt")
	overlay := scramble(t, ".", "../doubt", "../observe", "../../explain")

	run := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", overlay, "-run", "AreThoseOfTheGoldenTable", ".", "-update", "-golden", told)
	if output, err := run.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}

	got, want := read(t, told), read(t, *golden)
	if strings.Contains(got, "Redis has used") || !strings.Contains(want, "Redis has used") {
		t.Fatal("the sentences were not scrambled")
	}
	gotLines, wantLines := decisionLine.FindAllString(got, -1), decisionLine.FindAllString(want, -1)
	for i, line := range wantLines {
		if i == len(gotLines) || gotLines[i] != line {
			t.Fatalf("after %q, got %q, want %q", wantLines[max(0, i-1)], gotLines[i:min(i+1, len(gotLines))], line)
		}
	}
}

// scramble returns an overlay for go build that replaces the sentences of some packages.
func scramble(t *testing.T, folders ...string) (overlay string) {
	t.Helper()
	replaced := map[string]string{}
	for _, folder := range folders {
		paths, _ := filepath.Glob(filepath.Join(folder, "*.go")) // the pattern is valid
		for _, path := range paths {
			if !strings.HasSuffix(path, "_test.go") {
				replaced[path] = writeTemporary(t, scrambleSource(read(t, path)))
			}
		}
	}

	encoded, err := json.Marshal(map[string]any{"Replace": replaced})
	if err != nil {
		t.Fatal(err)
	}
	return writeTemporary(t, encoded)
}

// scrambleSource replaces the words in each string that has a space. Every string keeps its length.
func scrambleSource(source string) []byte {
	file := token.NewFileSet().AddFile("", -1, len(source))
	var tokens scanner.Scanner
	tokens.Init(file, []byte(source), nil, 0)

	scrambled := []byte(source)
	for at, kind, literal := tokens.Scan(); kind != token.EOF; at, kind, literal = tokens.Scan() {
		if kind == token.STRING && literal[0] == '"' && strings.Contains(literal, " ") {
			copy(scrambled[file.Offset(at):], wordOrVerb.ReplaceAllStringFunc(literal, scrambleWord))
		}
	}
	return scrambled
}

func scrambleWord(word string) string {
	if word[0] == '%' || word[0] == '\\' {
		return word
	}
	return strings.Repeat("x", len(word))
}

func writeTemporary(t *testing.T, content []byte) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
