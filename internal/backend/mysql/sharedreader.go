package mysql

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/internal/util/coalesce"
)

// SharedReader lets the sources of one server use one [TransactionReader], which documents the methods. They may be called from
// any goroutine. Callers that ask before a reading begins all get that reading, so they must all call either Read, with the same
// age, or ReadFresh.
type SharedReader struct {
	mu     sync.Mutex // held during each call of the reader
	reader *TransactionReader

	joining sync.Mutex
	next    *sharedReading // nil if nobody waits for one

	tableWaits   coalesce.Group[[]TableWait]
	rowLockWaits coalesce.Group[map[string][]string]
}

// waitsSharedFor is how long a response about waits serves the other sources of its server.
const waitsSharedFor = time.Second

// sharedReading is one reading with its callers.
type sharedReading struct {
	begins []func() // guarded by joining

	// These are guarded by mu.
	done    bool
	reading Reading
	err     error
}

// Share returns a reader for several sources. The given one must not be used any more.
func (r *TransactionReader) Share() *SharedReader { return &SharedReader{reader: r} }

// Read is [TransactionReader.Read].
func (s *SharedReader) Read(ctx context.Context, statementsFrom time.Duration) (Reading, error) {
	return s.join(func() {}, func(begins func()) (Reading, error) {
		begins()
		return s.reader.Read(ctx, statementsFrom)
	})
}

// ReadFresh is [TransactionReader.ReadFresh].
func (s *SharedReader) ReadFresh(ctx context.Context, begins func()) (Reading, error) {
	return s.join(begins, func(begins func()) (Reading, error) { return s.reader.ReadFresh(ctx, begins) })
}

// join returns the next reading. The first of its callers that gets the reader makes it for all.
func (s *SharedReader) join(begins func(), read func(begins func()) (Reading, error)) (Reading, error) {
	s.joining.Lock()
	if s.next == nil {
		s.next = &sharedReading{}
	}
	joined := s.next
	joined.begins = append(joined.begins, begins)
	s.joining.Unlock()

	s.mu.Lock()
	defer s.mu.Unlock()
	if !joined.done {
		joined.reading, joined.err = read(func() {
			for _, begins := range s.close(joined) {
				begins()
			}
		})
		s.close(joined) // a reading may fail before it begins
		joined.done = true
	}
	own := joined.reading
	own.Transactions = slices.Clone(own.Transactions)
	return own, joined.err
}

// close makes later callers wait for another reading, and returns the functions of those that have joined.
func (s *SharedReader) close(joined *sharedReading) []func() {
	s.joining.Lock()
	defer s.joining.Unlock()
	if s.next == joined {
		s.next = nil
	}
	return joined.begins
}

// Processes is [TransactionReader.Processes].
func (s *SharedReader) Processes(ctx context.Context, threads []uint64) (map[uint64]Process, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reader.Processes(ctx, threads)
}

// TableWaits is [TransactionReader.TableWaits]. The caller must not change the result.
func (s *SharedReader) TableWaits(ctx context.Context) ([]TableWait, error) {
	return s.askLately(ctx, &s.tableWaits, s.reader.TableWaits)
}

// RowLockWaits is [TransactionReader.RowLockWaits]. The caller must not change the result.
func (s *SharedReader) RowLockWaits(ctx context.Context) (map[string][]string, error) {
	return s.askLately(ctx, &s.rowLockWaits, s.reader.RowLockWaits)
}

func (s *SharedReader) askLately[R any](ctx context.Context, latest *coalesce.Group[R], ask func(context.Context) (R, error)) (R, error) {
	return latest.Since(ctx, "", time.Now().Add(-waitsSharedFor), func(ctx context.Context) (R, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return ask(ctx)
	})
}

// HowToFindHolder is [TransactionReader.HowToFindHolder].
func (s *SharedReader) HowToFindHolder(ofRow bool) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reader.HowToFindHolder(ofRow)
}

// Kill is [TransactionReader.Kill].
func (s *SharedReader) Kill(ctx context.Context, reading Reading, seen []Seen) ([]KillOutcome, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reader.Kill(ctx, reading, seen)
}

// MayKill is [TransactionReader.MayKill].
func (s *SharedReader) MayKill(ctx context.Context) (may, known bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reader.MayKill(ctx)
}

// HowToGrant is [TransactionReader.HowToGrant].
func (s *SharedReader) HowToGrant(privilege string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reader.HowToGrant(privilege)
}

// Commits is [TransactionReader.Commits]. Like Made, it uses a connection of its own.
func (s *SharedReader) Commits(ctx context.Context) (Commits, error) { return s.reader.Commits(ctx) }

// Made is [TransactionReader.Made].
func (s *SharedReader) Made(ctx context.Context, c Commits) (bool, error) {
	return s.reader.Made(ctx, c)
}

// Applied is [TransactionReader.Applied].
func (s *SharedReader) Applied(ctx context.Context, c Commits) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reader.Applied(ctx, c)
}

// Release is [TransactionReader.Release].
func (s *SharedReader) Release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reader.Release()
}

// Close is [TransactionReader.Close].
func (s *SharedReader) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reader.Close()
}
