package coalesce

import (
	"context"
	"maps"
	"sync"
	"time"
)

const (
	// groupWaitMax is how long a look waits for the one before it, which may hang. A look usually takes several round trips.
	groupWaitMax = 300 * time.Millisecond

	keptKindsMax = 1_024 // a kind may be a name from a request, so their number has no other limit
)

// Group shares a look at a server among callers who all ask the same. They get the same response, and must not change it. The zero
// value is ready for use.
type Group[R any] struct {
	mu     sync.Mutex
	newest map[string]*look[R] // by kind
}

type look[R any] struct {
	began time.Time
	done  chan struct{}

	// These are written before done is closed.
	response    R
	err         error
	isAbandoned bool // its caller has given up, so its result says nothing about the server
}

// Do returns the result of a look that began after this call. That is a call of ask, or of the equivalent function of another caller
// with the same kind.
func (g *Group[R]) Do(ctx context.Context, kind string, ask func(context.Context) (R, error)) (R, error) {
	return g.after(ctx, time.Now(), time.After(groupWaitMax), kind, ask)
}

// ForRequest is [Group.Do] for a look that began after the arrival of the caller's request, and may have ended before this call.
// Outside a context of [WithRequest], it is Do.
func (g *Group[R]) ForRequest(ctx context.Context, kind string, ask func(context.Context) (R, error)) (R, error) {
	return g.after(ctx, requestOf(ctx).arrived, time.After(groupWaitMax), kind, ask)
}

// Since is [Group.Do] for a look that began after a moment, such as the beginning of a round. It does not wait for an earlier look.
func (g *Group[R]) Since(ctx context.Context, kind string, moment time.Time, ask func(context.Context) (R, error)) (R, error) {
	return g.after(ctx, moment, nil, kind, ask)
}

// after waits for an earlier look until patience fires, and not at all if that is nil.
func (g *Group[R]) after(ctx context.Context, since time.Time, patience <-chan time.Time, kind string,
	ask func(context.Context) (R, error),
) (response R, err error) {
	for {
		found, isOwn := g.join(kind, since, patience != nil)
		if isOwn {
			g.run(ctx, kind, found, ask)
			return found.response, found.err
		}

		// An earlier look is of no use, but the callers who gather while it runs can share the next one.
		isFresh := found.began.After(since)
		limit := patience
		if isFresh {
			limit = nil
		}

		select {
		case <-found.done:
			if isFresh && !found.isAbandoned {
				return found.response, found.err
			}
		case <-limit:
			patience = nil
		case <-ctx.Done():
			return response, ctx.Err()
		}
	}
}

// join returns the look that a caller should wait for, or a new one that it must run.
func (g *Group[R]) join(kind string, since time.Time, mayWait bool) (found *look[R], isOwn bool) {
	g.mu.Lock()
	defer g.mu.Unlock()

	if newest := g.newest[kind]; newest != nil {
		isWorthWaiting := mayWait && !newest.isDone()
		if newest.began.After(since) || isWorthWaiting {
			return newest, false
		}
	}

	if g.newest == nil {
		g.newest = map[string]*look[R]{}
	}
	if len(g.newest) >= keptKindsMax {
		maps.DeleteFunc(g.newest, func(_ string, l *look[R]) bool { return l.isDone() })
	}
	g.newest[kind] = &look[R]{began: time.Now(), done: make(chan struct{}), isAbandoned: true}
	return g.newest[kind], true
}

func (g *Group[R]) run(ctx context.Context, kind string, own *look[R], ask func(context.Context) (R, error)) {
	defer g.finish(kind, own) // also after a panic, which the HTTP server survives

	own.response, own.err = ask(ctx)
	own.isAbandoned = hasEnded(ctx)
}

// finish forgets a look that has failed, so that a request does not get an error that may have passed.
func (g *Group[R]) finish(kind string, own *look[R]) {
	g.mu.Lock()
	defer g.mu.Unlock()

	hasFailed := own.isAbandoned || own.err != nil
	if hasFailed && g.newest[kind] == own {
		delete(g.newest, kind)
	}
	close(own.done)
}

func (l *look[R]) isDone() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}
