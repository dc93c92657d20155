package cluster_test

import (
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/tier"
)

// badReleaseExamples returns the command and a pattern of its output, for the failed deploy and for the rollback in the manual.
func badReleaseExamples(t *testing.T) (commands []string, outputs []*regexp.Regexp) {
	page, err := os.ReadFile("../docs/shutdown.md")
	if err != nil {
		t.Fatal(err)
	}

	_, section, _ := strings.Cut(string(page), "## Bad releases")
	for _, example := range regexp.MustCompile("(?s)```console\n\\$ (.*?)\n(.*?)```").FindAllStringSubmatch(section, 2) {
		commands = append(commands, example[1])
		outputs = append(outputs, regexp.MustCompile("(?s)"+strings.NewReplacer("…", ".*", "\n", "", "w0", `w\d`).Replace(example[2])))
	}
	return commands, outputs
}

func TestRollout_FailedDeployIsRetriedAndRolledBackAsInTheManual(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	commands, outputs := badReleaseExamples(t)
	for name, command := range map[string]string{"run": underRun, "SDK": withSDK} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			shell := badRelease{command: command}.supervise(t, harness.Start(t, harness.Options{Nodes: 1}))
			shell.Must(t, "quiesce service set web --min-available 1 --min-ready 2s")
			shell.Write(t, "broken", "")

			shell.Write(t, "release", "exits")
			deploy := shell.Run(t, commands[0]).Want(t, 77)
			if !outputs[0].MatchString(deploy) {
				t.Fatalf("got this output, want that of the manual:\n%s", deploy)
			}

			// The budget has room for a second instance, which the retry must not take.
			canary := regexp.MustCompile(`web/w\d crashed`).FindString(deploy)
			shell.Run(t, commands[0]).Want(t, 77, canary)
			shell.Run(t, "quiesce service show web -o json").Want(t, 0, `"available": 2`)

			// A process that has just read the bad release may register after the rollback has begun, and would then count as new.
			shell.Write(t, "release", "none")
			shell.Must(t, "rm broken")
			if rollback := shell.Run(t, commands[1]).Want(t, 0); !outputs[1].MatchString(rollback) {
				t.Errorf("got this output, want that of the manual:\n%s", rollback)
			}
		})
	}
}

func TestRollout_DeadProcessIsNotDoneWhileItsLeaseLasts(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	shell := badRelease{command: withSDK}.supervise(t, harness.Start(t, harness.Options{Nodes: 1}))
	shell.Must(t, "quiesce service set web --min-ready 6s")
	shell.Write(t, "release", "hangs")

	rollout := shell.Start(t, "quiesce rollout new --service web --start --watch")
	rollout.AwaitOutput(t, "successor")
	shell.Write(t, "broken", "")
	rollout.Result(t, harness.Patience).Want(t, 77, "was lost", "!is done")
}

func TestRollout_WorkerThatRecyclesItselfAndAJobFailNothing(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	shell := harness.Start(t, harness.Options{Nodes: 1}).Shell()
	shell.Must(t, "quiesce service set web --replicas 1 --min-ready 0s")
	loop := shell.Start(t, "while :; do quiesce run --service web --name w0 --lame-duck 0s --recycles -- sleep 3 || true; done")
	t.Cleanup(func() { _ = syscall.Kill(-loop.PID(), syscall.SIGKILL) })
	harness.Until(t, "the worker is available", func() bool {
		return strings.Contains(shell.Must(t, "quiesce service show web -o json"), `"available": 1`)
	})

	rollout := shell.Start(t, "quiesce rollout new --service web --canary 1 --observe 12s --start --watch")
	rollout.AwaitOutput(t, "is done")
	shell.Must(t, "quiesce run --service web --intent remove -- sleep 1")
	rollout.Result(t, harness.Patience).Want(t, 0, "has succeeded")

	shell.Run(t, "quiesce run --service web -- sleep 1; quiesce why web").Want(t, 0, "--recycles")
}
