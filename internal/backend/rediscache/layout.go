package rediscache

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// layout maps keys to servers. It is immutable: a Target replaces it.
type layout struct {
	nodes []*node            // the primaries, sorted by address
	owner *[slotCount]uint16 // index into nodes plus one, for each slot; 0 means none. Nil if one node has every key
	asked time.Time
}

// node is one server and the pool of connections to it.
type node struct {
	addr   string
	client *redis.Client
	growth growth
}

func newNode(config Config, addr string) *node {
	return &node{addr: addr, client: newClient(config, clientOptions(config, addr))}
}

// errNoOwner means that no server has the slot.
var errNoOwner = fmt.Errorf("%w: no server of the cluster has the slot", ErrSnooze)

// nodeOf returns the index of the node that serves a slot.
func (l *layout) nodeOf(slot uint16) (int, error) {
	if l.owner == nil {
		return 0, nil
	}
	if at := l.owner[slot]; at > 0 {
		return int(at) - 1, nil
	}
	return 0, errNoOwner
}

// same reports whether two layouts have the same address for every slot.
func (l *layout) same(other *layout) bool {
	if !slices.EqualFunc(l.nodes, other.nodes, func(a, b *node) bool { return a.addr == b.addr }) {
		return false
	}
	return l.owner == nil && other.owner == nil || l.owner != nil && other.owner != nil && *l.owner == *other.owner
}

// fleet has the pools of a target, and finds out which of them lead to a primary.
type fleet struct {
	config    Config
	current   atomic.Pointer[layout] // nil: must be requested
	asking    chan struct{}          // held during a request; unlike a mutex, waiting for it ends with a context
	sentinels []*redis.SentinelClient
	lastRun   string         // of the server that the last new connection led to; guarded by asking
	late      sync.WaitGroup // questions whose answers nobody waits for any more

	subscriptions sync.WaitGroup
	subscribed    sync.Once
	life          context.Context // ends when the fleet is closed
	end           context.CancelFunc

	mu     sync.Mutex
	pools  map[string]*node
	turn   int // index of the cluster's node that is asked first
	closed bool
}

func newFleet(config Config) *fleet {
	f := &fleet{config: config, asking: make(chan struct{}, 1), pools: map[string]*node{}}
	f.life, f.end = context.WithCancel(context.Background())
	switch config.Kind {
	case Standalone:
		f.current.Store(&layout{nodes: []*node{f.pool(config.Addr)}})
	case Sentinel:
		for _, addr := range config.Addrs {
			f.sentinels = append(f.sentinels, newSentinelClient(sentinelOptions(config, addr)))
		}
	}
	return f
}

