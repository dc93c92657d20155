package health

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// The callers of Task.Barrier are served in batches. A batch sets one barrier for each cache of the callers that have arrived
// since the batch before, and hurries each reader of those caches once. So the pace of the batches, and not the number of
// callers or caches, determines what MySQL is asked. Batches overlap, so that a slow cache holds up only its own callers.

const (
	// The time between two batches grows with the number of callers that share them.
	batchIntervalMin       = time.Millisecond
	batchIntervalPerCaller = 250 * time.Microsecond
	batchIntervalMax       = 5 * time.Millisecond

	// lookEvery is how often open barriers are moved without a sign of progress, which only readers and deliveries give.
	lookEvery = 10 * time.Millisecond
)

// caller is one call of [Task.Barrier]. Task.mu guards its fields.
type caller struct {
	caches   []string
	barriers []*quickBarrier // in the order of caches; nil before its batch
	done     chan struct{}
	left     bool // it has stopped waiting
	dropped  bool // the task has ended first
}

// barrierBatcher has the state of the goroutine that serves the callers.
type barrierBatcher struct {
	*Task
	callers  []*caller // whose batch has begun
	nextAt   time.Time // no batch begins earlier
	movedAt  time.Time
	nudgedAt time.Time
}

// Barrier waits until some caches have all changes that were committed before the call, or until ctx ends. It does not wait for
// those that cannot become current soon. served is false if the task did not run all that time. The caller must confirm
// afterwards that this node still leads.
func (t *Task) Barrier(ctx context.Context, caches []string) (result api.BarrierResult, served bool) {
	c := &caller{caches: caches, done: make(chan struct{})}
	if !t.admit(c) {
		return result, false
	}

	select {
	case <-c.done:
	case <-ctx.Done():
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	c.left = true
	return c.result(), !c.dropped
}

// admit adds a caller to the next batch. It returns false if the task does not run.
func (t *Task) admit(c *caller) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.caches == nil {
		return false
	}

	t.arrived = append(t.arrived, c)
	if len(t.arrived) == 1 {
		leader.Wake(t.wakeBatcher)
	}
	return true
}

func (c *caller) result() api.BarrierResult {
	result := api.BarrierResult{Current: true}
	for i, name := range c.caches {
		found := notLookedAt
		if c.barriers != nil {
			found = c.barriers[i].waitsOn
		}

		switch {
		case found == nil:
		case result.Current:
			result = api.BarrierResult{Cache: name, Reason: found.reason, Why: found.why, Incident: found.incident, Behind: &[]string{name}}
		default:
			*result.Behind = append(*result.Behind, name)
		}
	}
	return result
}

// serve moves the barriers of the callers whenever something has happened, until ctx ends.
func (r *barrierBatcher) serve(ctx context.Context) {
	var progress <-chan struct{}
	var alarm <-chan time.Time
	for {
		progressed := false
		select {
		case <-r.wakeBatcher:
		case <-progress:
			progressed = true
		case <-alarm:
		case <-ctx.Done():
			return
		}

		var took time.Duration
		r.locked(func(v view) {
			began := time.Now()
			if len(r.arrived) > 0 && !began.Before(r.nextAt) {
				r.begin(v)
			}
			if progressed || began.Sub(r.movedAt) >= lookEvery {
				r.moveAll(v)
			}
			progress, alarm = r.nextWakeups()
			took = time.Since(began)
		})

		if took > lookEvery { // no entry of the log is applied during a step, so long ones must leave room for that
			_ = pause.For(ctx, took) // the select looks at ctx
		}
	}
}

// nextWakeups returns what causes the next step, besides a new caller.
func (r *barrierBatcher) nextWakeups() (progress <-chan struct{}, alarm <-chan time.Time) {
	switch {
	case len(r.arrived) > 0:
		return r.Progress, time.After(time.Until(r.nextAt))
	case len(r.callers) > 0:
		return r.Progress, time.After(lookEvery - time.Since(r.movedAt))
	}
	return nil, nil
}

