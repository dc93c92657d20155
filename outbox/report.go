package outbox

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/cache/doubt"
	"github.com/quiescehq/quiesce/internal/cache/observe"
)

// shardRetryMax is half of the longest pause between two attempts with a row whose shard cannot be read.
const shardRetryMax = 10 * time.Second

// sharedHashRetry is long, because each attempt is logged, and a waiting cache may have many such rows. They are due as soon as its wait ends.
const sharedHashRetry = 20 * time.Minute

// report has the results of a batch. The deciding goroutine passes it to the delivering one and gets it back.
type report struct {
	lane           *lane // belongs to the deciding goroutine
	source, target ticket

	rule     *rule
	events   []fsm.Event
	offer    *offer // nil if the events are in the state; belongs to the deciding goroutine
	ordering ordering
	inEpoch  bool // its last round was
	isTimed  bool // its target is a Redis Cluster, which has timed epochs
	applied  bool // it has sent writes
	items    []item
	took     time.Duration
	halve    bool // the lane should use smaller batches

	readAt       time.Time // see offer
	valuesTooOld bool      // those of its offer were not used

	clearedAtMs uint64 // the keys with the mapping's prefixes were removed after this cluster time

	// Whether each circuit was used. If so, and it has no fault, it works.
	sourceAsked, targetAsked bool
	sourceFault, targetFault *fault

	final      bool   // the results were proposed, or need no entry
	proposeErr error  // set if the outcome of the entry is unknown
	revision   uint64 // of the state after the entry, or unknownRevision
}

// abandon clears the results of the circuits, because the run ended during a call.
func (r *report) abandon() {
	r.sourceAsked, r.targetAsked = false, false
	r.sourceFault, r.targetFault = nil, nil
}

// log logs the outcome of the whole batch in one entry.
func (r *report) log(ctx context.Context, run *run) {
	ops := r.ops(run)
	if len(ops) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, run.cfg.ProposeTimeout)
	defer cancel()
	r.conclude(run)
	results, err := run.log.Propose(ctx, ops...)
	if err != nil {
		r.proposeErr, r.revision = err, unknownRevision
		return
	}
	for _, result := range results {
		r.revision = max(r.revision, result.Index)
	}
}

// conclude makes the results final. It must come before any entry that relies on them: see [Task.Writes].
func (r *report) conclude(run *run) {
	r.final = true
	if slices.ContainsFunc(r.items, func(it item) bool { return it.hasWritten() }) {
		run.task.countWrite(r.rule.mapping.Spec().Target)
	}
}

// hasWritten reports whether the keys of a row have got what its event has asked for.
func (it *item) hasWritten() bool {
	return it.state == itemApplied || it.state == itemSuperseded || it.state == itemDead
}

