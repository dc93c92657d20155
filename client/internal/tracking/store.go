package tracking

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/maypok86/otter/v2"
	"github.com/redis/go-redis/v9"
)

const (
	// copyOverheadBytes is what a copy takes besides its key and its value.
	copyOverheadBytes = 256
	// largestPart keeps one value from displacing all others.
	largestPart = 8 // Config.Bytes / largestPart

	pingEveryMin = 10 * time.Millisecond
	pingEveryMax = time.Second
)

var errClient = errors.New("InMemory needs a *redis.Client or a *redis.ClusterClient")

// Host runs the goroutines of a Store, and its calls of go-redis. Dial and Do must return when their context ends.
type Host interface {
	Go(work func(context.Context))
	Dial(ctx context.Context, o *redis.Options) (net.Conn, error)
	Do(ctx context.Context, rdb redis.UniversalClient, args ...any) (string, error)

	// PrefixOf returns the prefix under which Redis is to report a key, or false if the key is not worth a copy.
	PrefixOf(key string) (string, bool)
}

// Config describes a Store.
type Config struct {
	Client  redis.UniversalClient
	Bytes   uint64
	Timeout time.Duration // for a reply
	Log     *slog.Logger
	Host    Host

	HeaderBytes int // see Place
}

// Place is a string in Redis, or a field of a hash. A Store is made for the fields of only a few hashes.
type Place struct {
	Key, Field string
	Header     bool // only the first Config.HeaderBytes of the string
}

// item is a copy of a place, or a remembered value.
type item struct {
	value []byte
	epoch uint64  // in which a link has fetched a copy
	at    instant // at which a copy expires, or a remembered value was current
}

// instant is a reading of the monotonic clock that fits an atomic integer.
type instant = int64

var origin = time.Now()

func instantOf(t time.Time) instant { return instant(t.Sub(origin)) }

func now() instant { return instant(time.Since(origin)) }

// Store has the copies of one client's keys. Its methods may be called from any goroutine.
type Store struct {
	config Config
	items  *otter.Cache[Place, item]
	links  sync.Map // by *redis.Client

	pingEvery  atomic.Int64 // a time.Duration
	resets     atomic.Uint64
	epochs     atomic.Uint64 // the last one of any link
	warnOfKeys sync.Once     // that Redis tracks single keys
	warned     atomic.Bool   // since the last connection was made

	hasSlots, loadsSlots atomic.Bool // of a cluster client
}

// New returns an empty Store, which connects at its first read.
func New(config Config) *Store {
	s := &Store{config: config}
	s.pingEvery.Store(int64(pingEveryMax))
	s.items = otter.Must(&otter.Options[Place, item]{
		MaximumWeight: config.Bytes,
		Weigher:       weigh,
		Executor:      func(evict func()) { evict() }, // so that the limit holds at once, and no goroutine is left
	})
	return s
}

func weigh(p Place, i item) uint32 { return uint32(copyOverheadBytes + len(p.Key) + cap(i.value)) }

func (s *Store) keep(p Place, i item) {
	if uint64(weigh(p, i)) <= s.config.Bytes/largestPart {
		s.items.Set(p, i)
	}
}

// Bytes returns the size of all values, with their overhead. s may be nil.
func (s *Store) Bytes() uint64 {
	if s == nil {
		return 0
	}
	return s.items.WeightedSize()
}

// Resets returns how often all copies were dropped. s may be nil.
func (s *Store) Resets() uint64 {
	if s == nil {
		return 0
	}
	return s.resets.Load()
}

// PingEvery makes idle connections catch up at least that often.
func (s *Store) PingEvery(d time.Duration) {
	d = max(d, pingEveryMin)
	for {
		former := s.pingEvery.Load()
		if s.pingEvery.CompareAndSwap(former, min(former, int64(d))) {
			return
		}
	}
}

// Remember keeps a value that was current at some time. It counts towards the limit, and no invalidation removes it.
func (s *Store) Remember(key, owner string, value []byte, currentAt time.Time) {
	s.keep(Place{Key: key, Field: owner}, item{value: value, at: instantOf(currentAt)})
}

// Recall returns a remembered value if it was current after some time.
func (s *Store) Recall(key, owner string, after time.Time) ([]byte, bool) {
	i, found := s.items.GetIfPresent(Place{Key: key, Field: owner})
	return i.value, found && i.at > instantOf(after)
}

// linkFor returns the working connection to the primary of a key. Otherwise it begins to make one, and returns nil.
func (s *Store) linkFor(ctx context.Context, key string) *link {
	primary := s.primaryOf(ctx, key)
	if primary == nil {
		return nil
	}

	known, exists := s.links.Load(primary)
	if !exists {
		fresh := newLink(s, primary, key)
		if known, exists = s.links.LoadOrStore(primary, fresh); !exists {
			s.config.Host.Go(fresh.run)
		}
	}

	if l := known.(*link); l.working.Load() {
		return l
	}
	return nil
}

func (s *Store) primaryOf(ctx context.Context, key string) *redis.Client {
	switch client := s.config.Client.(type) {
	case *redis.Client:
		return client
	case *redis.ClusterClient:
		if !s.hasSlots.Load() {
			s.loadSlots()
			return nil
		}
		primary, _ := client.MasterForKey(ctx, key) // nil after an error, which the caller's own read will report
		return primary
	}

	s.warn(errClient)
	return nil
}

// loadSlots makes a cluster client learn its slots in the background. Until it has, MasterForKey may block beyond any deadline.
func (s *Store) loadSlots() {
	if !s.loadsSlots.CompareAndSwap(false, true) {
		return
	}
	s.config.Host.Go(func(ctx context.Context) {
		defer s.loadsSlots.Store(false)
		if _, err := s.config.Host.Do(ctx, s.config.Client, "TYPE", "qg:slots"); err == nil {
			s.hasSlots.Store(true)
		} else {
			pause(ctx, reconnectAfter)
		}
	})
}

func (s *Store) warn(err error) {
	if errors.As(err, new(refusal)) {
		err = fmt.Errorf("%w; InMemory needs Redis 6.2, no proxy, and a login with +@connection", err)
	}
	if s.warned.CompareAndSwap(false, true) {
		s.config.Log.Warn("cannot track keys, so hits come from Redis instead of memory", "error", err)
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
