package health

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/scramble"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// decisionLine matches the lines of the golden table that have no sentence.
var decisionLine = regexp.MustCompile(`(?m)^(#|status:|barrier:|proposes:).*$`)

// A build in which every sentence is gibberish must decide as the real one does.
func TestDecisions_DependOnNoSentence(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	told := filepath.Join(t.TempDir(), "decisions.txt")
	overlay := scramble.Overlay(t, "*.go", "../doubt/*.go", "../observe/*.go", "../../explain/*.go")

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
