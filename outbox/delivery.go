package outbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// roundsMax is how often a batch starts again because rows were invalidated meanwhile.
const roundsMax = 5

// fenceWait is a pause until the millisecond of an invalidation has passed, because a begin within it would be refused.
const fenceWait = time.Millisecond

// delivery processes one batch, from begin to the log, and fills its report. It belongs to one goroutine.
type delivery struct {
	run *run
	*report

	epochOver bool // the last round was refused for that

	values []value // of the events, as an offer knows them, or nil; only the first round may use them
}

// item is one event of the batch.
type item struct {
	event    *fsm.Event
	tuple    []string     // of the mapping's key columns
	keys     []string     // that the tuple renders to, without those that are spared
	row      *mapping.Row // as it was read for the present round; nil if it is not read yet, or does not exist
	origin   origin       // of that row
	repeated bool         // it delivers a change again: see fsm.Repeat
	noRoom   bool         // Redis has no memory for one of its keys
	foreign  string       // one of its keys that was not removed, because it has another type
	absent   bool         // a search of all shards has not found its row
	unnamed  bool         // its key names no row of the present revision, so a reconciliation takes its place
	state    itemState
	fault    *fault // set in the states itemFailed and itemDead
}

// origin says where the row of an item comes from.
type origin uint8

const (
	originNone   origin = iota // it has none yet, or needs none
	originSelect               // the delivery has read it
	originCaller               // the caller of an offer has read it
	originImage                // the binary log
)

type itemState uint8

const (
	itemOpen       itemState = iota // not delivered yet; at the end this means that nothing is logged and the event is delivered again at once
	itemApplied                     // settles
	itemSuperseded                  // settles
	itemRenewed                     // its token is older than the rule: the event gets a new one
	itemFailed                      // will be retried later
	itemDead                        // becomes a dead letter after its keys are safe
	itemSought                      // its row has to be looked for in all shards; at the end this means the same as itemOpen
)

// deliver delivers the batch and logs the outcome. If ctx ends meanwhile, it logs nothing, and the next leader finds
// the events unchanged.
func (d *delivery) deliver(ctx context.Context) {
	began := time.Now()
	d.prepare()
	d.spare(ctx)
	d.attempt(ctx)
	searched := d.searchShards(ctx)
	d.clearPrefixes(ctx)
	d.makeSafe(ctx)
	d.took = time.Since(began) - searched // a smaller batch would not make that search shorter
	if ctx.Err() != nil {
		d.abandon()
		return
	}
	d.log(ctx, d.run)
}

// prepare excludes events that must not be delivered.
func (d *delivery) prepare() {
	d.items = make([]item, len(d.events))
	for i := range d.events {
		d.items[i].event = &d.events[i]
	}
	d.markRepeats()
	for i := range d.items {
		it := &d.items[i]
		tuple, err := mapping.DecodeKey(it.event.PK)
		if err != nil && !d.rule.mapping.NeedsRow() {
			tuple, err = mapping.DecodeTranslatedKey(it.event.PK)
		}
		if err == nil {
			tuple = d.rule.mapping.Widened(tuple)
			err = d.rule.mapping.CheckTuple(tuple)
		}
		if err == nil {
			it.tuple = tuple
			it.keys = d.keysOf(tuple)
		}
		switch {
		case err != nil && d.rule.mapping.NamesNoKey(tuple):
			it.state = itemSuperseded
		case err != nil && d.isOfFormerRevision(it):
			it.state = itemSuperseded
			it.unnamed = true
		case err != nil:
			it.bury(rowFault(ClassKeyInvalid, err))
		case it.event.Token < d.rule.revision:
			it.state = itemRenewed
		}
	}
}

// isOfFormerRevision reports whether a former revision of the mapping explains the invalid key of an event. A dead letter with such
// a key could never be replayed.
func (d *delivery) isOfFormerRevision(it *item) bool {
	if it.event.PK == fsm.UnknownRow || it.repeated || it.event.Token < d.rule.revision {
		return true
	}
	mayBeReplayed := it.event.Reconciliation == 0 // the event of a repair must not cause the next repair
	return mayBeReplayed && !d.rule.mapping.NeedsRow()
}

func (it *item) bury(f *fault) { it.state, it.fault = itemDead, f }
func (it *item) fail(f *fault) { it.state, it.fault = itemFailed, f }

