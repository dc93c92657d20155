package keyscan

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	pollEvery = 250 * time.Millisecond // the readers are asked for at least this often

	// TrailRest is the shortest time from the beginning of one pass of the trail to that of the next.
	TrailRest = 10 * time.Second

	offersMax  = 64              // batches of the trail that wait for the lead
	trailGrace = 2 * time.Second // for which the lead waits if the next of them is late
)

// Task scans the targets while its node leads. All fields are required.
type Task struct {
	Targets map[string]rediscache.Sweeper

	// Leading and Trailing return the present readers of a target's two cursors. Only the goroutine of that cursor calls them.
	Leading  func(ctx context.Context, target string) []Reader
	Trailing func(target string) []Reader

	// Ended is called at the end of Run, when no reader is used any more.
	Ended func()
}

// Name is the task's name in logs.
func (t *Task) Name() string { return "scan" }

// Run scans until ctx ends, and then returns nil.
func (t *Task) Run(ctx context.Context) error {
	defer t.Ended()

	var running sync.WaitGroup
	for name, target := range t.Targets {
		s := newScan(target)
		running.Go(func() {
			repeat(ctx, func() time.Duration { return s.moveLead(ctx, newAudience(t.Leading(ctx, name))) })
		})
		running.Go(func() { repeat(ctx, func() time.Duration { return s.moveTrail(ctx, newAudience(t.Trailing(name))) }) })
	}
	<-ctx.Done()
	running.Wait()
	return nil
}

// repeat calls move until ctx ends. move returns the time until it has more to do.
func repeat(ctx context.Context, move func() time.Duration) {
	for wait := pollEvery; pause.For(ctx, min(wait, pollEvery)) == nil && ctx.Err() == nil; {
		wait = move()
	}
}

// scan has the two cursors of one target.
type scan struct {
	target  rediscache.Sweeper
	offers  chan offer               // from the trail to the lead
	leading atomic.Pointer[audience] // the lead's last readers; the trail asks for their keys too

	// These belong to the goroutine of the trail.
	trail   cursor
	wasHeld bool // the trail has had to wait in its present pass

	// These belong to the goroutine of the lead.
	lead   cursor
	latest offer
}

func newScan(target rediscache.Sweeper) *scan {
	s := &scan{target: target, offers: make(chan offer, offersMax)}
	s.leading.Store(newAudience(nil))
	return s
}

// offer is a stretch that the trail has scanned.
type offer struct {
	stretch
	perSecond uint64
	nextBy    time.Time // the next offer should have come by then; zero if the trail does not keep its pace
}

// moveTrail takes a step for the readers that the scan waits for, if one is due.
func (s *scan) moveTrail(ctx context.Context, trailing *audience) time.Duration {
	if len(trailing.prefixes) == 0 {
		s.trail = cursor{}
		return pollEvery
	}

	leading := s.leading.Load()
	perSecond := max(trailing.perSecond, min(leading.perSecond, Routine))
	if wait := s.trail.untilDue(perSecond); wait > 0 {
		return wait
	}

	isInPass := s.trail.at.cursor != 0
	s.wasHeld = isInPass && (s.wasHeld || trailing.perSecond == 0)
	isResting := !isInPass && time.Since(s.trail.pass.Began) < TrailRest
	if trailing.perSecond == 0 || isResting {
		return pollEvery
	}

	prefix := rediscache.CommonPrefix(slices.Concat(trailing.prefixes, leading.prefixes))
	s.trail.step(ctx, s.target, prefix, perSecond, func(scanned stretch) {
		trailing.give(ctx, scanned.Batch)
		if scanned.Err == nil {
			s.offer(scanned, perSecond)
		}
	})
	return s.trail.untilDue(perSecond)
}

// offer passes a stretch to the lead. If the lead is too busy to take it, it will scan those keys itself.
func (s *scan) offer(scanned stretch, perSecond uint64) {
	o := offer{stretch: scanned, perSecond: perSecond}
	willRest := scanned.IsLast && time.Since(scanned.Began) < TrailRest
	if !s.wasHeld && !willRest {
		o.nextBy = time.Now().Add(timeFor(s.trail.examined, perSecond) + trailGrace)
	}

	select {
	case s.offers <- o:
	default:
	}
}

// moveLead gives the other readers what the trail has scanned, or else takes a step for them if one is due.
func (s *scan) moveLead(ctx context.Context, leading *audience) time.Duration {
	s.leading.Store(leading)
	for range len(s.offers) {
		s.consider(ctx, leading, <-s.offers)
	}
	if len(leading.prefixes) == 0 {
		s.lead = cursor{}
		return pollEvery
	}

	// The trail will bring the next keys, unless the lead is at another place in a pass of its own.
	mayFollow := s.lead.at == s.latest.to || s.lead.at.cursor == 0
	if mayFollow && s.latest.isEnoughFor(leading) {
		return pollEvery
	}
	if wait := s.lead.untilDue(leading.perSecond); wait > 0 {
		return wait
	}

	s.lead.step(ctx, s.target, leading.prefixes[0], leading.perSecond, func(scanned stretch) { leading.give(ctx, scanned.Batch) })
	return s.lead.untilDue(leading.perSecond)
}

// consider takes an offer if it continues the lead's pass. Between two passes, the lead also joins a trail that is fast enough.
func (s *scan) consider(ctx context.Context, leading *audience, o offer) {
	hasAllKeys := len(leading.prefixes) > 0 && strings.HasPrefix(leading.prefixes[0], o.prefix)
	isBetweenPasses := s.lead.at.cursor == 0
	continues := o.from == s.lead.at || (isBetweenPasses && o.from.cursor == 0)
	joins := isBetweenPasses && o.isEnoughFor(leading)

	s.latest = o
	if hasAllKeys && (continues || joins) {
		leading.give(ctx, s.lead.skip(o.stretch))
	}
}

// isEnoughFor reports whether the trail goes on as fast as some readers want.
func (o offer) isEnoughFor(readers *audience) bool {
	return time.Now().Before(o.nextBy) && readers.perSecond <= max(o.perSecond, Routine)
}
