package main

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/quiescehq/quiesce/bench/figure"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestOutbox_ShortRunReportsEveryFigure(t *testing.T) {
	pool.Enter(t)
	profiles := filepath.Join(t.TempDir(), "profiles")
	o, err := parse([]string{"-short", "-root", filepath.Join("..", ".."), "-profiles", profiles}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	var out, progress bytes.Buffer
	if err := measure(t.Context(), o, &out, &progress); err != nil {
		t.Fatalf("%v\n%s", err, progress.String())
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	var figures figure.Figures
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &figures); err != nil {
		t.Fatalf("the last line is no JSON object: %v\n%s", err, out.String())
	}
	// How good they are is no matter of a test on a busy machine.
	for _, name := range []string{"lag_p99_ms_direct", "lag_p99_ms_prepared", "lag_p99_ms_outbox", "lag_p99_ms_outbox_nudge",
		"lag_p99_ms_trigger", "lag_p99_ms_trigger_nudge", "insert_p99_ms", "insert_p99_blocked_ms", "restart_20000_s", "drain_20000_s", "resident_bytes_per_pending"} {
		if value, ok := figures[name]; !ok || value <= 0 {
			t.Errorf("%s is %v, there: %v", name, value, ok)
		}
	}
	for _, name := range []string{"lag-outbox-leader", "lag-outbox-follower", "lag-outbox-client"} {
		if file, err := os.Stat(filepath.Join(profiles, name+".pprof")); err != nil || file.Size() == 0 {
			t.Errorf("profile %s: %v", name, err)
		}
	}
}

func TestOptions_WhatCannotWorkIsRefused(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"-only nothing", "-windows 0", "-lag 6m", "-blocked 0s", "-pending 1000001", "-rate 0", "more", "-node a -profiles b"} {
		if _, err := parse(strings.Fields(args), io.Discard); err == nil {
			t.Errorf("%s was accepted", args)
		}
	}
	o, err := parse(strings.Fields("-short -windows 2"), io.Discard)
	if err != nil || o.windows != 2 || o.pending >= million {
		t.Errorf("a short run with windows of its own: %+v, %v", o, err)
	}
}
