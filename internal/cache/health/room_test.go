package health

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/spot"
)

func TestStatus_LackOfRoomHidesNoWrongOrLateKey(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		reason, next string
		happens      func(*story)
	}{
		{api.CacheTargetFull, "", func(*story) {}},
		{api.CacheTargetFull, "", func(s *story) { s.observe(func() { s.way.Name = api.WayDirect }) }},
		{api.CacheTargetFull, "", func(s *story) { s.observe(func() { s.way.Doubt = "no grant" }) }},
		{api.CacheKeysDiffer, "cache repair", func(s *story) { s.observe(func() { s.spots.Wrong = true }) }},
		{api.CacheKeysDiffer, "--owns-prefix", func(s *story) {
			s.observe(func() { s.spots = spot.Report{Wrong: true, Example: &spot.Example{Class: spot.ClassOrphan}} })
		}},
		{api.CacheKeysDiffer, "cache repair", func(s *story) { s.compare(fsm.ReconciliationDryRun, 2) }},
		{api.CacheAwaitsApproval, "reconciliation differences", func(s *story) {
			s.askForApproval(s.start(fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Orphans: true}))
		}},
		{api.CacheDeadLetters, "dead replay", func(s *story) { s.bury() }},
		{api.CacheSourceSilent, "source ls", func(s *story) { s.observe(func() { s.source.At = time.Now() }) }},
		{api.CachePaused, "outbox resume", func(s *story) {
			s.do(fsm.PauseOutbox{Scope: fsm.PauseTarget, Name: "cache"})
			s.change("1")
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &story{running: &running{world: newWorld(t)}}
			s.leaveKeysOut()
			s.pass(10 * time.Second)
			c.happens(s)
			s.pass(10 * time.Second)
			got := s.task.Status("orders")[0]
			if got.Reason != c.reason || !strings.Contains(got.Next, c.next) || !got.TargetFull {
				t.Errorf("want %s with %q, got %+v", c.reason, c.next, got)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			if got.CurrentAgeMs != nil || s.task.Wait(ctx, "orders", time.Now()) {
				t.Errorf("a cache that lacks keys counts as current: %+v", got)
			}
		})
	}
}
