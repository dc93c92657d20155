package harness_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestLateness_AMachineThatKeepsItsTimeIsNotLate(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		late := harness.Lateness(t)
		time.Sleep(time.Minute)
		if got := late(); got != 0 {
			t.Errorf("late by %s", got)
		}
	})
}

const envSuspended = "HARNESS_TEST_SUSPENDED"

var errOnTime = errors.New("not yet")

// To a process that was stopped for a while, the machine looks as if it were suspended or overloaded.
func TestLateness_CountsTheTimeInWhichNothingCouldRun(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const suspended = time.Second
	if os.Getenv(envSuspended) != "" {
		late := harness.Lateness(t)
		t.Log("measuring")
		harness.Eventually(t, 5*suspended, "the machine to be late", func() error {
			if got := late(); got < suspended {
				return errOnTime
			}
			return nil
		})
		return
	}
	log := filepath.Join(t.TempDir(), "log")
	child := harness.Exec(t, os.Args[0], log, []string{envSuspended + "=1"}, "-test.v", "-test.run=^"+t.Name()+"$")
	harness.Eventually(t, harness.ReadyWithin, "the process to measure", func() error {
		if !strings.Contains(child.Output(), "measuring") {
			return errOnTime
		}
		return nil
	})
	if err := child.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	time.Sleep(suspended + 100*time.Millisecond)
	if err := child.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	if code := child.Wait(t, harness.ReadyWithin); code != 0 {
		t.Errorf("exit code %d:\n%s", code, child.Output())
	}
}
