package redisquiesce

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// OwnerLockTTLMin is the shortest ttl of an OwnerLock. A lock is renewed three times in its ttl, and must survive a
	// slow round trip.
	OwnerLockTTLMin = 300 * time.Millisecond

	renewalsPerTTL = 3
	marginPerTTL   = 10 // ttl / marginPerTTL is how long before Redis the holder counts the lock as lost
)

var (
	// ErrLocked means that another owner has the lock.
	ErrLocked = errors.New("the lock is held by another")
	// ErrNotOwner means that this owner no longer has the lock.
	ErrNotOwner = errors.New("the lock is not held by this owner")
)

// Scripts that take the key and, if needed, the owner and the ttl in milliseconds. A key of another type belongs to
// another program.
var (
	// own takes the lock. It also succeeds if an earlier attempt already took it and the answer was lost, because
	// go-redis repeats requests by itself.
	own = redis.NewScript(`
if redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) then return 1 end
if redis.pcall('GET', KEYS[1]) ~= ARGV[1] then return 0 end
redis.call('PEXPIRE', KEYS[1], ARGV[2])
return 1`)
	renew = redis.NewScript(`
if redis.pcall('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('PEXPIRE', KEYS[1], ARGV[2])`)
	disown = redis.NewScript(`
if redis.pcall('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('UNLINK', KEYS[1])`)
)

// OwnerLock is a correct version of a lock made of SET NX PX: Redis compares the owner when the lock is released or
// renewed, so that no holder ends another's lock. It excludes all users of SET NX with the same key. It has no fencing
// token, and a failover of Redis may give it to two holders. Use it to move from SET NX to Quiesce locks: see
// docs/fencing.md.
type OwnerLock struct {
	client redis.UniversalClient
	key    string
	owner  string
	ttl    time.Duration

	held   context.Context // until the lock is lost or released
	lose   context.CancelCauseFunc
	joined sync.WaitGroup
}

// TryOwnerLock takes a lock, or returns ErrLocked. A goroutine renews it until Release; if the process dies, the lock
// ends after ttl at the latest. After any other error the lock may be taken for as long.
func TryOwnerLock(ctx context.Context, client redis.UniversalClient, key string, ttl time.Duration) (*OwnerLock, error) {
	if n := len(key); n == 0 || n > KeyBytesMax {
		return nil, fmt.Errorf("owner lock: %w: %d bytes, not 1 to %d", ErrKey, n, KeyBytesMax)
	}
	if ttl < OwnerLockTTLMin || ttl > math.MaxInt32*time.Millisecond {
		return nil, fmt.Errorf("owner lock %q: %w: a ttl of %s", key, ErrValue, ttl)
	}
	l := &OwnerLock{client: client, key: key, owner: rand.Text(), ttl: ttl}
	sent := time.Now()
	if ctx.Err() != nil {
		return nil, fmt.Errorf("owner lock %q: %w", key, context.Cause(ctx))
	}
	sending, cancel := context.WithCancel(detachedNow(ctx))
	defer cancel()
	refusal, err := await(ctx, func() error { return l.take(sending, sent) }, func(refusal error) {
		if refusal == nil {
			l.giveUp(sending)
		}
	})
	if err := cmp.Or(err, refusal); err != nil {
		return nil, fmt.Errorf("owner lock %q: %w", key, err)
	}
	l.held, l.lose = context.WithCancelCause(context.WithoutCancel(sending))
	l.joined.Go(func() { l.keep(sent) })
	return l, nil
}

// take makes one attempt. If that fails, it removes what the attempt may have left.
func (l *OwnerLock) take(ctx context.Context, sent time.Time) error {
	taken, err := own.Run(ctx, l.client, []string{l.key}, l.owner, l.ttl.Milliseconds()).Int()
	switch {
	case err != nil:
		l.giveUp(ctx)
		return err
	case taken == 0:
		return ErrLocked
	case time.Since(sent) >= l.reliable(): // another owner may already have the lock when the answer arrives
		l.giveUp(ctx)
		return fmt.Errorf("%w: the answer took %s", ErrNotOwner, time.Since(sent))
	}
	return nil
}

// mayPass reports whether an error of TryOwnerLock can end without a change of the program.
func mayPass(err error) bool {
	if errors.Is(err, ErrKey) || errors.Is(err, ErrValue) || errors.Is(err, redis.ErrClosed) {
		return false
	}
	var refused redis.Error
	if !errors.As(err, &refused) {
		return true
	}
	code, _, _ := strings.Cut(refused.Error(), " ")
	return slices.Contains([]string{"LOADING", "BUSY", "READONLY", "MASTERDOWN", "CLUSTERDOWN", "TRYAGAIN"}, code)
}

