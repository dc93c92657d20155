package client

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	localSession = "local"
	// localToken is the fencing token of every local lock. A higher one would stay in the developer's tables, and make
	// them refuse the next run of the program.
	localToken = 1
)

// localLocks grants the locks of a program in development that has found no cluster. They exclude the goroutines of this
// process and nobody else. Waiters are served in any order, and LockDelay and HoldAtLeast have no effect.
type localLocks struct {
	client *Client
	lease  *lease // it ends only with the instance
	warn   func() // is called for each lock

	mu      sync.Mutex
	holders []*localHolder
	changes turns
}

// localHolder is one name of a hold.
type localHolder struct {
	Want
	hold    *hold
	options lockOptions
}

// Standalone reports whether the instance is in development ([Dev]) and has found no cluster. Its locks then hold only within the
// process, and its caches call their loaders for every read.
func (a *App) Standalone() bool { return a.client.local != nil }

func newLocalLocks(a *App) *localLocks {
	return &localLocks{
		client: a.client,
		lease:  newLease(a.client.now, localSession, math.MaxInt64/2, a.client.now()),
		warn: sync.OnceFunc(func() {
			a.log.Warn("no cluster runs, so locks and elections hold only within this process; to share them, start quiesce-node -dev first", "setting", EnvDev)
		}),
	}
}

func (l *localLocks) obtain(ctx context.Context, want []Want, o lockOptions) (*hold, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	l.warn()

	var over <-chan time.Time
	if o.limited {
		over = time.After(o.wait)
	}

	for {
		// Subscribe before trying, so that a release in between is not missed.
		changed := l.changes.next()
		if h, err := l.grant(want, o); h != nil || err != nil {
			return h, err
		}

		select {
		case <-changed:
		case <-l.lease.done:
			return nil, l.lease.err()
		case <-over:
			return nil, &BusyError{Holder: localSession, Token: localToken, Cause: refusal(api.CodeLockHeld)}
		case <-ctx.Done():
			return nil, &BusyError{Holder: localSession, Token: localToken, Cause: context.Cause(ctx)}
		}
	}
}

// grant returns neither a hold nor an error if one of the locks is busy.
func (l *localLocks) grant(want []Want, o lockOptions) (*hold, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.ContainsFunc(want, func(w Want) bool { return !l.fitsLocked(w, o) }) {
		return nil, nil
	}
	h := newHold(l.client, l.lease)
	for _, w := range want {
		h.grants = append(h.grants, api.Grant{Name: w.Name, Token: localToken})
	}
	if !l.lease.add(h) {
		return nil, ErrStopping
	}
	for _, w := range want {
		l.holders = append(l.holders, &localHolder{Want: w, hold: h, options: o})
	}
	l.changes.tell()
	return h, nil
}

// fitsLocked reports whether a request is compatible with the present holders of its name.
func (l *localLocks) fitsLocked(w Want, o lockOptions) bool {
	permits := w.Permits
	for _, other := range l.holders {
		reenters := o.reentrant && other.options.reentrant && other.options.owner == o.owner
		if other.Name != w.Name || reenters {
			continue
		}
		sharable := w.Mode == api.ModeShared || w.Mode == api.ModePermits
		if !sharable || other.Mode != w.Mode {
			return false
		}
		permits += other.Permits
	}
	return permits <= w.Limit
}

// change applies an operation of a holder, which is given by the body of its request.
func (l *localLocks) change(h *hold, request any) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := slices.IndexFunc(l.holders, func(other *localHolder) bool { return other.hold == h })
	if at < 0 {
		return ErrNotHolder
	}
	switch request := request.(type) {
	case api.Proclaim:
		l.holders[at].options.value = request.Value
	case api.DowngradeLock:
		l.holders[at].Mode = api.ModeShared
	}
	l.changes.tell()
	return nil
}

func (l *localLocks) release(h *hold) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holders = slices.DeleteFunc(l.holders, func(other *localHolder) bool { return other.hold == h })
	l.changes.tell()
}

func (l *localLocks) leader(election string) Leader {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, h := range l.holders {
		if h.Name == election {
			return Leader{Session: localSession, Owner: h.options.owner, Value: h.options.value, Token: localToken}
		}
	}
	return Leader{}
}

func (l *localLocks) observe(ctx context.Context, election string, yield func(Leader, error) bool) {
	var last *Leader
	for {
		changed := l.changes.next()
		leader := l.leader(election)
		isNew := last == nil || *last != leader
		if isNew && !yield(leader, nil) {
			return
		}
		last = &leader
		select {
		case <-changed:
		case <-ctx.Done():
			yield(Leader{}, fmt.Errorf("observe %q: %w", election, context.Cause(ctx)))
			return
		}
	}
}

func (h *hold) isLocal() bool { return h.client.local != nil && h.lease == h.client.local.lease }
