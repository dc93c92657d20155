package main

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/bench/bare"
	"github.com/quiescehq/quiesce/bench/figure"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// TestMain lets the test binary serve as the bare follower.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == bare.Command {
		main()
	}
	os.Exit(m.Run())
}

func TestParse_SaysWhichFlagIsWrong(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"-rounds 0":  "-rounds",
		"-rows 5":    "-rows",
		"-rate 0":    "-rate",
		"-window 0s": "-window",
		"-rows 1000": "raise -rows",
	} {
		if _, err := parse(strings.Fields(args), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", args, err, want)
		}
	}
}

func TestMeasure_ShortRunReportsEveryGoal(t *testing.T) {
	tier.Full(t)
	wantFigures(t, "-only steady,bulk,fill,growth -rounds 1 -rows 50000 -rate 200 -window 2s", roundGoals)
}

func TestMeasure_ComparesAnAdoptedCacheWithAWrittenOne(t *testing.T) {
	tier.Full(t)
	wantFigures(t, "-only adopted -rows 10000", adoptedGoals)
}

func TestMeasure_CountsTheRoundTripsOfSmallTables(t *testing.T) {
	tier.Full(t)
	wantFigures(t, "-only tables -tables 3 -distances 30", []figure.Goal{{Figure: "tables_3_30ms_apply_mysql"}, {Figure: "tables_3_30ms_flushall_redis"}})
}

// wantFigures runs the benchmark, and checks that it reports a figure for each goal.
func wantFigures(t *testing.T, flags string, goals []figure.Goal) {
	t.Helper()
	pool.Enter(t)
	args := strings.Fields("-json " + flags)
	o, err := parse(append(args, "-root", filepath.Join("..", ".."), "-folders", t.TempDir()), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	if err := measure(t.Context(), o, &out, t.Output()); err != nil {
		t.Fatal(err)
	}
	var figures map[string]float64
	if err := json.Unmarshal(out.Bytes(), &figures); err != nil {
		t.Fatal(err)
	}
	for _, goal := range goals {
		if figures[goal.Figure] <= 0 {
			t.Errorf("%s is missing in %s", goal.Figure, out.String())
		}
	}
}
