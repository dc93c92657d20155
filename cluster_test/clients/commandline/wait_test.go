package commandline

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// The backup contains neither the holder nor the waiter. After its restore, the holder must end its command, and the
// waiter queues up again and gets the lock.
func TestCLI_WaiterQueuesUpAgainAfterARestore(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	q := newCLI(t, c)
	backup := c.Backup(c.Leader())
	holder, _ := q.hold(t, "job", "trap 'exit 0' TERM")
	waiter := q.start(t, "lock", "run", "job", "--wait", "1m", "--", "echo", "my turn")
	q.awaitWaiting(t, "job", 1)
	c.MustRestore(t, c.Follower(), backup)
	if out := waiter.wantCode(t, 0); out != "my turn\n" {
		t.Errorf("%q, %s", out, waiter.err.String())
	}
	if text := waiter.err.String(); !strings.Contains(text, `lock "job"`) || !strings.Contains(text, "queueing up again") {
		t.Errorf("it does not say what happened: %q", text)
	}
	holder.wantCode(t, codeLost)
}

// Two waiters are stopped until their sessions have expired. When they continue, one queues up again, and the other one
// ends because its time to wait is over.
func TestCLI_WaiterQueuesUpAgainAfterAPause(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	q := newCLI(t, harness.Start(t, harness.Options{}))
	holder, _ := q.hold(t, "job", "trap 'exit 0' TERM")
	waiter := q.start(t, "lock", "run", "job", "--ttl", "5s", "--", "echo", "my turn")
	const wait = 20 * time.Second
	began := time.Now()
	hasty := q.start(t, "lock", "run", "job", "--ttl", "5s", "--wait", wait.String(), "--", "echo", "too late")
	q.awaitWaiting(t, "job", 2)
	for _, w := range []*cliRun{waiter, hasty} {
		_ = w.Process.Signal(syscall.SIGSTOP)
	}
	q.awaitWaiting(t, "job", 0)
	<-time.After(time.Until(began.Add(wait + time.Second)))
	for _, w := range []*cliRun{waiter, hasty} {
		_ = w.Process.Signal(syscall.SIGCONT)
	}
	q.awaitWaiting(t, "job", 1)
	if out := hasty.wantCode(t, codeInTime); out != "" || !strings.Contains(hasty.err.String(), "was not started") {
		t.Errorf("%q, %s", out, hasty.err.String())
	}
	_ = holder.Process.Signal(syscall.SIGTERM)
	holder.wantCode(t, 0)
	if out := waiter.wantCode(t, 0); out != "my turn\n" {
		t.Errorf("%q, %s", out, waiter.err.String())
	}
}

// If an operator cancels a wait, the run ends without starting its command. Lock names may begin with a dash.
func TestCLI_CancelledWaitHasNotBegun(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	q := newCLI(t, harness.Start(t, harness.Options{Nodes: 1}))
	holder, _ := q.hold(t, "job", "trap 'exit 0' TERM")
	waiter := q.start(t, "lock", "run", "job", "--", "echo", "my turn")
	q.awaitWaiting(t, "job", 1)
	q.must(t, 0, "lock", "cancel", fmt.Sprint(q.lock(t, "job").Queue[0].Ticket), "--reason", "deploy")
	if out := waiter.wantCode(t, codeNotBegun); out != "" || !strings.Contains(waiter.err.String(), "cancelled") {
		t.Errorf("%q, %s", out, waiter.err.String())
	}
	_ = holder.Process.Signal(syscall.SIGTERM)
	holder.wantCode(t, 0)
	if out := q.must(t, 0, "lock", "run", "--", "-rf", "--", "sh", "-c", "echo $QUIESCE_LOCK_NAME"); out != "-rf\n" {
		t.Errorf("%q", out)
	}
}
