package outbox

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
)

// never is a wait that no timer ends.
const never = time.Duration(-1)

// run is one term of the task. All fields but those noted belong to the goroutine of loop.
type run struct {
	task   *Task
	began  time.Time // after the ledger was made
	cfg    Config
	log    leader.Log
	parts  Parts
	logger *slog.Logger
	ledger *ledger // has its own lock

	timeline *timeline // has its own lock

	lanes    map[string]*lane
	last     string // mapping that was served last: the next one by name comes first
	free     int    // number of batches that may still be started
	finished chan *report
	hold     time.Time // no batch starts before this time, because the log did not answer
	refusals uint32    // successive entries that the log did not accept
	lookedAt time.Time // the events of the batches that start now were taken from the state after it

	running map[*report]time.Time // when each batch began
	offers  chan *offer           // any goroutine may send
	offered []*offer              // not answered yet

	strayBefore time.Time // every stray write had begun by then

	lacksProof atomic.Bool // the last proof of leadership has failed; any goroutine may use it

	mu       sync.Mutex // guards the map, for Stats
	circuits map[circuitName]*circuit
}

func newRun(t *Task) *run {
	var revision uint64
	t.parts.Log.View(func(s *fsm.State) { revision = s.Revision() })
	return &run{task: t, cfg: t.cfg, log: t.parts.Log, parts: t.parts, logger: t.parts.Logger, ledger: newLedger(t.cfg.RecentRowsMax, revision),
		began: time.Now(), timeline: newTimeline(t.cfg.RecentRowsMax), strayBefore: time.Now(),
		running: map[*report]time.Time{}, offers: make(chan *offer),
		lanes: map[string]*lane{}, free: t.cfg.BatchesMax, finished: make(chan *report, t.cfg.BatchesMax), circuits: map[circuitName]*circuit{}}
}

// loop decides what is delivered when. Deliveries run concurrently, and loop waits for them before it returns.
func (r *run) loop(ctx context.Context) error {
	events, stopEvents := r.log.Watch("events", "")
	defer stopEvents()
	mappings, stopMappings := r.log.Watch("mappings", "")
	defer stopMappings()
	pauses, stopPauses := r.log.Watch("pauses", "")
	defer stopPauses()
	deliveries, ctx := errgroup.WithContext(ctx)
	alarm := time.NewTimer(time.Hour)
	defer alarm.Stop()
	for ctx.Err() == nil {
		alarm.Stop()
		if wait := r.dispatch(ctx, deliveries); wait != never {
			alarm.Reset(wait)
		}
		select {
		case <-ctx.Done():
		case <-events:
		case <-mappings:
			r.forgetLanes()
		case <-pauses:
		case <-alarm.C:
		case o := <-r.offers:
			r.offered = append(r.offered, o)
		case done := <-r.finished:
			r.conclude(done)
		}
	}
	err := deliveries.Wait()
	close(r.finished)
	for done := range r.finished {
		r.conclude(done)
	}
	return err
}

// dispatch starts the batches that are due, and returns the time after which to check again if nothing else happens.
func (r *run) dispatch(ctx context.Context, deliveries *errgroup.Group) time.Duration {
	r.lookedAt = time.Now()
	r.serveOffers(ctx, deliveries)
	if r.free == 0 {
		return never // the end of a batch wakes the loop
	}
	if wait := time.Until(r.hold); wait > 0 {
		return wait
	}
	plan := r.plan()
	if len(plan.changed) > 0 {
		for _, record := range plan.changed {
			r.follow(record)
		}
		plan = r.plan()
	}
	for _, due := range plan.due {
		r.start(ctx, deliveries, due)
	}
	if len(plan.changed) > 0 {
		return 0 // it has changed again meanwhile
	}
	return plan.wait
}