// TakeOwnerLock calls TryOwnerLock until it succeeds or ctx ends, also through an outage of Redis. There is no queue: the
// first caller after a release gets the lock.
func TakeOwnerLock(ctx context.Context, client redis.UniversalClient, key string, ttl time.Duration) (*OwnerLock, error) {
	var last error
	for attempt := 1; ; attempt++ {
		sent := time.Now()
		l, err := TryOwnerLock(ctx, client, key, ttl)
		if err == nil || !mayPass(err) {
			return l, err
		}
		cutShort := ctx.Err() != nil && time.Since(sent) < pollMax // such an attempt says nothing about Redis
		if last == nil || !cutShort {
			last = err
		}
		if pause(ctx, pollAfter(attempt)) != nil {
			return nil, fmt.Errorf("%w (%w)", last, context.Cause(ctx))
		}
	}
}

// reliable returns how long a holder may rely on a lock or a renewal, counted from its sending.
func (l *OwnerLock) reliable() time.Duration { return l.ttl - l.ttl/marginPerTTL }

// keep renews the lock until it is released or lost.
func (l *OwnerLock) keep(confirmed time.Time) {
	ticker := time.NewTicker(l.ttl / renewalsPerTTL)
	defer ticker.Stop()
	over := time.NewTimer(time.Until(confirmed.Add(l.reliable())))
	defer over.Stop()
	renewed := make(chan renewal, 1)
	asking := false
	for {
		select {
		case <-l.held.Done():
			return
		case <-over.C: // the server does not answer, or the process was stopped
			l.lose(fmt.Errorf("%w: it was not renewed in time", ErrNotOwner))
			return
		case <-ticker.C:
			if !asking {
				asking = true
				l.joined.Go(func() { renewed <- l.renewOnce(l.held) })
			}
		case r := <-renewed:
			asking = false
			if r.err != nil {
				continue // try again until the time has passed
			}
			if !r.ours {
				l.lose(ErrNotOwner)
				return
			}
			over.Reset(time.Until(r.sent.Add(l.reliable())))
		}
	}
}

type renewal struct {
	sent time.Time
	ours bool
	err  error
}

func (l *OwnerLock) renewOnce(ctx context.Context) renewal {
	sent := time.Now()
	ours, err := runScript(ctx, l.client, renew, []string{l.key}, l.owner, l.ttl.Milliseconds()).Int()
	return renewal{sent, ours == 1, err}
}

// Done is closed when the lock was lost or released. A process that was stopped notices this late, and its writes are
// not refused meanwhile.
func (l *OwnerLock) Done() <-chan struct{} { return l.held.Done() }

// Err returns nil while the lock is held, and ErrNotOwner after it was lost or released.
func (l *OwnerLock) Err() error { return context.Cause(l.held) }

// Context returns a context that ends with its parent, and when the lock can no longer be relied on. Its cause is then
// ErrNotOwner.
func (l *OwnerLock) Context(parent context.Context) context.Context {
	ctx, cancel := context.WithCancelCause(parent)
	context.AfterFunc(l.held, func() { cancel(context.Cause(l.held)) })
	return ctx
}

// Release releases the lock and ends its goroutine. ErrNotOwner means that the lock was lost before, so that another
// holder may have worked meanwhile, or that go-redis sent the release twice because the first answer was lost. After
// any other error the lock expires. The release is sent even if ctx has ended.
func (l *OwnerLock) Release(ctx context.Context) error {
	lost := l.Err()
	l.lose(ErrNotOwner)
	sending := detachedNow(ctx)
	if ctx.Err() != nil { // as in a deferred call
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(sending, answerDefault, context.Cause(ctx))
		defer cancel()
	}
	var removed int
	command, err := await(ctx, func() *redis.Cmd { return disown.Run(sending, l.client, []string{l.key}, l.owner) }, nil)
	if err == nil {
		removed, err = command.Int()
	}
	l.joined.Wait()
	switch {
	case err != nil:
		return fmt.Errorf("release the owner lock %q: %w", l.key, err)
	case lost != nil:
		return fmt.Errorf("release the owner lock %q: %w", l.key, lost)
	case removed == 0:
		return fmt.Errorf("release the owner lock %q: %w", l.key, ErrNotOwner)
	}
	return nil
}

// giveUp tries once to remove a lock that may have been taken.
func (l *OwnerLock) giveUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseFor)
	defer cancel()
	_ = disown.Run(ctx, l.client, []string{l.key}, l.owner).Err() // if this fails, the lock expires
}
