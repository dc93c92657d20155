package store

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

// guard reports the first error of a store, or a call that takes too long, as a fatal error. A node with a broken or
// hung disk must end: as leader it would continue to send heartbeats, and no other node would be elected.
type guard struct {
	limit     time.Duration
	onFatal   func(error)
	findFiles func() error
	fatal     atomic.Pointer[error]
}

// run executes one operation and watches its time. After a fatal error it executes nothing more, because a successful
// write after a failed one would leave a gap below acknowledged data.
func (g *guard) run(op string, call func() error) error {
	if first := g.fatal.Load(); first != nil {
		return *first
	}
	done := g.watch(op)
	err := call()
	done()
	if err == nil || isAbsent(err) {
		return err
	}
	if errors.Is(err, ErrGone) {
		g.report(err)
		return err
	}
	verdict := ErrStore
	if errors.Is(err, wal.ErrCorrupt) {
		verdict = ErrDamaged
	}
	err = fmt.Errorf("%w: %s: %w", verdict, op, err)
	g.report(err)
	return err
}

// write is run for an operation whose result the node will confirm to others. It fails if the files are gone.
func (g *guard) write(op string, call func() error) error {
	return g.run(op, func() error {
		err := call()
		return cmp.Or(g.findFiles(), err)
	})
}

// watch reports op as hung unless done is called within the limit. It waits in two steps. After a pause of the whole
// process (SIGSTOP, a frozen machine), a single timer could fire before a call that has long finished can return.
func (g *guard) watch(op string) (done func()) {
	var returned atomic.Bool
	last := g.limit / lastStepOf
	first := time.AfterFunc(g.limit-last, func() {
		time.AfterFunc(last, func() {
			if !returned.Load() {
				g.report(&HungError{Op: op, Limit: g.limit})
			}
		})
	})
	return func() {
		returned.Store(true)
		first.Stop()
	}
}

// lastStepOf determines the length of the last step: limit / lastStepOf.
const lastStepOf = 5

func (g *guard) report(err error) {
	if g.fatal.CompareAndSwap(nil, &err) {
		g.onFatal(err)
	}
}

// isAbsent reports whether an error means that there is no such value. Raft compares the first error by identity and
// the second by its text, so neither may be wrapped.
func isAbsent(err error) bool {
	return errors.Is(err, raft.ErrLogNotFound) || err.Error() == errNotFound.Error()
}

// guardedLogs is the log store, watched by the guard.
type guardedLogs struct {
	inner   raft.LogStore
	guard   *guard
	appends *Timings
	pace    *pace
}

var _ raft.MonotonicLogStore = (*guardedLogs)(nil)

// IsMonotonic must be passed on. Without it, raft leaves a gap after a restore, which raft-wal refuses.
func (l *guardedLogs) IsMonotonic() bool { return isMonotonic(l.inner) }

func isMonotonic(logs raft.LogStore) bool {
	monotonic, ok := logs.(raft.MonotonicLogStore)
	return ok && monotonic.IsMonotonic()
}

func (l *guardedLogs) FirstIndex() (index uint64, err error) {
	err = l.guard.run("log first index", func() (err error) { index, err = l.inner.FirstIndex(); return err })
	return index, err
}

func (l *guardedLogs) LastIndex() (index uint64, err error) {
	err = l.guard.run("log last index", func() (err error) { index, err = l.inner.LastIndex(); return err })
	return index, err
}

func (l *guardedLogs) GetLog(index uint64, log *raft.Log) error {
	return l.guard.run("log read", func() error { return l.inner.GetLog(index, log) })
}

func (l *guardedLogs) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

func (l *guardedLogs) StoreLogs(logs []*raft.Log) error {
	began := time.Now()
	l.pace.begin()
	err := l.guard.write("log append", func() error { return l.inner.StoreLogs(logs) })
	took := time.Since(began)
	l.pace.end(took)
	l.appends.Add(took)
	return err
}

func (l *guardedLogs) DeleteRange(low, high uint64) error {
	return l.guard.run("log truncation", func() error { return l.inner.DeleteRange(low, high) })
}

// guardedStable is the stable store, watched by the guard.
type guardedStable struct {
	inner raft.StableStore
	guard *guard
}

func (s *guardedStable) Set(key, val []byte) error {
	return s.guard.write("stable write", func() error { return s.inner.Set(key, val) })
}

func (s *guardedStable) Get(key []byte) (val []byte, err error) {
	err = s.guard.run("stable read", func() (err error) { val, err = s.inner.Get(key); return err })
	return val, err
}

func (s *guardedStable) SetUint64(key []byte, val uint64) error {
	return s.guard.write("stable write", func() error { return s.inner.SetUint64(key, val) })
}

func (s *guardedStable) GetUint64(key []byte) (val uint64, err error) {
	err = s.guard.run("stable read", func() (err error) { val, err = s.inner.GetUint64(key); return err })
	return val, err
}