// attempt runs rounds until no row needs another one.
func (d *delivery) attempt(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, d.run.cfg.AttemptTimeout)
	defer cancel()
	for range roundsMax {
		open := d.open()
		if len(open) == 0 {
			return
		}
		again, ok := d.round(ctx, open)
		if !ok || !again {
			return
		}
		if pause.For(ctx, fenceWait) != nil {
			return
		}
	}
	if d.epochOver {
		d.blameTarget(ctx, d.open(), rediscache.ErrEpochsEnd)
	}
	for _, it := range d.open() {
		it.fail(&faultFenced)
	}
}

func (d *delivery) open() []*item {
	open := make([]*item, 0, len(d.items))
	for i := range d.items {
		if d.items[i].state == itemOpen {
			open = append(open, &d.items[i])
		}
	}
	return open
}

// round executes begin, read, render and apply. again reports whether some rows were invalidated after the begin. ok is
// false if the batch has ended.
func (d *delivery) round(ctx context.Context, open []*item) (again, ok bool) {
	batch, err := d.begin(ctx, open)
	if err != nil {
		return false, d.blameTarget(ctx, open, fmt.Errorf("%w: %w", errNothingSent, err))
	}
	defer batch.Close()
	if d.offer != nil && !d.offer.removes && !d.byEpoch() {
		return false, false // without an event, nothing else would order its write
	}
	ok = d.read(ctx, open)
	if !ok { // events that need no row go on, because their next batch may have the same neighbours
		open = slices.DeleteFunc(slices.Clone(open), d.needsRow)
	}
	open = slices.DeleteFunc(open, func(it *item) bool { return it.state != itemOpen }) // their shards have not answered
	rendered, writes := d.render(open)
	if len(writes) == 0 {
		return false, ok
	}
	if err := d.keepReadersForms(ctx, rendered, writes); err != nil {
		return false, d.blameTarget(ctx, rendered, fmt.Errorf("%w: %w", errNothingSent, err))
	}
	if !d.mayWrite(ctx) {
		return false, false
	}
	callCtx, cancel := context.WithTimeout(ctx, d.run.cfg.CallTimeout)
	defer cancel()
	d.applied = true
	outcomes, err := batch.Apply(callCtx, writes)
	again, d.epochOver = d.take(rendered, outcomes), slices.Contains(outcomes, rediscache.OutcomeEpochOver)
	if err != nil {
		return false, d.blameTarget(ctx, rendered, err)
	}
	return again, ok
}

// needsRow reports whether the delivery depends on the row's values. Other events only remove keys.
func (d *delivery) needsRow(it *item) bool { return !it.event.Drop && d.rule.readsRows() }

// hasValues reports whether the offer knows a row of the batch.
func (d *delivery) hasValues() bool {
	return slices.ContainsFunc(d.values, func(v value) bool { return v != value{} })
}

// takeValues copies the offer's values into the open items. If valid is false, it clears their rows, so that they are read.
func (d *delivery) takeValues(valid bool) {
	for i := range d.items {
		it := &d.items[i]
		if it.state != itemOpen {
			continue
		}
		it.row, it.origin = nil, originNone
		if valid {
			d.takeValue(it, d.values[i])
		}
	}
	d.values = nil
}

func (d *delivery) takeValue(it *item, v value) {
	if v.row != nil {
		it.row, it.origin = v.row, originCaller
	}
	if v.image == nil {
		return
	}
	if row, fits := d.rule.mapping.RowOf(it.tuple, v.image); fits {
		it.row, it.origin = row, originImage
	}
}

// read gives a row to the items that need one and have none.
func (d *delivery) read(ctx context.Context, open []*item) (ok bool) {
	var readers []*item
	var tuples [][]string
	for _, it := range open {
		if d.needsRow(it) && !it.absent && it.row == nil && it.origin != originImage {
			readers = append(readers, it)
			tuples = append(tuples, it.tuple)
		}
	}
	if len(readers) == 0 {
		return true
	}
	callCtx, cancel := context.WithTimeout(ctx, d.run.cfg.CallTimeout)
	defer cancel()
	d.sourceAsked = true
	readRows := d.rule.source.ReadRows
	if tables, isSharded := d.rule.source.(*shard.Tables); isSharded {
		readRows = tables.ReadQuickly
	}
	rows, err := readRows(callCtx, d.rule.mapping, tuples)
	for _, it := range readers {
		it.row, it.origin = rows[it.event.PK], originSelect
	}
	unknown, isPartial := errors.AsType[*shard.UnknownError](err)
	switch {
	case err == nil:
		return true
	case isPartial:
		holdBack(readers, unknown)
		return true
	case errors.Is(err, mysql.ErrBatchTooLarge):
		d.tooMuch(readers, rowFault(ClassTooLarge, errors.New("the row is larger than the limit for one read")))
		return false
	}
	return d.blameSource(ctx, readers, err)
}

