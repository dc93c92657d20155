package outbox

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	// offerWait is the longest time for which the caller of DeliverNow waits.
	offerWait = 250 * time.Millisecond
	// repeatWait is the same for RemoveAgain, which holds up no change.
	repeatWait = 2 * time.Second
	// batchPrompt is how fast the last batch of a mapping must have been for DeliverNow to try it, because the rows of all
	// other mappings wait meanwhile.
	batchPrompt = 100 * time.Millisecond
	// keyPrompt is added to that for each key in a Redis Cluster, where it needs a call of its own. Otherwise the full batches of a
	// bulk change would never be fast enough, and all of it would go through the log.
	keyPrompt = 300 * time.Microsecond
)

// offer is one call of DeliverNow. Once it is sent, it belongs to the deciding goroutine.
type offer struct {
	reconciliation uint64 // see fsm.Event
	removes        bool   // its rows are of adopted caches, and the caller sees to their repeats
	again          bool   // it is such a repeat

	readAt  time.Time // the values of its portions are at least as new as the table was then
	until   time.Time
	waiting []portion // not in a batch yet
	running int       // batches
	result  offerResult
	answer  chan offerResult
}

type offerResult struct {
	rest     []fsm.RowRef // that need events
	outdated bool         // a value was not used, because something newer may have been written
}

// value holds a row that the caller of an offer has read, or its image. If both are nil, the delivery reads the row.
type value struct {
	row   *mapping.Row
	image *mapping.Image
}

// portion has different rows of one mapping.
type portion struct {
	mapping string
	rows    []fsm.RowRef

	readBy *mapping.Mapping // nil if the rows have not been read
	values []value          // in the order of rows; nil if there are none
}

// cut removes the first n rows, and returns them.
func (p *portion) cut(n int) portion {
	first := *p
	first.rows = p.rows[:n]
	p.rows = p.rows[n:]
	if p.values != nil {
		first.values = p.values[:n]
		p.values = p.values[n:]
	}
	return first
}

// DeliverNow delivers rows without events, which saves two entries in the log and their work on all nodes. It returns the
// rows that it has not delivered, for which the caller must log events. That is all of them unless their mapping needs no
// guards and its deliveries are fast. It returns within a quarter of a second. reconciliation is the one
// that asks, or 0.
//
// The changes of the rows must be visible. The caller must be able to find them again until it has logged its own progress,
// and must log that soon: it tells the next leader that keys were written. Do not call DeliverNow within Log.View.
func (t *Task) DeliverNow(ctx context.Context, rows []fsm.RowRef, reconciliation uint64) (rest []fsm.RowRef) {
	return t.submit(ctx, &offer{reconciliation: reconciliation, waiting: portionsOf(rows, nil)}, rows).rest
}

// DeliverRead is [Task.DeliverNow] for rows of one mapping that the caller has read from the primary. It writes those values
// instead of reading the rows again, unless something may have written a newer one meanwhile.
func (t *Task) DeliverRead(ctx context.Context, read mapping.Read, rows []fsm.RowRef, reconciliation uint64) (rest []fsm.RowRef) {
	if len(rows) == 0 {
		return nil
	}

	all := portion{mapping: rows[0].Mapping, rows: rows, readBy: read.By, values: make([]value, len(rows))}
	for i, row := range read.Rows {
		all.values[i].row = row
	}
	return t.submit(ctx, &offer{reconciliation: reconciliation, readAt: read.Began, waiting: []portion{all}}, rows).rest
}

// DeliverImages is [Task.DeliverNow] for rows of which the binary log may have images: one or nil for each row. It writes the last
// image of a row instead of reading it, unless a read may have written something newer. outdated reports whether that has happened.
//
// Each last image must be at least as new as its row was at asOf, and as each image of that row in an earlier call.
func (t *Task) DeliverImages(ctx context.Context, rows []fsm.RowRef, images []*mapping.Image, asOf time.Time) (rest []fsm.RowRef, outdated bool) {
	result := t.submit(ctx, &offer{readAt: asOf, waiting: portionsOf(rows, images)}, rows)
	return result.rest, result.outdated
}

// RemoveNow is [Task.DeliverNow] for the rows of mappings that only remove keys. The caller must log the delivered rows with its
// progress, so that they get their repeats: see [fsm.RepeatBatch].
func (t *Task) RemoveNow(ctx context.Context, rows []fsm.RowRef) (rest []fsm.RowRef) {
	return t.submit(ctx, &offer{removes: true, waiting: portionsOf(rows, nil)}, rows).rest
}

