package main

import (
	"bytes"
	"encoding/json"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/quiescehq/quiesce/bench/figure"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestScale_EveryPartRunsAndIsReported(t *testing.T) {
	pool.Enter(t)
	args := append(strings.Fields("-instances 60 -ttl 3s -keep 3s -idle 1s -rows 2000 -waiters 50 -soak 6s -rate 50 -root"), filepath.Join("..", ".."))
	o, err := parse(args, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	var out, progress bytes.Buffer
	if err := measure(t.Context(), o, &out, &progress); err != nil {
		t.Fatalf("the benchmark failed: %v\n%s", err, progress.String())
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	var figures figure.Figures
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &figures); err != nil {
		t.Fatalf("the last line is no JSON object: %v\n%s", err, out.String())
	}
	for _, g := range goals {
		if value, ok := figures[g.Figure]; !ok || value < 0 {
			t.Errorf("%s is %v, there: %v", g.Figure, value, ok)
		}
	}
	if figures["rss_10k_instances_mb"] < 10 || figures["rss_soak_ratio"] == 0 {
		t.Errorf("no memory was measured: %v", figures)
	}
}

func TestGrowth_IsThatOfTheNodeThatGrewMost(t *testing.T) {
	t.Parallel()
	if got := growth(memory{{100, 300}, {50, 50}}, memory{{220, 220}, {50, 100}}); got != 1.5 {
		t.Errorf("growth is %v, want 1.5", got)
	}
	if got := growth(memory{{200}, {50}}, memory{{50}, {200}}); got != 1 {
		t.Errorf("after a change of leader, growth is %v, want 1", got)
	}
}

func TestOptions_WhatCannotWorkIsRefused(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"-only nothing", "-instances 39", "-instances 12001", "-ttl 1ms", "-keep 9s", "-idle 0s", "-soak 5s", "-soak 25h", "-rate 0", "more"} {
		if _, err := parse(strings.Fields(args), io.Discard); err == nil {
			t.Errorf("%s was accepted", args)
		}
	}
}
