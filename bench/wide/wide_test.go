package main

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/bench/figure"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
)

func TestWide_EveryPartRunsAndIsReported(t *testing.T) {
	pool.Enter(t)
	o, err := parse(strings.Fields("-times 2 -each 0 -root ../.."), io.Discard)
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
		if _, ok := figures[g.Figure]; !ok {
			t.Errorf("%s is missing in %v", g.Figure, figures)
		}
	}
}