// RemoveAgain is [Task.RemoveNow] for a repeat. It leaves keys alone whose values are provably right, and may take two seconds.
func (t *Task) RemoveAgain(ctx context.Context, rows []fsm.RowRef) (rest []fsm.RowRef) {
	return t.submit(ctx, &offer{removes: true, again: true, waiting: portionsOf(rows, nil)}, rows).rest
}

// submit hands an offer to the deciding goroutine, and returns its answer, or else all of its rows.
func (t *Task) submit(ctx context.Context, o *offer, rows []fsm.RowRef) offerResult {
	t.mu.Lock()
	r := t.current
	t.mu.Unlock()
	if r == nil {
		return offerResult{rest: rows}
	}

	o.until = time.Now().Add(offerWait)
	if o.again {
		o.until = time.Now().Add(repeatWait)
	}
	o.answer = make(chan offerResult, 1)
	ctx, cancel := context.WithDeadline(ctx, o.until)
	defer cancel()

	select {
	case r.offers <- o:
	case <-ctx.Done():
		return offerResult{rest: rows}
	}

	select {
	case result := <-o.answer:
		return result
	case <-ctx.Done():
		return offerResult{rest: rows}
	}
}

// portionsOf groups rows by their mappings, and names each row once. If there are images, a row gets the last of its own.
func portionsOf(rows []fsm.RowRef, images []*mapping.Image) (portions []portion) {
	placeOfRow, placeOfMapping := make(map[fsm.RowRef]int, len(rows)), map[string]int{}
	for i, row := range rows {
		at, known := placeOfMapping[row.Mapping]
		if !known {
			at, placeOfMapping[row.Mapping] = len(portions), len(portions)
			portions = append(portions, portion{mapping: row.Mapping})
		}
		p := &portions[at]

		place, repeated := placeOfRow[row]
		if !repeated {
			place, placeOfRow[row] = len(p.rows), len(p.rows)
			p.rows = append(p.rows, row)
		}

		switch {
		case images == nil:
		case repeated:
			p.values[place].image = images[i]
		default:
			p.values = append(p.values, value{image: images[i]})
		}
	}
	return portions
}

// serveOffers starts batches for offered rows, and answers the offers that are done.
func (r *run) serveOffers(ctx context.Context, deliveries *errgroup.Group) {
	r.offered = slices.DeleteFunc(r.offered, func(o *offer) bool {
		if time.Now().After(o.until) {
			return true // its caller logs all rows
		}

		for due := r.nextBatchOf(o); due.lane != nil; due = r.nextBatchOf(o) {
			if r.start(ctx, deliveries, due) {
				o.running++
				continue
			}
			for i := range due.events {
				o.result.rest = append(o.result.rest, rowOf(&due.events[i]))
			}
		}

		done := o.running == 0 && len(o.waiting) == 0
		if done {
			o.answer <- o.result
		}
		return done
	})
}

// nextBatchOf returns the next batch of an offer, without a lane if none can start now. It moves rows that need events to the rest.
func (r *run) nextBatchOf(o *offer) (due dueRows) {
	waitsForItsTurn := o.again && o.running > 0 // a repeat leaves the other batches to new changes
	if len(o.waiting) == 0 || waitsForItsTurn {
		return due
	}

	if o.again {
		r.openLane(o.waiting[0].mapping)
	}

	now, stalled := r.log.Now(), r.stalled() && !o.again
	r.log.View(func(s *fsm.State) {
		for i := range o.waiting {
			p := &o.waiting[i]
			l, order := r.promptLane(s, o, p.mapping)
			if l == nil || stalled {
				o.result.rest, p.rows = append(o.result.rest, p.rows...), nil
			}

			for len(p.rows) > 0 && r.free > 0 && due.lane == nil {
				capacity, _ := l.room()
				next := p.cut(min(max(capacity, 1), len(p.rows)))
				if next.readBy != nil && next.readBy != l.rule.mapping {
					next.values = nil
				}
				events, values := r.eventsFor(s, o, next, now)
				if len(events) > 0 {
					due = dueRows{lane: l, events: events, ordering: order, offer: o, values: values, readAt: o.readAt}
				}
			}
		}
	})

	o.waiting = slices.DeleteFunc(o.waiting, func(p portion) bool { return len(p.rows) == 0 })
	return due
}

