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
	for args, want := range map[string]string{"-rounds 0": "-rounds", "-rate 0": "-rate", "-window 0s": "-window", "-only all": "documents"} {
		if _, err := parse(strings.Fields(args), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", args, err, want)
		}
	}
}

func TestMeasure_ShortRunReportsTheCostAndNoWrongKey(t *testing.T) {
	tier.Full(t)
	pool.Enter(t)
	args := strings.Fields("-json -only rows,idle -rounds 1 -rate 20 -window 1s")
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
	for _, name := range []string{"mysql_cpu_ratio", "bare_mysql_cpu_ratio", "statements_per_transaction", "idle_statements_per_s"} {
		if figures[name] <= 0 {
			t.Errorf("%s is missing in %s", name, out.String())
		}
	}
	if wrong, counted := figures["wrong_keys"]; !counted || wrong != 0 {
		t.Errorf("want no wrong key in %s", out.String())
	}
}
