package relay_test

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/outbox/relay"
)

func TestRelay_MissingTableIsAFailureOnlyIfAMappingNeedsIt(t *testing.T) {
	t.Parallel()
	w := bareWorld(t)
	var needed atomic.Bool
	parts := partsOf(w.log, w.mapper, map[string]relay.Source{sourceName: w.source}, slog.New(slog.DiscardHandler))
	parts.Unused = func(string) bool { return !needed.Load() }
	task, err := relay.New(w.cfg, parts)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { _ = task.Run(ctx) })
	harness.Until(t, "a reading", func() bool { return task.Status()[0].Detail != "" })
	if status := task.Status()[0]; status.State != relay.StateRunning {
		t.Errorf("without a mapping that needs the table: %+v", status)
	}
	needed.Store(true)
	harness.Until(t, "the relay fails", func() bool { return task.Status()[0].State == relay.StateFailing })
}
