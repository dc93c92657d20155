package redisquiesce

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
)

// BlockMax is how long Redis blocks one request. A reader must be able to end within phase consumers, which takes a
// second with the default grace, and less with a shorter one.
const BlockMax = 250 * time.Millisecond

const idlePoll = 5 * time.Millisecond

// ErrInUse means that a client was closed while commands were running.
var ErrInUse = errors.New("commands are under way")

// Attach closes a Redis client when the instance stops: in phase close, after the locks were released and the HTTP
// servers closed. Until then it refuses no command, so that flush tasks can write to Redis. Call Attach once, before
// the client is used, and before NewCache.
//
// The client stays open if the drain has abandoned work, or if it still has a subscription. Job queues such as asynq panic
// when their client is closed under them.
//
// A blocking command, such as BLPOP or XREAD BLOCK, is sent in rounds of at most BlockMax until its own timeout.
// Between two rounds it ends if its context has ended, which go-redis alone notices only after Redis answers. When the
// instance accepts no new work ([client.App.Context]), it returns redis.Nil, as after its timeout. In an XREAD from $,
// the first round replaces $ by the present id, so that no entry is missed between rounds. Commands in a pipeline are
// not changed.
//
// When a barrier of [client.App.ReadYourWrites] is late, fails or is skipped, one short script is sent through the client to
// warn [Strict] caches. The script changes nothing in a Redis that has no watermarks.
func Attach(app *client.App, rdb redis.UniversalClient) error {
	h := &hook{app: app, rdb: rdb}
	if err := app.On(client.PhaseClose, "redis", h.end, client.After(client.TaskServers)); err != nil {
		return fmt.Errorf("attach redis: %w", err)
	}
	app.Counter("redis_in_flight", func() uint64 { return uint64(max(h.inFlight.Load(), 0)) })
	rdb.AddHook(h)
	app.OnFailedBarrier((&unconfirmed{rdb: rdb, closed: app.Closed(), log: app.Logger()}).note)
	if isKey(rdb) {
		attached.Store(rdb, app)
	}
	return nil
}

// attached has the instance of each attached client, until it stops.
var attached sync.Map

// appOf returns the instance to which a client is attached, or nil.
func appOf(rdb redis.UniversalClient) *client.App {
	if !isKey(rdb) {
		return nil
	}
	found, _ := attached.Load(rdb)
	app, _ := found.(*client.App)
	return app
}

// isKey reports whether a client can be the key of a map. An application's own wrapper may not.
func isKey(rdb redis.UniversalClient) bool { return reflect.ValueOf(rdb).Comparable() }

// hook is called by go-redis around each command. A client of a Redis Cluster calls it once per command, not for the
// parts of a command.
type hook struct {
	app      *client.App
	rdb      redis.UniversalClient
	inFlight atomic.Int64
	awaited  atomic.Int64 // those of inFlight for which a drain waits
}

// count counts a command until the returned function is called.
func (h *hook) count(ctx context.Context) (done func()) {
	var awaited int64
	if ctx.Value(dispensableKey{}) == nil {
		awaited = 1
	}
	h.inFlight.Add(1)
	h.awaited.Add(awaited)
	return func() {
		h.awaited.Add(-awaited)
		h.inFlight.Add(-1)
	}
}

func (h *hook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h *hook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		defer h.count(ctx)()
		if b, blocks := blockOf(cmd); blocks {
			return h.inRounds(ctx, cmd, b, next)
		}
		return next(ctx, cmd)
	}
}

func (h *hook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		defer h.count(ctx)()
		return next(ctx, cmds)
	}
}

// roundMin is the shortest timeout that is sent. Redis before 7.0.8 rounds 1 ms down to 0, which means no limit.
const roundMin = 10 * time.Millisecond

// inRounds sends a blocking command repeatedly, each time with a short timeout.
func (h *hook) inRounds(ctx context.Context, cmd redis.Cmder, b block, next redis.ProcessHook) error {
	if err := h.fixLast(ctx, cmd); err != nil {
		cmd.SetErr(err)
		return err
	}
	deadline := time.Now().Add(b.wait)
	for {
		if ctx.Err() != nil {
			cmd.SetErr(context.Cause(ctx))
			return context.Cause(ctx)
		}
		round := BlockMax
		if b.wait > 0 {
			round = min(round, max(time.Until(deadline), roundMin))
		}
		b.set(cmd, round)
		err := next(ctx, cmd)
		over := b.wait > 0 && time.Until(deadline) <= 0
		if !errors.Is(err, redis.Nil) || over || h.app.Context().Err() != nil {
			return err
		}
		cmd.SetErr(nil)
	}
}

// end waits for the running commands and closes the client.
func (h *hook) end(ctx context.Context) error {
	if isKey(h.rdb) {
		attached.Delete(h.rdb)
	}
	if h.app.Abandoned() {
		return nil // the drain has counted that work as left over
	}
	var left error
	if n := h.drain(ctx); n > 0 {
		left = fmt.Errorf("redis: %w: %d", ErrInUse, n)
	}
	if h.rdb.PoolStats().PubSubStats.Active > 0 {
		h.app.Logger().Warn("the Redis client stays open, because it still has a subscription; stop job queues and subscribers with App.Go or App.On")
		return left
	}
	err := h.rdb.Close()
	if errors.Is(err, redis.ErrClosed) { // the application has closed it before
		err = nil
	}
	return errors.Join(left, err)
}

func (h *hook) drain(ctx context.Context) int64 {
	ticker := time.NewTicker(idlePoll)
	defer ticker.Stop()
	for {
		n := h.awaited.Load()
		if n == 0 {
			return 0
		}
		select {
		case <-ctx.Done():
			return n
		case <-ticker.C:
		}
	}
}
