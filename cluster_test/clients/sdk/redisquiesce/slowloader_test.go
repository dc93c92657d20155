package redisquiesce_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// These tests play the cases of client/redisquiesce/slowloader.go.

func getWithBatchLoader(ctx context.Context, t *testing.T, cache *redisquiesce.Cache, prefix string, load loader) (any, error) {
	numbers := newCounters(t, cache, prefix+"{id}", load, redisquiesce.MaxStale(0))
	values, err := numbers.GetMany(ctx, []int{1, 2}, func(ctx context.Context, _ []int) (map[int]int64, error) {
		n, err := load(ctx, 1)
		return map[int]int64{1: n, 2: n}, err
	})
	return values[2], err
}

func getUnbounded(ctx context.Context, t *testing.T, cache *redisquiesce.Cache, prefix string, load loader) (any, error) {
	return newCounters(t, cache, prefix+"{id}", load, redisquiesce.MaxStale(0)).Get(ctx, 1)
}

func getNested(ctx context.Context, t *testing.T, cache *redisquiesce.Cache, prefix string, load loader) (any, error) {
	inner := newCounters(t, cache, prefix+"{id}", load, redisquiesce.MaxStale(0))
	return getUnbounded(ctx, t, cache, fmt.Sprintf("outer:%p:", cache), inner.Get)
}

func fetchFirst(ctx context.Context, _ *testing.T, cache *redisquiesce.Cache, prefix string, load loader) (any, error) {
	text, err := cache.Fetch(ctx, prefix+"1", time.Hour, func(ctx context.Context) ([]byte, error) {
		n, err := load(ctx, 1)
		return fmt.Append(nil, n), err
	})
	return string(text), err
}