// moveAll moves all open barriers, and releases the callers that have none left.
func (r *barrierBatcher) moveAll(v view) {
	r.movedAt = time.Now()
	r.callers = slices.DeleteFunc(r.callers, func(c *caller) bool { return c.left })

	mayNudge := time.Since(r.nudgedAt) >= lookEvery
	for name, open := range r.openBarriers() {
		r.move(v, name, open, mayNudge)
	}

	r.callers = slices.DeleteFunc(r.callers, func(c *caller) bool {
		if slices.ContainsFunc(c.barriers, func(b *quickBarrier) bool { return !b.ended }) {
			return false
		}
		close(c.done)
		return true
	})
}

// begin begins the batch of the callers that have arrived.
func (r *barrierBatcher) begin(v view) {
	type reader struct{ source, way string }
	// The moment follows the arrival of all these callers. With the moment of an earlier batch, a barrier could miss their commits.
	moment := time.Now()
	shared := make(map[string]*quickBarrier, len(r.arrived[0].caches))
	hurried := map[reader]bool{}

	set := func(name string) *quickBarrier {
		m, _ := v.Mapping(name)
		way := r.Tables.Way(m).Name
		if way == api.WayTrigger { // triggers write to the outbox table
			way = api.WayOutbox
		}
		for _, source := range m.AllSources() {
			if !hurried[reader{source, way}] {
				hurried[reader{source, way}] = true
				r.Relays.Hurry(source, way)
				if way == api.WayOutbox {
					r.Tables.LookForDDL(source, moment)
				}
			}
		}
		return r.newQuickBarrier(m, moment)
	}

	for _, c := range r.arrived {
		c.barriers = make([]*quickBarrier, len(c.caches))
		for i, name := range c.caches {
			if shared[name] == nil {
				shared[name] = set(name)
			}
			c.barriers[i] = shared[name]
		}
	}

	r.callers = append(r.callers, r.arrived...)
	r.arrived = nil
	gap := time.Duration(len(r.callers)) * batchIntervalPerCaller
	r.nextAt = moment.Add(min(max(gap, batchIntervalMin), batchIntervalMax))
}

// openBarriers returns the barriers for which somebody waits, by cache and oldest first.
func (r *barrierBatcher) openBarriers() map[string][]*quickBarrier {
	open := map[string][]*quickBarrier{}
	for _, c := range r.callers {
		for i, b := range c.barriers {
			if b.ended {
				continue
			}
			known := open[c.caches[i]]
			if len(known) == 0 || known[len(known)-1] != b { // the callers of a batch follow each other
				open[c.caches[i]] = append(known, b)
			}
		}
	}
	return open
}

// move moves the open barriers of a cache. One ends when it has passed, or cannot pass soon.
func (r *barrierBatcher) move(v view, name string, open []*quickBarrier, mayNudge bool) {
	m, exists := v.Mapping(name)
	if !exists {
		for _, b := range open {
			b.waitsOn = unknown(api.CacheWayBroken, "the cache has been removed", "")
			b.ended = true
		}
		return
	}

	f := r.basicFacts(v, m)
	var unread *finding // that holds back an earlier barrier, and so all later ones
	for _, b := range open {
		if unread != nil {
			b.waitsOn = unread
			continue
		}

		if b.revision != m.Revision { // it may have other sources now
			*b = *r.newQuickBarrier(m, b.moment)
		}
		r.advanceQuick(f, b)
		if b.ended && b.waitsOn != nil {
			b.waitsOn = r.withIncident(f, b.waitsOn)
		}
		if !b.ended && b.waitsOn.reason == api.CacheChangesUnread {
			unread = b.waitsOn
		}
		if !b.ended && mayNudge {
			r.nudgeFor(m, b.waitsOn)
		}
	}
}

// nudgeFor asks for the observation that a barrier lacks, if it lacks one.
func (r *barrierBatcher) nudgeFor(m fsm.Mapping, lacking *finding) {
	switch lacking.reason {
	case api.CacheTableUnchecked:
		r.Tables.Nudge()
	case api.CacheSourceSilent:
		for _, source := range m.AllSources() {
			r.Servers.Nudge(fsm.ServerSource, source)
		}
	default:
		return
	}
	r.nudgedAt = time.Now()
}

// dropCallers releases all callers when the task ends. Its own caller holds Task.mu.
func (r *barrierBatcher) dropCallers() {
	for _, c := range slices.Concat(r.callers, r.arrived) {
		c.dropped = true
		close(c.done)
	}
	r.arrived = nil
}
