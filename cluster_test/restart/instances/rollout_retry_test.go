package instances

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// badReleaseExamples returns the command and a pattern of its output, for the failed deploy and for the rollback in the manual.
func badReleaseExamples(t *testing.T) (commands []string, outputs []*regexp.Regexp) {
	page, err := os.ReadFile("../../../docs/shutdown.md")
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

			// The manual's example has the default lame duck period. Without it, a drain can begin and end between two reads of --watch.
			withDefaults := strings.NewReplacer("--lame-duck 0s ", "", "QUIESCE_LAME_DUCK=0s ", "").Replace(command)
			shell := badRelease{command: withDefaults}.supervise(t, harness.Start(t, harness.Options{Nodes: 1}))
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

// The instances have default names, so nothing says which one replaces which. The release v3 dies at its start on one host.
func TestRollout_CrashLoopOnOneHostFailsItAndIsRolledBack(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	for name, command := range map[string]string{"run": underRun, "SDK": withSDK} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			shell := harness.Start(t, harness.Options{Nodes: 1}).Shell()
			shell.Must(t, "quiesce service set web --replicas 3 --max-unavailable 2 --min-ready 1s --restart-wait 20s --lost-wait 20s")
			shell.Write(t, "release", "v1")
			for host := range 3 {
				script := fmt.Sprintf(`while :; do export QUIESCE_RELEASE=$(<release); fault=none
					if [[ $QUIESCE_RELEASE/%d == v3/2 ]]; then fault="dies at its start"; fi
					%s=$fault %s || true; sleep 1; done`, host, envRelease, command)
				loop := shell.Start(t, script, program, harness.FreeAddr(t))
				t.Cleanup(func() { _ = syscall.Kill(-loop.PID(), syscall.SIGKILL) })
			}
			awaitAll := func() {
				harness.Until(t, "three available instances", func() bool {
					return strings.Contains(shell.Must(t, "quiesce service show web -o json"), `"available": 3`)
				})
			}
			const rollout = "quiesce rollout new --service web --start --watch"

			awaitAll()
			shell.Write(t, "release", "v2")
			shell.Run(t, rollout).Want(t, 0, "3 of 3 done")

			shell.Write(t, "release", "v3")
			shell.Run(t, rollout).Want(t, 77, map[string]string{"run": "crashed", "SDK": "ended before it was ready"}[name])

			// A process that has just read v3 may register after the rollback has begun, which would fail it.
			shell.Write(t, "release", "v2")
			awaitAll()
			shell.Run(t, rollout+" --release v2").Want(t, 0, "has succeeded")
			shell.Run(t, "quiesce service show web").Want(t, 0, "3 of v2")

			// The first attempt at the hotfix comes before its installation.
			shell.Run(t, rollout+" --release v4 --wave 1").Want(t, 77, `has started with the release "v2"`)
			awaitAll()
			shell.Write(t, "release", "v4")
			shell.Run(t, rollout+" --release v4").Want(t, 0, "3 of 3 done")
			shell.Run(t, "quiesce service show web").Want(t, 0, "3 of v4")
		})
	}
}

