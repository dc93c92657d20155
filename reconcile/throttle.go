package reconcile

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/time/rate"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// throttledWindow is the reason of a scheduled reconciliation that pauses outside its window.
const throttledWindow = "outside_window"

// brake decides when a reconciliation pauses because of load. Replication lag does not count: reads do not cause it,
// and a scan that waits for it holds back the server's purge. It belongs to the goroutine that reads in advance.
type brake struct {
	looked time.Time
	reason string
}

// admit returns when the reconciliation may continue. It checks the load at most once per ThrottleEvery.
func (p *reconciliation) admit(ctx context.Context) error {
	defer p.progress.stalled[laneScan].Store(false)
	last, stuck := 0, 0 // the backlog, and for how many looks it has not shrunk
	for {
		if time.Since(p.brake.looked) >= p.config.ThrottleEvery {
			record, _ := p.mappingRecord() // the next step notices if the mapping has changed
			reason := p.gauge.overload(ctx, record, p.source, p.target)
			if reason != "" && p.brake.reason == "" {
				p.logger.Info("reconciliation paused by load", "throttled", reason)
			}
			p.brake = brake{looked: time.Now(), reason: reason}
			p.progress.throttle(reason)
		}
		if p.brake.reason == "" {
			return nil
		}
		backlog := backlogOf(p.log, p.logged.Mapping)
		if stuck++; backlog < last || backlog <= p.config.BacklogMax {
			stuck = 0
		}
		last = backlog
		p.progress.stalled[laneScan].Store(stuck >= stalledAfter)
		if err := pause.For(ctx, p.config.ThrottleEvery); err != nil {
			return err
		}
	}
}

// backlogOf returns the pending events between a mapping's source and target. Those that wait for another
// server, or for a changed table, are no load on these two.
func backlogOf(log leader.Log, mapping string) (n int) {
	log.View(func(s *fsm.State) {
		own, _ := s.Mapping(mapping)
		s.Mappings("", func(m fsm.Mapping) bool {
			if m.Source == own.Source && m.Target == own.Target && m.Changed == "" {
				n += s.Pending(m.Name)
			}
			return true
		})
	})
	return n
}

// spend waits until the given numbers of rows and keys are within the reconciliation's own rate, and within the rate
// for all reconciliations of the leader.
func (p *reconciliation) spend(ctx context.Context, rows, keys int) error {
	defer p.progress.throttle(p.brake.reason)
	if err := p.spendFrom(ctx, p.pace, rows); err != nil {
		return err
	}
	return p.spendFrom(ctx, p.shared, keys)
}

func (p *reconciliation) spendFrom(ctx context.Context, limiter *rate.Limiter, n int) error {
	for limiter != nil && n > 0 {
		part := min(n, limiter.Burst())
		if limiter.Tokens() < float64(part) {
			p.progress.throttle("rate " + strconv.FormatFloat(float64(limiter.Limit()), 'f', -1, 64) + "/s")
		}
		err := limiter.WaitN(ctx, part)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			return fmt.Errorf("wait for the rate: %w", err)
		}
		n -= part
	}
	return nil
}

// newLimiter returns a limiter, or nil for no limit. Unused capacity is available for a tenth of a second.
func newLimiter(perSecond uint64) *rate.Limiter {
	if perSecond == 0 {
		return nil
	}
	return rate.NewLimiter(rate.Limit(perSecond), max(1, int(min(perSecond, perSecondMax))/10))
}

// perSecondMax is the highest rate of a limiter. Nothing here is that fast.
const perSecondMax = 1 << 30
