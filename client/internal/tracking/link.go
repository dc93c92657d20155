package tracking

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"net"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	reconnectAfter = time.Second
	refusedFor     = 10 * time.Second

	// copyFor limits the life of a copy. A key that is never read from Redis would look unused to its eviction.
	copyFor = time.Minute

	// Rounds overlap, so that a reader waits for one round trip instead of up to two. A server that is nearer than nearRoundTrip gets one
	// round at a time, because larger rounds then save more time than the wait costs.
	roundsInFlightMax = 64
	nearRoundTrip     = 250 * time.Microsecond
)

var (
	errFlushed = errors.New("the server was flushed")
	errTimeout = errors.New("the server has not replied in time")
)

// round is one round trip that readers share.
type round struct {
	places    []Place // to fetch; guarded by link.mu until it is sent
	requested atomic.Bool

	// The sender sets these.
	sentAt   instant
	timeout  *time.Timer
	tracking trackingChange
	compared chan error // has the result of compareServers; nil if the round needs none

	done      chan struct{}
	replies   []reply
	succeeded bool
}

func newRound() *round { return &round{done: make(chan struct{})} }

// link is the tracking connection to one primary. It is used for only one connection.
type link struct {
	store   *Store
	primary *redis.Client
	wake    chan struct{}

	working      atomic.Bool
	currentAt    atomic.Int64              // the instant at which the last successful round was sent
	epoch        atomic.Uint64             // changes when invalidations may have been lost
	comparedPool atomic.Pointer[poolState] // see compareServers

	mu       sync.Mutex
	next     *round
	inFlight []*round // the oldest comes first
	isNear   bool

	// These do not change after the handshake.
	conn   net.Conn
	ownKey string // a key of this primary
	server string // see serverOf

	// These belong to the goroutine that sends.
	prefixes   []string // whose keys Redis reports
	comparedAt time.Time

	// These belong to the goroutine that receives.
	replies *bufio.Reader
	fields  []Place // that were fetched
}

func newLink(s *Store, primary *redis.Client, key string) *link {
	return &link{store: s, primary: primary, ownKey: key, wake: make(chan struct{}, 1), next: newRound()}
}

// join returns the next round, and the position of the place in it if that is to be fetched.
func (l *link) join(p Place, fetch bool) (*round, int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !fetch {
		return l.next, notFetched
	}

	l.next.places = append(l.next.places, p)
	return l.next, len(l.next.places) - 1
}

// request has a round sent as soon as the connection is free.
func (l *link) request(r *round) {
	if !r.requested.Swap(true) {
		l.wakeSender()
	}
}

func (l *link) wakeSender() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// waitingFor returns how long the oldest round has been without its replies.
func (l *link) waitingFor() time.Duration {
	if r := l.oldestRound(); r != nil {
		return time.Duration(now() - r.sentAt)
	}
	return 0
}

func (l *link) oldestRound() *round {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.inFlight) == 0 {
		return nil
	}
	return l.inFlight[0]
}

// run connects and serves rounds. After a failure it keeps its place for a while, so that not every read connects again.
func (l *link) run(ctx context.Context) {
	s := l.store
	defer s.links.Delete(l.primary)
	if ctx.Err() != nil {
		return
	}

	err := l.connectAndServe(ctx)
	hasWorked := l.working.Swap(false)
	close(l.next.done)
	for _, r := range l.inFlight {
		r.timeout.Stop()
		close(r.done)
	}
	if hasWorked {
		s.items.InvalidateAll()
	}

	switch {
	case ctx.Err() != nil:
		return
	case hasWorked:
		s.resets.Add(1)
		s.config.Log.Info("a tracking connection has ended, so the memory of the cache was emptied", "error", err)
	default:
		s.warn(err)
	}

	if !hasWorked && errors.As(err, new(refusal)) {
		pause(ctx, refusedFor)
	}
	pause(ctx, reconnectAfter)
}

func (l *link) connectAndServe(ctx context.Context) (err error) {
	connecting, cancel := context.WithTimeout(ctx, max(connectWithin, l.store.config.Timeout))
	defer cancel()
	if l.conn, err = l.store.config.Host.Dial(connecting, l.primary.Options()); err != nil {
		return err
	}
	defer l.conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = l.conn.Close() })
	defer stop()

	l.replies = bufio.NewReaderSize(l.conn, 32<<10)
	if err := l.handshake(connecting); err != nil {
		return err
	}

	if l.store.warned.Swap(false) {
		l.store.config.Log.Info("keys are tracked again, so hits come from memory")
	}
	l.epoch.Store(l.store.epochs.Add(1))
	l.working.Store(true)
	return l.serve(ctx)
}

// serve sends rounds until the connection fails. Another goroutine receives all the time, so that Redis need not buffer invalidations.
func (l *link) serve(ctx context.Context) error {
	var helpers sync.WaitGroup
	defer helpers.Wait()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	context.AfterFunc(ctx, func() { _ = l.conn.Close() })
	helpers.Go(func() {
		for ctx.Err() == nil {
			if err := l.receiveRound(); err != nil {
				fail(err)
			}
		}
	})

	idle := time.NewTicker(time.Duration(l.store.pingEvery.Load()))
	defer idle.Stop()
	for {
		select {
		case <-l.wake:
			runtime.Gosched() // readers that are ready to run join this round too
		case <-idle.C:
			idle.Reset(time.Duration(l.store.pingEvery.Load()))
			l.next.requested.Store(true)
		case <-ctx.Done():
			return context.Cause(ctx)
		}

		r := l.takeRound(func() { fail(errTimeout) })
		if r == nil {
			continue
		}
		if r.compared != nil {
			helpers.Go(func() { r.compared <- l.compareServers(ctx) })
		}
		if _, err := l.conn.Write(l.commandsOf(r)); err != nil {
			fail(err)
		}
	}
}