// tooMuch halves the next batch. The rows are delivered again at once, without a failure. But a row that was alone in
// its batch is itself the cause.
func (d *delivery) tooMuch(open []*item, alone *fault) {
	d.halve = true
	if len(d.items) > 1 {
		return
	}
	for _, it := range open {
		if alone.permanent {
			it.bury(alone)
		} else {
			it.fail(alone)
		}
	}
}

// render returns the items that can be written and, in the same order, their writes: one for each key of an item, next
// to each other.
func (d *delivery) render(open []*item) ([]*item, []rediscache.Guarded) {
	keys := d.rule.mapping.KeyCount()
	rendered := make([]*item, 0, len(open))
	guarded := make([]rediscache.Guarded, 0, len(open)*keys)
	writes := make([]mapping.Write, 0, keys)
	for _, it := range open {
		var err error
		if !d.needsRow(it) {
			writes = d.removals(writes[:0], it)
		} else if writes, err = d.rule.mapping.AppendWrites(writes[:0], it.tuple, it.row, it.event.Token); err != nil {
			it.bury(renderFault(err))
			continue
		}
		rendered = append(rendered, it)
		for _, write := range writes {
			guarded = append(guarded, d.guarded(it, write))
		}
	}
	return rendered, guarded
}

// removals returns the writes of an event that only invalidates keys. One with Drop removes whole keys, even in an encoding that
// would keep other programs' fields.
func (d *delivery) removals(writes []mapping.Write, it *item) []mapping.Write {
	for _, key := range it.keys {
		write := d.rule.mapping.InvalidationWhileWaiting(key) // a cache that has values to write gets here only if it waits
		if it.event.Drop {
			write = mapping.Write{Key: key, Guard: write.Guard, Op: mapping.OpDel, Only: d.rule.mapping.Removes()}
		}
		writes = append(writes, write)
	}
	return writes
}

// take stores the outcomes. If not all keys of an item were written, the item stays open, and all its keys are written
// again. Those that were written before have its token, and return superseded.
func (d *delivery) take(rendered []*item, outcomes []rediscache.Outcome) (again bool) {
	var late []*item
	for _, it := range rendered {
		own := outcomes[:len(it.keys)]
		outcomes = outcomes[len(own):]
		if len(own) == d.rule.mapping.KeyCount() { // a removal may have other keys, and accepts any type
			excuseFormerKeys(own[len(own)-d.rule.formerKeys:])
		}
		if at := slices.Index(own, rediscache.OutcomeOtherType); at >= 0 {
			it.foreign = it.keys[at]
		}
		switch worst(own) {
		case rediscache.OutcomeApplied, rediscache.OutcomeOtherType:
			it.state = itemApplied
		case rediscache.OutcomeNoRoom: // an absent key is not wrong, and must not hold up those that are
			it.state = itemApplied
			it.noRoom = true
		case rediscache.OutcomeSuperseded:
			it.state = itemSuperseded
		case rediscache.OutcomeWrongType:
			it.bury(&faultWrongType)
		case rediscache.OutcomeShared:
			it.fail(&faultShared)
		case rediscache.OutcomeForeignGuard:
			it.fail(&faultForeignGuard)
		case rediscache.OutcomeTooLate:
			late = append(late, it)
		case rediscache.OutcomeBeganBeforeInvalidate, rediscache.OutcomeEpochOver:
			again = true
		}
	}
	if len(late) > 0 {
		d.tooMuch(late, &faultTooLate)
		return false
	}
	return again
}

// excuseFormerKeys counts a former key as written if somebody else has taken it over, so that it cannot make its row fail.
func excuseFormerKeys(outcomes []rediscache.Outcome) {
	for i, outcome := range outcomes {
		switch outcome {
		case rediscache.OutcomeWrongType, rediscache.OutcomeOtherType, rediscache.OutcomeForeignGuard:
			outcomes[i] = rediscache.OutcomeApplied
		}
	}
}

