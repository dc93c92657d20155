package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
)

func TestDurationFlags_AllTakeDays(t *testing.T) {
	pool.Parallel(t)
	root := (&cli{getenv: func(string) string { return "" }}).root()
	acceptDays(root)
	for open := []*cobra.Command{root}; len(open) > 0; open = append(open[1:], open[0].Commands()...) {
		open[0].LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "duration" && (f.Value.Set("7d") != nil || f.Value.String() != "168h0m0s") {
				t.Errorf("%s --%s 7d is %s", open[0].CommandPath(), f.Name, f.Value)
			}
		})
	}
}

func TestVersion_IsAlsoAFlag(t *testing.T) {
	pool.Parallel(t)
	var out bytes.Buffer
	c := &cli{getenv: func(string) string { return "" }, out: &out, err: &out}
	if code := c.run([]string{"--timeout", "1d", "--version"}); code != 0 || strings.TrimSpace(out.String()) != "quiesce "+version() {
		t.Errorf("exit code %d: %s", code, &out)
	}
}
