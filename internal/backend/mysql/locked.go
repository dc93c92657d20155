package mysql

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// A read of a locked table waits for a second, which is the least that MySQL allows. So a few locked tables would occupy all
// connections, and the reads of all other tables would wait behind them. Therefore a read first asks whether its tables are
// locked, with a statement that hardly waits. A read does not ask if it is the only one and its table was not locked the last time.
//
// Reads by keys and other reads of few rows are usually fast. So they do not ask either, but are first tried with a limit that is
// nearly as short. Only if that does not suffice, they ask and begin again.
//
// Most locks are brief, and on MySQL the question may also run out of time because the server is busy. So one of the reads that
// seem to meet a lock goes on and waits. The others ask again, and give up only if that one hangs.

// lockQuestion reads no row. MariaDB refuses it at once if a table is locked, and MySQL ends it after 10 ms.
const lockQuestion = "/*M! SET STATEMENT lock_wait_timeout = 0 FOR */ SELECT /*+ MAX_EXECUTION_TIME(10) */ 1 FROM %s LIMIT 0"

// impatientSelect is the beginning of a query that is tried so.
const impatientSelect = "/*M! SET STATEMENT lock_wait_timeout = 0 FOR */ SELECT /*+ MAX_EXECUTION_TIME(25) */ "

const (
	slowFor       = 10 * time.Second // for which the reads of a table ask first, after one has taken longer than that limit
	hangsAfter    = 200 * time.Millisecond
	askAgainAfter = 5 * time.Millisecond
)

// lockedTables describes the reads of one source.
type lockedTables struct {
	reading atomic.Int64
	locked  sync.Map                  // has the qualified names of the tables whose last read met a lock
	slow    sync.Map                  // has the time at which a read of a table has last exceeded the limit of impatientSelect
	waiter  atomic.Pointer[time.Time] // when the read began that goes on although its table may be locked; nil if there is none
}

// unlessLocked calls read, or returns [ErrLocked] if a table of the mapping is found to be locked.
func (s *Source) unlessLocked(ctx context.Context, m *mapping.Mapping, read func() error) error {
	return s.tryUnlessLocked(ctx, m, nil, read)
}

// tryUnlessLocked is unlessLocked for a read that can also be tried impatiently, in place of the question.
func (s *Source) tryUnlessLocked(ctx context.Context, m *mapping.Mapping, try, read func() error) (err error) {
	name := m.Spec().TableName()
	alone := s.locks.reading.Add(1) == 1
	defer s.locks.reading.Add(-1)

	wasLocked := s.locks.wasLocked(m)
	switch {
	case alone && !wasLocked:
		err = read()
	case try == nil, wasLocked, s.locks.wasSlow(name):
		err = s.askThenRead(ctx, m, wasLocked, read)
	default:
		err = try()
		if errors.Is(err, ErrTooSlow) {
			s.locks.slow.Store(name, time.Now())
		}
		if meansLocked(err) {
			err = s.askThenRead(ctx, m, wasLocked, read)
		}
	}

	switch isLocked := errors.Is(err, ErrLocked); {
	case isLocked:
		s.locks.locked.Store(name, true)
	case wasLocked:
		s.locks.locked.Delete(name)
	}
	return err
}

// impatiently returns the source for a read that hardly waits for a lock.
func (s *Source) impatiently() *Source {
	other := s.withPool(s.pool)
	other.impatient = true
	return other
}

// meansLocked reports whether a statement that hardly waits has met a lock, as far as that can be told.
func meansLocked(err error) bool { return errors.Is(err, ErrLocked) || errors.Is(err, ErrTooSlow) }

func (l *lockedTables) wasSlow(name mapping.TableName) bool {
	at, was := l.slow.Load(name)
	if was && time.Since(at.(time.Time)) > slowFor {
		l.slow.Delete(name)
		return false
	}
	return was
}

func (s *Source) askThenRead(ctx context.Context, m *mapping.Mapping, wasLocked bool, read func() error) error {
	for {
		if !s.seemsLocked(ctx, m) {
			return read()
		}
		if wasLocked || s.locks.waiterHangs() {
			return s.wrap(ctx, ErrLocked)
		}
		if s.locks.waiter.CompareAndSwap(nil, new(time.Now())) {
			err := read()
			s.locks.waiter.Store(nil)
			return err
		}
		if err := pause.For(ctx, askAgainAfter); err != nil {
			return s.wrap(ctx, err)
		}
	}
}

func (l *lockedTables) wasLocked(m *mapping.Mapping) bool {
	_, was := l.locked.Load(m.Spec().TableName())
	return was
}

func (l *lockedTables) waiterHangs() bool {
	since := l.waiter.Load()
	return since != nil && time.Since(*since) > hangsAfter
}

// seemsLocked returns false after any other failure, which the read itself then reports.
func (s *Source) seemsLocked(ctx context.Context, m *mapping.Mapping) bool {
	tables := []string{quote(m.Spec().Table) + " AS t"}
	for i, l := range m.Lists() {
		tables = append(tables, fmt.Sprintf("%s AS l%d", quote(l.Spec().Table), i))
	}
	return meansLocked(classify(s.one(ctx, fmt.Sprintf(lockQuestion, strings.Join(tables, ", ")), new(int))))
}
