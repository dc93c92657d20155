package adopt

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/keyscan"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// watch has the Scout's checks of one revision of a mapping.
type watch struct {
	*Scout
	target   rediscache.Target
	revision uint64
	inactive string // see fsm.Mapping; the templates are numbered without those

	shown findings // Scout.mu guards it

	// These belong to the goroutine that scans the target.
	isInherited bool // the cache existed when this node began to lead

	record    fsm.Mapping
	rule      *mapping.Mapping // nil unless readers fill the cache
	sighting  sighting
	spellings spellings
	expiries  expiryScan
	cases     caseScan
}

// findings has the results of a watch for the status.
type findings struct {
	templates  templateReport
	shardDoubt string // why keys may have a spelling of their shard that no change removes

	spelling      spot.Spelling
	spellingIndex uint64 // the version of the mapping's record for which it counts
}

// follow takes over the present record. A new version of it may keep or compare other keys, so those checks begin anew.
func (w *watch) follow(m fsm.Mapping) {
	if m.Index != w.record.Index {
		w.rule, w.expiries, w.cases = nil, expiryScan{}, caseScan{}
		if rule, err := w.Mappings.Compile(m.Name, m.Revision, m.Spec, m.Columns); err == nil && rule.Spec().ReadersFill() {
			w.rule = rule
		}
	}
	if m.SharesKeys && !w.record.SharesKeys { // the person's answer may have ended the doubt about a template
		w.sighting.round = round{}
	}
	w.record = m
}

// readers returns the checks that want keys now.
func (w *watch) readers(ctx context.Context) []keyscan.Reader {
	if w.rule == nil {
		w.sighting.round, w.spellings.round = round{}, round{} // they would miss keys
		return nil
	}

	readers := slices.Concat(w.searchTemplates(ctx), w.readShardNames(ctx))
	isAdopted := !w.rule.NeedsRow() && len(w.rule.Spec().Templates()) > 0
	if !isAdopted || w.record.Changed != "" || w.record.IsBeingRemoved() {
		w.expiries, w.cases = expiryScan{}, caseScan{}
		return readers
	}
	return slices.Concat(readers, w.readExpiries(), w.checkCases(ctx))
}

// show changes what the status sees.
func (w *watch) show(change func(*findings)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(&w.shown)
}

// round is the time in which a check takes keys. It lasts until the check has had every key, or ends it earlier.
type round struct {
	due   time.Time // of the next one
	began time.Time // zero between two rounds
}

func (r *round) isOn() bool { return !r.began.IsZero() }

// beginIfDue reports whether it has begun a round.
func (r *round) beginIfDue() bool {
	if r.isOn() || time.Now().Before(r.due) {
		return false
	}
	r.began = time.Now()
	return true
}

// end ends a round. The next one is due some time after the beginning of this one, so that a slow scan does not delay it further.
func (r *round) end(every time.Duration) { *r = round{due: r.began.Add(every)} }

// during returns a reader for as long as a round is on. isComplete means that the round has had every key.
func (w *watch) during(r *round, perSecond uint64, take func(ctx context.Context, batch keyscan.Batch, isComplete bool)) []keyscan.Reader {
	if !r.isOn() {
		return nil
	}
	return []keyscan.Reader{{Prefixes: w.rule.Prefixes(), PerSecond: perSecond, Take: func(ctx context.Context, batch keyscan.Batch) {
		if r.isOn() { // an earlier batch of the same step may have ended it
			take(ctx, batch, batch.Completes(r.began))
		}
	}}}
}

// rateFor returns the rate of a round. Only one for which the status of a cache waits is hurried.
func rateFor(isAwaited bool) uint64 {
	if isAwaited {
		return keyscan.Hurried
	}
	return keyscan.Routine
}

// costOf returns how long a hurried pass takes. The rests between two rounds grow with it.
func costOf(pass keyscan.Pass) time.Duration {
	return time.Duration(pass.Size) * time.Second / keyscan.Hurried
}
