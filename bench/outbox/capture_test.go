package main

import (
	"bytes"
	"encoding/json"
	"io"
	"path/filepath"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/pool"
	"github.com/quiescehq/quiesce/cluster_test/tier"
)

func TestCapture_ShortRunReportsEveryFigureAndReadsNoOldRow(t *testing.T) {
	tier.Full(t)
	pool.Enter(t)
	o, err := parseCapture([]string{"-short", "-json", "-root", filepath.Join("..", "..")}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	var figures map[string]float64
	if err := measureCapture(t.Context(), o, &out, t.Output()); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(out.Bytes(), &figures); err != nil {
		t.Fatal(err)
	}
	for _, goal := range captureGoals {
		if _, measured := figures[goal.Figure]; !measured {
			t.Errorf("%s is missing in %s", goal.Figure, out.String())
		}
	}
}
