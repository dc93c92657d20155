package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/cluster_test/run/schedule"
)

func TestSuites_AreAllTargetsThatTest(t *testing.T) {
	makefile, err := os.ReadFile(harness.Root(t) + "/Makefile")
	if err != nil {
		t.Fatal(err)
	}
	others := []string{"help", "check", "test", "cluster", "demo", "nightly"} // race includes the tests and the demo
	var targets, names []string
	for _, found := range regexp.MustCompile(`(?m)^([a-z-]+):.*##`).FindAllStringSubmatch(string(makefile), -1) {
		if !slices.Contains(others, found[1]) && !strings.HasPrefix(found[1], "bench-") {
			targets = append(targets, found[1])
		}
	}
	for _, s := range suites {
		names = append(names, s.name)
	}
	slices.Sort(targets)
	slices.Sort(names)
	if !slices.Equal(targets, names) {
		t.Errorf("the Makefile has %v,\nand the list of suites has %v", targets, names)
	}
}

const makefile = `good:
	@echo good >>.data/ran; echo '{"cases":3}'
rootless:
	@echo 'it needs root'; echo '{"cases":0}'; exit 69
bad:
	@echo bad >>.data/ran; test -e .data/mended
	@echo mended
slow:
	@test -e .data/mended || { trap 'touch .data/cleaned; exit 1' TERM; touch .data/waits; sleep 60 & wait; }
`

// checkout makes a repository with the Makefile above the working directory.
func checkout(t *testing.T, names ...string) *night {
	tier.Servers(t)
	for _, program := range []string{"git", "make"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(program + " is missing")
		}
	}

	t.Chdir(t.TempDir())
	if err := os.WriteFile("Makefile", []byte(makefile), 0o600); err != nil {
		t.Fatal(err)
	}
	sh(t, "git init -q; echo .data >.gitignore; git add .; git -c user.name=t -c user.email=t@example.com commit -qm first")
	n := &night{folder: ".data/nightly", out: new(strings.Builder)}
	for _, name := range names {
		n.suites = append(n.suites, suite{name: name, load: schedule.WholeMachine})
	}
	return n
}

func sh(t *testing.T, script string) string {
	printed := harness.Finish(t, exec.Command("sh", "-ec", script)).Want(t, 0)
	return strings.Join(strings.Fields(printed), " ")
}

func TestNight_TellsWhatIsMissingFromWhatHasFailed(t *testing.T) {
	n := checkout(t, "good", "rootless", "bad")
	total, err := n.run(t.Context())
	if err != nil || total.Passed != 1 || total.Failed != 1 || total.NotRun != 1 || total.Missing["rootless"] != "it needs root" {
		t.Errorf("got %+v, %v; want 1 passed, 1 failed, and rootless not run because it needs root\n%s", total, err, n.out)
	}
}

func TestNight_GoesOnOnlyWithTheSameSources(t *testing.T) {
	n := checkout(t, "good", "bad", "slow")
	ctx, interrupt := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		_, err := n.run(ctx)
		ended <- err
	}()
	harness.Eventually(t, time.Minute, "the slow suite", func() error {
		_, err := os.Stat(".data/waits")
		return err
	})
	interrupt()
	if err := <-ended; !errors.Is(err, schedule.ErrInterrupted) {
		t.Fatalf("got %v, want %v", err, schedule.ErrInterrupted)
	}
	sh(t, "test -e .data/cleaned; touch .data/mended")

	for _, step := range []struct{ change, ran string }{
		{"true", "bad"},
		{"rm .data/mended; sed -i.bak 's/sleep 60/true/' Makefile", "good bad"}, // it fails again
		{"true", "bad"},
		{"echo new >untracked", "good bad"},
		{"touch .data/mended", "bad"},
		{"true", "good bad"}, // the run before was complete
	} {
		sh(t, "rm .data/ran; "+step.change)
		if _, err := n.run(t.Context()); err != nil {
			t.Fatal(err)
		}
		if ran := sh(t, "cat .data/ran"); ran != step.ran {
			t.Errorf("after %q it ran %q, want %q", step.change, ran, step.ran)
		}
	}
}
