package reaper

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// This file reports sessions that wait for locks. A report names a holder only if the server does, and never causes a kill.

const (
	waitCountsAfter = 10 * time.Second // well before MySQL's default timeout of 50 s for a row lock
	waitsAskedEvery = 2 * time.Second

	// rowWaitKeptFor bridges the time between a waiter's timeout and its next long wait, as long as the suspects are still open.
	rowWaitKeptFor = 30 * time.Second

	suspectsMax = 3
)

// Wait describes the sessions that have waited long for one kind of lock.
type Wait struct {
	Sessions int
	Longest  time.Duration
	State    string // of a session that waits outside InnoDB; empty for row locks

	// The server has named the suspects as holders if Advice is empty. Otherwise they are the oldest transactions that could be.
	Suspects []Suspect
	Advice   string
}

// Suspect is a transaction that holds a lock for which others wait, or may hold it.
type Suspect struct {
	ID string
	mysql.Transaction
	Waiters int // 0 unless the server has named it
}

// waitWatch has what a watcher remembers about waits.
type waitWatch struct {
	askedAt    time.Time
	firstSeen  map[uint64]time.Time // of each connection that waited outside InnoDB at the last look
	timeouts   timeoutSeries
	row, table Wait
	rowSeenAt  time.Time
}

// timeoutSeries follows the server's count of lock timeouts. A writer that gives up after a second and tries again never waits long,
// but it keeps that count rising, which ordinary contention does not.
type timeoutSeries struct {
	count       uint64
	first, last time.Time // of the looks at which it had risen
}

// note takes the present count, and returns for how long it has kept rising.
func (s *timeoutSeries) note(count uint64, now time.Time) time.Duration {
	if now.Sub(s.last) > waitCountsAfter {
		s.first, s.last = time.Time{}, time.Time{}
	}
	if count > s.count {
		s.first, s.last = cmp.Or(s.first, now), now
	}
	s.count = count
	return s.last.Sub(s.first)
}

func (v *waitWatch) reports() []Wait {
	return slices.DeleteFunc([]Wait{v.table, v.row}, func(w Wait) bool { return w.Sessions == 0 })
}

// lookAtWaits updates the reports, unless they are recent.
func (w *watcher) lookAtWaits(ctx context.Context, reading mysql.Reading) error {
	now := time.Now()
	if now.Sub(w.waits.askedAt) < waitsAskedEvery {
		return nil
	}
	w.waits.askedAt = now

	if err := w.lookAtRowWaits(ctx, reading.Transactions, now); err != nil {
		return err
	}
	return w.lookAtTableWaits(ctx, reading.Transactions, now)
}

func (w *watcher) lookAtTableWaits(ctx context.Context, open []mysql.Transaction, now time.Time) error {
	waits, err := w.reader.TableWaits(ctx)
	if err != nil {
		return err
	}

	// The server tells only the age of the statement. An online ALTER TABLE may have worked for an hour before it waits for a moment.
	var report Wait
	firstSeen := map[uint64]time.Time{}
	for _, wait := range waits {
		since, wasWaiting := w.waits.firstSeen[wait.Thread]
		if !wasWaiting {
			since = now
		}
		firstSeen[wait.Thread] = since

		waited := min(wait.Time, now.Sub(since))
		if waited >= waitCountsAfter {
			report.Sessions++
		}
		if waited > report.Longest {
			report.Longest, report.State = waited, wait.State
		}
	}

	if report.Sessions > 0 {
		report.Advice = w.reader.HowToFindHolder(false)
		report.Suspects = w.oldestOf(open, func(t mysql.Transaction) bool { return firstSeen[t.Thread].IsZero() })
	}
	w.waits.firstSeen, w.waits.table = firstSeen, report
	return nil
}

