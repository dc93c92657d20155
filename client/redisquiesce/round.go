package redisquiesce

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// With InMemory, concurrent readers share a pipeline, called a round, which reads each of their places once. A reader joins only a round
// that has not been sent, so every answer is from after its call.
//
// A round gathers readers while the round before it is under way, but only for a moment. So rounds overlap if Redis is far away or a
// connection hangs, and a single reader never waits. That moment grows with the number of overlapping rounds, which would otherwise take
// all connections of the application's pool. Each primary has its own lane of rounds, so one that hangs holds up no other.

const (
	// gatherFor is how long after the round before it a round is sent at the latest, if no other is under way.
	gatherFor = 250 * time.Microsecond

	// A round waits longer for one that is fetching the same large value, so that a burst of readers fetches that value at most twice.
	largeWaitPart = 10 // AnswerWithin / largeWaitPart

	// roundPlacesMax lets the callers of the largest GetMany share a round, also if their values have dependencies.
	roundPlacesMax = 10 * FetchKeysMax
)

// lane has the rounds for one primary.
type lane struct {
	mu     sync.Mutex
	latest *round            // nil once it has ended
	open   int               // rounds that have not ended, except those for large values
	large  map[string]*round // by the key of a value that may be large, the latest round that fetches it
}

// gatherTime grows with the square of the open rounds. So about five overlap at a distance of 40 ms. The caller holds lane.mu.
func (l *lane) gatherTime() time.Duration { return gatherFor * time.Duration(l.open*l.open) }

type round struct {
	isForLarge bool

	// Until the round is sent, these are guarded by lane.mu.
	places []place
	index  map[place]int
	larger int // places that are not known to be small
	sentAt time.Time

	done    chan struct{}
	answers []answer // one for each place, or nil if Redis has not answered in time
}

// seat says where a reader finds the answer for one place.
type seat struct {
	lane     *lane
	round    *round
	position int
}

// sharesRounds reports whether the primary of each key is known. A cluster client blocks until it has learned its slots, and other
// clients do not tell which keys belong to which server.
func (c *Cache) sharesRounds() bool {
	switch c.client.(type) {
	case *redis.Client:
		return c.usesMemory()
	case *redis.ClusterClient:
		return c.usesMemory() && c.hasAnswered.Load()
	}
	return false
}

// laneOf may be wrong while slots move. go-redis then still sends each command to the right primary.
func (c *Cache) laneOf(ctx context.Context, key string) *lane {
	cluster, isCluster := c.client.(*redis.ClusterClient)
	if !isCluster {
		return &c.lane
	}
	primary, err := cluster.MasterForKey(ctx, key)
	if err != nil { // the round reports it
		return &c.lane
	}

	addr := primary.Options().Addr
	known, exists := c.lanes.Load(addr)
	if !exists {
		known, _ = c.lanes.LoadOrStore(addr, &lane{})
	}
	return known.(*lane)
}

// share reads some places in the next round of each of their primaries, and waits as ask does.
func (c *Cache) share(ctx context.Context, places []place) []answer {
	values := valuesOf(ctx)
	defer values.end()

	seats := make([]seat, len(places))
	for i, p := range places {
		if followsField(places, i) {
			seats[i].lane = seats[i-1].lane
		} else {
			seats[i].lane = c.laneOf(ctx, p.key)
		}
	}
	for i := range seats {
		if seats[i].round == nil {
			c.join(values, places[i:], seats[i:])
		}
	}

	answers := make([]answer, len(places))
	for i, s := range seats {
		answers[i] = s.round.await(ctx, s.position)
	}
	return answers
}

// followsField reports whether a place comes after a field of a hash. Such a field says something about the next place, which
// must not be read before it.
func followsField(places []place, i int) bool { return i > 0 && places[i-1].field != "" }