// takeRound prepares the next round for sending. It returns nil if nobody has requested it, or if it has to wait for earlier rounds.
func (l *link) takeRound(onTimeout func()) *round {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.next
	isBusy := len(l.inFlight) >= roundsInFlightMax || l.isNear && len(l.inFlight) > 0
	if isBusy || !r.requested.Load() {
		return nil
	}

	r.sentAt = now()
	r.timeout = time.AfterFunc(l.store.config.Timeout, onTimeout)
	r.tracking = l.track(r.places)
	if l.beginComparison() {
		r.compared = make(chan error, 1)
	}
	l.inFlight = append(l.inFlight, r)
	l.next = newRound()
	return r
}

// receiveRound applies the replies of the oldest round, and all invalidations before them.
func (l *link) receiveRound() error {
	next, err := l.receive()
	r := l.oldestRound()
	if err != nil || r == nil {
		return cmp.Or(err, next.err(), errProtocol)
	}

	if r.tracking.restarts {
		l.epoch.Store(l.store.epochs.Add(1))
	}
	for range r.tracking.commands {
		if next.kind == kindError {
			return next.err()
		}
		if next, err = l.receive(); err != nil {
			return err
		}
	}

	for _, p := range r.places {
		fetched, err := l.receive()
		if err != nil {
			return err
		}
		l.keepCopy(r, p, next, fetched)
		r.replies = append(r.replies, fetched)
		if next, err = l.receive(); err != nil {
			return err
		}
	}

	if next.kind == kindError && !next.hasCode("ASK") {
		return next.err()
	}
	if r.compared != nil {
		if err := <-r.compared; err != nil {
			return err
		}
	}
	l.complete(r)
	return nil
}

func (l *link) complete(r *round) {
	r.timeout.Stop()
	l.currentAt.Store(r.sentAt)
	r.succeeded = true

	l.mu.Lock()
	l.inFlight = slices.Delete(l.inFlight, 0, 1)
	l.isNear = l.isNear || time.Duration(now()-r.sentAt) < nearRoundTrip
	isNextWaiting := l.next.requested.Load()
	l.mu.Unlock()

	close(r.done)
	if isNextWaiting {
		l.wakeSender()
	}
}

func (l *link) commandsOf(r *round) (commands []byte) {
	for _, command := range r.tracking.commands {
		commands = appendCommand(commands, command...)
	}
	for _, p := range r.places {
		commands = appendCommand(commands, "PTTL", p.Key)
		switch {
		case p.Header:
			commands = appendCommand(commands, "GETRANGE", p.Key, "0", strconv.Itoa(l.store.config.HeaderBytes-1))
		case p.Field == "":
			commands = appendCommand(commands, "GET", p.Key)
		default:
			commands = appendCommand(commands, "HGET", p.Key, p.Field)
		}
	}

	// A former primary of a cluster still answers PING, but redirects a command with a key.
	if _, isCluster := l.store.config.Client.(*redis.ClusterClient); isCluster {
		return appendCommand(commands, "EXISTS", l.ownKey)
	}
	return appendCommand(commands, "PING")
}

// keepCopy takes the two replies for one place. Redis may report an expiry late, so the copy has its own.
func (l *link) keepCopy(r *round, p Place, ttl, fetched reply) {
	const noExpiry = -1
	if fetched.kind == kindError || !isCovered(p.Key, r.tracking.prefixes) {
		return
	}

	lifeMs, _ := strconv.ParseInt(string(ttl.text), 10, 64) // without it, nothing is kept
	if lifeMs == noExpiry || lifeMs > copyFor.Milliseconds() {
		lifeMs = copyFor.Milliseconds()
	}
	if lifeMs <= 0 {
		return
	}

	if p.Field != "" && !slices.Contains(l.fields, p) {
		l.fields = append(l.fields, p)
	}
	l.store.keep(p, item{value: fetched.text, epoch: l.epoch.Load(), at: r.sentAt + lifeMs*int64(time.Millisecond)})
}

// receive returns the next reply, and applies the invalidations before it.
func (l *link) receive() (reply, error) {
	for {
		r, err := readReply(l.replies, 0)
		switch {
		case err != nil:
			return r, err
		case r.hasCode("MOVED"):
			return r, r.err()
		case r.kind != kindPush:
			return r, nil
		case len(r.items) != 2 || string(r.items[0].text) != "invalidate":
			continue
		case r.items[1].kind == kindNull:
			return r, errFlushed
		}

		for _, key := range r.items[1].items {
			l.invalidate(string(key.text))
		}
	}
}

func (l *link) invalidate(key string) {
	l.store.items.Invalidate(Place{Key: key})
	l.store.items.Invalidate(Place{Key: key, Header: true})
	for _, p := range l.fields {
		if p.Key == key {
			l.store.items.Invalidate(p)
		}
	}
}
