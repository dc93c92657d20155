package keyscan

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// A reconciliation needs each of its keys once, as fast as Redis lists them. So it is no reader of the leader's paced scan, but the
// member of a pass. Whoever begins a pass takes along all caches that will need one, and the pass keeps their keys until they ask.
//
// A pass has no goroutine. A member that has run out of keys takes the next step for all, so one that is locked, slow or paused holds up
// no other. If too many keys wait for it, it drops out, and later goes on alone from its own cursor.

const (
	waitingKeysMax    = 100_000   // for one member
	allWaitingKeysMax = 1_000_000 // for all members of a target, at about 50 bytes each

	// A new pass waits for the end of the last one, so that the caches that ask in the meantime share it. It waits only for as long as
	// a pass takes at this rate, because a member may scan slowly for hours.
	quickKeysPerSecond = 500_000
	passPoll           = 20 * time.Millisecond
)

// Request asks for the keys of a cache.
type Request struct {
	Cache    string
	Prefixes []string
	After    time.Time // only a pass that has begun later serves it
}

// Passes shares the passes over the keys of one target. Its methods may be called from any goroutine.
type Passes struct {
	Target rediscache.Sweeper
	// Expected returns the requests of caches that will soon call Join.
	Expected func() []Request

	mu      sync.Mutex
	members map[string]*Member // by cache
	latest  *pass              // that has begun at the first key
}

// pass is one scan, with the members that take its keys.
type pass struct {
	began time.Time

	// Passes.mu guards these.
	members []*Member // empty once the pass has ended
	size    uint64    // the number of all keys

	stepping chan struct{} // has an element while a member uses the scanner
	scanner  rediscache.Scanner
}

// Member receives the keys of one cache. Only one goroutine may call its methods.
type Member struct {
	passes   *Passes
	prefixes []string
	searches []*rediscache.Search
	found    []string // in the present step of its pass; it belongs to the member that takes this step

	// Passes.mu guards these.
	hasJoined bool      // otherwise it is only expected
	pass      *pass     // nil unless it takes part in one
	began     time.Time // of its first pass
	at        place     // after its last batch
	waiting   []rediscache.Scanned
	keys      int // in waiting
}

// Join returns a member that gets the keys from a cursor on, which is valid for the given life of the target. From the first key on, it
// gets those of an earlier pass if that is recent enough. The caller must call Leave.
func (p *Passes) Join(r Request, cursor uint64, life string) *Member {
	p.mu.Lock()
	defer p.mu.Unlock()

	m := p.members[r.Cache]
	if from := (place{cursor, life}); from != (place{}) || !m.serves(r) {
		m = p.add(r)
		m.at = from
	}
	m.hasJoined = true
	return m
}

// serves reports whether an expected member has what a request asks for. The member may be nil.
func (m *Member) serves(r Request) bool {
	return m != nil && !m.hasJoined && m.began.After(r.After) && slices.Equal(m.prefixes, r.Prefixes)
}

// add makes a member in place of the cache's former one. The caller holds mu.
func (p *Passes) add(r Request) *Member {
	if former := p.members[r.Cache]; former != nil && !former.hasJoined {
		former.dropOut()
	}

	m := &Member{passes: p, prefixes: r.Prefixes}
	take := func(key string) bool {
		if n := len(m.found); n == 0 || m.found[n-1] != key { // the key may fit several prefixes
			m.found = append(m.found, key)
		}
		return true
	}
	for _, prefix := range r.Prefixes {
		m.searches = append(m.searches, &rediscache.Search{Pattern: mapping.PrefixPattern(prefix), Take: take})
	}

	if p.members == nil {
		p.members = map[string]*Member{}
	}
	p.members[r.Cache] = m
	return m
}

// ForgetUnexpected frees the keys of the caches that are no longer expected.
func (p *Passes) ForgetUnexpected() {
	expected := p.Expected()
	p.mu.Lock()
	defer p.mu.Unlock()

	for cache, m := range p.members {
		isExpected := slices.ContainsFunc(expected, func(r Request) bool { return r.Cache == cache })
		if !m.hasJoined && !isExpected {
			m.dropOut()
			delete(p.members, cache)
		}
	}
}

// Run passes batches of keys to take, until that returns false or the last key was passed. If the target has another life by now, the
// batches begin again with the first key. After an error it can be called again. It keeps no connection when it has returned.
func (m *Member) Run(ctx context.Context, take func(rediscache.Scanned) (more bool)) error {
	var stepped *pass
	defer func() { stepped.release() }()

	for {
		batch, exists := m.next()
		if exists && (!take(batch) || batch.Cursor == 0) {
			return nil
		}
		if exists {
			continue
		}

		current, err := m.board(ctx)
		if err != nil {
			return err
		}
		if current != stepped {
			stepped.release()
			stepped = current
		}
		if err := m.step(ctx, current); err != nil {
			return err
		}
	}
}

// Peek is Run, but leaves the batches for the next call.
func (m *Member) Peek(ctx context.Context, take func(rediscache.Scanned) (more bool)) error {
	var seen []rediscache.Scanned
	err := m.Run(ctx, func(batch rediscache.Scanned) bool {
		seen = append(seen, batch)
		return take(batch)
	})

	m.passes.mu.Lock()
	defer m.passes.mu.Unlock()
	later := m.waiting
	m.waiting, m.keys = nil, 0
	for _, batch := range slices.Concat(seen, later) {
		m.keep(batch)
	}
	return err
}

// Leave ends the membership, and frees its keys.
func (m *Member) Leave() {
	m.passes.mu.Lock()
	defer m.passes.mu.Unlock()

	m.dropOut()
	maps.DeleteFunc(m.passes.members, func(_ string, other *Member) bool { return other == m })
}

