package client

import (
	"bufio"
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	barrierWaitDefault = 500 * time.Millisecond
	// barrierPart determines how much of the time that a request has left its barrier may take.
	barrierPart = 2 // time / barrierPart
	// tellPart determines how much of a request's wait is left when it begins to tell of a barrier that is late.
	tellPart = 2 // wait / tellPart
	// tellWaitMin is the time that a request without any time left still gets to tell of its failed barrier.
	tellWaitMin = 25 * time.Millisecond
)

// BarrierWait sets how long [App.ReadYourWrites] holds back an answer at most: 500 ms by default.
func BarrierWait(d time.Duration) Option { return set(func(o *options) { o.barrierWait = d }) }

// Barrier returns nil when Redis has every change that was committed before the call. See [Client.Barrier].
//
// Before it returns an error, it warns the strict caches in each attached Redis, which may take 25 ms beyond the deadline of ctx.
// In a [App.Standalone] instance, nothing is cached and it returns nil.
func (a *App) Barrier(ctx context.Context, caches ...string) error {
	if a.Standalone() {
		return nil
	}

	behind, err := a.client.barrier(ctx, caches)
	if err == nil {
		return nil
	}

	if behind == nil && len(caches) > 0 {
		behind = &caches
	}
	a.tellOfFailedBarrier(a.barrierLimit(ctx), behind)
	return err
}

// ReadYourWrites holds back the answer to each request that may write until Redis has the changes that were committed
// before it. The client's next request then sees them, on any instance. Use it inside [App.Handler], which decides what may write:
//
//	app.Run(&http.Server{Handler: app.Handler(app.ReadYourWrites(mux))})
//
// It never fails a request. It waits for at most [BarrierWait] and half of the time until the request's deadline, and not at
// all while the cluster is away. The metric barriers_total counts the results. Within the same time, it tells the
// strict caches in each attached Redis of a barrier that has failed or was skipped.
func (a *App) ReadYourWrites(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		await := a.BarrierFor(r, Route{})
		if await == nil {
			next.ServeHTTP(w, r)
			return
		}
		defer await(r.Context()) // for a handler that writes nothing, or panics after its commit
		next.ServeHTTP(&heldWriter{ResponseWriter: w, await: func() { await(r.Context()) }}, r)
	})
}

// BarrierFor is for [App.ReadYourWrites] and for adapters of web frameworks. It returns nil for a request that only reads.
// Otherwise call the function before each write of the answer, and when the handler has returned. It waits at its first call,
// and again if a transaction or an Exec with the request's context has been committed in a pool of the instance since.
func (a *App) BarrierFor(r *http.Request, route Route) (await func(context.Context)) {
	if !a.mayWrite(r, route) {
		return nil
	}
	return a.BarrierForCall(r.Context())
}

// BarrierForCall is [App.BarrierFor] for a call of another protocol that may write. It takes the context of [App.AdmitCall].
func (a *App) BarrierForCall(call context.Context) (await func(context.Context)) {
	v := visitOf(call)
	if v == nil {
		v = &visit{}
	}
	v.unawaited.Store(true)
	return func(ctx context.Context) {
		if v.unawaited.Swap(false) && !a.Standalone() {
			a.awaitWrites(ctx)
		}
	}
}

// barriers has the results of the requests' barriers.
type barriers struct {
	current, behind, skipped atomic.Uint64
	waited                   atomic.Int64 // a time.Duration
	logged                   sparse
	loggedEmpty              sync.Once
	onFailure                []func(context.Context) // guarded by App.mu
}

// OnFailedBarrier adds a function that [App.ReadYourWrites] calls before it answers a request whose barrier has failed or was
// skipped, as does [App.Barrier] before it fails.
// If a barrier has used half of its time, the function is called while the barrier goes on. The function must return when
// its context ends. redisquiesce.Attach uses this to warn strict caches.
func (a *App) OnFailedBarrier(tell func(context.Context)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.barriers.onFailure = append(a.barriers.onFailure, tell)
}