type querier interface {
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

func selectSeven(ctx context.Context, from querier) (n int64, err error) {
	err = from.QueryRowContext(ctx, "SELECT 7").Scan(&n)
	return n, err
}

// slowWorld is an instance with a pool, and with a loader that pauses until the test lets it go on.
type slowWorld struct {
	*bounded
	pool           *sql.DB
	paused, goesOn chan struct{}
}

func newSlowWorld(t *testing.T) *slowWorld {
	b := newBounded(t, redisquiesce.WaitFor(10*time.Millisecond), redisquiesce.LoadFor(time.Hour), redisquiesce.LeaseFor(time.Hour))
	db, err := b.app.OpenDSN("mysql", services.Require(t).MySQLDSN, "")
	must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return &slowWorld{bounded: b, pool: db.DB, paused: make(chan struct{}), goesOn: make(chan struct{})}
}

func (w *slowWorld) pin(pool *sql.DB) *sql.Conn {
	pinned, err := pool.Conn(w.Context())
	must(w.T, err)
	w.Cleanup(func() { _ = pinned.Close() })
	return pinned
}

// pinUnseen returns a connection of a pool that the SDK does not see.
func (w *slowWorld) pinUnseen() *sql.Conn {
	plain, err := sql.Open("mysql", services.Require(w.T).MySQLDSN)
	must(w.T, err)
	w.Cleanup(func() { _ = plain.Close() })
	return w.pin(plain)
}

// afterPoolQuery returns a loader that runs a query in the instance's pool before it calls another loader.
func (w *slowWorld) afterPoolQuery(load loader) loader {
	return func(ctx context.Context, id int) (int64, error) {
		if _, err := selectSeven(ctx, w.pool); err != nil {
			return 0, err
		}
		return load(ctx, id)
	}
}

func (w *slowWorld) pause() {
	close(w.paused)
	select {
	case <-w.goesOn:
	case <-w.Context().Done():
	}
}

// pausingAfter returns a loader that runs a query, and then pauses.
func (w *slowWorld) pausingAfter(from querier) loader {
	return func(ctx context.Context, _ int) (int64, error) {
		n, err := selectSeven(ctx, from)
		w.pause()
		return n, err
	}
}

// pausingAmidRows returns a loader that pauses while it has open rows.
func (w *slowWorld) pausingAmidRows(pinned *sql.Conn) loader {
	return func(ctx context.Context, _ int) (int64, error) {
		rows, err := pinned.QueryContext(ctx, "SELECT 1 UNION SELECT 2")
		if err != nil {
			return 0, err
		}
		defer rows.Close()
		w.pause()
		return 7, nil
	}
}

// overtake lets another instance store 7 while the loader pauses, and returns then.
func (w *slowWorld) overtake(ctx context.Context, read read, load loader) (waiter <-chan fetched) {
	s := store{T: w.T}
	begin := func(ctx context.Context, cache *redisquiesce.Cache, load loader) <-chan fetched {
		result := make(chan fetched, 1)
		go func() {
			value, err := read(ctx, w.T, cache, "n:", load)
			result <- fetched{fmt.Sprint(value), err}
		}()
		return result
	}

	holds := make(chan struct{})
	other := newCache(w.T, services.GoRedis(w.server), redisquiesce.LoadFor(time.Hour), redisquiesce.LeaseFor(time.Hour))
	holder := begin(w.Context(), other, func(context.Context, int) (int64, error) {
		close(holds)
		<-w.paused
		return 7, nil
	})
	s.wait("the other instance's load", holds)

	waiter = begin(ctx, w.cache, load)
	s.wantResult(holder, "7", "the other instance")
	return waiter
}

func (w *slowWorld) wantNoResult(result <-chan fetched, within time.Duration) {
	w.Helper()
	select {
	case got := <-result:
		w.Fatalf("the caller has got %v while its loader may use its connection", got)
	case <-time.After(within):
	}
}

func TestSlowLoader_ThatMayUseItsCallersConnectionIsAwaited(t *testing.T) {
	t.Parallel()
	usesPool := func(w *slowWorld) loader { return w.pausingAfter(w.pool) }
	for name, c := range map[string]struct {
		read   read
		loader func(*slowWorld) loader
	}{
		"a pinned connection":         {getUnbounded, func(w *slowWorld) loader { return w.pausingAmidRows(w.pin(w.pool)) }},
		"a pinned connection, nested": {getNested, func(w *slowWorld) loader { return w.pausingAmidRows(w.pin(w.pool)) }},
		"a transaction": {getUnbounded, func(w *slowWorld) loader {
			tx, err := w.pool.BeginTx(w.Context(), nil)
			must(w.T, err)
			return func(ctx context.Context, _ int) (int64, error) {
				w.pause()
				return selectSeven(ctx, tx)
			}
		}},
		"a pool that the SDK does not see": {getUnbounded, func(w *slowWorld) loader { return w.pausingAmidRows(w.pinUnseen()) }},
		"the instance's pool, and then one that the SDK does not see": {getUnbounded, func(w *slowWorld) loader {
			return w.afterPoolQuery(w.pausingAmidRows(w.pinUnseen()))
		}},
		"a pinned connection with the caller's context, as in GORM": {getUnbounded, func(w *slowWorld) loader {
			load := w.pausingAmidRows(w.pin(w.pool))
			return w.afterPoolQuery(func(_ context.Context, id int) (int64, error) { return load(w.Context(), id) })
		}},
		"a transaction with the caller's context, used late": {getUnbounded, func(w *slowWorld) loader {
			tx, err := w.pool.BeginTx(w.Context(), nil)
			must(w.T, err)
			return w.afterPoolQuery(func(context.Context, int) (int64, error) {
				w.pause()
				return selectSeven(w.Context(), tx)
			})
		}},
		"the loader of a Fetch": {fetchFirst, usesPool},
		"a batch loader":        {getWithBatchLoader, usesPool},
	} {
		t.Run(name+", which returns in time", func(t *testing.T) {
			t.Parallel()
			w := newSlowWorld(t)
			waiter := w.overtake(t.Context(), c.read, c.loader(w))
			w.wantNoResult(waiter, shortBound)
			close(w.goesOn)
			store{T: t}.wantResult(waiter, "7", "the waiter")
		})

		if name == "a batch loader" { // it runs in its caller's goroutine, so its caller cannot leave first
			continue
		}
		t.Run(name+", which outlasts its caller", func(t *testing.T) {
			t.Parallel()
			w := newSlowWorld(t)
			ctx, timeIsUp := context.WithCancel(t.Context())
			defer timeIsUp()
			waiter := w.overtake(ctx, c.read, c.loader(w))
			w.wantNoResult(waiter, shortBound)
			timeIsUp()
			if got := <-waiter; !errors.Is(got.err, context.Canceled) {
				t.Errorf("the waiter has got %v, want its context's error", got)
			}
		})
	}
}

func TestSlowLoader_ThatOutlastsItsCallerIsRefusedThatCallersConnection(t *testing.T) {
	t.Parallel()
	for name, read := range map[string]read{"Get": getUnbounded, "a nested Get": getNested} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newSlowWorld(t)
			pinned := w.pin(w.pool)
			ctx, timeIsUp := context.WithCancel(t.Context())
			defer timeIsUp()
			var errPool, errPinned error
			returned := make(chan struct{})
			_, _ = read(ctx, t, w.cache, "n:", func(ctx context.Context, id int) (int64, error) {
				defer close(returned)
				timeIsUp()
				_, _ = w.pausingAfter(w.pool)(ctx, id)
				_, errPool = selectSeven(ctx, w.pool)
				_, errPinned = selectSeven(ctx, pinned)
				return 0, nil
			})

			close(w.goesOn)
			<-returned
			if errPool != nil || errPinned == nil {
				t.Errorf("the loader has got %v from the pool and %v from its caller's connection, want an error only from the latter", errPool, errPinned)
			}
			if _, err := selectSeven(t.Context(), pinned); err != nil {
				t.Errorf("the caller's connection is broken: %v", err)
			}
		})
	}
}

