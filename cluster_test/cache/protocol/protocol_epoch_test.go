package protocol

import (
	"maps"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// This file is the model of protocol_test.go for keys without guards. An application commits twice. Node 0 leads first, and
// node 1 takes over at any time; node 0 may go on for one more batch. One write stays without an answer and arrives at any
// later time. The key of the epoch may vanish once. A reader uses the released SDK, which knows only guards. A backfill
// on node 0 reads the row at any time, and later offers what it has read. It takes the place of the reader and of that last batch,
// because all three together have too many states.

// epochRules are the rules of that protocol. Each ablation changes one of them.
type epochRules struct {
	sole       bool    // values get no guard, and changes may be delivered without events
	released   [2]bool // the node is of release f84cec7, which knows no epochs
	invalidate bool    // the application removes the key with the SDK after each commit
	backfill   bool    // the leader may once write the row as it has read it before the batch began

	anyEpoch      bool // a write of an earlier epoch is accepted
	keepEpoch     bool // a write without an answer does not end the epoch
	blindToGuards bool // a write without a guard does not look whether the key has one
	sameTokenWins bool // a guard with the same token supersedes a write without an event
	positionFirst bool // the position is logged before its rows are delivered

	readOutlivesDelivery bool // what a backfill has read is written although the row was delivered since
	readOutlivesEpoch    bool // or although another epoch has begun
}

// write is a batch, or its packet on the way to Redis.
type write struct {
	step        uint8
	event       uint8 // its token; 0 without an event
	token       uint8
	upTo        uint8 // without an event: the last commit that it is for
	read        uint8
	sole        bool
	checked     bool // it names an epoch
	inEpoch     bool // that is still the present one
	invalidated bool // since its begin
	early       bool // read is from a backfill, in the epoch that the node has now
}

type epochNode struct {
	batch     write
	hasEpoch  bool
	passed    uint8 // the last commit that it has delivered or logged
	lastToken uint8 // as it knows it

	hasRead     uint8 // the value that its backfill has read, and may still write; 0: none
	readInEpoch bool  // the node has begun no epoch since
}

type epochWorld struct {
	row, cached uint8
	removing    bool // the application is between a commit and its invalidate

	guard         uint8
	guardInvalid  bool // the guard remembers an invalidate
	lease         bool
	reader        uint8 // step
	readerHasRead uint8

	tokens, pending, position uint8
	leader                    uint8
	nodes                     [2]epochNode
	late                      write

	unanswered, vanished, formerBegan, backfilled bool // each happens once
}

const epochCommits = 2

// exploreEpochs follows all possible steps until a final state is stale, and counts the final states.
func exploreEpochs(r epochRules) (states, ends, stale int) {
	seen, ends, stale := r.explore(r.essence)
	return len(seen), ends, stale
}

func (r epochRules) explore(reduce func(epochWorld) epochWorld) (seen map[epochWorld]bool, ends, stale int) {
	seen = map[epochWorld]bool{}
	for open := []epochWorld{{tokens: 1, nodes: [2]epochNode{{lastToken: 1}}}}; len(open) > 0 && stale == 0; {
		w := reduce(open[len(open)-1])
		if open = open[:len(open)-1]; seen[w] {
			continue
		}
		seen[w] = true
		due := r.dueSteps(w)
		if len(due) == 0 {
			ends++
			if w.cached != 0 && w.cached != w.row {
				stale++
			}
		}
		open = append(append(open, due...), r.mishaps(w)...)
	}
	return seen, ends, stale
}

// essence returns the state without what no later step depends on, so that states with the same future are explored once.
func (r epochRules) essence(w epochWorld) epochWorld {
	if w.leader == 1 { // nobody reads the position again, and the former leader settles nothing
		w.position = epochCommits
		former := &w.nodes[0]
		former.passed, former.batch.upTo, former.batch.event = 0, 0, 0
		if w.formerBegan {
			former.lastToken = 0
		}
	}
	w.late.event, w.late.upTo = 0, 0
	if r.refusesEpoch(w.late) {
		w.late = write{}
	}
	for i := range w.nodes {
		w.nodes[i].batch = r.batchEssence(w.nodes[i].batch)
	}
	return w
}

func (r epochRules) batchEssence(b write) write {
	if b.step == done {
		return write{step: done, event: b.event, upTo: b.upTo}
	}
	beginsAgain := b.step == second || r.refusesEpoch(b)
	if beginsAgain {
		b.inEpoch, b.invalidated = false, false
	}
	readsAgain := !b.early && (beginsAgain || b.step == third)
	if readsAgain {
		b.read = 0
	}
	return b
}

func (r epochRules) refusesEpoch(b write) bool { return b.checked && !b.inEpoch && !r.anyEpoch }

func TestEssence_LosesNoStateAndInventsNone(t *testing.T) {
	tier.Full(t)
	for _, r := range []epochRules{{sole: true}, {sole: true, backfill: true}, {invalidate: true}} {
		whole, _, _ := r.explore(func(w epochWorld) epochWorld { return w })
		want := map[epochWorld]bool{}
		for w := range whole {
			want[r.essence(w)] = true
		}
		if got, _, _ := r.explore(r.essence); !maps.Equal(got, want) {
			t.Errorf("%+v has %d states, want %d", r, len(got), len(want))
		}
	}
}

// dueSteps returns the states after each step that happens sooner or later.
func (r epochRules) dueSteps(w epochWorld) (next []epochWorld) {
	if w.removing {
		next = append(next, w.afterInvalidate())
	} else if w.row < epochCommits {
		committed := w
		committed.row, committed.removing = w.row+1, r.invalidate
		next = append(next, committed)
	}
	if w.late.step != idle {
		arrived, _ := r.script(w, w.late)
		arrived.late = write{}
		next = append(next, arrived)
	}
	for i := range uint8(len(w.nodes)) {
		if w.nodes[i].batch.step != idle {
			next = append(next, r.continueBatch(w, i))
		}
	}
	if !r.backfill {
		next = append(next, w.afterReader()...)
	}
	return append(next, r.lead(w)...)
}

// mishaps returns the states after each step that may never happen.
func (r epochRules) mishaps(w epochWorld) (next []epochWorld) {
	if w.leader == 0 {
		elected := w
		elected.leader, elected.nodes[1] = 1, epochNode{passed: w.position, lastToken: w.tokens}
		next = append(next, elected)
	}
	if former := w.nodes[0]; w.leader == 1 && !w.formerBegan && !r.backfill && former.batch.step == idle {
		unaware := w
		unaware.formerBegan, unaware.nodes[0].batch = true, r.newBatch(0, former.lastToken, former.lastToken)
		next = append(next, unaware)
	}
	if !w.vanished {
		vanished := w.withoutEpoch()
		vanished.vanished = true
		next = append(next, vanished)
	}
	for i, n := range w.nodes {
		if n.batch.step == fourth && !w.unanswered {
			silent := w
			silent.unanswered, silent.late, silent.nodes[i].batch = true, n.batch, write{}
			silent.nodes[i].hasEpoch = n.hasEpoch && r.keepEpoch
			next = append(next, silent)
		}
	}
	return append(next, r.afterBackfill(w)...)
}

// afterBackfill returns the state after the backfill has read the row, or has begun to write what it has read.
func (r epochRules) afterBackfill(w epochWorld) []epochWorld {
	n := &w.nodes[0]
	knowsEvent := w.pending != 0 && w.pending <= n.lastToken
	switch {
	case r.backfill && !w.backfilled && w.row != 0:
		w.backfilled = true
		n.hasRead = w.row
		n.readInEpoch = true
	case n.hasRead != 0 && n.batch.step == idle && !knowsEvent:
		n.batch = r.newBatch(0, 0, n.lastToken)
		n.batch.read = n.hasRead
		n.batch.early = n.readInEpoch || r.readOutlivesEpoch
		n.hasRead = 0
		n.readInEpoch = false
	default:
		return nil
	}
	return []epochWorld{w}
}

func (r epochRules) newBatch(node, event, lastToken uint8) write {
	b := write{step: second, event: event, token: event, checked: !r.released[node], sole: r.sole && !r.released[node]}
	if b.sole {
		b.token = lastToken
	}
	return b
}

// lead returns the states after the leader has logged changes or its position, or has started a batch.
func (r epochRules) lead(w epochWorld) (next []epochWorld) {
	n := w.nodes[w.leader]
	if n.passed < w.row {
		logged := w
		logged.tokens++
		logged.pending, logged.position = logged.tokens, w.row
		logged.nodes[w.leader].passed, logged.nodes[w.leader].lastToken = w.row, logged.tokens
		next = append(next, logged)
	}
	if w.position < n.passed {
		moved := w
		moved.position = n.passed
		next = append(next, moved)
	}
	batch := r.newBatch(w.leader, w.pending, n.lastToken)
	direct := w.pending == 0 && n.passed < w.row && batch.sole
	if n.batch.step != idle || w.pending == 0 && !direct {
		return next
	}
	if direct {
		batch.upTo = w.row
	}
	if direct && r.positionFirst {
		w.position = w.row
	}
	w.nodes[w.leader].batch = batch
	return append(next, w)
}

// continueBatch is a node's next step: begin, read, apply, or settle. Only the leader can settle.
func (r epochRules) continueBatch(w epochWorld, i uint8) epochWorld {
	b := w.nodes[i].batch
	switch b.step {
	case second:
		if b.checked && !w.nodes[i].hasEpoch {
			w = w.withoutEpoch()
			w.nodes[i].hasEpoch = true
			w.nodes[i].readInEpoch = false
			b.early = b.early && r.readOutlivesEpoch
		}
		b.inEpoch, b.step = true, third
		b.invalidated = b.early && w.guardInvalid
	case third:
		if !b.early {
			b.read = w.row
		}
		b.early, b.step = false, fourth
	case fourth:
		settled := false
		if w, settled = r.script(w, b); settled {
			b.step = done
		} else {
			b.step = second
		}
	case done:
		if i == w.leader && w.pending == b.event {
			w.pending = 0
		}
		w.nodes[i].passed = max(w.nodes[i].passed, b.upTo)
		if !r.readOutlivesDelivery {
			w.nodes[i].hasRead = 0
			w.nodes[i].readInEpoch = false
		}
		b = write{}
	}
	w.nodes[i].batch = b
	return w
}

// script applies a write. settled is false if it was refused.
func (r epochRules) script(w epochWorld, b write) (_ epochWorld, settled bool) {
	if r.refusesEpoch(b) {
		return w, false
	}
	hasGuard := w.guard != 0 || w.guardInvalid || w.lease
	if b.sole && (!hasGuard || r.blindToGuards) {
		w.cached = b.read
		return w, true
	}
	if b.invalidated {
		return w, false
	}
	sameCounts := b.sole && !r.sameTokenWins
	if b.token > w.guard || b.token == w.guard && sameCounts {
		w.cached, w.guard, w.lease = b.read, b.token, false
	}
	return w, true
}

func (w epochWorld) withoutEpoch() epochWorld {
	w.late.inEpoch = false
	for i := range w.nodes {
		w.nodes[i].hasEpoch, w.nodes[i].batch.inEpoch = false, false
	}
	return w
}

func (w epochWorld) afterInvalidate() epochWorld {
	w.removing, w.cached, w.lease, w.guardInvalid = false, 0, false, true
	w.late.invalidated = w.late.step != idle
	for i := range w.nodes {
		w.nodes[i].batch.invalidated = w.nodes[i].batch.step != idle
	}
	return w
}

// afterReader returns the state after the next step of a reader that does not find the key: lease, read, fill.
func (w epochWorld) afterReader() []epochWorld {
	switch {
	case w.reader == idle && w.cached == 0 && w.row != 0:
		w.lease, w.reader = true, second
	case w.reader == second:
		w.readerHasRead, w.reader = w.row, third
	case w.reader == third:
		if w.lease {
			w.cached = w.readerHasRead
		}
		w.lease, w.reader, w.readerHasRead = false, done, 0
	default:
		return nil
	}
	return []epochWorld{w}
}
