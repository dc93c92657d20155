package protocol

// This file is the model of protocol_test.go for a Redis Cluster, where no key names the epoch. An application commits twice. Node 0 leads
// first, and node 1 takes over at any time; node 0 may go on for one more batch. One write fails, as in a half-migrated slot, and may
// still arrive. A row without an event is read before its batch begins, as an image or a backfill is. Guards expire. One failover loses
// the guard and restores an older value. Apart from that, the key must never go back.

// timedRules are the rules of that protocol. Each ablation changes one of them.
type timedRules struct {
	noProof         bool // a batch does not prove that its node leads
	proofBeforeRead bool // it proves that before it reads the row
	noWait          bool // an epoch begins although stray writes can still arrive
	keepEpoch       bool // a failed write does not end the epoch
	soleEvents      bool // in an epoch, events go without guards too
}

// The steps of a batch.
const (
	toBegin = iota + 1
	toRead
	toProve
	toApply
	toSettle
)

type timedWrite struct {
	step, token, value uint8
	event, upTo        uint8 // what it settles, or the last commit that it passes
	sole               bool

	isExpired   bool    // its deadline has passed
	isStrayFor  [2]bool // by node: it began before that node's wait did
	beforeGuard bool    // it began before the guard was last renewed
}

type timedNode struct {
	batch             timedWrite
	inEpoch           bool
	passed, lastToken uint8
}

type timedWorld struct {
	row, cached, guard        uint8
	tokens, pending, position uint8
	leader                    uint8
	nodes                     [2]timedNode
	stray                     timedWrite

	failed, failedOver, formerBegan bool // each happens once
	wentBack                        bool
}

// exploreTimed follows all possible steps until one is wrong. unguarded reports whether any has left a value without a guard.
func exploreTimed(r timedRules) (states int, unguarded, wrong bool) {
	seen := map[timedWorld]bool{}
	for open := []timedWorld{{tokens: 1, nodes: [2]timedNode{{lastToken: 1}}}}; len(open) > 0; {
		w := open[len(open)-1].essence()
		open = open[:len(open)-1]
		if seen[w] {
			continue
		}
		seen[w] = true

		due := r.dueSteps(w)
		endsStale := len(due) == 0 && w.cached != w.row
		if endsStale || w.wentBack {
			return len(seen), unguarded, true
		}
		last := w.nodes[w.leader].batch
		unguarded = unguarded || (last.step == toSettle && last.upTo > 0 && w.guard == 0)
		open = append(append(open, due...), r.mishaps(w)...)
	}
	return len(seen), unguarded, false
}

// essence returns the state without what no later step depends on.
func (w timedWorld) essence() timedWorld {
	if w.leader == 1 {
		w.position = 0
	}
	if w.formerBegan {
		w.nodes[0] = timedNode{batch: w.nodes[0].batch}
	}
	w.stray.event, w.stray.upTo = 0, 0
	if w.stray.isExpired {
		w.stray = timedWrite{}
	}
	for i := range w.nodes {
		if b := &w.nodes[i].batch; b.step == toSettle {
			*b = timedWrite{step: toSettle, event: b.event, upTo: b.upTo}
		}
	}
	return w
}

// eachBegun calls f with each write that has begun and has not arrived.
func (w *timedWorld) eachBegun(f func(*timedWrite)) {
	for _, b := range []*timedWrite{&w.nodes[0].batch, &w.nodes[1].batch, &w.stray} {
		if b.step > toBegin && b.step < toSettle {
			f(b)
		}
	}
}

func (w *timedWorld) beginWait(node uint8) {
	w.nodes[node].inEpoch = false
	w.eachBegun(func(b *timedWrite) { b.isStrayFor[node] = true })
}

func (w *timedWorld) logEvent() {
	w.tokens++
	w.pending = w.tokens
	w.nodes[w.leader].lastToken = w.tokens
}

// dueSteps returns the states after each step that happens sooner or later.
func (r timedRules) dueSteps(w timedWorld) (next []timedWorld) {
	if w.row < epochCommits {
		committed := w
		committed.row++
		next = append(next, committed)
	}
	if w.stray.step != idle {
		arrived := w
		arrived.stray = timedWrite{}
		arrived.apply(w.stray)
		next = append(next, arrived)
	}
	for i := range uint8(len(w.nodes)) {
		if w.nodes[i].batch.step != idle {
			next = append(next, r.continueBatch(w, i))
		}
	}
	return append(next, r.lead(w)...)
}