func TestSlowLoader_OfARefreshIsAwaitedOnlyOnItsCallersConnection(t *testing.T) {
	t.Parallel()
	for name, usesPinned := range map[string]bool{"a pinned connection": true, "the pool": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newSlowWorld(t)
			w.publish("n:{id}")
			_, err := w.numbers().Get(t.Context(), 1)
			must(t, err)
			w.cluster.LoseLeader()
			w.change(7)

			load, want := w.pausingAfter(w.pool), "0"
			if usesPinned {
				load, want = w.pausingAmidRows(w.pin(w.pool)), "7"
			}
			s := store{T: t}
			result := s.beginGet(newCounters(t, w.cache, "n:{id}", load, redisquiesce.MaxStale(shortBound)))
			if usesPinned {
				s.wait("the refresh", w.paused)
				w.wantNoResult(result, 2*time.Second) // longer than any other caller waits for a refresh
				close(w.goesOn)
			}
			s.wantResult(result, want, "the caller")
		})
	}
}

func TestSlowLoader_ValueIsStoredUnlessTheEndOfItsContextCanHaveChangedIt(t *testing.T) {
	t.Parallel()
	// Each loader calls outlast, which returns when the loader's context has ended.
	loaders := map[string]struct {
		load       func(ctx context.Context, pool *sql.DB, outlast func())
		wantStored bool
	}{
		"ignores its context": {func(_ context.Context, _ *sql.DB, outlast func()) { outlast() }, true},
		"renders after its query": {func(ctx context.Context, pool *sql.DB, outlast func()) {
			_, _ = selectSeven(ctx, pool)
			outlast()
		}, true},

		"overlooks the error of a later query": {func(ctx context.Context, pool *sql.DB, outlast func()) {
			outlast()
			_, _ = selectSeven(ctx, pool)
		}, false},
		"overlooks the error of an interrupted query": {func(ctx context.Context, pool *sql.DB, _ func()) {
			_, _ = pool.ExecContext(ctx, "DO SLEEP(5)")
		}, false},
		"waits for the end": {func(ctx context.Context, _ *sql.DB, _ func()) { <-ctx.Done() }, false},
		"polls a channel that it has got before": {func(ctx context.Context, _ *sql.DB, outlast func()) {
			done := ctx.Done()
			outlast()
			for isOver := false; !isOver; {
				select {
				case <-done:
					isOver = true
				default:
				}
			}
		}, false},
		"asks a derived context": {func(ctx context.Context, _ *sql.DB, _ func()) {
			derived, cancel := context.WithCancel(ctx)
			defer cancel()
			<-derived.Done()
		}, false},
		"passes its deadline on": {func(ctx context.Context, _ *sql.DB, _ func()) {
			deadline, _ := ctx.Deadline()
			time.Sleep(time.Until(deadline))
		}, false},
	}

	for way, read := range map[string]read{"Get": getUnbounded, "Fetch": fetchFirst, "a batch loader": getWithBatchLoader} {
		for habit, c := range loaders {
			t.Run(way+" "+habit, func(t *testing.T) {
				t.Parallel()
				s := newStore(t)
				pool, err := sql.Open("mysql", services.Require(t).MySQLDSN)
				must(t, err)
				defer pool.Close()
				must(t, pool.Ping())

				const loadFor = time.Second
				cache := s.process(redisquiesce.LoadFor(loadFor), redisquiesce.LeaseFor(time.Hour))
				var beforeOutlast time.Duration
				began := time.Now()
				_, err = read(t.Context(), t, cache, s.prefix, func(ctx context.Context, _ int) (int64, error) {
					c.load(ctx, pool, func() {
						beforeOutlast = time.Since(began)
						time.Sleep(loadFor + shortBound)
					})
					return 7, nil
				})
				must(t, err)
				if c.wantStored && beforeOutlast > loadFor/2 {
					t.Skip("the machine was so slow that the query may have met the end of the context")
				}

				if isStored := s.do("EXISTS", s.prefix+"1") == int64(1); isStored != c.wantStored {
					t.Errorf("the value is stored: %t, want %t", isStored, c.wantStored)
				}
			})
		}
	}
}

