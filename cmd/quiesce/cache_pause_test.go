package main

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/quiescetest"
)

func TestPause_WarnsOfAnUnknownServer(t *testing.T) {
	pool.Parallel(t)
	s := newServer(t, map[string]any{
		"POST /v1/outbox/pause": struct{}{},
		"GET /v1/sources":       api.Sources{Sources: []api.Server{{Name: "main"}}},
		"GET /v1/targets":       api.Targets{Targets: []api.Server{{Name: "cache"}}},
	})

	for flag, wantsWarning := range map[string]bool{
		"--source=main": false, "--source=mian": true, "--target=cache": false, "--target=main": true, "--all": false,
	} {
		out, code := s.quiesce("outbox", "pause", flag)
		if code != 0 || strings.Contains(out, "stops nothing") != wantsWarning {
			t.Errorf("%s exits with %d and prints %q, want 0 and a warning: %t", flag, code, out, wantsWarning)
		}
	}
}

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
