package coalesce

import (
	"context"
	"sync"
	"time"
)

// Latest keeps the newest response to a question. It is for callers who need one from after a moment that may lie before their call,
// such as the beginning of a round. The zero value is ready for use.
type Latest[R any] struct {
	mu     sync.Mutex
	newest map[string]*request[R] // by kind; a failed request is removed
}

type request[R any] struct {
	began time.Time
	done  chan struct{}

	// These are written before done is closed.
	response    R
	err         error
	isAbandoned bool
}

// Since returns the result of a call of ask that began after a moment. That may be the call of another caller with the same kind, so
// the response must not be changed. An error is shared only with the callers who were already waiting for it.
func (l *Latest[R]) Since(ctx context.Context, kind string, moment time.Time, ask func(context.Context) (R, error)) (response R, err error) {
	for {
		r, isSender := l.join(kind, moment)
		if isSender {
			l.send(ctx, kind, r, ask)
			return r.response, r.err
		}

		select {
		case <-r.done:
		case <-ctx.Done():
			return response, ctx.Err()
		}
		if !r.isAbandoned {
			return r.response, r.err
		}
	}
}

func (l *Latest[R]) join(kind string, moment time.Time) (r *request[R], isNew bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r := l.newest[kind]; r != nil && r.began.After(moment) {
		return r, false
	}

	if l.newest == nil {
		l.newest = map[string]*request[R]{}
	}
	r = &request[R]{began: time.Now(), done: make(chan struct{}), isAbandoned: true}
	l.newest[kind] = r
	return r, true
}

func (l *Latest[R]) send(ctx context.Context, kind string, r *request[R], ask func(context.Context) (R, error)) {
	defer func() { // also after a panic, which the HTTP server survives
		l.mu.Lock()
		defer l.mu.Unlock()
		if hasFailed := r.err != nil || r.isAbandoned; hasFailed && l.newest[kind] == r {
			delete(l.newest, kind)
		}
		close(r.done)
	}()

	r.response, r.err = ask(ctx)
	r.isAbandoned = hasEnded(ctx)
}
