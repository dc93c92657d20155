package redisquiesce_test

import (
	"context"
	"database/sql"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// hangingOnce returns a loader whose first call ignores its context, and hangs until the test ends. Later calls return 7.
func hangingOnce(t *testing.T) (load loader, hangs <-chan struct{}) {
	var called atomic.Bool
	began := make(chan struct{})
	return func(context.Context, int) (int64, error) {
		if called.Swap(true) {
			return 7, nil
		}
		close(began)
		<-t.Context().Done()
		return -1, nil
	}, began
}

func TestLoadFor_LoaderThatIgnoresItHoldsUpOnlyItsOwnCallerForLong(t *testing.T) {
	t.Parallel()
	b := newBounded(t, redisquiesce.LoadFor(shortBound), redisquiesce.LeaseFor(shortBound))
	s := store{T: t}
	load, hangs := hangingOnce(t)
	numbers := newCounters(t, b.cache, "n:{id}", load, redisquiesce.MaxStale(0))
	s.beginGet(numbers)
	s.wait("the first load", hangs)

	s.wantResult(s.beginGet(numbers), "7", "a caller that has joined the load")
	b.awaitLog("still running after LoadFor")
	b.server.Do("DEL", "n:1")
	s.wantResult(s.beginGet(numbers), "7", "a later caller")
}

func TestLoadFor_LoaderThatIgnoresItLosesItsDirectSlot(t *testing.T) {
	t.Parallel()
	s := connect(t, harness.FreeAddr(t))
	load, hangs := hangingOnce(t)
	numbers := newCounters(t, s.process(redisquiesce.LoadFor(shortBound), redisquiesce.DirectLoads(1)), "n:{id}", load)
	s.beginGet(numbers)
	s.wait("the first load", hangs)

	s.wantResult(s.beginGet(numbers), "7", "the next caller without Redis")
}

func TestLoadFor_LoaderThatIgnoresItLosesItsExtraSlot(t *testing.T) {
	t.Parallel()
	b := newBounded(t, redisquiesce.LoadFor(shortBound), redisquiesce.LeaseFor(shortBound), redisquiesce.ExtraLoads(1)).publish("other:{id}")
	b.want(b.getter(), 0, "at first")
	load, _ := hangingOnce(t)
	numbers := newCounters(t, b.cache, "n:{id}", load, redisquiesce.MaxStale(shortBound))

	harness.Until(t, "a refresh after the one that hangs", func() bool {
		got, err := numbers.Get(t.Context(), 1)
		must(t, err)
		return got == 7
	})
}

// ownLoad is the loader of a waiter. Without a query, it returns only when it is canceled.
type ownLoad struct {
	began chan struct{}
	query func(context.Context) (int64, error)
}

func newOwnLoad() ownLoad { return ownLoad{began: make(chan struct{})} }

func (o ownLoad) load(ctx context.Context, _ int) (int64, error) {
	close(o.began)
	if o.query != nil {
		return o.query(ctx)
	}
	<-ctx.Done()
	return -1, ctx.Err()
}

func TestLoadFor_LoaderThatIsALittleTooSlowStillServesItsWaiters(t *testing.T) {
	t.Parallel()
	b := newBounded(t, redisquiesce.LoadFor(2*time.Second), redisquiesce.LeaseFor(time.Hour), redisquiesce.WaitFor(10*time.Millisecond))
	s := store{T: t}
	var loads atomic.Int64
	began, mayEnd := make(chan struct{}), make(chan struct{})
	numbers := newCounters(t, b.cache, "n:{id}", func(context.Context, int) (int64, error) {
		n := loads.Add(1)
		if n == 1 {
			close(began)
			<-mayEnd
		}
		return n, nil
	}, redisquiesce.MaxStale(0))

	s.beginGet(numbers)
	s.wait("the first load", began)
	joined := s.beginGet(numbers)
	b.awaitLog("still running after LoadFor")
	time.Sleep(shortBound) // in which a caller that had left would have loaded
	close(mayEnd)
	s.wantResult(joined, "1", "a caller that has joined the load")
}

type read = func(ctx context.Context, t *testing.T, cache *redisquiesce.Cache, prefix string, load loader) (any, error)

// beginRace lets a waiter begin its own load, and then lets the holder of the lease store 7.
func beginRace(ctx context.Context, t *testing.T, read read, own ownLoad) (s store, waiter <-chan fetched) {
	s = newStore(t)
	begin := func(ctx context.Context, load loader) <-chan fetched {
		cache := s.process(redisquiesce.WaitFor(10*time.Millisecond), redisquiesce.LoadFor(time.Hour), redisquiesce.LeaseFor(time.Hour))
		result := make(chan fetched, 1)
		go func() {
			value, err := read(ctx, t, cache, s.prefix, load)
			result <- fetched{fmt.Sprint(value), err}
		}()
		return result
	}

	holds := make(chan struct{})
	holder := begin(t.Context(), func(context.Context, int) (int64, error) {
		close(holds)
		<-own.began
		return 7, nil
	})
	s.wait("the holder's load", holds)

	waiter = begin(ctx, own.load)
	s.wantResult(holder, "7", "the holder")
	return s, waiter
}

func getFirst(ctx context.Context, t *testing.T, cache *redisquiesce.Cache, prefix string, load loader) (any, error) {
	return newCounters(t, cache, prefix+"{id}", load).Get(ctx, 1)
}

func TestWaiter_KeepsTheConnectionThatItsLoaderUses(t *testing.T) {
	t.Parallel()
	db, err := sql.Open("mysql", services.Require(t).MySQLDSN)
	must(t, err)
	defer db.Close()
	pinned, err := db.Conn(t.Context())
	must(t, err)
	defer pinned.Close()
	_, err = pinned.ExecContext(t.Context(), "DO GET_LOCK(DATABASE(), 0)")
	must(t, err)

	own := newOwnLoad()
	own.query = func(ctx context.Context) (n int64, err error) {
		err = pinned.QueryRowContext(ctx, "SELECT 7 + SLEEP(1)").Scan(&n)
		return n, err
	}
	s, waiter := beginRace(t.Context(), t, getFirst, own)
	s.wantResult(waiter, "7", "the waiter")

	var holdsLock bool
	if err := pinned.QueryRowContext(t.Context(), "SELECT IS_USED_LOCK(DATABASE()) = CONNECTION_ID()").Scan(&holdsLock); !holdsLock {
		t.Errorf("the waiter has lost its lock: %v", err)
	}
}

func TestWaiter_RemembersNothingOfItsCanceledLoad(t *testing.T) {
	t.Parallel()
	own := newOwnLoad()
	s, waiter := beginRace(t.Context(), t, func(ctx context.Context, t *testing.T, _ *redisquiesce.Cache, prefix string, load loader) (any, error) {
		cache := newStore(t).process(redisquiesce.InMemory(1<<20), redisquiesce.WaitFor(10*time.Millisecond), redisquiesce.LoadFor(3*time.Second))
		numbers := newCounters(t, cache, prefix+"{id}", func(ctx context.Context, id int) (int64, error) {
			fallback, _ := load(ctx, id)
			return fallback, nil
		}, redisquiesce.AllowStale(time.Minute))

		// The waiter's first read returns its own loader's fallback, as it would without a cache.
		if n, err := numbers.Get(ctx, 1); err != nil {
			return n, err
		}
		return numbers.Get(ctx, 1)
	}, own)
	s.wantResult(waiter, "7", "the waiter's second read")
}
