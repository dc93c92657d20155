package alert

import (
	"context"
	"log/slog"
	"sync"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
)

// idle is a log whose last entry is two minutes old.
type idle struct{ *memory }

func (l idle) Now() uint64 { return l.memory.Now() + 120_000 }

func TestTask_LagGrowsWhileNothingIsLogged(t *testing.T) {
	t.Parallel()
	m, r := newMemory(t), newReceiver(t, "")
	m.Must(t, fsm.EnqueueEvents{Events: []fsm.RowRef{row(1)}})
	task, err := New(Default(Hook{URL: r.URL}), idle{m}, m, "n1", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { _ = task.Run(ctx) }) // it returns only nil
	if n := r.await(t, 1); n.Kind != Lag || n.LagMs < 120_000 {
		t.Errorf("got %+v, want an alert for a lag of at least 2 minutes", n)
	}
}
