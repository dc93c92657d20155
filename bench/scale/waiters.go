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
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	waitersProgram = "bench/scale/testdata/waiters"
	waitersReady   = "all clients wait"
	waitersWithin  = 2 * time.Minute
)

// waiters measures what clients that wait for one lock cost the nodes.
func (b *bench) waiters(t harness.T) error {
	cores, err := b.waitWith(t, harness.Build(t, b.Root, waitersProgram))
	if err != nil {
		return err
	}

	b.Figures["waiters_percent"] = 100 * cores
	b.Text("three nodes while %d clients wait for a lock\t%.1f %% of a core", b.waiting, 100*cores)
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
