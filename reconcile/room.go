package reconcile

import (
	"context"
	"time"

	"golang.org/x/time/rate"

	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/cache/doubt"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// roomKnownFor is how long a reading of a target's memory is used.
const roomKnownFor = 250 * time.Millisecond

// roomCheck tells the comparer of one mapping whether keys may be added to its target.
type roomCheck struct {
	log     leader.Log
	mapping string
	target  Target

	asked time.Time
	full  bool
}

// noRoom reports whether the target is nearly full. If so, it has logged that keys are left out. After a failure of the target or
// of the log it returns false, so that the key counts as missing.
func (c *roomCheck) noRoom(ctx context.Context) bool {
	if time.Since(c.asked) < roomKnownFor {
		return c.full
	}
	c.full = c.isFull(ctx) && c.logLeftOut(ctx)
	c.asked = time.Now()
	return c.full
}

func (c *roomCheck) isFull(ctx context.Context) bool {
	identity, err := c.target.Identity(ctx)
	bytes, limited := identity.Room()
	return err == nil && limited && bytes == 0
}

func (c *roomCheck) logLeftOut(ctx context.Context) bool {
	command := doubt.KeysLeftOut(c.log, c.mapping)
	if command == nil {
		return true
	}
	_, err := proposeOnce(ctx, c.log, command)
	return err == nil
}

// setPace applies the rate of the reconciliation. The cluster gives its own reconciliations a rate only to protect the target's
// memory, so that one limits only the keys that are added, and the search for wrong keys goes on at full speed.
func (p *reconciliation) setPace() {
	if p.needed() {
		p.adding = newLimiter(p.logged.RateMax)
	} else {
		p.pace = newLimiter(p.logged.RateMax)
	}
}

// paceAdding waits until the missing keys among some results may be added.
func (p *reconciliation) paceAdding(ctx context.Context, results []compare.Result) error {
	if p.adding == nil {
		return nil
	}

	missing := 0
	for i := range results {
		if results[i].Verdict == mapping.Missing {
			missing++
		}
	}
	if err := p.spendFrom(ctx, p.adding, missing); err != nil {
		return err
	}

	// Each rate was chosen as if it had the free memory almost to itself, so many small tables at once could overfill the target.
	stored, _ := p.limits.adding.LoadOrStore(p.declared.Target, rate.NewLimiter(p.adding.Limit(), chunkRowsMin))
	all := stored.(*rate.Limiter)
	all.SetLimit(p.adding.Limit() * rate.Limit(p.config.ReconciliationsMax))
	return p.spendFrom(ctx, all, missing)
}
