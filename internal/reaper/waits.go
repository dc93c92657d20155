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

	// A session that gives up and tries again within these times counts as waiting on, as long as the suspects are still open.
	rowRetriedWithin   = 30 * time.Second
	tableRetriedWithin = 10 * time.Second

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
	askedAt   time.Time
	firstSeen map[uint64]time.Time // of each connection that waited outside InnoDB at the last look
	timeouts  uint64               // the server's count of row lock timeouts, when it was last asked
	probedAt  time.Time            // when the probe of a fence was last seen to wait, whose timeouts are in that count

	row, table waitReport
}

// waitReport is the report on one kind of lock.
type waitReport struct {
	Wait
	seenAt time.Time

	// A session that gives up after a few seconds and tries again never waits long. These are the looks that have seen signs of one.
	firstRetry, lastRetry time.Time
}

// noteRetry takes the result of a look, and returns for how long there have been signs of retries without a longer gap.
func (r *waitReport) noteRetry(isSeen bool, now time.Time, gap time.Duration) time.Duration {
	if now.Sub(r.lastRetry) > gap {
		r.firstRetry, r.lastRetry = time.Time{}, time.Time{}
	}
	if isSeen {
		r.firstRetry, r.lastRetry = cmp.Or(r.firstRetry, now), now
	}
	return r.lastRetry.Sub(r.firstRetry)
}

// update takes what a look has found. Without a wait, the former one stands for the gap before the next retry, unless a suspect has ended.
func (r *waitReport) update(found Wait, open []mysql.Transaction, now time.Time, gap time.Duration) {
	hasEnded := func(s Suspect) bool {
		return !slices.ContainsFunc(open, func(t mysql.Transaction) bool { return keyOf(t) == keyOf(s.Transaction) })
	}

	switch {
	case found.Sessions > 0:
		r.Wait, r.seenAt = found, now
	case r.Sessions == 0:
	case len(r.Suspects) == 0, slices.ContainsFunc(r.Suspects, hasEnded), now.Sub(r.seenAt) > gap:
		*r = waitReport{}
	}
}

func (v *waitWatch) reports() []Wait {
	return slices.DeleteFunc([]Wait{v.table.Wait, v.row.Wait}, func(w Wait) bool { return w.Sessions == 0 })
}

// lookAtWaits updates the reports, unless they are recent.
func (w *watcher) lookAtWaits(ctx context.Context, reading mysql.Reading) error {
	now := time.Now()
	if slices.ContainsFunc(reading.Transactions, func(t mysql.Transaction) bool { return t.IsProbe }) {
		w.waits.probedAt = now
	}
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

	report.Advice = w.reader.HowToFindHolder(false)
	report.Suspects = w.oldestOf(open, func(t mysql.Transaction) bool { return firstSeen[t.Thread].IsZero() })

	// Short waits add up only while a transaction is old enough to have caused them all.
	isStalled := len(report.Suspects) > 0 && slices.ContainsFunc(waits, func(wait mysql.TableWait) bool { return wait.Time >= time.Second })
	if retriedFor := w.waits.table.noteRetry(isStalled, now, tableRetriedWithin); isStalled && retriedFor >= waitCountsAfter {
		report.Sessions, report.Longest = len(waits), max(report.Longest, retriedFor)
		report.State = cmp.Or(report.State, waits[0].State)
	}

	w.waits.firstSeen = firstSeen
	w.waits.table.update(report, open, now, tableRetriedWithin)
	return nil
}

func (w *watcher) lookAtRowWaits(ctx context.Context, open []mysql.Transaction, now time.Time) error {
	report, err := w.findRowWait(ctx, open, now)
	if err == nil {
		w.waits.row.update(report, open, now, rowRetriedWithin)
	}
	return err
}

func (w *watcher) findRowWait(ctx context.Context, open []mysql.Transaction, now time.Time) (Wait, error) {
	waiters := slices.DeleteFunc(slices.Clone(open), func(t mysql.Transaction) bool { return t.State != mysql.StateLockWait || t.IsProbe })
	if len(waiters) == 0 {
		return Wait{}, nil
	}

	// Retries keep the count of timeouts rising, which ordinary contention does not.
	count, err := w.reader.LockTimeouts(ctx)
	if err != nil {
		return Wait{}, err
	}
	retriedFor := w.waits.row.noteRetry(count > w.waits.timeouts, now, rowRetriedWithin)
	w.waits.timeouts = count

	long := slices.DeleteFunc(slices.Clone(waiters), func(t mysql.Transaction) bool { return t.Waited < waitCountsAfter })
	if len(long) == 0 && retriedFor < waitCountsAfter {
		return Wait{}, nil
	}
	blockers, err := w.reader.RowLockWaits(ctx)
	if err != nil {
		return Wait{}, err
	}
	if len(long) > 0 {
		return w.describeRowWait(long, open, blockers), nil
	}

	// That count is the whole server's. So it is put down to these waiters only if they wait for an old transaction, or may do so.
	report := w.describeRowWait(waiters, open, blockers)
	isGuess := report.Advice != ""
	if len(report.Suspects) == 0 || (isGuess && (len(blockers) > 0 || now.Sub(w.waits.probedAt) < rowRetriedWithin)) {
		return Wait{}, nil
	}
	report.Longest = min(retriedFor, report.Suspects[0].Age)
	return report, nil
}

// describeRowWait returns the report on some waiters, with their holders if the server names them, and otherwise with candidates.
func (w *watcher) describeRowWait(waiters, open []mysql.Transaction, blockers map[string][]string) Wait {
	report := Wait{Sessions: len(waiters)}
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
	return report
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
