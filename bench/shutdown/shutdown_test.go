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

// toy is every part in seconds.
var toy = []string{"-runs", "1", "-calm", "1s", "-load", "4", "-rollout-instances", "12", "-max-unavailable", "3", "-work", "10ms",
	"-ttl", "2s", "-keys", "1200", "-other-keys", "300", "-rounds", "2"}

func TestShutdown_EveryPartRunsAndIsReported(t *testing.T) {
	pool.Enter(t)
	profiles := filepath.Join(t.TempDir(), "profiles")
	args := append(toy, "-root", filepath.Join("..", ".."), "-profiles", profiles)
	o, err := parse(args, io.Discard)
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
	judge(t, figures)
	for _, name := range []string{"grants-leader", "grants-client"} {
		if file, err := os.Stat(filepath.Join(profiles, name+".pprof")); err != nil || file.Size() == 0 {
			t.Errorf("profile %s: %v", name, err)
		}
	}
}

// judge wants every figure, and no value that cannot be: how good they are is no matter of a test on a busy machine.
func judge(t *testing.T, figures figure.Figures) {
	t.Helper()
	want := []string{"planned_gap_ms_p50", "planned_gap_ms_max", "kill_gap_ms_p50", "kill_gap_ms_max", "calm_gap_ms_max", "calm_cycles_rate",
		"grant_p99_ms_12", "grant_first_max_ms_12", "rollout_seconds_12", "rollout_log_entries_12", "bulk_delete_ratio", "bulk_delete_ms", "single_delete_ms"}
	for _, name := range want {
		if value, ok := figures[name]; !ok || value <= 0 {
			t.Errorf("%s is %v, there: %v", name, value, ok)
		}
	}
	if _, ok := figures["elections"]; !ok {
		t.Error("elections is missing")
	}
	// A killed leader is missed for the election timeout at least; one that hands over is not.
	if figures["kill_gap_ms_p50"] < 200 {
		t.Errorf("nobody noticed that the leader was killed: %v ms", figures["kill_gap_ms_p50"])
	}
	if perRestart := figures["rollout_log_entries_per_restart"]; perRestart > 8 {
		t.Errorf("%v log entries for a restart of five commands", perRestart)
	}
}

func TestOptions_WhatCannotWorkIsRefused(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"-only nothing", "-runs 0", "-rounds 0", "-calm 0s", "-calm 9m", "-every 1us", "-rollout-instances 1", "-rollout-instances 1001",
		"-max-unavailable 500", "-max-unavailable 0", "-ttl 1ms", "-keys 0", "-load -1", "-work 1m", "more",
		"-node a -profiles b"} {
		if _, err := parse(strings.Fields(args), io.Discard); err == nil {
			t.Errorf("%s was accepted", args)
		}
	}
	if _, err := parse(nil, io.Discard); err != nil {
		t.Error(err)
	}
}
