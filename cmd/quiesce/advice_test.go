package main

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// anyValue stands for a part of a command that is only known when the program runs. It fits as a name, an id and a number.
const anyValue = "1"

var (
	formatVerb = regexp.MustCompile(`%(\[\d+\])?[a-z]`)
	// openWord matches a command in which a flag or a subcommand is such a part.
	openWord = regexp.MustCompile(`--1|^quiesce (reconciliation )?1 `)
	// idPlaceholder matches the words that a person replaces by a number.
	idPlaceholder = regexp.MustCompile(`\bID\b`)
)

// commandsIn returns the commands of quiesce that a text advises.
func commandsIn(advice string) (commands []string) {
	_, final := text.FinalCommand(advice)
	for _, p := range append(text.Phrases(advice), text.Phrase{Text: final, IsCommand: true}) {
		if p.IsCommand && strings.HasPrefix(p.Text, "quiesce ") && !openWord.MatchString(p.Text) {
			commands = append(commands, idPlaceholder.ReplaceAllString(p.Text, anyValue))
		}
	}
	return commands
}

func wantUnderstood(t *testing.T, place, advice string) (commands int) {
	t.Helper()
	for _, command := range commandsIn(advice) {
		commands++
		if _, err := parsed(wordsOf(command)[1:]); err != nil && !errors.Is(err, pflag.ErrHelp) {
			t.Errorf("%s: %s: %v", place, command, err)
		}
	}
	return commands
}

// textBuiltBy returns the text that an expression builds.
func textBuiltBy(e ast.Expr) (built string, isText bool) {
	switch e := e.(type) {
	case *ast.BasicLit:
		unquoted, err := strconv.Unquote(e.Value)
		return formatVerb.ReplaceAllString(unquoted, anyValue), err == nil
	case *ast.BinaryExpr:
		left, isLeftText := textBuiltBy(e.X)
		right, isRightText := textBuiltBy(e.Y)
		return left + right, e.Op == token.ADD && (isLeftText || isRightText)
	}
	return anyValue, false
}

func TestAdvice_CommandsInTheSourceAreUnderstood(t *testing.T) {
	pool.Parallel(t)
	files, seen := token.NewFileSet(), 0
	inspect := func(n ast.Node) bool {
		e, isExpression := n.(ast.Expr)
		if !isExpression {
			return true
		}
		advice, isText := textBuiltBy(e)
		if isText {
			if strings.HasSuffix(advice, " ") { // as in the first argument of fmt.Sprint
				advice += anyValue
			}
			seen += wantUnderstood(t, files.Position(e.Pos()).String(), advice)
		}
		return !isText
	}

	for _, folder := range []string{"fsm", "httpapi", "outbox", "reconcile", "internal/alert", "internal/cache", "internal/cluster/replica",
		"internal/explain", "internal/page", "internal/reaper"} {
		err := filepath.WalkDir(filepath.Join("..", "..", folder), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
			if err == nil {
				ast.Inspect(file, inspect)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if seen < 100 {
		t.Errorf("the source has %d commands, want at least 100", seen)
	}
}

// A status builds many of its commands from several parts.
func TestAdvice_CommandsOfEachStatusAreUnderstood(t *testing.T) {
	pool.Parallel(t)
	const decisions = "../../internal/cache/health/testdata/decisions.txt"
	recorded, err := os.ReadFile(decisions)
	if err != nil {
		t.Fatal(err)
	}

	seen := 0
	for line := range strings.Lines(string(recorded)) {
		seen += wantUnderstood(t, decisions, strings.TrimSpace(line))
	}
	if seen < 50 {
		t.Errorf("the statuses have %d commands, want at least 50", seen)
	}
}
