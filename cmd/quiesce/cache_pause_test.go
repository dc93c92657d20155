package main

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/quiescetest"
)

func TestResume_NamesThePausesThatRemain(t *testing.T) {
	pool.Parallel(t)
	_, addr := quiescetest.Start(t)
	run := func(line string) string {
		var out strings.Builder
		c := &cli{getenv: func(string) string { return addr }, out: &out, err: &out}
		if code := c.run(strings.Fields(line)); code != 0 {
			t.Fatalf("%s exits with %d, want 0: %s", line, code, out.String())
		}
		return out.String()
	}

	run("outbox pause --source main --reason reload")
	if out, want := run("outbox resume --all"), "source main is still paused, because reload"; !strings.Contains(out, want) {
		t.Errorf("got %q, want %q in it", out, want)
	}
	if out, want := run("outbox resume --source mian"), "nothing was resumed"; !strings.Contains(out, want) {
		t.Errorf("got %q, want %q in it", out, want)
	}
	if out := run("outbox resume --source main"); strings.Contains(out, "still paused") {
		t.Errorf("got %q, want no remaining pause", out)
	}
}
