package main

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/pool"
	"github.com/quiescehq/quiesce/quiescetest"
)

func TestLegacy_CommandsAndFlagsDoTheirWorkAndAreHidden(t *testing.T) {
	pool.Parallel(t)
	cluster, addr := quiescetest.Start(t, quiescetest.ManualClock())
	var w1 struct {
		ID          string
		Incarnation uint64
	}
	if err := cluster.Call("POST", "/v1/instances", map[string]any{"service": "web", "name": "w1", "lease_ttl_ms": 10_000}, &w1); err != nil {
		t.Fatal(err)
	}
	if err := cluster.Call("POST", "/v1/instances/"+w1.ID+"/ready", map[string]any{"incarnation": w1.Incarnation}, nil); err != nil {
		t.Fatal(err)
	}
	run := func(line string) (string, int) {
		var out bytes.Buffer
		c := &cli{getenv: func(string) string { return "" }, out: &out, err: &out}
		code := c.run(strings.Fields("--addrs " + addr + " " + line))
		return out.String(), code
	}
	for _, step := range []struct {
		line, want string
		code       int
	}{
		{"service set web --settle 0s --restart-hold 2s --lost-hold=3s --max-unavailable 1", "", 0},
		{"services", "web", 0},
		{"services web -o json", `"lost_hold_ms": 3000`, 0},
		{"instances --service web -o json", `"settled"`, 0},
		{"instance web/w1", w1.ID, 0},
		{"instance " + w1.ID, "w1", 0},
		{"instance shwo", "did you mean show", 64},
		{"pause web/w1 --force", "paused", 0},
		{"resume web/w1", "ready", 0},
		{"drain web/w1 --reason test", "draining", 0},
		{"undo web/w1", "ready", 0},
		{"plan new --service web", "", 0},
		{"plan ls -o json", `"plans": [`, 0},
		{"sync tables --database shop", "quiesce_outbox", 0},
		{"transactions -o json", `"transactions"`, 0},
		{"cleanup new --target cache --pattern a:* --dry-run --yes", "give one of the two", 64},
	} {
		if out, code := run(step.line); code != step.code || !strings.Contains(out, step.want) {
			t.Errorf("quiesce %s: exit code %d, want %q in:\n%s", step.line, code, step.want, out)
		}
	}
	former := regexp.MustCompile(`(?m)^ +(plan|sync|drain|--settle|--dry-run) `)
	for _, line := range []string{"--help", "service set --help", "cleanup new --help"} {
		if out, _ := run(line); former.MatchString(out) {
			t.Errorf("quiesce %s shows %s", line, former.FindString(out))
		}
	}
}
