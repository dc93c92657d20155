package cluster_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/harness"
)

// Three machines run the crontab line of the docs one after the other, as with clocks that differ.
func TestCron_RecipeRunsTheJobOnce(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	q, dir := newCLI(t, c), t.TempDir()
	page, err := os.ReadFile("../docs/recipes.md")
	if err != nil {
		t.Fatal(err)
	}
	_, line, _ := strings.Cut(string(page), "30 2 * * * ")
	line, _, _ = strings.Cut(line, "\n")
	if err := os.WriteFile(filepath.Join(dir, "billing"), []byte("#!/bin/sh\nprintf x >>ran\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	shell := &cli{cluster: c, path: "sh"}
	run := func(line, ran, said string) {
		t.Helper()
		r := shell.start(t, "-c", `cd "$1"; PATH="$2:$PATH"; `+line, "sh", dir, filepath.Dir(q.path))
		<-r.done
		if got := output(filepath.Join(dir, "ran")).String(); !r.ProcessState.Success() || got != ran || !strings.Contains(r.err.String(), said) {
			t.Fatalf("%s: %s, runs %q, want %q: %s", line, r.ProcessState, got, ran, r.err)
		}
	}
	run(line, "x", "")
	run(line, "x", "was taken with --hold-at-least")
	c.Nodes[0].Kill()
	c.Nodes[0].Start()
	c.Leader()
	run(line, "x", "was taken with --hold-at-least")
	run("quiesce lock release billing --force --reason again", "x", "")
	run(line, "xx", "")
}
