package tracking

import (
	"bufio"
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
)

var errFlushed = errors.New("the server was flushed")

// round is one round trip that readers share.
type round struct {
	places    []Place // to fetch; guarded by link.mu until it is sent
	requested atomic.Bool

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

	working   atomic.Bool
	currentAt atomic.Int64 // the instant at which the last successful round was sent
	sentAt    atomic.Int64 // the same for the last round

	mu   sync.Mutex
	next *round

	// These belong to the goroutine of run.
	conn       net.Conn
	replies    *bufio.Reader
	fields     []Place // that were fetched
	ownKey     string  // a key of this primary
	server     string  // see serverOf
	comparedAt time.Time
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
	if r.requested.Swap(true) {
		return
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// waitingFor returns how long the running round has been without its replies.
func (l *link) waitingFor() time.Duration {
	if sentAt := l.sentAt.Load(); sentAt > l.currentAt.Load() {
		return time.Duration(now() - sentAt)
	}
	return 0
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
	l.working.Store(true)
	return l.serve(ctx)
}

func (l *link) serve(ctx context.Context) error {
	idle := time.NewTicker(time.Duration(l.store.pingEvery.Load()))
	defer idle.Stop()

	for {
		select {
		case <-l.wake:
			runtime.Gosched() // readers that are ready to run join this round too
		case <-idle.C:
			idle.Reset(time.Duration(l.store.pingEvery.Load()))
		case <-ctx.Done():
			return ctx.Err()
		}

		r := l.takeRound()
		err := l.exchange(ctx, r)
		r.succeeded = err == nil
		close(r.done)
		if err != nil {
			return err
		}
	}
}

func (l *link) takeRound() *round {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.next
	r.requested.Store(true)
	l.next = newRound()
	return r
}

// exchange sends a round, and applies its replies and all invalidations before them.
func (l *link) exchange(ctx context.Context, r *round) error {
	sentAt := now()
	l.sentAt.Store(sentAt)
	if err := l.send(l.commandsOf(r)); err != nil {
		return err
	}
	if err := l.compareServers(ctx); err != nil {
		return err
	}

	for _, p := range r.places {
		fetched, err := l.receiveCopy(p, sentAt)
		if err != nil {
			return err
		}
		r.replies = append(r.replies, fetched)
	}

	pong, err := l.receive()
	if err != nil {
		return err
	}
	if pong.kind == kindError && !pong.hasCode("ASK") {
		return pong.err()
	}
	l.currentAt.Store(sentAt)
	return nil
}

func (l *link) commandsOf(r *round) (commands []byte) {
	for _, p := range r.places {
		commands = appendCommand(commands, "PTTL", p.Key)
		if p.Field == "" {
			commands = appendCommand(commands, "GET", p.Key)
		} else {
			commands = appendCommand(commands, "HGET", p.Key, p.Field)
		}
	}

	// A former primary of a cluster still answers PING, but redirects a command with a key.
	if _, isCluster := l.store.config.Client.(*redis.ClusterClient); isCluster {
		return appendCommand(commands, "EXISTS", l.ownKey)
	}
	return appendCommand(commands, "PING")
}

func (l *link) send(commands []byte) error {
	if err := l.conn.SetDeadline(time.Now().Add(l.store.config.Timeout)); err != nil {
		return err
	}
	_, err := l.conn.Write(commands)
	return err
}

// receiveCopy reads the replies for one place, and keeps a copy. Redis may report an expiry late, so the copy has its own.
func (l *link) receiveCopy(p Place, sentAt instant) (reply, error) {
	const noExpiry = -1
	ttl, err := l.receive()
	if err != nil {
		return reply{}, err
	}
	fetched, err := l.receive()
	if err != nil || fetched.kind == kindError {
		return fetched, err
	}

	lifeMs, _ := strconv.ParseInt(string(ttl.text), 10, 64) // without it, nothing is kept
	if lifeMs == noExpiry || lifeMs > copyFor.Milliseconds() {
		lifeMs = copyFor.Milliseconds()
	}
	if lifeMs <= 0 {
		return fetched, nil
	}

	if p.Field != "" && !slices.Contains(l.fields, p) {
		l.fields = append(l.fields, p)
	}
	l.store.keep(p, item{value: fetched.text, link: l, at: sentAt + lifeMs*int64(time.Millisecond)})
	return fetched, nil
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
	for _, p := range l.fields {
		if p.Key == key {
			l.store.items.Invalidate(p)
		}
	}
}
