package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/cluster_test/harness"
)

const (
	// longPollRelease is the last release whose SDK did not notice a dead node while it waited, and so asked least often.
	longPollRelease = "f84cec7"

	waitersProgram = "bench/scale/testdata/waiters"
	waitersReady   = "all clients wait"
	waitersWithin  = 2 * time.Minute
)

// waiters measures what clients that wait for one lock cost the nodes, with the present SDK and with a released one.
func (b *bench) waiters(t harness.T) error {
	sources := harness.Checkout(t, longPollRelease)
	err := os.CopyFS(filepath.Join(sources, "waiters"), os.DirFS(filepath.Join(b.Root, waitersProgram)))
	if err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	released, err := b.waitWith(t, harness.Build(t, sources, "waiters"))
	if err != nil {
		return err
	}
	present, err := b.waitWith(t, harness.Build(t, b.Root, waitersProgram))
	if err != nil {
		return err
	}
	b.Figures["waiters_percent"] = 100 * present
	b.Figures["waiters_ratio_f84cec7"] = present / released
	b.Text("three nodes while %d clients wait for a lock\t%.1f %% of a core, and %.1f %% with the SDK of %s",
		b.waiting, 100*present, 100*released, longPollRelease)
	return nil
}

// waitWith returns the cores that a new cluster uses while the clients of a program wait.
func (b *bench) waitWith(t harness.T, program string) (cores float64, err error) {
	failed := harness.Run(t.Context(), partWaiters, os.Stderr, func(t harness.T) {
		q := system.StartQuiesce(t, harness.Options{Binary: b.node})
		args := append([]string{strconv.Itoa(b.waiting)}, q.Addrs()...)
		clients := harness.Exec(t, program, filepath.Join(t.TempDir(), "log"), q.Env(), args...)
		stillWait := func() error {
			if output := clients.Output(); !strings.HasSuffix(strings.TrimSpace(output), waitersReady) {
				return fmt.Errorf("the clients have printed %q", output)
			}
			return nil
		}
		harness.Eventually(t, waitersWithin, "the clients to wait", stillWait)
		cores, err = b.coresAtRest(t.Context(), q, partWaiters)
		err = errors.Join(err, stillWait())
	})
	return cores, errors.Join(err, failed)
}
