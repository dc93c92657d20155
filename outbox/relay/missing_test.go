package relay_test

import (
	"sync/atomic"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

// A cache with direct events does without the table, so a repair must end its gap for good.
func TestRelay_MissingTableGivesOneGapAndNotOneForEachLeader(t *testing.T) {
	t.Parallel()
	w := bareWorld(t)
	w.log.Must(t, observe.HadOutbox(mappingName))
	var gaps atomic.Int64
	w.log.Intercept(solo.Lossy(func(command fsm.Command) (apply, answer bool) {
		if observed, ok := command.(fsm.ObserveTable); ok && observed.Miss != "" {
			gaps.Add(1)
		}
		return true, true
	}))

	for range 2 {
		w.task = nil
		stop := w.start()
		harness.Until(t, "a reading has failed", func() bool { return w.status().Detail != "" })
		stop()
	}
	if got := gaps.Load(); got != 1 {
		t.Errorf("got %d gaps from two leaders, want 1", got)
	}
}
