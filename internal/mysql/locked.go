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
	"github.com/quiescehq/quiesce/internal/pause"
)

// A read of a locked table waits for a second, which is the least that MySQL allows. So a few locked tables would occupy all
// connections, and the reads of all other tables would wait behind them. Therefore a read first asks whether its tables are
// locked, with a statement that hardly waits. To save that round trip, a read does not ask if it is the only one and its table
// was not locked the last time.
//
// Most locks are brief, and on MySQL the question may also run out of time because the server is busy. So one of the reads that
// seem to meet a lock goes on and waits. The others ask again, and give up only if that one hangs.

// lockQuestion reads no row. MariaDB refuses it at once if a table is locked, and MySQL ends it after 10 ms.
const lockQuestion = "/*M! SET STATEMENT lock_wait_timeout = 0 FOR */ SELECT /*+ MAX_EXECUTION_TIME(10) */ 1 FROM %s LIMIT 0"

const (
	hangsAfter    = 200 * time.Millisecond
	askAgainAfter = 5 * time.Millisecond
)

// lockedTables describes the reads of one source.
type lockedTables struct {
	reading atomic.Int64
	locked  sync.Map                  // has the qualified names of the tables whose last read met a lock
	waiter  atomic.Pointer[time.Time] // when the read began that goes on although its table may be locked; nil if there is none
}

// unlessLocked calls read, or returns [ErrLocked] if a table of the mapping is found to be locked.
func (s *Source) unlessLocked(ctx context.Context, m *mapping.Mapping, read func() error) (err error) {
	name := m.Spec().TableName()
	alone := s.locks.reading.Add(1) == 1
	defer s.locks.reading.Add(-1)
	wasLocked := s.locks.wasLocked(m)
	if alone && !wasLocked {
		err = read()
	} else {
		err = s.askThenRead(ctx, m, wasLocked, read)
	}
	if errors.Is(err, ErrLocked) {
		s.locks.locked.Store(name, true)
	} else if wasLocked {
		s.locks.locked.Delete(name)
	}
	return err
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
	answer := classify(s.one(ctx, fmt.Sprintf(lockQuestion, strings.Join(tables, ", ")), new(int)))
	return errors.Is(answer, ErrLocked) || errors.Is(answer, ErrTooSlow)
}