// The release "slow" serves, and only a check notices it. The service api has passed its canary when that of web fails.
func TestRollout_OfTwoServicesIsRolledBackWithOneCheck(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	shell := harness.Start(t, harness.Options{Nodes: 1}).Shell()
	shell.Must(t, "quiesce service set api --min-ready 1s && quiesce service set web --min-ready 1s --depends-on api")
	for _, service := range []string{"api", "web"} {
		shell.Write(t, service, "v1")
		for host := range 2 {
			loop := shell.Start(t, fmt.Sprintf(`while :; do cp %[1]s runs.%[1]s%[2]d
				quiesce run --service %[1]s --name %[1]s%[2]d --lame-duck 0s -- sleep 600 || true; done`, service, host))
			t.Cleanup(func() { _ = syscall.Kill(-loop.PID(), syscall.SIGKILL) })
		}
		harness.Until(t, "two available instances", func() bool {
			return strings.Contains(shell.Must(t, "quiesce service show "+service+" -o json"), `"available": 2`)
		})
	}
	const (
		rollout      = "quiesce rollout new --service api --service web --canary 1 --observe 2s --check "
		checksAll    = `'! grep -q slow runs.*'`
		checksItsOwn = `'! grep -q slow runs.$QUIESCE_ROLLOUT_SERVICE*'`
	)

	shell.Write(t, "web", "slow")
	shell.Run(t, rollout+checksAll).Want(t, 77, "check failed")
	shell.Write(t, "web", "v1")
	shell.Run(t, rollout+checksAll).Want(t, 0, "all of api is restarted before it is checked", "4 of 4 done")

	// A check that can tell the services apart stops a bad hotfix at its canary.
	shell.Write(t, "web", "slow")
	shell.Run(t, rollout+checksItsOwn).Want(t, 77, "check failed")
	shell.Write(t, "api", "slow")
	shell.Write(t, "web", "v2")
	shell.Run(t, rollout+checksItsOwn).Want(t, 77, "check failed")
	if got := strings.Count(shell.Must(t, "cat runs.api*"), "slow"); got != 1 {
		t.Errorf("got the bad hotfix on %d instances of api, want 1", got)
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
	c := harness.Start(t, harness.Options{Nodes: 1})
	shell := c.Shell()
	shell.Must(t, "quiesce service set web --replicas 1 --min-ready 0s")
	loop := shell.Start(t, "while :; do quiesce run --service web --name w0 --lame-duck 0s --recycles -- sleep 3 || true; done")
	t.Cleanup(func() { _ = syscall.Kill(-loop.PID(), syscall.SIGKILL) })
	harness.Until(t, "the worker is available", func() bool {
		return strings.Contains(shell.Must(t, "quiesce service show web -o json"), `"available": 1`)
	})

	rollout := shell.Start(t, "quiesce rollout new --service web --canary 1 --observe 20s --start --watch")
	rollout.AwaitOutput(t, "is done")
	shell.Must(t, "quiesce run --service web --intent remove -- sleep 1")
	joinWeb(t, c, "job").Close()
	rollout.Result(t, harness.Patience).Want(t, 0, "has succeeded")

	shell.Run(t, "quiesce run --service web -- sleep 1; quiesce why web").Want(t, 0, "--recycles")
}

// joinWeb returns an instance of the service web that has registered.
func joinWeb(t *testing.T, c *harness.Cluster, name string) *client.App {
	app, err := client.Join("web", client.With(c.Config()), client.Name(name), client.Logger(harness.Logger(t)), client.Signals(nil),
		client.LameDuck(0), client.Required())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(app.Close)
	return app
}

func TestRollout_SuccessNamesAFlushThatFailed(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	shell := c.Shell()
	shell.Must(t, "quiesce service set web --replicas 1 --min-ready 0s")
	old := joinWeb(t, c, "w0")
	old.Flush("metrics", func(context.Context) (int, error) { return 3, errors.New("disk full") })
	old.Ready()

	rollout := shell.Start(t, "quiesce rollout new --service web --start --watch")
	old.Run()
	joinWeb(t, c, "w0").Ready()
	rollout.Result(t, harness.Patience).Want(t, 0, "has succeeded", "did not stop cleanly", "metrics")
}

func TestShutdown_TransactionThatTheSDKStillAwaitsCommits(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair := services.Own(t)
	app := joinWeb(t, harness.Start(t, harness.Options{Nodes: 1, MySQL: pair.MySQLDSN}), "w0")
	db, err := app.OpenDSN("mysql", pair.MySQLDSN, "main")
	if err != nil {
		t.Fatal(err)
	}
	services.Exec(t, db.DB, "CREATE TABLE late (id INT PRIMARY KEY)")
	tx, err := db.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	services.Exec(t, tx, "INSERT INTO late VALUES (1)")

	// The phase of transactions has three seconds of its own, and borrows the time that earlier phases have left.
	committed := make(chan error, 1)
	time.AfterFunc(10*time.Second, func() { committed <- tx.Commit() })
	app.Ready()
	app.Shutdown(t.Context())
	if err := <-committed; err != nil {
		t.Errorf("got %v from a commit within the grace period, want nil", err)
	}
}
