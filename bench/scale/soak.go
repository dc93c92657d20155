package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// soakWindows divides the soak. The last window is compared with the second, because memory fills during the first.
const soakWindows = 6

var errLost = errors.New("instances were lost")

// soak watches the nodes' memory under a mixed load at a fixed rate.
func (b *bench) soak(t harness.T) (err error) {
	servers := stores.Start(t)
	q := system.StartQuiesce(t, harness.Options{Binary: b.node, MySQL: servers.MySQLDSN, Outbox: servers.MySQLDSN, Redis: servers.RedisAddr})
	m, err := newMix(t, q, servers)
	if err != nil {
		return err
	}
	f, err := b.openFleet(t.Context(), q, b.instances/services, 1)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	ctx, end := context.WithCancel(t.Context())
	defer end()
	group, ctx := errgroup.WithContext(ctx)
	m.start(ctx, group, b.rate, b.soakFor/(5*soakWindows))
	var windows []memory
	group.Go(func() (err error) {
		defer end()
		windows, err = b.watchWindows(ctx, q)
		return err
	})
	if err := group.Wait(); err != nil {
		return err
	}
	q.Profiles(b.Profiles, partSoak)() // for the heap
	if f.Lost() > 0 {
		return fmt.Errorf("%w: %d", errLost, f.Lost())
	}
	if err := m.check(t.Context(), f.Restarts()); err != nil {
		return err
	}
	ratio := growth(windows[1], windows[soakWindows-1])
	b.Figures["rss_soak_ratio"], b.Figures["soak_minutes"] = ratio, b.soakFor.Minutes()
	b.Text("%s of mixed load\t%s, %d restarts", b.soakFor, m, f.Restarts())
	b.Text("mean resident MB of each node\t%.0f in the second sixth, %.0f in the last: at most %.2f times", windows[1].means(), windows[soakWindows-1].means(), ratio)
	return nil
}

func (b *bench) watchWindows(ctx context.Context, q *system.Quiesce) (windows []memory, err error) {
	window := b.soakFor / soakWindows
	for i := range soakWindows {
		m, err := watchMemory(ctx, q, window)
		if err != nil {
			return nil, err
		}
		windows = append(windows, m)
		b.Say("  up to %s of %s: %.0f MB resident", window*time.Duration(i+1), b.soakFor, m.means())
	}
	return windows, nil
}