// join gives a round to all seats in the lane of the first one. A new round has the context values of the reader that opens it.
func (c *Cache) join(values context.Context, places []place, seats []seat) {
	l := seats[0].lane
	l.mu.Lock()
	defer l.mu.Unlock()

	waitMax := c.o.answer / largeWaitPart
	wait := min(l.gatherTime(), waitMax)
	r := l.latest
	isForLarge := false
	for i, p := range places {
		switch fetching := l.large[p.key]; {
		case seats[i].lane != l:
		case p.mayBeLarge() && fetching != nil:
			r, wait = fetching, waitMax
			isForLarge = true
		case p.size == sizeLarge && !isForLarge:
			r, isForLarge = nil, true
		}
	}

	if isOpen := r != nil && r.sentAt.IsZero() && r.hasRoomFor(places); !isOpen {
		before := r
		r = &round{isForLarge: isForLarge, done: make(chan struct{}), index: map[place]int{}}
		if !isForLarge {
			l.latest = r
			l.open++
		}
		go c.send(values, l, r, places[0].key, gatherAfter(before, wait))
	}

	for i, p := range places {
		if seats[i].lane != l {
			continue
		}
		earliest := 0
		if followsField(places, i) {
			earliest = seats[i-1].position
		}
		seats[i].round = r
		seats[i].position = r.add(p, earliest)

		if p.mayBeLarge() {
			if l.large == nil {
				l.large = map[string]*round{}
			}
			l.large[p.key] = r
		}
	}
}

// hasRoomFor reports whether a reader may join. A round takes few larger values, because all of them must arrive within AnswerWithin.
func (r *round) hasRoomFor(places []place) bool {
	isNewAndLarger := func(p place) bool {
		_, known := r.index[p]
		return !known && p.size != sizeSmall
	}
	return len(r.places) <= roundPlacesMax && (r.larger <= pipelineMax || !slices.ContainsFunc(places, isNewAndLarger))
}

// add returns the position of a place, which is not before the earliest one.
func (r *round) add(p place, earliest int) int {
	if at, known := r.index[p]; known && at >= earliest {
		return at
	}
	r.index[p] = len(r.places)
	r.places = append(r.places, p)
	if p.size != sizeSmall {
		r.larger++
	}
	return len(r.places) - 1
}

// gatherAfter returns a function that waits until a round has ended, or was sent some time ago. The round may be nil. The caller
// holds lane.mu.
func gatherAfter(before *round, wait time.Duration) func() {
	if before == nil || time.Since(before.sentAt) >= wait {
		return func() {}
	}

	until := before.sentAt.Add(wait)
	return func() {
		select {
		case <-before.done:
		case <-time.After(time.Until(until)):
		}
	}
}

// send goes on without the readers, like the commands of ask. Its timeout includes the gathering, so nobody waits longer than alone.
func (c *Cache) send(values context.Context, l *lane, r *round, key string, gather func()) {
	growStack()
	sending, cancel := context.WithCancel(context.WithValue(values, dispensableKey{}, true))
	defer cancel()
	trip := c.beginTrip(key, func() {
		l.seal(r)
		l.end(r, nil)
		cancel()
	})

	gather()
	runtime.Gosched() // readers that are ready to run join this round too
	sentAt := l.seal(r)
	answers := c.getSome(sending, r.places)

	took := time.Since(sentAt)
	if r.isForLarge { // its time says nothing about the reads of small values
		took = 0
	}
	if inTime := trip.end(keysOfPlaces(r.places), answers, took); inTime {
		l.end(r, answers)
	}
}

// seal keeps further readers out of a round.
func (l *lane) seal(r *round) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.sentAt = time.Now()
	return r.sentAt
}

func (l *lane) end(r *round, answers []answer) {
	l.mu.Lock()
	if !r.isForLarge {
		l.open--
	}
	if l.latest == r {
		l.latest = nil
	}
	for _, p := range r.places {
		if p.mayBeLarge() && l.large[p.key] == r {
			delete(l.large, p.key)
		}
	}
	l.mu.Unlock()

	r.answers = answers
	close(r.done)
}

// await prefers an answer that has arrived to the end of the context, which another primary may have used up.
func (r *round) await(ctx context.Context, position int) answer {
	select {
	case <-r.done:
	case <-ctx.Done():
	}

	select {
	case <-r.done:
	default:
		return answer{err: context.Cause(ctx)}
	}
	if r.answers == nil {
		return answer{err: errSlow}
	}
	return r.answers[position]
}
