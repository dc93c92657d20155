package capture_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
)

// A server still responds on its open connections for a moment after its shutdown has begun. Several callers ask without a pause, and
// during several shutdowns, so that some of them meet that moment.
func TestShutdown_OfTheServerCountsOnlyAsAnOutage(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	const shutdowns, callers = 5, 4
	w, own := ownWorld(t, itemsTable, "CREATE USER reader IDENTIFIED BY '"+password+"'", "GRANT SELECT ON *.* TO reader")
	w.reader = "reader" // this account may not see the replication channels
	w.connect(w.dsn.Addr, nil)

	for range shutdowns {
		before := must(w.server.Look(t.Context()))
		ctx, cancel := context.WithCancel(t.Context())
		var asking sync.WaitGroup
		var responses atomic.Int64
		for range callers {
			for _, ask := range []func() error{func() error { return w.expectSameLog(ctx, before) }, func() error { return w.expectNoUpstream(ctx) }} {
				asking.Go(func() {
					for ask() == nil {
						responses.Add(1)
					}
				})
			}
		}

		harness.Until(t, "the first responses", func() bool { return responses.Load() > 10*callers })
		own.StopMySQL()
		cancel()
		asking.Wait()
		own.StartMySQL()
	}
}

// expectSameLog fails the test if a look at the server would stop capture or cause a reconciliation. It returns the error of the look.
func (w *world) expectSameLog(ctx context.Context, before binlog.Head) error {
	head, err := w.server.Look(ctx)
	if err == nil {
		err = head.Continues(before)
	}
	if _, isUnfit := errors.AsType[*binlog.UnfitError](err); isUnfit || errors.Is(err, binlog.ErrLost) {
		w.Errorf("got the error %q, want none, or that of an outage", err)
	}
	return err
}

// expectNoUpstream fails the test if the server counts as a replica. It returns the error of the query.
func (w *world) expectNoUpstream(ctx context.Context) error {
	upstream, err := w.source.Upstream(ctx)
	if err == nil && upstream.Active() {
		w.Error("the server counts as a replica, but it has never replicated")
	}
	return err
}
