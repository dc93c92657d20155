package reaper

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// This file reports sessions that wait for locks. A report names a holder only if the server does, and never causes a kill.

const (
	waitCountsAfter = 10 * time.Second // well before MySQL's default timeout of 50 s for a row lock
	waitsAskedEvery = 2 * time.Second

	// A session that gives up and tries again within this time counts as waiting on, as long as the suspects are still open.
	retriedWithin = 30 * time.Second

	suspectsMax = 5
)

// Wait describes the sessions that have waited long for one kind of lock.
type Wait struct {
	Sessions int
	Longest  time.Duration
	State    string // of a session that waits outside InnoDB; empty for row locks

	// The server has named the suspects as holders if Advice is empty. Otherwise they are the oldest transactions that could be.
	Suspects []Suspect
	Advice   string
	Unlisted int // further transactions that could hold the lock

	CannotKill bool // the account may not end the holders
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

	row, table waitReport
}

// waitReport is the report on one kind of lock.
type waitReport struct {
	Wait
	seenAt time.Time

	// A session that gives up after a few seconds and tries again never waits long. But it is seen behind the same transaction again.
	behind map[key]retries
}

// retries has the first and the last look that has seen a short wait behind a transaction.
type retries struct{ first, last time.Time }

// noteShortWait takes a wait that only its suspects can have caused. It returns that wait if such waits have gone on for long.
func (r *waitReport) noteShortWait(found Wait, now time.Time) Wait {
	if r.behind == nil {
		r.behind = map[key]retries{}
	}
	maps.DeleteFunc(r.behind, func(_ key, seen retries) bool { return now.Sub(seen.last) > retriedWithin })

	for _, s := range found.Suspects {
		first := cmp.Or(r.behind[keyOf(s.Transaction)].first, now)
		r.behind[keyOf(s.Transaction)] = retries{first, now}
		found.Longest = max(found.Longest, now.Sub(first))
	}
	if found.Longest < waitCountsAfter {
		return Wait{}
	}
	return found
}

// mayWaitForYoung reports whether a transaction that is not old may be the one for which a session has waited so long. The server
// counts whole seconds.
func mayWaitForYoung(waited time.Duration, open []mysql.Transaction, mayHold func(mysql.Transaction) bool) bool {
	return slices.ContainsFunc(open, func(t mysql.Transaction) bool {
		return mayHold(t) && t.Age < waitCountsAfter && t.Age+time.Second >= waited
	})
}

// update takes what a look has found. Without a wait, the former one stands for the gap before the next retry, unless a suspect has ended.
func (r *waitReport) update(found Wait, open []mysql.Transaction, now time.Time) {
	hasEnded := func(s Suspect) bool {
		return !slices.ContainsFunc(open, func(t mysql.Transaction) bool { return keyOf(t) == keyOf(s.Transaction) })
	}

	switch {
	case found.Sessions > 0:
		r.Wait, r.seenAt = found, now
	case r.Sessions == 0:
	case len(r.Suspects) == 0, slices.ContainsFunc(r.Suspects, hasEnded), now.Sub(r.seenAt) > retriedWithin:
		*r = waitReport{}
	}
}

func (v *waitWatch) reports() []Wait {
	return slices.DeleteFunc([]Wait{v.table.Wait, v.row.Wait}, func(w Wait) bool { return w.Sessions == 0 })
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

	mayHold := func(t mysql.Transaction) bool { return firstSeen[t.Thread].IsZero() }
	if len(waits) > 0 {
		report.Advice = w.reader.HowToFindHolder(false)
		report.Suspects, report.Unlisted = w.candidates(open, mayHold)
	}

	stalled := slices.DeleteFunc(slices.Clone(waits), func(wait mysql.TableWait) bool {
		return wait.Time < time.Second || mayWaitForYoung(min(wait.Time, now.Sub(firstSeen[wait.Thread])+waitsAskedEvery), open, mayHold)
	})
	if report.Sessions == 0 && len(stalled) > 0 {
		report.Sessions, report.State = len(stalled), stalled[0].State
		report = w.waits.table.noteShortWait(report, now)
	}

	w.waits.firstSeen = firstSeen
	w.waits.table.update(report, open, now)
	return nil
}

func (w *watcher) lookAtRowWaits(ctx context.Context, open []mysql.Transaction, now time.Time) error {
	report, err := w.findRowWait(ctx, open, now)
	if err != nil {
		return err
	}

	if hasHolder := report.Sessions > 0 && report.Advice == ""; hasHolder {
		mayKill, _, err := w.reader.MayKill(ctx)
		if err != nil {
			return err
		}
		report.CannotKill = !mayKill
	}
	w.waits.row.update(report, open, now)
	return nil
}

func (w *watcher) findRowWait(ctx context.Context, open []mysql.Transaction, now time.Time) (Wait, error) {
	waiters := slices.DeleteFunc(slices.Clone(open), func(t mysql.Transaction) bool { return t.State != mysql.StateLockWait || t.IsProbe })
	long := slices.DeleteFunc(slices.Clone(waiters), func(t mysql.Transaction) bool { return t.Waited < waitCountsAfter })
	if len(waiters) == 0 || (len(long) == 0 && len(w.oldestOf(open, mayHoldRows)) == 0) {
		return Wait{}, nil
	}

	blockers, err := w.reader.RowLockWaits(ctx)
	if err != nil {
		return Wait{}, err
	}
	if len(long) > 0 {
		return w.describeRowWait(long, open, blockers), nil
	}

	// Short waits count only behind an old transaction. If the server names none, no young one must be able to explain them.
	stalled := slices.DeleteFunc(slices.Clone(waiters), func(t mysql.Transaction) bool { return !w.isBehindOld(t, open, blockers) })
	if len(stalled) == 0 {
		return Wait{}, nil
	}
	return w.waits.row.noteShortWait(w.describeRowWait(stalled, open, blockers), now), nil
}

func (w *watcher) isBehindOld(waiter mysql.Transaction, open []mysql.Transaction, blockers map[string][]string) bool {
	holders := countWaiters([]mysql.Transaction{waiter}, open, blockers)
	if len(holders) > 0 {
		return len(w.oldestOf(open, func(t mysql.Transaction) bool { return holders[keyOf(t)] > 0 })) > 0
	}
	return !mayWaitForYoung(waiter.Waited, open, mayHoldRows)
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
		report.Suspects, report.Unlisted = w.candidates(open, mayHoldRows)
	}
	return report
}

func mayHoldRows(t mysql.Transaction) bool { return t.State != mysql.StateLockWait && hasRowLocks(t) }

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

// candidates returns the oldest transactions that could hold a lock, and the number of all others that could.
func (w *watcher) candidates(open []mysql.Transaction, mayHold func(mysql.Transaction) bool) (oldest []Suspect, unlisted int) {
	for _, t := range open {
		if mayHold(t) {
			unlisted++
		}
	}
	oldest = w.oldestOf(open, mayHold)
	return oldest, unlisted - len(oldest)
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