// layout returns the present layout, and requests it if there is none.
func (f *fleet) layout(ctx context.Context) (*layout, error) {
	known := f.current.Load()
	if known != nil && (f.config.Kind != Sentinel || time.Since(known.asked) < sentinelAge) {
		return known, nil
	}
	select {
	case f.asking <- struct{}{}:
		defer func() { <-f.asking }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if now := f.current.Load(); now != nil && now != known {
		return now, nil // another goroutine has requested it meanwhile
	}
	found, err := f.ask(ctx)
	switch {
	case err == nil:
		f.keep(found)
		return found, nil
	case known != nil && ctx.Err() == nil && f.current.Load() == known:
		// No node answers, but the known layout has caused no error. It is kept, and not requested again for every
		// call.
		again := &layout{nodes: known.nodes, owner: known.owner, asked: time.Now()}
		f.current.Store(again)
		return again, nil
	}
	return nil, err
}

// recheck makes the next call request the layout again, unless that has already happened. A standalone server has a
// fixed address.
func (f *fleet) recheck(l *layout) {
	if f.config.Kind == Standalone || !f.current.CompareAndSwap(l, nil) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.turn++ // so that an outdated node is not the only one that is asked
}

// retireAfter lets the commands on a former primary end before its pool is closed.
const retireAfter = 5 * time.Second

// deposed is recheck after a server has answered as a replica. A standalone target gets a new pool: its address may
// lead to the new primary by now, while open connections stay with the former one.
func (f *fleet) deposed(l *layout) {
	if f.config.Kind != Standalone {
		f.recheck(l)
		return
	}
	former := l.nodes[0]
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || f.current.Load() != l {
		return
	}
	f.pools[former.addr] = newNode(f.config, former.addr)
	f.current.Store(&layout{nodes: []*node{f.pools[former.addr]}})
	time.AfterFunc(retireAfter, func() { _ = former.client.Close() })
}

func (f *fleet) ask(ctx context.Context) (*layout, error) {
	if f.config.Kind == Sentinel {
		f.subscribed.Do(f.subscribeToSentinels)
		return f.askSentinels(ctx)
	}
	return f.askCluster(ctx)
}

// keep stores a new layout, and closes the pools that are not part of it. Commands that still run on them fail.
func (f *fleet) keep(l *layout) {
	l.asked = time.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.current.Store(l)
	for addr, n := range f.pools {
		if !slices.Contains(l.nodes, n) && (f.config.Kind == Sentinel || !slices.Contains(f.config.Addrs, addr)) {
			_ = n.client.Close() // only connections are lost
			delete(f.pools, addr)
		}
	}
}

// pool returns the node with an address, and creates it if necessary. After close, calls on a new node fail.
func (f *fleet) pool(addr string) *node {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := f.pools[addr]
	if n == nil {
		n = newNode(f.config, addr)
		if f.closed {
			_ = n.client.Close()
			return n
		}
		f.pools[addr] = n
	}
	return n
}

func (f *fleet) close() error {
	defer f.late.Wait() // closing their connections ends them
	defer f.subscriptions.Wait()
	f.end()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	var faults []error
	for _, n := range f.pools {
		faults = append(faults, n.client.Close())
	}
	for _, s := range f.sentinels {
		faults = append(faults, s.Close())
	}
	return errors.Join(faults...)
}

// clientOptions disables everything that the client does without being asked: retries of commands and connections, a
// second pool for pipelines, and notifications that may move a connection to another server while it is in use.
func clientOptions(config Config, addr string) *redis.Options {
	read := readTimeout
	if config.Confirm.wanted() {
		read += config.Confirm.Timeout
	}
	options := &redis.Options{
		Addr:                     addr,
		Username:                 config.Username,
		Password:                 config.Password,
		DB:                       config.DB,
		TLSConfig:                config.TLS,
		Protocol:                 2, // RESP3 was not faster, and has push messages
		MaxRetries:               -1,
		DialerRetries:            1,
		DialTimeout:              dialTimeout,
		ReadTimeout:              read,
		WriteTimeout:             writeTimeout,
		ContextTimeoutEnabled:    true,
		PoolSize:                 poolConnsMax,
		MaxActiveConns:           poolConnsMax,
		MaxIdleConns:             idleConnsMax,
		PoolTimeout:              poolTimeout,
		ConnMaxIdleTime:          idleTimeout,
		PipelinePoolSize:         -1,
		DisableIdentity:          true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
	if config.AccountsNow != nil {
		options.CredentialsProviderContext = func(context.Context) (string, string, error) {
			now := config.AccountsNow()
			return now.Username, now.Password, nil
		}
	}
	return options
}

func sentinelOptions(config Config, addr string) *redis.Options {
	options := clientOptions(config, addr)
	options.Username, options.Password, options.DB = config.SentinelUsername, config.SentinelPassword, 0
	if config.AccountsNow != nil {
		options.CredentialsProviderContext = func(context.Context) (string, string, error) {
			now := config.AccountsNow()
			return now.SentinelUsername, now.SentinelPassword, nil
		}
	}
	options.ReadTimeout = readTimeout
	options.PoolSize, options.MaxActiveConns = sentinelConns, sentinelConns
	return options
}

func sortNodes(nodes []*node) {
	slices.SortFunc(nodes, func(a, b *node) int { return cmp.Compare(a.addr, b.addr) })
}
