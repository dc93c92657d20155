package tutorial

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func programs(t *testing.T) string {
	t.Setenv("QUIESCE_DATABASE", "mysql")
	folder := t.TempDir()
	for _, name := range []string{"quiesce", "quiesce-node"} {
		must(t, os.Symlink(harness.Build(t, "", "cmd/"+name), filepath.Join(folder, name)))
	}
	return folder
}

func TestTutorial_RunsAsPrinted(t *testing.T) {
	tier.Full(t)
	Follow(t, programs(t))
}

// shop creates the tutorial's table, which other pages assume.
func shop(t *testing.T) step { return steps(checks.Source(t, page))[0] }

// readmeSteps returns the README's commands for a reader's own servers. Package cluster_test runs the part with curl.
func readmeSteps(t *testing.T) []step {
	_, examples, _ := strings.Cut(checks.Source(t, "README.md"), "## Use it with your own servers")
	return steps(examples)
}

func TestReadme_RunsAsPrinted(t *testing.T) {
	tier.Full(t)
	all := readmeSteps(t)
	if last := all[len(all)-1]; !strings.Contains(last.output, "paid") {
		t.Fatalf("the README's commands end with %s, and not with the changed key", last.command)
	}
	newReader(t, programs(t)).follow(append([]step{shop(t)}, all...))
}

func TestShardsPage_RunsAsPrinted(t *testing.T) {
	tier.Full(t)
	split := step{output: "…", command: `mysql -h 127.0.0.1 -u admin -psecret shop -e "CREATE TABLE orders_00 LIKE orders; CREATE TABLE orders_01 LIKE orders"`}
	startOfNode := readmeSteps(t)[:3]
	newReader(t, programs(t)).follow(slices.Concat([]step{shop(t), split}, startOfNode, steps(checks.Source(t, "docs/shards.md"))))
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