func (r *report) ops(run *run) []fsm.Op {
	settle := fsm.SettleEvents{Repeat: r.rule.mapping.Spec().RepeatAfter() > 0}
	var settleForGood fsm.SettleEvents // events without keys, which need no repeat
	var bury fsm.BuryEvents
	var fail fsm.FailEvents
	awaitPrefix := fsm.FailEvents{DeliveredBefore: r.clearedAtMs}
	var renew fsm.EnqueueEvents
	renewDrop := fsm.EnqueueEvents{Drop: true} // if such an event has become an ordinary one meanwhile, this keeps it
	for i := range r.items {
		it := &r.items[i]
		switch it.state {
		case itemApplied, itemSuperseded:
			done := &settle
			if it.tuple == nil {
				done = &settleForGood
			}
			done.Events = append(done.Events, r.settlement(it))
		case itemRenewed:
			again := &renew
			if it.event.Drop {
				again = &renewDrop
			}
			again.Events = append(again.Events, rowOf(it.event))
		case itemDead:
			// If the event becomes a dead letter, this failure has no effect. If there is no room for another dead
			// letter, it delays the next attempt.
			bury.Events = append(bury.Events, r.failure(it, 0))
			bury.Shares = bury.Shares || it.event.By != 0
			fail.Events = append(fail.Events, r.failure(it, run.delayMs(it)))
		case itemFailed:
			later := &fail
			if it.fault == &faultPrefixPending {
				later = &awaitPrefix
			}
			later.Events = append(later.Events, r.failure(it, run.delayMs(it)))
		}
	}
	renew.LongKeys, renew.VeryLongKeys = fsm.HasLongKeys(renew.Events), fsm.HasVeryLongKeys(renew.Events)
	renewDrop.LongKeys, renewDrop.VeryLongKeys = fsm.HasLongKeys(renewDrop.Events), fsm.HasVeryLongKeys(renewDrop.Events)
	var ops []fsm.Op
	add := func(rows int, command fsm.Command) {
		if rows > 0 {
			ops = append(ops, fsm.Op{Command: command})
		}
	}
	if r.needsReconciliation(run) {
		ops = append(ops, fsm.Op{Command: observe.Harmed(r.rule.name, causeUnnamed.Does(fsm.OfDeletions))})
	}
	if settle.Repeat && r.leavesRepeatsToOthers(run) {
		settle.Repeat = false
		add(len(settle.Events), observe.RepairNeeded(r.rule.name, fsm.CauseRepeatsFull.Cause()))
	}
	if settle.Repeat && r.rule.mapping.OnlyRemoves() {
		run.log.View(func(s *fsm.State) { settle.Packs = s.RepeatsAreMany() })
	}
	if r.rule.waits && r.rule.mapping.NeedsRow() {
		// The table may fit again by now, and its reconciliation may have passed these rows before their keys were invalidated.
		add(len(settle.Events), observe.RefillNeeded(r.rule.name, r.rule.mapping.Spec(), causeWaited))
	}
	add(len(settle.Events), settle)
	add(len(settleForGood.Events), settleForGood)
	add(len(bury.Events), bury)
	add(len(fail.Events), fail)
	add(len(awaitPrefix.Events), awaitPrefix)
	add(len(renew.Events), renew)
	add(len(renewDrop.Events), renewDrop)
	if slices.ContainsFunc(r.items, func(it item) bool { return it.noRoom }) {
		if command := doubt.KeysLeftOut(run.log, r.rule.name); command != nil {
			ops = append(ops, fsm.Op{Command: command})
		}
	}
	if at := slices.IndexFunc(r.items, func(it item) bool { return it.foreign != "" }); at >= 0 {
		if command := doubt.KeyOfOtherType(run.log, r.rule.name, r.items[at].foreign); command != nil {
			ops = append(ops, fsm.Op{Command: command})
		}
	}
	return ops
}

const (
	causeUnnamed fsm.Cause = "a change was reported with the former key columns of the cache"
	causeWaited  fsm.Cause = "keys were invalidated while their table did not fit the cache"
)

// leavesRepeatsToOthers reports whether a repair should take the place of the batch's repeats. The last room for them is for adopted
// caches, because their repair also invalidates the correct values that it cannot compare.
func (r *report) leavesRepeatsToOthers(run *run) (isNearlyFull bool) {
	if r.rule.mapping.NeedsRow() {
		run.log.View(func(s *fsm.State) { isNearlyFull = s.RepeatsAreNearlyFull() })
	}
	return isNearlyFull
}

// needsReconciliation reports whether the batch has an event without a valid key, which no fill of its revision covers.
func (r *report) needsReconciliation(run *run) bool {
	for i := range r.items {
		it := &r.items[i]
		if !it.unnamed {
			continue
		}
		var need fsm.Need
		run.log.View(func(s *fsm.State) { need, _ = s.NeedOf(r.rule.name) })
		isFilled := it.event.Token < r.rule.revision && need.Fill != 0 && r.rule.mapping.NeedsRow()
		if !isFilled {
			return true
		}
	}
	return false
}

func (r *report) settlement(it *item) fsm.Settlement {
	return fsm.Settlement{Row: rowOf(it.event), Revision: r.rule.revision, Token: it.event.Token}
}

