package cluster_test

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
)

func TestPromises_EachHasATestThatTheDefaultCommandRuns(t *testing.T) {
	t.Parallel()
	table := checks.Source(t, "cluster_test/doc.go")
	promises := regexp.MustCompile(`\*\*(G\d+)\. `).FindAllStringSubmatch(checks.Source(t, "docs/guarantees.md"), -1)
	if len(promises) == 0 {
		t.Fatal("found no promise in docs/guarantees.md")
	}
	for _, promise := range promises {
		if !regexp.MustCompile(`\t` + promise[1] + `, .* Test\w+\n`).MatchString(table) {
			t.Errorf("doc.go names no test for %s", promise[1])
		}
	}

	here, _ := filepath.Glob("*_test.go")
	below, _ := filepath.Glob("*/*/*_test.go")
	var sources strings.Builder
	for _, file := range append(here, below...) {
		sources.WriteString(checks.Source(t, "cluster_test/"+file))
	}
	skips := regexp.MustCompile(`tier\.(Full|Long)|\n\t{1,2}t\.Skip`)
	for _, name := range regexp.MustCompile(`Test\w+_\w+`).FindAllString(table, -1) {
		_, rest, exists := strings.Cut(sources.String(), "\nfunc "+name+"(")
		body, _, _ := strings.Cut(rest, "\n}\n")
		if !exists || skips.MatchString(body) {
			t.Errorf("doc.go names %s, which scripts/test.sh does not run", name)
		}
	}
}