// start delivers a batch in a new goroutine. It returns false if a breaker refuses it: then the end of the present probe
// wakes the loop.
func (r *run) start(ctx context.Context, deliveries *errgroup.Group, due dueRows) bool {
	source, target, ok := due.lane.admit()
	if !ok {
		return false
	}
	r.free--
	due.lane.inFlight++
	name := due.lane.rule.name
	if due.offer == nil { // offers come so often that they would always give the same mapping the next turn
		r.last = name
		due.ordering.sole = due.ordering.sole && !r.task.keepsGuards(name)
	}
	r.ledger.claim(due.events, r.lookedAt)
	r.task.claimed(name, len(due.events))
	r.parts.Begun(due.events)
	d := delivery{run: r, values: due.values}
	d.report = &report{lane: due.lane, source: source, target: target, rule: due.lane.rule, events: due.events, offer: due.offer, ordering: due.ordering,
		readAt: due.readAt}
	r.running[d.report] = time.Now()
	deliveries.Go(func() error {
		if d.offer != nil {
			d.deliverOffered(ctx)
		} else {
			d.deliver(ctx)
		}
		r.finished <- d.report // has room for every batch
		return nil
	})
	return true
}

// conclude processes the report of a batch: breakers, batch size, claims and statistics.
func (r *run) conclude(done *report) {
	r.free++
	delete(r.running, done)
	done.lane.inFlight--
	if done.offer == nil || !done.offer.again { // a repeat may also have compared values
		done.lane.prompt = done.prompt()
	}
	done.lane.adapt(len(done.events), done.took, done.halve)
	done.lane.fitBytes(len(done.events), done.rowBytes())
	done.settleTickets()
	done.noteIncidents(r.parts.Incidents)
	r.noteStrays(done)
	r.timeline.note(done)
	touched := done.touched()
	r.ledger.release(done.events, touched, done.revision)
	if r.hasUntrackedReads(done, len(touched)) {
		r.ledger.forgetReads()
	}
	r.task.concluded(done)
	r.logDead(done)
	if done.offer != nil {
		done.offer.concluded(done)
		return
	}
	leader.Wake(r.parts.Progress)
	if done.proposeErr == nil {
		r.refusals = 0
		return
	}
	// The events are still pending, or were settled after all. Delivering them again shows which.
	r.hold = time.Now().Add(r.cfg.backoffCeiling(r.refusals))
	r.refusals++
	r.logger.Warn("could not record the outcome of deliveries; they are repeated", "mapping", done.rule.name, "events", len(done.events), "error", done.proposeErr)
}

// hasUntrackedReads reports whether a batch may have written rows that the ledger does not know under the names of their next
// deliveries. That is so if not all were settled, or the batch was of a former rule.
func (r *run) hasUntrackedReads(done *report, settled int) bool {
	var present fsm.Mapping
	r.log.View(func(s *fsm.State) { present, _ = s.Mapping(done.rule.name) })
	return done.applied && done.rule.mapping.NeedsRow() && (settled < len(done.events) || present.Revision != done.rule.revision)
}

// logDead logs one row of a batch with dead letters. The others are in the state.
func (r *run) logDead(done *report) {
	for i := range done.items {
		if it := &done.items[i]; it.state == itemDead {
			r.logger.Warn("events became dead letters", "mapping", done.rule.name, "class", it.fault.class, "error", it.fault.cause)
			return
		}
	}
}

// circuit returns the circuit of a target or a source's table.
func (r *run) circuit(name circuitName) *circuit {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.circuits[name]
	if p == nil {
		p = newCircuit(r.cfg, name, r.logger)
		r.circuits[name] = p
	}
	return p
}

// forgetLanes deletes the lanes and breakers of deleted mappings, so that they do not accumulate.
func (r *run) forgetLanes() {
	r.log.View(func(s *fsm.State) {
		for name, l := range r.lanes {
			if _, ok := s.Mapping(name); !ok && l.inFlight == 0 {
				delete(r.lanes, name)
			}
		}
	})
	used := map[*circuit]bool{}
	for _, l := range r.lanes {
		used[l.source], used[l.target] = true, true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, p := range r.circuits {
		if !used[p] {
			delete(r.circuits, name)
		}
	}
}