// openLane gives a mapping a lane for its present record. Otherwise only a pending event does that.
func (r *run) openLane(name string) {
	var record fsm.Mapping
	r.log.View(func(s *fsm.State) { record, _ = s.Mapping(name) })
	if record.Name != "" && !r.lanes[name].follows(record) {
		r.follow(record)
	}
}

// stalled reports whether a batch has been running for so long that an offer might wait for it in vain.
func (r *run) stalled() bool {
	for _, began := range r.running {
		if time.Since(began) > offerWait {
			return true
		}
	}
	return false
}

// promptLane returns the lane of a mapping if its rows can be delivered without events, and otherwise nil.
func (r *run) promptLane(s *fsm.State, o *offer, name string) (*lane, ordering) {
	l := r.lanes[name]
	m, exists := s.Mapping(name)
	if !exists || !l.follows(m) || l.rule == nil || l.rule.waits || s.Paused(m) || l.down() != "" || r.parts.Holds(m) {
		return nil, ordering{}
	}

	order := r.orderingOf(s, l)
	needsNoEvents := order.sole
	if o.removes {
		needsNoEvents = l.rule.mapping.OnlyRemoves()
	}
	if needsNoEvents && (l.prompt || o.again) {
		return l, order
	}
	return nil, ordering{}
}

// eventsFor returns stand-ins for the events of a portion. A row that is being delivered, or has an event or a
// dead letter, goes to the rest: only a logged event takes the place of those. If the portion has values, it also returns one for
// each event, which is empty if Redis may have something newer.
func (r *run) eventsFor(s *fsm.State, o *offer, p portion, now uint64) (events []fsm.Event, values []value) {
	events = make([]fsm.Event, 0, len(p.rows))
	values = make([]value, 0, len(p.values))
	anyLogged := s.Pending(p.mapping)+s.Dead(p.mapping) > 0

	for i, row := range p.rows {
		hasEvent := anyLogged && isLogged(s, row)
		if hasEvent || r.ledger.claimed(row) {
			o.result.rest = append(o.result.rest, row)
			continue
		}

		events = append(events, fsm.Event{Mapping: row.Mapping, PK: row.PK, Token: s.Token(), EnqueuedAt: now, Reconciliation: o.reconciliation})
		switch {
		case p.values == nil:
		case r.isOutdated(row, p.values[i], o.readAt):
			o.result.outdated = true
			values = append(values, value{})
		default:
			values = append(values, p.values[i])
		}
	}
	return events, values
}

// isOutdated reports whether this run may have written something newer than a value. Images come in order, so only reads can overtake them.
func (r *run) isOutdated(row fsm.RowRef, v value, readAt time.Time) bool {
	if v.image != nil {
		return !r.ledger.readBefore(row, readAt)
	}
	return v.row != nil && !r.ledger.settledBefore(row, readAt)
}

func isLogged(s *fsm.State, row fsm.RowRef) bool {
	_, pending := s.Event(row)
	_, dead := s.DeadLetter(row)
	return pending || dead
}

// deliverOffered is deliver for rows without events. It logs nothing. A row that fails stays open, and fails again as an event.
func (d *delivery) deliverOffered(ctx context.Context) {
	began := time.Now()
	d.prepare()
	d.spare(ctx)
	d.attempt(ctx)
	d.took = time.Since(began)
	if ctx.Err() != nil {
		d.abandon()
	}

	for i := range d.items {
		it := &d.items[i]
		settled := it.state == itemApplied || it.state == itemSuperseded
		if !settled || it.noRoom || it.unnamed || it.foreign != "" { // only an entry in the log can say that a key was left out
			it.state = itemOpen
		}
	}

	d.conclude(d.run)
	d.run.log.View(func(s *fsm.State) { d.revision = s.Revision() + 1 }) // the caller's progress will be logged after it
}

// concluded takes the result of one of the offer's batches.
func (o *offer) concluded(done *report) {
	o.running--
	o.result.outdated = o.result.outdated || done.valuesTooOld
	for i := range done.items {
		if it := &done.items[i]; it.state == itemOpen {
			o.result.rest = append(o.result.rest, rowOf(it.event))
		}
	}
}
