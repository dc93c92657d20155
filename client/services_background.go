package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// backgroundMax is the largest number of functions that run in the background of one instance.
const backgroundMax = 1_000

// background has the background work of the application.
type background struct {
	app *App

	mu        sync.Mutex
	running   map[*worker]struct{}
	suspended []*worker     // ended by a drain; started again if the drain is undone
	failures  []error       // of work that a drain has ended
	fell      chan struct{} // holds one hint that work has ended
}

type worker struct {
	name      string
	run       func(ctx context.Context) error
	essential bool
	since     time.Time
}

// GoOption configures background work.
type GoOption func(*worker)

// Essential marks work without which the instance must not serve: if it returns an error or panics, the instance
// drains, and the exit code is ExitFailed.
func Essential() GoOption { return func(w *worker) { w.essential = true } }

func newBackground(a *App) *background {
	return &background{app: a, running: map[*worker]struct{}{}, fell: make(chan struct{}, 1)}
}

// Go runs background work, such as the reader of a queue. Its context ends in phase consumers, which waits for it. If
// it does not return then, or returns an error other than its context's, the exit code is ExitLeftovers. An earlier
// error or panic is logged and the instance continues, unless the work is Essential. A panic in a new release fails its
// rollout. If the drain is undone, the work is started again. Work that a drain should let finish uses [App.Cutoff].
//
// ErrStopping means that the phase has begun, ErrConfig that 1,000 are running.
func (a *App) Go(name string, run func(ctx context.Context) error, opts ...GoOption) error {
	w := &worker{name: name, run: run}
	for _, opt := range opts {
		opt(w)
	}
	return a.background.start(w)
}

func (b *background) start(w *worker) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	at := b.app.present.Load()
	if at.background.ctx.Err() != nil {
		return fmt.Errorf("%w: %s", ErrStopping, w.name)
	}
	if len(b.running) >= backgroundMax {
		return fmt.Errorf("%w: %s: %d run in the background already", ErrConfig, w.name, backgroundMax)
	}
	b.startLocked(w, at)
	return nil
}

// startLocked starts a goroutine that wait joins.
func (b *background) startLocked(w *worker, at *lifecycle) {
	b.running[w] = struct{}{}
	w.since = time.Now()
	go func() { b.ended(w, at, b.protected(at.background.ctx, w)) }()
}

// protected calls work, logs a panic with its stack, and returns it as an error.
func (b *background) protected(ctx context.Context, w *worker) (err error) {
	end := func(bool) {} // essential work ends the instance, which a rollout notices anyway
	if !w.essential {
		end = b.app.gate.panics.begin(w.name)
	}
	defer func() {
		p := recover()
		end(p != nil)
		if p != nil {
			err = fmt.Errorf("panic: %v", p)
			logPanic(b.app.log, fmt.Sprintf("background work %q", w.name), p)
		}
	}()
	return w.run(context.WithValue(ctx, dispensableKey{}, !w.essential))
}

// dispensableKey is the context key that says whether the instance goes on after its background work has failed.
type dispensableKey struct{}

// wouldFailUnnoticed reports whether a context belongs to background work whose error neither ends the instance nor fails a rollout.
func wouldFailUnnoticed(ctx context.Context) bool {
	isDispensable, _ := ctx.Value(dispensableKey{}).(bool)
	return isDispensable
}

func (b *background) ended(w *worker, at *lifecycle, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.running, w)
	select {
	case b.fell <- struct{}{}:
	default:
	}
	ctx := at.background.ctx
	switch now := b.app.present.Load(); {
	case ctx.Err() == nil:
		b.endedByItself(w, err)
	case now.background.ctx.Err() == nil: // the drain that ended the work was undone before the work returned
		b.startLocked(w, now)
	default:
		b.suspended = append(b.suspended, w)
		if err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, context.Cause(ctx)) {
			b.failures = append(b.failures, fmt.Errorf("%s: %w", w.name, err))
		}
	}
}

func (b *background) endedByItself(w *worker, err error) {
	if err == nil {
		return
	}
	b.app.log.Error("background work failed", "work", w.name, "error", err)
	if w.essential {
		b.app.requestStop(&StopError{Reason: w.name + " failed", failed: true})
	}
}

// resume starts the work again that a drain has ended.
func (b *background) resume() {
	b.mu.Lock()
	defer b.mu.Unlock()
	at := b.app.present.Load()
	for _, w := range b.suspended {
		b.startLocked(w, at)
	}
	b.suspended, b.failures = nil, nil
}

// wait waits for work whose context has ended. If ctx ends first, it returns the number of functions that still run.
func (b *background) wait(ctx context.Context) (left int, err error) {
	for {
		names, failures := b.unfinished()
		if len(names) == 0 {
			return len(failures), errors.Join(failures...)
		}
		select {
		case <-b.fell:
		case <-ctx.Done():
			return len(names) + len(failures), errors.Join(append(failures, fmt.Errorf("still running: %q", names))...)
		}
	}
}

func (b *background) unfinished() (names []string, failures []error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for w := range b.running {
		names = append(names, w.name)
	}
	slices.Sort(names)
	return names, slices.Clone(b.failures)
}

// list returns the names and ages of running work, oldest first.
func (b *background) list() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := slices.SortedFunc(maps.Keys(b.running), func(v, w *worker) int { return v.since.Compare(w.since) })
	names := make([]string, len(all))
	for i, w := range all {
		names[i] = fmt.Sprintf("%s: for %v", w.name, rounded(time.Since(w.since)))
	}
	return names
}

func (b *background) count() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.running)
}
