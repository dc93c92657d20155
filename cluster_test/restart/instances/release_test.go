package instances

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// envRelease makes this test binary a web server with the named fault, which begins when the file "broken" appears.
const envRelease = "QUIESCE_TEST_RELEASE"

func playRelease(fault string) int {
	var isBroken atomic.Bool
	var checks atomic.Int64
	check := func(context.Context) error {
		if fault == "is never ready" || isBroken.Load() && checks.Add(1)%6 != 0 {
			return errors.New("no database")
		}
		return nil
	}
	work := func(ctx context.Context) error {
		for ctx.Err() == nil && !isBroken.Load() {
			time.Sleep(50 * time.Millisecond)
			_, err := os.Stat("broken")
			isBroken.Store(err == nil && fault != "none")
		}
		switch fault {
		case "exits", "exits with 0":
			return errors.New("on purpose")
		case "is killed":
			return syscall.Kill(os.Getpid(), syscall.SIGKILL)
		case "hangs":
			return syscall.Kill(os.Getpid(), syscall.SIGSTOP)
		}
		return nil
	}

	if addr := os.Getenv("LISTEN"); addr != "" { // under quiesce run
		if fault == "dies at its start" {
			return 1
		}
		go func() {
			if work(context.Background()) != nil {
				os.Exit(map[string]int{"exits": 3}[fault])
			}
		}()
		panic(http.ListenAndServe(addr, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if check(r.Context()) != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
		})))
	}

	app, err := client.Join("web", client.FromEnv(), client.ReadyCheck(check))
	if err != nil || fault == "dies at its start" || app.Go("worker", work, client.Essential()) != nil {
		return client.ExitFailed
	}
	return app.Run()
}

// The commands with which a supervisor starts the program "$1".
const (
	underRun = `LISTEN=$2 quiesce run --service web --lame-duck 0s --ready-url "http://$2/" -- "$1"`
	withSDK  = `QUIESCE_LAME_DUCK=0s "$1"`
)

type badRelease struct {
	command, fault string
	says           string // after the name of the instance
}

// G7.
func TestRollout_CrashingCanaryIsNotPromoted(t *testing.T) {
	t.Parallel()
	badRelease{underRun, "exits with 0", "crashed with exit code 0"}.rollOut(t, 0)
}

func TestRollout_NoBadReleaseIsPromoted(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, r := range []badRelease{
		{underRun, "exits", "crashed with exit code 3"},
		{underRun, "is killed", "crashed with exit code 137"},
		{underRun, "hangs", "fails its ready check"},
		{underRun, "is never ready", "has started, but did not become ready"},
		{underRun, "flaps", "fails its ready check"},
		{withSDK, "exits", "crashed with exit code 1: worker failed"},
		{withSDK, "is killed", "was lost"},
		{withSDK, "hangs", "was lost"},
		{withSDK, "is never ready", "has started, but did not become ready"},
		{withSDK, "flaps", "fails its ready check"},
	} {
		for wave, where := range []string{"the canary", "a later wave"} {
			t.Run(fmt.Sprintf("%s %s in %s", map[string]string{underRun: "run", withSDK: "SDK"}[r.command], r.fault, where), func(t *testing.T) {
				t.Parallel()
				r.rollOut(t, wave)
			})
		}
	}
}

// rollOut restarts three supervised instances. The one with the given index, and all later ones, get the bad release.
func (r badRelease) rollOut(t *testing.T, first int) {
	c := harness.Start(t, harness.Options{Nodes: 1})
	shell := r.supervise(t, c)

	ask := api.NewRollout{Start: true, RolloutRules: api.RolloutRules{Intent: api.RolloutRestart, Services: []string{"web"}, Canary: 1, PauseAfter: true}}
	if first == 0 {
		ask.ObserveMs = 600_000
		shell.Write(t, "release", r.fault)
	}
	var rollout api.Rollout
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/rollouts", Body: ask}, &rollout)
	await := func(what string, holds func() bool) {
		harness.UntilExplained(t, what, func() (bool, string) {
			c.Must(harness.Request{Method: http.MethodGet, Path: fmt.Sprint("/v1/rollouts/", rollout.ID)}, &rollout)
			return holds(), fmt.Sprintf("%+v", rollout)
		})
	}

	if first > 0 {
		await("a healthy canary", func() bool { return rollout.State == api.RolloutPaused })
		shell.Write(t, "release", r.fault)
		shell.Must(t, fmt.Sprint("quiesce service set web --min-ready 10m; quiesce rollout resume ", rollout.ID))
	}
	if r.fault != "is never ready" {
		await("the bad release serves", func() bool { return rollout.Steps[0].Targets[first].Successor != "" })
		shell.Run(t, "quiesce why").Want(t, 0, "Nothing needs attention")
		shell.Write(t, "broken", "")
	}
	await("the rollout fails", func() bool { return rollout.State == api.RolloutFailed })

	targets := rollout.Steps[0].Targets
	failure := "web/" + targets[first].Name + " " + r.says
	shell.Run(t, fmt.Sprint("quiesce rollout watch ", rollout.ID)).Want(t, 77, failure)
	for _, old := range targets[first+1:] {
		shell.Run(t, "quiesce instance show -o json "+old.ID).Want(t, 0, `"available": true`)
	}
	if strings.HasPrefix(r.says, "crashed") {
		wantCrashShown(t, c, shell, failure)
	}
}

// supervise starts three healthy instances. Each restart reads its fault from the file "release".
func (r badRelease) supervise(t *testing.T, c *harness.Cluster) harness.Shell {
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	shell := c.Shell()
	shell.Write(t, "release", "none")
	shell.Must(t, "quiesce service set web --replicas 3 --min-ready 0s --restart-wait 20s")

	for n := range 3 {
		script := fmt.Sprintf("while :; do %s=$(<release) QUIESCE_INSTANCE=w%d %s || true; sleep 1; done", envRelease, n, r.command)
		loop := shell.Start(t, script, program, harness.FreeAddr(t))
		t.Cleanup(func() { _ = syscall.Kill(-loop.PID(), syscall.SIGKILL) })
	}
	harness.Until(t, "three available instances", func() bool {
		var service api.Service
		c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/services/web"}, &service)
		return service.Available == 3
	})
	return shell
}

func wantCrashShown(t *testing.T, c *harness.Cluster, shell harness.Shell, failure string) {
	for _, command := range []string{"quiesce service show web", "quiesce why web", "quiesce why"} {
		shell.Run(t, command).Want(t, 0, failure)
	}

	response, err := c.HTTP().Get(c.URL(c.Nodes[0]) + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	metrics, _ := io.ReadAll(response.Body)
	if _, count, _ := strings.Cut(string(metrics), `quiesce_instances_crashed_total{service="web"} `); count == "" || count[0] == '0' {
		t.Errorf("the metric counts %.3q crashes, want at least one", count)
	}
}