// next removes the oldest waiting batch, and returns it.
func (m *Member) next() (batch rediscache.Scanned, exists bool) {
	m.passes.mu.Lock()
	defer m.passes.mu.Unlock()

	if len(m.waiting) == 0 {
		return batch, false
	}
	batch = m.waiting[0]
	m.waiting[0] = rediscache.Scanned{}
	m.waiting = m.waiting[1:]
	m.keys -= len(batch.Keys)
	return batch, true
}

// keep adds a batch to the waiting ones. The caller holds Passes.mu.
func (m *Member) keep(batch rediscache.Scanned) {
	m.keys += len(batch.Keys)

	// Small batches are merged, so that a pass over many foreign keys leaves few.
	last := len(m.waiting) - 1
	if last >= 0 && m.waiting[last].Life == batch.Life && len(m.waiting[last].Keys)+len(batch.Keys) <= rediscache.SweepKeysMax/10 {
		batch.Keys = append(m.waiting[last].Keys, batch.Keys...)
		batch.Looked += m.waiting[last].Looked
		m.waiting = m.waiting[:last]
	}
	m.waiting = append(m.waiting, batch)
}

// dropOut takes the member off its pass. The caller holds Passes.mu.
func (m *Member) dropOut() {
	if m.pass != nil {
		m.pass.members = slices.DeleteFunc(m.pass.members, func(other *Member) bool { return other == m })
		m.pass = nil
	}
}

// board returns the member's pass, and begins one if it has none. It returns nil if keys have arrived in the meantime.
func (m *Member) board(ctx context.Context) (*pass, error) {
	p := m.passes
	for {
		p.mu.Lock()
		current, isFirst := m.pass, m.at.cursor == 0
		hasKeys := len(m.waiting) > 0
		if current == nil && !hasKeys && !isFirst {
			current = p.begin(m.at, m)
		}
		mayBegin := !p.latest.isBrisk()
		p.mu.Unlock()

		switch {
		case current != nil || hasKeys:
			return current, nil
		case mayBegin:
			p.beginForAll(m, p.Expected())
		default:
			if err := pause.For(ctx, passPoll); err != nil {
				return nil, err
			}
		}
	}
}

// isBrisk reports whether a pass is under way, and worth waiting for. The pass may be nil. The caller holds Passes.mu.
func (s *pass) isBrisk() bool {
	return s != nil && len(s.members) > 0 && time.Since(s.began) < max(passPoll, timeFor(s.size, quickKeysPerSecond))
}

// beginForAll begins a pass at the first key, for a member and all others that have had no keys yet.
func (p *Passes) beginForAll(first *Member, expected []Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if first.pass != nil || len(first.waiting) > 0 { // another member was faster
		return
	}

	for _, r := range expected {
		if m := p.members[r.Cache]; m == nil || (!m.hasJoined && !m.serves(r)) {
			p.add(r)
		}
	}

	all := []*Member{first}
	for _, m := range p.members {
		if m != first && m.pass == nil && m.at == (place{}) {
			all = append(all, m)
		}
	}

	next := p.begin(place{}, all...)
	if p.latest != nil {
		next.size = p.latest.size // until its first step has ended
	}
	p.latest = next
}

// begin returns a new pass. The caller holds mu.
func (p *Passes) begin(from place, members ...*Member) *pass {
	next := &pass{began: time.Now(), members: members, stepping: make(chan struct{}, 1),
		scanner: rediscache.Scanner{Target: p.Target, Cursor: from.cursor, Life: from.life}}
	for _, m := range members {
		m.pass = next
		if from.cursor == 0 {
			m.began = next.began
		}
	}
	return next
}

// step scans the next keys for all members of a pass, unless another member has just done so. The pass may be nil.
func (m *Member) step(ctx context.Context, s *pass) error {
	if s == nil {
		return nil
	}
	select {
	case s.stepping <- struct{}{}:
		defer func() { <-s.stepping }()
	case <-ctx.Done():
		return ctx.Err()
	}

	p := m.passes
	p.mu.Lock()
	members := slices.Clone(s.members)
	isNeeded := m.pass == s && len(m.waiting) == 0
	p.mu.Unlock()
	if !isNeeded {
		return nil
	}

	var searches []*rediscache.Search
	for _, other := range members {
		searches = append(searches, other.searches...)
	}
	batch, err := s.scanner.Next(ctx, searches)
	if err == nil {
		p.distribute(s, members, batch)
	}
	return err
}

// distribute queues the keys of a step for each member. A member leaves the pass after the last key, or if its queue is full.
func (p *Passes) distribute(s *pass, members []*Member, batch rediscache.Scanned) {
	p.mu.Lock()
	defer p.mu.Unlock()

	total := 0
	for _, m := range p.members {
		total += m.keys
	}

	s.size = s.scanner.Size
	for _, m := range members {
		batch.Keys = m.found
		m.found = nil
		m.at = place{batch.Cursor, batch.Life}
		m.keep(batch)

		// If memory is short, those stay that have at most their share of it.
		hasTooMany := m.keys >= waitingKeysMax || (total >= allWaitingKeysMax && m.keys >= allWaitingKeysMax/len(p.members))
		if batch.Cursor == 0 || hasTooMany {
			m.dropOut()
		}
	}
}

// release closes the scanner of a pass, unless a member is using it, so that deliveries can use its connections. The pass may be nil.
func (s *pass) release() {
	if s == nil {
		return
	}
	select {
	case s.stepping <- struct{}{}:
		s.scanner.Close()
		<-s.stepping
	default:
	}
}