// outcomeRanks orders the outcomes of one item's keys, the most important first: writes that can never succeed, unknown
// outcomes, and outcomes that need another round. An item is superseded only if all its keys are.
var outcomeRanks = map[rediscache.Outcome]int{
	rediscache.OutcomeWrongType: 9, rediscache.OutcomeShared: 8, rediscache.OutcomeForeignGuard: 7, rediscache.OutcomeUnknown: 6, rediscache.OutcomeUnconfirmed: 5,
	rediscache.OutcomeTooLate: 4, rediscache.OutcomeBeganBeforeInvalidate: 3, rediscache.OutcomeEpochOver: 3, rediscache.OutcomeNoRoom: 2,
	rediscache.OutcomeApplied: 1, rediscache.OutcomeOtherType: 1, rediscache.OutcomeSuperseded: 0,
}

func worst(outcomes []rediscache.Outcome) rediscache.Outcome {
	out := outcomes[0]
	for _, o := range outcomes[1:] {
		if outcomeRanks[o] > outcomeRanks[out] {
			out = o
		}
	}
	return out
}

// blameTarget and blameSource record the failure of a circuit and postpone the rows. They return false, because the batch
// is over. If the run itself has ended, no failure is recorded.
func (d *delivery) blameTarget(ctx context.Context, open []*item, err error) bool {
	if !runEnded(ctx) {
		d.targetFault = d.postpone(open, targetFault(err))
	}
	return false
}

func (d *delivery) blameSource(ctx context.Context, open []*item, err error) bool {
	switch {
	case runEnded(ctx):
	case errors.Is(err, mysql.ErrTableChanged): // the source itself works
		if !d.run.parts.Tables(ctx, d.rule.name) {
			d.postpone(open, sourceFault(err))
		} // otherwise the rows are delivered again at once with the new record
	default:
		d.sourceFault = d.postpone(open, sourceFault(err))
	}
	return false
}

// runEnded reports whether the run has ended, and not only the time of an attempt, which would be a failure of the
// circuit.
func runEnded(ctx context.Context) bool { return errors.Is(ctx.Err(), context.Canceled) }

// postpone sets the fault on the items, and returns the fault for the circuit. If the fault may be caused by a row and
// there is only one row, it counts for the row. Otherwise this row would open the breaker again and again.
func (d *delivery) postpone(open []*item, f *fault) *fault {
	d.halve = d.halve || f.suspect
	if f.suspect && len(d.items) == 1 {
		f.blame = blameRow
	}
	for _, it := range open {
		if it.state == itemOpen {
			it.fail(f)
		}
	}
	return f
}

// makeSafe removes and guards the keys of rows that will wait for a person, except keys of a type that the mapping
// does not write: those belong to other programs. If that fails, the events stay pending.
func (d *delivery) makeSafe(ctx context.Context) {
	doomed, pairs := d.doomed()
	if len(pairs) == 0 {
		return
	}
	err := d.invalidate(ctx, doomed, pairs)
	if err == nil || runEnded(ctx) {
		return
	}
	d.targetFault = targetFault(err)
	for _, it := range doomed {
		it.fail(d.targetFault)
	}
}

// doomed returns the rows without remaining attempts, those that can only fail again, and those of a shard that does not fit
// its mapping. If a key is not valid for the table, it is not in Redis and need not be made safe.
func (d *delivery) doomed() (doomed []*item, pairs []rediscache.KeyPair) {
	for i := range d.items {
		it := &d.items[i]
		if it.state == itemFailed && it.fault.blame == blameRow && it.event.Attempts+1 >= d.run.cfg.AttemptsMax {
			it.state = itemDead
		}
		isDead := it.state == itemDead && it.fault.class != ClassKeyInvalid
		isInMisfit := it.state == itemFailed && errors.Is(it.fault.cause, shard.ErrMisfit)
		if !isDead && !isInMisfit {
			continue
		}
		doomed = append(doomed, it)
		for _, key := range it.keys {
			write := d.rule.mapping.Invalidation(key)
			if isInMisfit {
				write = d.rule.mapping.InvalidationWhileWaiting(key)
			}
			pairs = append(pairs, rediscache.KeyPair{Key: key, Guard: write.Guard, Only: d.rule.mapping.Removes(), Fields: write.Fields,
				Whole: write.Op == mapping.OpDelUnshared})
		}
	}
	return doomed, pairs
}

func (d *delivery) invalidate(ctx context.Context, doomed []*item, pairs []rediscache.KeyPair) error {
	batch, err := d.begin(ctx, doomed)
	if err != nil {
		return err
	}
	defer batch.Close()
	ctx, cancel := context.WithTimeout(ctx, d.run.cfg.CallTimeout)
	defer cancel()
	return batch.Invalidate(ctx, pairs)
}