func (r *report) failure(it *item, delayMs uint64) fsm.Failure {
	return fsm.Failure{Event: r.settlement(it), Class: it.fault.class, Detail: it.fault.detail, DelayMs: delayMs, Attempt: it.fault.blame == blameRow}
}

// delayMs returns the delay before the next attempt, which spreads the rows over their backoff. If a circuit has
// failed, its breaker decides when it is used again, so its rows are only delayed until the next probe. With a normal
// backoff, a long outage would be followed by another long wait.
func (r *run) delayMs(it *item) uint64 {
	switch {
	case it.fault == &faultShared:
		return uint64(sharedHashRetry.Milliseconds()) + r.task.jitter.upTo(sharedHashRetry)
	case it.fault.ofShard: // no breaker limits its attempts, so they become rarer the longer it has waited
		waited := time.Duration(r.log.Now()-it.event.EnqueuedAt) * time.Millisecond
		delay := min(max(waited/8, r.cfg.BreakerOpen/2), shardRetryMax)
		return uint64(delay.Milliseconds()) + r.task.jitter.upTo(delay)
	case it.fault.class == ClassTableChanged, it.fault == &faultPrefixPending:
	case it.fault.blame == blameRow:
		return r.task.jitter.upTo(r.cfg.backoffCeiling(it.event.Attempts))
	case it.fault.blame == blameNobody:
		return r.task.jitter.upTo(r.cfg.BackoffBase)
	}
	return r.task.jitter.upTo(r.cfg.BreakerOpen)
}

// settleTickets reports the results of the circuits to their breakers.
func (r *report) settleTickets() {
	giveBack(r.source, r.sourceAsked, r.sourceFault)
	giveBack(r.target, r.targetAsked, r.targetFault)
}

// noteIncidents reports the same results with the servers' own errors, which the replicated state must not hold.
func (r *report) noteIncidents(board *incident.Board) {
	note := func(t ticket, activity incident.Activity, f *fault) {
		var err error
		if f != nil {
			err = f.cause
		}
		server := t.circuit.name
		board.Note(incident.Attempt{Kind: fsm.ServerKind(server.kind), Server: server.name, Activity: activity, Cache: r.rule.name}, err)
	}

	if r.sourceAsked && r.source.circuit != nil {
		note(r.source, incident.ReadingRows, r.sourceFault)
	}
	if r.targetAsked && r.target.circuit != nil {
		note(r.target, incident.WritingKeys, r.targetFault)
	}
}

func giveBack(t ticket, asked bool, f *fault) {
	switch {
	case !asked:
		t.skip()
	case f == nil:
		t.succeed()
	case f.blame == blameRow:
		t.skip()
	default:
		t.fail(f)
	}
}

// touched returns the rows whose keys were written and whose events may no longer be in the state.
func (r *report) touched() []settlement {
	if !r.final {
		return nil
	}
	rows := make([]settlement, 0, len(r.items))
	for i := range r.items {
		it := &r.items[i]
		if !it.hasWritten() {
			continue
		}
		s := settlement{row: rowOf(it.event), rule: r.rule.revision, imaged: it.origin == originImage}
		if it.origin == originImage || it.origin == originCaller {
			s.begun = r.readAt
		}
		rows = append(rows, s)
	}
	return rows
}

// prompt reports whether the batch suggests that the next one of its mapping can do without events.
func (r *report) prompt() bool {
	limit := batchPrompt
	if r.isTimed {
		limit = min(limit+time.Duration(len(r.events)*r.rule.mapping.KeyCount())*keyPrompt, offerWait)
	}

	isOrdered := r.inEpoch || r.rule.mapping.OnlyRemoves()
	return isOrdered && r.sourceFault == nil && r.targetFault == nil && r.took < limit
}

// rowBytes returns the size of the values in the rows of the batch.
func (r *report) rowBytes() (bytes int) {
	for i := range r.items {
		if row := r.items[i].row; row != nil {
			bytes += row.Bytes()
		}
	}
	return bytes
}