func (w *watcher) lookAtRowWaits(ctx context.Context, open []mysql.Transaction, now time.Time) error {
	waiters := slices.DeleteFunc(slices.Clone(open), func(t mysql.Transaction) bool { return t.State != mysql.StateLockWait || t.IsProbe })
	var retriedFor time.Duration
	if len(waiters) > 0 {
		count, err := w.reader.LockTimeouts(ctx)
		if err != nil {
			return err
		}
		retriedFor = w.waits.timeouts.note(count, now)
	}

	waiters = slices.DeleteFunc(waiters, func(t mysql.Transaction) bool { return max(t.Waited, retriedFor) < waitCountsAfter })
	if len(waiters) == 0 {
		hasEnded := func(s Suspect) bool {
			return !slices.ContainsFunc(open, func(t mysql.Transaction) bool { return keyOf(t) == keyOf(s.Transaction) })
		}
		suspects := w.waits.row.Suspects
		if len(suspects) == 0 || slices.ContainsFunc(suspects, hasEnded) || now.Sub(w.waits.rowSeenAt) > rowWaitKeptFor {
			w.waits.row = Wait{}
		}
		return nil
	}

	blockers, err := w.reader.RowLockWaits(ctx)
	if err != nil {
		return err
	}
	report := Wait{Sessions: len(waiters), Longest: retriedFor}
	for _, t := range waiters {
		report.Longest = max(report.Longest, t.Waited)
	}

	waitersOf := countWaiters(waiters, open, blockers)
	report.Suspects = w.oldestOf(open, func(t mysql.Transaction) bool { return waitersOf[keyOf(t)] > 0 })
	for i, s := range report.Suspects {
		report.Suspects[i].Waiters = waitersOf[keyOf(s.Transaction)]
	}
	if len(report.Suspects) == 0 {
		report.Advice = w.reader.HowToFindHolder(true)
		report.Suspects = w.oldestOf(open, func(t mysql.Transaction) bool { return t.State != mysql.StateLockWait && hasRowLocks(t) })
	}
	w.waits.row, w.waits.rowSeenAt = report, now
	return nil
}

func hasRowLocks(t mysql.Transaction) bool { return t.RowsLocked+t.RowsModified > 0 }

// countWaiters follows the server's list from each waiter to the transactions that wait for no row themselves.
func countWaiters(waiters, open []mysql.Transaction, blockers map[string][]string) map[key]int {
	// On MariaDB, all transactions that have not written yet have the same number, which then identifies none of them.
	lockers := map[string][]mysql.Transaction{}
	for _, t := range open {
		if hasRowLocks(t) {
			lockers[t.Trx] = append(lockers[t.Trx], t)
		}
	}

	counts := map[key]int{}
	for _, waiter := range waiters {
		queue, isQueued := []string{waiter.Trx}, map[string]bool{}
		for i := 0; i < len(queue); i++ {
			for _, trx := range blockers[queue[i]] {
				if isQueued[trx] {
					continue
				}
				isQueued[trx] = true

				if found := lockers[trx]; len(found) == 1 && found[0].State != mysql.StateLockWait {
					counts[keyOf(found[0])]++
				} else if len(found) == 1 {
					queue = append(queue, trx)
				}
			}
		}
	}
	return counts
}

// oldestOf returns the first transactions that fit, and are old enough to have caused a long wait.
func (w *watcher) oldestOf(open []mysql.Transaction, fits func(mysql.Transaction) bool) (suspects []Suspect) {
	for _, t := range open {
		if t.Age >= waitCountsAfter && fits(t) && len(suspects) < suspectsMax {
			suspects = append(suspects, Suspect{ID: TransactionID(w.name, t.Thread, t.Trx, t.StartedAt), Transaction: t})
		}
	}
	return suspects
}

// untrackedSuspects describes the suspects that are not long yet. They are only shown, so that the policy does not get to see them sooner.
func (w *watcher) untrackedSuspects(ctx context.Context, claims map[uint64]claim) (shown []Transaction, err error) {
	var threads []uint64
	for _, s := range slices.Concat(w.waits.row.Suspects, w.waits.table.Suspects) {
		if w.tracked[keyOf(s.Transaction)] == nil && !slices.Contains(threads, s.Thread) {
			c := claims[s.Thread]
			shown = append(shown, Transaction{ID: s.ID, Source: w.name, Transaction: s.Transaction, Instance: c.instance, InstanceName: c.name,
				Verdict: leave("it is not long").why})
			threads = append(threads, s.Thread)
		}
	}
	if len(shown) == 0 {
		return nil, nil
	}

	processes, err := w.reader.Processes(ctx, threads)
	for i, t := range shown {
		shown[i].Process = processes[t.Thread]
	}
	return shown, err
}
