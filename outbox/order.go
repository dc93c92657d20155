package outbox

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// tokensAskedFor is how long a mapping's events leave guards after an application has got a token for one.
const tokensAskedFor = time.Hour

// KeepGuards makes the events of a mapping write guards for the next hour. Call it when an application receives the token
// of such an event, because FetchAfter of the SDK compares that token with the one in the guard.
func (t *Task) KeepGuards(mapping string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.tallyLocked(mapping).guardsUntil = time.Now().Add(tokensAskedFor)
}

func (t *Task) keepsGuards(mapping string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Now().Before(t.tallyLocked(mapping).guardsUntil)
}

// ordering holds what Redis needs to refuse the outdated writes of a batch. It is read from the state before the batch begins.
type ordering struct {
	lastToken  uint64             // the rows are read later, so they are at least as new as each event up to it
	sole       bool               // see rediscache.Guarded
	onlyEpochs bool               // no batch of a former rule runs
	readers    rediscache.Readers // who may depend on guards if the order does not
	prefixes   []string           // of the keys that they read

	strayBefore time.Time // see rediscache.Batch.EnterTimedEpoch
}

// orderingOf returns the ordering for a new batch of a lane.
func (r *run) orderingOf(s *fsm.State, l *lane) ordering {
	o := ordering{lastToken: s.Token(), onlyEpochs: true, strayBefore: r.strayBefore}
	for running := range r.running {
		// A batch of a former rule may have the same keys under other names of rows.
		m, _ := s.Mapping(running.rule.name)
		o.onlyEpochs = o.onlyEpochs && m.Revision == running.rule.revision
	}

	o.sole = o.onlyEpochs && l.rule.mapping.LeaderWritesAlone()
	o.prefixes = l.rule.mapping.Prefixes()
	switch own, _ := s.Mapping(l.rule.name); {
	case own.Adopted:
		o.readers = rediscache.OwnReaders
	case l.rule.mapping.Spec().ReadersFill():
		o.readers = rediscache.SDKReaders
	}
	return o
}

// begin begins a round on the target, in an epoch if it has those.
func (d *delivery) begin(ctx context.Context, items []*item) (Batch, error) {
	ctx, cancel := context.WithTimeout(ctx, d.run.cfg.CallTimeout)
	defer cancel()

	keys := make([]string, 0, len(items)*d.rule.mapping.KeyCount())
	for _, it := range items {
		keys = append(keys, it.keys...)
	}

	d.targetAsked = true
	batch, err := d.rule.target.Begin(ctx, keys, d.ordering.lastToken)
	if err != nil {
		return nil, err
	}

	d.isTimed = batch.HasTimedEpochs()
	if d.isTimed {
		batch.EnterTimedEpoch(d.ordering.strayBefore)
	}
	d.inEpoch = batch.InEpoch()
	valid := d.hasValues() && batch.Backdate(d.readAt)
	d.valuesTooOld = d.valuesTooOld || (d.inEpoch && d.hasValues() && !valid)
	d.takeValues(valid)
	return batch, nil
}

// byEpoch reports whether the epoch orders the writes of the present round, so that they need no tokens of their own.
func (d *delivery) byEpoch() bool { return d.ordering.sole && d.mayOmitGuards() }

// mayOmitGuards reports whether the present round may rely on its epoch. An event cannot rely on a timed one. If its write went astray
// with the cluster's last token, the guard of its retry could not refuse it.
func (d *delivery) mayOmitGuards() bool {
	isEventInTimedEpoch := d.offer == nil && d.isTimed
	return d.inEpoch && !isEventInTimedEpoch
}

// guarded returns a write of an item with what orders it.
func (d *delivery) guarded(it *item, write mapping.Write) rediscache.Guarded {
	if d.byEpoch() {
		return rediscache.Guarded{Token: d.ordering.lastToken, Write: write, Sole: true}
	}

	guarded := rediscache.Guarded{Token: it.event.Token, Write: write}
	guarded.Sole = d.offer != nil // an offered removal has no token of its own, so an equal token must not supersede it

	onlyRemoves := !d.rule.mapping.NeedsRow() // removals may arrive in any order
	orderedByEpoch := d.ordering.onlyEpochs && d.mayOmitGuards()
	if onlyRemoves || orderedByEpoch {
		guarded.Readers = d.ordering.readers
		guarded.Prefixes = d.ordering.prefixes
	}
	return guarded
}
