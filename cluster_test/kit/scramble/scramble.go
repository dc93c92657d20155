// Package scramble turns the sentences of a build into gibberish. A test with such a build shows that no decision depends on them.
package scramble

import (
	"encoding/json"
	"go/scanner"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// wordOrVerb matches what a sentence consists of. Verbs of fmt and escapes begin with another character than a letter.
var wordOrVerb = regexp.MustCompile(`%[\[\]\d.]*\w|\\\w+|[A-Za-z]+`)

// Overlay returns a file for go build -overlay that replaces the sentences of the source files that match some patterns.
func Overlay(t *testing.T, patterns ...string) (overlay string) {
	t.Helper()
	replaced := map[string]string{}
	for _, pattern := range patterns {
		paths, err := filepath.Glob(pattern)
		if len(paths) == 0 {
			t.Fatalf("no file matches %s: %v", pattern, err)
		}

		for _, path := range paths {
			source, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.HasSuffix(path, "_test.go") {
				replaced[path] = writeTemporary(t, scrambleSource(string(source)))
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
