package tutorial

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/tier"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestTutorial_RunsAsPrinted(t *testing.T) {
	tier.Full(t)
	t.Setenv("QUIESCE_DATABASE", "mysql")
	programs := t.TempDir()
	for _, name := range []string{"quiesce", "quiesce-node"} {
		must(t, os.Symlink(harness.Build(t, "", "cmd/"+name), filepath.Join(programs, name)))
	}
	Follow(t, programs)
}

func TestMatches_AllowsOnlyWhatDiffersBetweenMachines(t *testing.T) {
	for _, c := range []struct {
		printed, got string
		want         bool
	}{
		{"at 127.0.0.1:3306 for 2s", "at 127.0.0.1:24001 for 17s", true},
		{"created quiesce_k3x7qa", "created quiesce_bbbbb2", true},
		{"one … three", "one\ntwo\nthree", true},
		{"in step", "behind", false},
		{"in step", "in step\nwarning", false},
		{`{"id":1}`, `{"id":2}`, false},
		{"0", "1", false},
	} {
		if matches(c.printed, c.got) != c.want {
			t.Errorf("%q against %q is not %t", c.got, c.printed, c.want)
		}
	}
}
