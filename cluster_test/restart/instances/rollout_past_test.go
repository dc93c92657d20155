package instances

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// hostFleet has hosts that run the service web, and start it again whenever it ends. Each reads the file release, and the file
// fault.RELEASE.HOST if there is one. A host stays away while it has a file away.HOST.
type hostFleet struct {
	t     *testing.T
	shell harness.Shell
	loops map[int]*harness.Process
	env   string // further variables of the hosts
}

const deployWeb = "quiesce rollout new --service web --canary 1 --observe 1s --start --watch"

func newHostFleet(t *testing.T, hosts int, budget string, env ...string) hostFleet {
	f := hostFleet{t: t, shell: harness.Start(t, harness.Options{Nodes: 1}).Shell(), loops: map[int]*harness.Process{}, env: strings.Join(env, " ")}
	f.shell.Must(t, "quiesce service set web --min-ready 1s --restart-wait 8s --lost-wait 8s "+budget)
	f.shell.Write(t, "release", "v1")
	for host := range hosts {
		f.start(host)
	}
	f.await(fmt.Sprintf(`"available": %d`, hosts))
	return f
}

func (f hostFleet) start(host int) {
	program, err := os.Executable()
	if err != nil {
		f.t.Fatal(err)
	}

	script := fmt.Sprintf(`while [[ ! -e away.%[1]d ]]; do export QUIESCE_RELEASE=$(<release) QUIESCE_INSTANCE=w%[1]d %[4]s
		fault=$(cat fault.$QUIESCE_RELEASE.%[1]d 2>/dev/null || echo none)
		if [[ $fault != "does not start" ]]; then %[2]s=$fault %[3]s || true; fi; sleep 0.2; done`, host, envRelease, underRun, f.env)
	loop := f.shell.Start(f.t, script, program, harness.FreeAddr(f.t))
	f.t.Cleanup(func() { _ = syscall.Kill(-loop.PID(), syscall.SIGKILL) })
	f.loops[host] = loop
}

func (f hostFleet) await(part string) {
	f.t.Helper()
	harness.Until(f.t, part, func() bool { return strings.Contains(f.shell.Must(f.t, "quiesce service show web -o json"), part) })
}

// deploy installs a release, and requires the exit code and some texts of its rollout.
func (f hostFleet) deploy(release, flags string, code int, says ...string) {
	f.t.Helper()
	f.shell.Write(f.t, "release", release)
	f.shell.Run(f.t, deployWeb+" "+flags).Want(f.t, code, says...)
}

func TestRollout_RollbackReachesAllHostsBesideADeadOne(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	f := newHostFleet(t, 4, "--replicas 4 --max-unavailable 2")
	f.deploy("v2", "", 0)
	_ = syscall.Kill(-f.loops[3].PID(), syscall.SIGKILL) // the next line fails if this has
	f.await(`"available": 3`)

	f.deploy("v1", "", 77, "retry with --halt-after 2")
	f.shell.Run(t, "quiesce service show web").Want(t, 0, "3 of v1")
	f.deploy("v1", "--release v1 --halt-after 2", 0, "web/w3")

	// The advice has not lowered the expected number, so the next bad release cannot hide behind the returned host.
	f.start(3)
	f.await(`"available": 4`)
	f.shell.Write(t, "fault.v3.1", "does not start")
	f.deploy("v3", "", 77, "web has 3 of 4 instances")
}

func TestRollout_RetryRestartsTheCanaryWhoseSecretWasMissing(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	f := newHostFleet(t, 2, "--replicas 2")
	f.shell.Must(t, "echo is never ready | tee fault.v2.0 fault.v2.1")
	f.deploy("v2", "--release v2", 77, "did not become ready")

	f.shell.Must(t, "rm fault.v2.*")
	f.deploy("v2", "--release v2", 0)
	f.shell.Run(t, "quiesce service show web").Want(t, 0, "2 of v2")
	f.deploy("v3", "--release v3", 0)
}

func TestRollout_ScaleDownByAHookFailsNoGoodRelease(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	f := newHostFleet(t, 3, "--min-available 1", "KUBERNETES_SERVICE_HOST=127.0.0.1")

	// This is the hook of worker.yaml. The instance ends with its drain, and so gets no SIGTERM.
	f.shell.Must(t, `touch away.2; quiesce instance drain web/w2 --wait=granted --within 120s --intent restart --reason "pod deleted"`)
	f.loops[2].Wait(t, harness.ReadyWithin)
	f.deploy("v2", "", 0, "counts as a scale-down")
	f.shell.Run(t, "quiesce service show web").Want(t, 0, "2 of v2")

	f.shell.Must(t, "rm away.2")
	f.start(2)
	f.await(`"available": 3`)
	f.deploy("v3", "", 0, "3 of 3 done")
}

func TestRollout_ReleaseThatThePlatformCouldNotStartReachesNoLaterService(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	f := newHostFleet(t, 3, "--replicas 3 --max-unavailable 3")
	f.shell.Must(t, "quiesce service set shop --min-ready 1s --depends-on web")
	later := f.shell.Start(t, "QUIESCE_RELEASE=v1 exec quiesce run --service shop -- sleep 600")
	t.Cleanup(func() { _ = syscall.Kill(-later.PID(), syscall.SIGKILL) })

	f.shell.Write(t, "release", "v2")
	f.shell.Must(t, "echo does not start | tee fault.v2.1 fault.v2.2; for i in 0 1 2; do quiesce instance drain web/w$i --intent restart --wait; done")
	f.await(`"available": 1`)

	f.shell.Run(t, "quiesce rollout new --service web,shop --release v2 --start --watch").Want(t, 77, "web lacks 2 instances", "later services were left alone")
	f.shell.Run(t, "quiesce service show shop -o json").Want(t, 0, `"available": 1`)
}

func TestRollout_WhoseToleratedFailureUsesUpTheBudgetFailsAndIsRolledBack(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	f := newHostFleet(t, 5, "--min-available 2", "KUBERNETES_SERVICE_HOST=127.0.0.1")
	f.shell.Must(t, `touch away.3 away.4; for i in 3 4; do quiesce instance drain web/w$i --wait=granted --within 120s --intent restart; done`)
	f.loops[3].Wait(t, harness.ReadyWithin)
	f.loops[4].Wait(t, harness.ReadyWithin)

	f.shell.Must(t, "echo does not start | tee fault.v2.0 fault.v2.1 fault.v2.2")
	f.deploy("v2", "--release v2 --halt-after 2", 77, "leave no room in the budget")
	f.deploy("v1", "--release v1", 0)
	f.shell.Run(t, "quiesce service show web").Want(t, 0, "3 of v1")
}
