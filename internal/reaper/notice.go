package reaper

import (
	"context"
	"log/slog"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
)

// notices logs events that an operator should know: drains over budget, and instances that did not stop as they should.
// Events from before this leader's term were logged by the former one.
type notices struct {
	log    leader.Log
	logger *slog.Logger
	told   map[string]fsm.Record // by service, as of the last look
}

func newNotices(log leader.Log, logger *slog.Logger) *notices {
	n := &notices{log: log, logger: logger}
	n.told = n.records()
	return n
}

func (n *notices) run(ctx context.Context) error {
	changed, stop := n.log.Watch("records", "")
	defer stop()
	n.tell() // what came before the watch
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
			n.tell()
		}
	}
}

// records are bounded by the services that there may be.
func (n *notices) records() map[string]fsm.Record {
	all := map[string]fsm.Record{}
	n.log.View(func(s *fsm.State) {
		s.Records(func(r fsm.Record) bool {
			all[r.Service] = r
			return true
		})
	})
	return all
}

func (n *notices) tell() {
	now := n.records()
	for service, r := range now {
		was := n.told[service]
		if r.OverBudget > was.OverBudget {
			n.logger.Warn("over budget: an instance stopped without waiting for the disruption budget, or its pause was forced", "service", service, "over_budget", r.OverBudget-was.OverBudget)
		}
		if r.Forced > was.Forced {
			n.logger.Warn("a drain passed its deadline; the instance counts as stopped", "service", service, "instances", r.Forced-was.Forced)
		}
		if r.Crashes > was.Crashes {
			n.logger.Warn("an instance has crashed", "service", service, "instances", r.Crashes-was.Crashes, "last", r.LastCrash)
		}
		if r.Lost > was.Lost {
			n.logger.Warn("instance expired: no keepalive within its TTL", "service", service, "instances", r.Lost-was.Lost)
		}
	}
	n.told = now
}