func TestSlowLoader_OnItsCallersConnectionFailsOnlyIfAStatementWasInterrupted(t *testing.T) {
	t.Parallel()
	for query, wantErr := range map[string]error{"DO 1": nil, "DO SLEEP(5)": context.DeadlineExceeded} {
		t.Run(query, func(t *testing.T) {
			t.Parallel()
			const loadFor = 2 * time.Second
			w := newSlowWorld(t)
			tx, err := w.pool.BeginTx(t.Context(), nil)
			must(t, err)

			cache := newCache(t, services.GoRedis(w.server), redisquiesce.LoadFor(loadFor), redisquiesce.LeaseFor(time.Hour))
			var errQuery error
			n, err := getUnbounded(redisquiesce.Bypass(t.Context()), t, cache, "n:", func(ctx context.Context, _ int) (int64, error) {
				ctx, cancel := context.WithTimeout(ctx, time.Minute)
				defer cancel()
				_, errQuery = tx.ExecContext(ctx, query)
				time.Sleep(loadFor + shortBound)
				return 7, nil
			})
			if wantErr == nil && errQuery != nil {
				t.Skip("the machine was so slow that the query has met the end of the context")
			}

			if !errors.Is(err, wantErr) || (err == nil && n != int64(7)) {
				t.Errorf("got %v and the error %v, want 7 or the error %v", n, err, wantErr)
			}
			if errCommit := tx.Commit(); (errCommit == nil) != (wantErr == nil) {
				t.Errorf("the commit returns %v after a Get that has returned %v", errCommit, err)
			}
		})
	}
}

func TestSlowLoader_ThatOutlastsItsCallerIsStoredUnlessItMayHaveUsedThatCallersContext(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		read       read
		wantStored bool
	}{"Get": {getUnbounded, true}, "Fetch": {fetchFirst, false}, "a batch loader": {getWithBatchLoader, false}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newSlowWorld(t)
			request, timeIsUp := context.WithCancel(t.Context())
			defer timeIsUp()

			returned := make(chan struct{})
			go func() {
				defer close(returned)
				_, _ = c.read(request, t, w.cache, "n:", func(ctx context.Context, _ int) (int64, error) {
					n, err := selectSeven(ctx, w.pool)
					time.Sleep(shortBound) // in which the goroutines of that query stop watching the context
					w.pause()
					if !c.wantStored {
						_, _ = selectSeven(request, w.pool) // an optional part of the value
					}
					return n, err
				})
			}()
			store{T: t}.wait("the first query", w.paused)
			timeIsUp()
			if name != "a batch loader" { // it runs in its caller's goroutine
				<-returned
			}
			close(w.goesOn)
			<-returned

			harness.Until(t, "the lease to end", func() bool { return w.server.Do("HEXISTS", cacheGuardOf("n:1"), "l") == int64(0) })
			if isStored := w.server.Do("EXISTS", "n:1") == int64(1); isStored != c.wantStored {
				t.Errorf("the value is stored: %t, want %t", isStored, c.wantStored)
			}
		})
	}
}
