package protocol

import (
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// This file explores all interleavings of the protocol that brings a row to the cache, in a model. Two writers commit,
// may invalidate, and enqueue. Two workers claim, begin, read, apply and settle. A reader takes a lease, reads and
// fills. The model is independent of the code. It shows that the rules are sufficient, and that each of them is
// necessary: without it, some interleaving ends with an old value in the cache, and no event that would repair it.

// rules are the rules of the protocol. Each ablation changes one of them.
type rules struct {
	writeThrough bool // otherwise events remove the key, and readers fill it
	invalidate   bool // writers remove the key after their commit, before they enqueue
	expiry       bool // keys and guards expire, at any time that the deadlines allow
	restart      bool // Redis restarts once, with an older value and without guards

	anyToken     bool // apply does not compare tokens
	tokenFirst   bool // events are enqueued before the commit
	values       bool // events carry the writer's value
	noLease      bool // readers always fill what they have read
	replicaReads bool // workers and readers read from a replica
	noDeadline   bool // a write may arrive any time after its begin
	noReplay     bool // events that a restart may have lost are not enqueued again
	settleAll    bool // a settlement also settles newer events
}

// Steps of writers, workers and the reader.
const (
	idle = iota
	second
	third
	fourth
	done
)

// actor is a writer, a worker or the reader.
type actor struct {
	step  uint8
	token uint8 // worker: token of its event
	begin uint8 // worker: clock of Redis at its begin; reader: its lease
	read  uint8 // value that was read
	late  bool  // worker: its deadline has passed
}

// modelWorld is a state of the model. Values are the numbers of commits; 0 means no value.
type modelWorld struct {
	row, replica uint8 // last commit, and the last one that the replica has
	commits      uint8
	clock        uint8 // clock of Redis: counts the operations that matter
	cached       uint8
	guard        uint8 // token of the last write; 0: none
	fence        uint8 // clock of the last invalidate
	lease        uint8 // 0: none
	leases       uint8
	saved        uint8 // value in the dump
	restarted    bool
	tokens       uint8
	pending      uint8 // newest token of the row's event; 0: no event
	carried      uint8 // value that the event carries
	writers      [2]actor
	workers      [2]actor
	reader       actor
}

// model explores the states.
type model struct {
	rules
	seen  map[modelWorld]bool
	ends  int
	stale int
}

// explore follows all possible steps until a final state is stale, and counts the final states.
func explore(r rules) *model {
	m := &model{rules: r, seen: map[modelWorld]bool{}}
	m.visit(modelWorld{clock: 1})
	return m
}

func (m *model) visit(w modelWorld) {
	if m.stale > 0 || m.seen[w] {
		return
	}
	m.seen[w] = true
	moved := false
	try := func(next modelWorld, ok bool) {
		if ok {
			moved = true
			m.visit(next)
		}
	}
	for i := range w.writers {
		try(m.write(w, i))
	}
	for i := range w.workers {
		try(m.work(w, i))
	}
	try(m.fill(w))
	if m.replicaReads && w.replica != w.row {
		next := w
		next.replica = w.row
		try(next, true)
	}
	ended := !moved // the following steps may happen at any time, but need not
	if m.expiry && !ended {
		m.expire(w)
	}
	if m.restart && !ended && !w.restarted {
		m.restartRedis(w)
	}
	if ended {
		m.ends++
		if w.cached != 0 && w.cached != w.row {
			m.stale++
		}
	}
}

// write is a writer's next step: commit, invalidate, enqueue; with tokenFirst: enqueue, commit, invalidate.
func (m *model) write(w modelWorld, i int) (modelWorld, bool) {
	a := &w.writers[i]
	step := a.step
	if m.tokenFirst {
		step = [...]uint8{third, idle, second, done}[min(a.step, 3)]
	} else if a.step >= third+1 {
		step = done
	}
	switch step {
	case idle:
		w.commits++
		w.row, a.read = w.commits, w.commits
	case second:
		if m.invalidate {
			w = w.invalidated()
			a = &w.writers[i]
		}
	case third:
		w.tokens++
		w.pending = w.tokens
		if m.values {
			w.carried = a.read
		}
	default:
		return w, false
	}
	a.step++
	return w, true
}

func (w modelWorld) invalidated() modelWorld {
	w.clock++
	w.cached, w.lease, w.fence = 0, 0, w.clock
	return w
}

// work is a worker's next step: claim, begin, read, apply, settle, and again while there is an event.
func (m *model) work(w modelWorld, i int) (modelWorld, bool) {
	a := &w.workers[i]
	switch a.step {
	case idle:
		if w.pending == 0 || w.workers[1-i].step != idle && w.workers[1-i].token == w.pending {
			return w, false
		}
		*a = actor{step: second, token: w.pending, read: w.carried}
	case second:
		w.clock++
		a.begin, a.step = w.clock, third
	case third:
		if !m.values {
			a.read = m.readable(w)
		}
		a.step = fourth
	case fourth:
		return m.apply(w, i), true
	case done:
		if w.pending == a.token || m.settleAll {
			w.pending = 0
		}
		*a = actor{}
	}
	return w, true
}

func (m *model) readable(w modelWorld) uint8 {
	if m.replicaReads {
		return w.replica
	}
	return w.row
}

// apply is the script. After a refused write, the worker begins again.
func (m *model) apply(w modelWorld, i int) modelWorld {
	a := &w.workers[i]
	switch {
	case a.late && !m.noDeadline, a.begin <= w.fence:
		a.step, a.late = second, false
		return w
	case a.token <= w.guard && !m.anyToken:
	default:
		w.cached, w.guard, w.lease = 0, a.token, 0
		if m.writeThrough {
			w.cached = a.read
		}
	}
	a.step = done
	return w
}

// fill is the next step of a reader that does not find the key: lease, read, fill.
func (m *model) fill(w modelWorld) (modelWorld, bool) {
	a := &w.reader
	switch a.step {
	case idle:
		if w.cached != 0 || w.row == 0 {
			return w, false
		}
		w.leases++
		w.lease, a.begin, a.step = w.leases, w.leases, second
	case second:
		a.read, a.step = m.readable(w), third
	case third:
		if w.lease == a.begin || m.noLease {
			w.cached = a.read
		}
		w.lease, a.step = 0, done
		if m.noLease {
			w.lease = 0
		}
	default:
		return w, false
	}
	return w, true
}

// expire removes the key, the lease or the guard. A guard exists longer than every deadline: when it expires, all
// writes that began before its last write are late.
func (m *model) expire(w modelWorld) {
	if w.cached != 0 {
		next := w
		next.cached = 0
		m.visit(next)
	}
	if w.lease != 0 {
		next := w
		next.lease = 0
		m.visit(next)
	}
	if w.guard != 0 || w.fence != 0 {
		next := w
		next.guard, next.fence, next.lease = 0, 0, 0
		for i := range next.workers {
			next.workers[i].late = next.workers[i].step == third || next.workers[i].step == fourth
		}
		m.visit(next)
	}
}

// restartRedis restores an earlier value without its guard. All connections are closed, so running writes begin again,
// and the row is enqueued again.
func (m *model) restartRedis(w modelWorld) {
	for old := uint8(0); old <= w.commits; old++ {
		next := w
		next.restarted, next.cached, next.guard, next.fence, next.lease = true, old, 0, 0, 0
		for i := range next.workers {
			if next.workers[i].step == third || next.workers[i].step == fourth {
				next.workers[i].step = second
			}
		}
		if !m.noReplay {
			next.tokens++
			next.pending = next.tokens
		}
		m.visit(next)
	}
}

// TestProtocol_NoInterleavingEndsStale checks both modes, with and without invalidates of the writers, then with
// expiry, then with a restart of Redis, then keys without guards, then rows from the binary log, and then a Redis Cluster.
func TestProtocol_NoInterleavingEndsStale(t *testing.T) {
	tier.Full(t)
	for name, r := range map[string]rules{
		"write-through":                  {writeThrough: true},
		"write-through, invalidates":     {writeThrough: true, invalidate: true},
		"invalidate":                     {},
		"invalidate, invalidates":        {invalidate: true},
		"write-through, expiry":          {writeThrough: true, invalidate: true, expiry: true},
		"invalidate, expiry":             {invalidate: true, expiry: true},
		"write-through, restart":         {writeThrough: true, restart: true},
		"invalidate, invalidates, crash": {invalidate: true, restart: true},
	} {
		t.Run(name, func(t *testing.T) {
			m := explore(r)
			if m.stale != 0 || m.ends == 0 {
				t.Errorf("%d of %d ends are stale", m.stale, m.ends)
			}
			t.Logf("%d states, %d ends", len(m.seen), m.ends)
		})
	}
	for name, r := range map[string]epochRules{
		"no guards":                           {sole: true},
		"no guards, invalidates":              {sole: true, invalidate: true},
		"backfill":                            {sole: true, backfill: true},
		"backfill, invalidates":               {sole: true, backfill: true, invalidate: true},
		"epochs and guards":                   {invalidate: true},
		"guards after a leader of a release":  {released: [2]bool{true, false}},
		"guards before a leader of a release": {released: [2]bool{false, true}},
	} {
		t.Run(name, func(t *testing.T) {
			states, ends, stale := exploreEpochs(r)
			if stale != 0 || ends == 0 {
				t.Errorf("%d of %d ends are stale", stale, ends)
			}
			t.Logf("%d states, %d ends", states, ends)
		})
	}
	t.Run("images", func(t *testing.T) {
		states, imaged, wrong := exploreImages(imageRules{})
		if wrong || !imaged {
			t.Errorf("the key ends stale, goes back or is ahead: %t; an image is written: %t", wrong, imaged)
		}
		t.Logf("%d states", states)
	})
	t.Run("timed epochs", func(t *testing.T) {
		states, unguarded, wrong := exploreTimed(timedRules{})
		if wrong || !unguarded {
			t.Errorf("the key ends stale or goes back: %t; a value is written without a guard: %t", wrong, unguarded)
		}
		t.Logf("%d states", states)
	})
}

// TestProtocol_EachRuleIsNeeded checks that some interleaving ends stale without the rule.
func TestProtocol_EachRuleIsNeeded(t *testing.T) {
	tier.Full(t)
	for name, r := range map[string]rules{
		"tokens are compared":               {writeThrough: true, anyToken: true},
		"tokens are given after the commit": {writeThrough: true, tokenFirst: true},
		"events carry no values":            {writeThrough: true, values: true},
		"readers fill under a lease":        {noLease: true},
		"rows are read from the primary":    {writeThrough: true, replicaReads: true},
		"readers read from the primary":     {invalidate: true, replicaReads: true},
		"late writes are refused":           {writeThrough: true, expiry: true, noDeadline: true},
		"what a restart lost is enqueued":   {writeThrough: true, restart: true, noReplay: true},
		"a settlement leaves newer events":  {writeThrough: true, settleAll: true},
	} {
		t.Run(name, func(t *testing.T) {
			m := explore(r)
			if m.stale == 0 {
				t.Errorf("none of %d ends is stale", m.ends)
			}
		})
	}
	for name, r := range map[string]epochRules{
		"writes of earlier epochs are refused":       {sole: true, anyEpoch: true},
		"a write without an answer ends its epoch":   {sole: true, keepEpoch: true},
		"the guards of the SDK are respected":        {sole: true, blindToGuards: true},
		"within an epoch the same token writes":      {sole: true, sameTokenWins: true},
		"the position follows the deliveries":        {sole: true, positionFirst: true},
		"a delivered row is read again":              {sole: true, backfill: true, readOutlivesDelivery: true},
		"a row of an earlier epoch is read again":    {sole: true, backfill: true, readOutlivesEpoch: true},
		"guards stay while a released node may lead": {sole: true, released: [2]bool{true, false}},
	} {
		t.Run(name, func(t *testing.T) {
			if _, ends, stale := exploreEpochs(r); stale == 0 {
				t.Errorf("none of %d ends is stale", ends)
			}
		})
	}
	for name, r := range map[string]timedRules{
		"a batch proves that its node leads":        {noProof: true},
		"the proof follows the read":                {proofBeforeRead: true},
		"a timed epoch waits for stray writes":      {noWait: true},
		"a failed write ends a timed epoch":         {keepEpoch: true},
		"events keep their guards in a timed epoch": {soleEvents: true},
	} {
		t.Run(name, func(t *testing.T) {
			if states, _, wrong := exploreTimed(r); !wrong {
				t.Errorf("none of %d states is wrong", states)
			}
		})
	}
	for name, r := range map[string]imageRules{
		"an image waits until its commit is visible":     {unawaited: true},
		"the batch of an image reaches a known end":      {beforeEnd: true},
		"an end from before a read does not count":       {endOutlivesRead: true},
		"an end from before the epoch does not count":    {endOutlivesEpoch: true},
		"an image leaves a row to the batch that has it": {imageBesideAnEvent: true},
	} {
		t.Run(name, func(t *testing.T) {
			if states, _, wrong := exploreImages(r); !wrong {
				t.Errorf("none of %d states is wrong", states)
			}
		})
	}
}
