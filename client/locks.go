package client

import (
	"context"
	"fmt"

	"github.com/quiescehq/quiesce/client/api"
)

// locking has the methods that take locks. Sessions and instances embed it.
type locking struct {
	client  *Client
	current func() (*lease, error) // returns the lease that a new lock will belong to
	// regained waits for the lease that follows an ended one, and reports whether it came. It is nil for a session.
	regained func(context.Context) bool
}

// Want is one lock that LockMany requests.
type Want = api.LockWanted

// Exclusive requests locks that nobody else holds.
func Exclusive(names ...string) []Want { return wantAll(api.ModeExclusive, names) }

// Shared requests locks that other shared holders may have, too.
func Shared(names ...string) []Want { return wantAll(api.ModeShared, names) }

// Permits requests n permits of a semaphore with a limit.
func Permits(name string, n, limit int) []Want {
	return []Want{{Name: name, Mode: api.ModePermits, Permits: uint64(max(0, n)), Limit: uint64(max(0, limit))}}
}

func wantAll(mode string, names []string) []Want {
	all := make([]Want, len(names))
	for i, name := range names {
		all[i] = Want{Name: name, Mode: mode}
	}
	return all
}

// Lock takes the exclusive lock of a name. It waits in a queue, in the order of the requests, until ctx ends; see
// NoWait and WaitAtMost. The lock belongs to the lease of the session or instance, and is released when that ends. Two
// callers of one session wait for each other like callers of different sessions. The wait goes on through an outage of
// the cluster, and while an instance is not registered. If it ends during an outage, the error is not ErrLockBusy.
func (l *locking) Lock(ctx context.Context, name string, opts ...LockOption) (*Lock, error) {
	return l.lockOne(ctx, Want{Name: name}, opts)
}

// TryLock takes the exclusive lock of a name, or returns ErrLockBusy at once. It waits for the end of a change of leader,
// but returns ErrUnavailable or ErrOutcomeUnknown as soon as the client knows that the cluster is away.
func (l *locking) TryLock(ctx context.Context, name string, opts ...LockOption) (*Lock, error) {
	return l.lockOne(ctx, Want{Name: name}, append(opts[:len(opts):len(opts)], NoWait()))
}

// LockMany takes up to 16 locks, all or none. Callers that use it never deadlock with each other, in whatever order
// they name the locks:
//
//	locks, err := session.LockMany(ctx, client.Exclusive("account/1", "account/2"))
func (l *locking) LockMany(ctx context.Context, want []Want, opts ...LockOption) (*Locks, error) {
	h, err := l.acquire(ctx, want, opts)
	if err != nil {
		return nil, err
	}
	return &Locks{h}, nil
}

func (l *locking) lockOne(ctx context.Context, want Want, opts []LockOption) (*Lock, error) {
	h, err := l.acquire(ctx, []Want{want}, opts)
	if err != nil {
		return nil, err
	}
	return &Lock{h}, nil
}

// RWLock returns the readers-writer lock of a name. It does not contact the cluster.
func (l *locking) RWLock(name string) *RWLock { return &RWLock{locking: l, name: name} }

// RWLock is a lock that several readers or one writer can hold. The queue is fair: a reader that comes after a waiting
// writer waits, too.
type RWLock struct {
	locking *locking
	name    string
}

// Lock takes the lock for a writer, as [Session.Lock] does. See [Lock.Downgrade].
func (r *RWLock) Lock(ctx context.Context, opts ...LockOption) (*Lock, error) {
	return r.locking.Lock(ctx, r.name, opts...)
}

// RLock takes the lock for a reader.
func (r *RWLock) RLock(ctx context.Context, opts ...LockOption) (*Lock, error) {
	return r.locking.lockOne(ctx, Want{Name: r.name, Mode: api.ModeShared}, opts)
}

// Semaphore returns the counting semaphore of a name. Callers may use different limits, for example while a new limit
// is rolled out. Permits are granted as long as the number of taken permits stays within the caller's limit and the
// limits of all holders.
func (l *locking) Semaphore(name string, limit int) *Semaphore {
	return &Semaphore{locking: l, name: name, limit: limit}
}

// Semaphore is a name with a number of permits.
type Semaphore struct {
	locking *locking
	name    string
	limit   int
}

// Acquire takes n permits, all or none, in the order of the requests.
func (s *Semaphore) Acquire(ctx context.Context, n int, opts ...LockOption) (*Lock, error) {
	if n < 1 || n > s.limit {
		return nil, fmt.Errorf("lock %q: %w: %d permits of %d", s.name, ErrLockOptions, n, s.limit)
	}
	return s.locking.lockOne(ctx, Permits(s.name, n, s.limit)[0], opts)
}