type cachesBehindKey struct{}

// CachesBehind returns the caches for which a barrier has failed, from the context that a function of [App.OnFailedBarrier] gets. It
// returns nil if any cache may be behind.
func CachesBehind(ctx context.Context) []string {
	names, _ := ctx.Value(cachesBehindKey{}).([]string)
	return slices.Clone(names)
}

// barrierLimit returns how long the answer to a request may be held back.
func (a *App) barrierLimit(request context.Context) time.Duration {
	if deadline, limited := request.Deadline(); limited {
		return min(a.options.barrierWait, time.Until(deadline)/barrierPart)
	}
	return a.options.barrierWait
}

// barrierContext does not use the request's context, because a middleware further in may have canceled it at the end of its handler,
// while the client still waits.
func (a *App) barrierContext(limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(a.gate.hard.Load().ctx, limit)
}

func (a *App) tellOfFailedBarrier(limit time.Duration, behind *[]string) {
	ctx, cancel := a.barrierContext(max(limit, tellWaitMin))
	defer cancel()
	if behind != nil {
		ctx = context.WithValue(ctx, cachesBehindKey{}, *behind)
	}

	a.mu.Lock()
	listeners := a.barriers.onFailure
	a.mu.Unlock()
	var telling sync.WaitGroup
	for _, tell := range listeners {
		telling.Go(func() { tell(ctx) })
	}
	telling.Wait()
}

func (a *App) awaitWrites(request context.Context) {
	b := &a.barriers
	limit := a.barrierLimit(request)
	if a.barrierIsFutile() {
		b.skipped.Add(1)
		a.tellOfFailedBarrier(limit, nil)
		return
	}

	began := time.Now()
	ctx, cancel := a.barrierContext(limit)
	defer cancel()

	told := make(chan struct{})
	tell := func(behind *[]string) {
		defer close(told)
		a.tellOfFailedBarrier(max(limit-time.Since(began), limit/tellPart), behind)
	}
	late := time.AfterFunc(limit-limit/tellPart, func() { tell(nil) })
	defer late.Stop()

	behind, err := a.client.barrier(ctx, nil)
	b.waited.Add(int64(time.Since(began)))
	if err == nil {
		b.current.Add(1)
		return
	}

	// A service that reads no cache often has this middleware only because all services have it. It must not disturb the strict caches of others.
	refusal, isAnswered := errors.AsType[*CacheBehindError](err)
	if isAnswered && refusal.Reason == api.BarrierCoversNothing && !a.client.barriers.expectsCaches.Load() {
		b.skipped.Add(1)
		b.loggedEmpty.Do(func() { a.log.Info("responses do not wait for Redis", "reason", refusal.Why) })
		return
	}

	b.behind.Add(1)
	if late.Stop() {
		tell(behind)
	}
	<-told

	if n := b.logged.next(unheardEvery); n > 0 {
		a.log.Warn("a request was answered before Redis was known to have its changes; see quiesce cache status", "times", n, "error", err)
	}
}

// barrierIsFutile reports whether the cluster is known to be away. The instance's keepalives notice its return.
func (a *App) barrierIsFutile() bool {
	if a.member.currentLease() == nil && a.client.outage.failure() != nil { // the instance has started without a cluster
		return true
	}
	return a.client.outage.present().Err() != nil
}

// heldWriter calls await before anything can reach the client.
type heldWriter struct {
	http.ResponseWriter
	await func()
}

func (w *heldWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *heldWriter) Write(b []byte) (int, error) {
	w.await()
	return w.ResponseWriter.Write(b)
}

func (w *heldWriter) Flush() { _ = w.FlushError() }

func (w *heldWriter) FlushError() error {
	w.await()
	return http.NewResponseController(w.ResponseWriter).Flush()
}

func (w *heldWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.await()
	return http.NewResponseController(w.ResponseWriter).Hijack()
}