// lead returns the states after the leader has logged a change or its position, or has started a batch.
func (r timedRules) lead(w timedWorld) (next []timedWorld) {
	n := w.nodes[w.leader]
	if n.passed < w.row {
		logged := w
		logged.logEvent()
		logged.position, logged.nodes[w.leader].passed = w.row, w.row
		next = append(next, logged)
	}
	if w.leader == 0 && w.position < n.passed {
		moved := w
		moved.position = n.passed
		next = append(next, moved)
	}

	if batch, isDue := r.nextBatch(w, n); isDue {
		w.nodes[w.leader].batch = batch
		next = append(next, w)
	}
	return next
}

// nextBatch returns the batch that a node would start, by the events that it knows of.
func (r timedRules) nextBatch(w timedWorld, n timedNode) (batch timedWrite, isDue bool) {
	knowsEvent := w.pending != 0 && w.pending <= n.lastToken
	switch {
	case n.batch.step != idle:
		return batch, false
	case knowsEvent && r.soleEvents && n.inEpoch:
		return timedWrite{step: toBegin, event: w.pending, token: n.lastToken, sole: true}, true
	case knowsEvent:
		return timedWrite{step: toBegin, event: w.pending, token: w.pending}, true
	}
	return timedWrite{step: toBegin, upTo: w.row, value: w.row, token: n.lastToken, sole: true}, n.inEpoch && n.passed < w.row
}

// mishaps returns the states after each step that may never happen.
func (r timedRules) mishaps(w timedWorld) (next []timedWorld) {
	step := func(isPossible bool, change func(*timedWorld)) {
		if isPossible {
			changed := w
			change(&changed)
			next = append(next, changed)
		}
	}

	step(w.leader == 0, func(w *timedWorld) {
		w.leader, w.nodes[1] = 1, timedNode{passed: w.position, lastToken: w.tokens}
		w.beginWait(1)
	})
	unaware, isDue := r.nextBatch(w, w.nodes[0])
	step(w.leader == 1 && !w.formerBegan && isDue, func(w *timedWorld) { w.formerBegan, w.nodes[0].batch = true, unaware })

	for i := range w.leader + 1 {
		step(!w.nodes[i].inEpoch, func(w *timedWorld) {
			w.nodes[i].inEpoch = true
			w.eachBegun(func(b *timedWrite) { b.isExpired = b.isExpired || (b.isStrayFor[i] && !r.noWait) })
		})
		step(w.nodes[i].batch.step == toApply && !w.failed, func(w *timedWorld) {
			w.failed, w.stray, w.nodes[i].batch = true, w.nodes[i].batch, timedWrite{}
			if !r.keepEpoch {
				w.beginWait(i)
			}
		})
	}

	step(w.guard != 0, func(w *timedWorld) {
		w.guard = 0
		w.eachBegun(func(b *timedWrite) { b.isExpired = b.isExpired || b.beforeGuard })
	})
	step(w.cached != 0 && !w.failedOver, func(w *timedWorld) {
		w.failedOver, w.cached, w.guard = true, w.cached-1, 0
		w.eachBegun(func(b *timedWrite) { b.isExpired = true }) // their connections lead to the former primary
		w.logEvent()
	})
	return next
}

// continueBatch is a node's next step. A batch that cannot go on ends, and its row stays due.
func (r timedRules) continueBatch(w timedWorld, i uint8) timedWorld {
	n := &w.nodes[i]
	proofStep := uint8(toProve)
	if r.proofBeforeRead {
		proofStep = toRead
	}
	if n.batch.step == proofStep && i != w.leader && !r.noProof {
		n.batch = timedWrite{}
		return w
	}

	readStep := toRead + toProve - proofStep
	switch b := &n.batch; {
	case b.step == readStep && b.event != 0:
		b.value = w.row
	case b.step == toApply && b.isExpired:
		*b = timedWrite{}
		return w
	case b.step == toApply:
		w.apply(*b)
	case b.step == toSettle:
		if i == w.leader && w.pending == b.event {
			w.pending = 0
		}
		n.passed = max(n.passed, b.upTo)
		*b = timedWrite{}
		return w
	}
	n.batch.step++
	return w
}

// apply is the script, for a write within its deadline.
func (w *timedWorld) apply(b timedWrite) {
	isSuperseded := b.token < w.guard || (b.token == w.guard && !b.sole)
	if isSuperseded {
		return
	}

	w.wentBack = w.wentBack || b.value < w.cached
	w.cached = b.value
	switch {
	case !b.sole:
		w.guard = b.token
		w.eachBegun(func(other *timedWrite) { other.beforeGuard = true })
	case w.guard != 0:
		w.guard = b.token
	}
}
