package reaper

import (
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// Only performance_schema says who waits for whom, and the nodes' accounts may not read it. But the holder of a lock began before the
// wait, does not wait itself, and has locked rows if the wait is for a row. A wait counts against the long transactions that fit this
// description, unless a short one fits too.

const (
	// waitCountsAfter leaves out the waits of ordinary contention.
	waitCountsAfter = 2 * time.Second
	// waitersKeptFor bridges the time between a waiter's timeout and its next attempt.
	waitersKeptFor = 30 * time.Second
)

// waitersOf returns how many sessions probably wait for each long transaction.
func waitersOf(reading mysql.Reading, threshold time.Duration) map[key]int {
	var anyHolders, rowHolders []mysql.Transaction // oldest first
	for _, t := range reading.Transactions {
		if _, waitsForTable := reading.TableWaits[t.Thread]; waitsForTable || t.State == mysql.StateLockWait {
			continue
		}
		anyHolders = append(anyHolders, t)
		if t.RowsLocked+t.RowsModified > 0 {
			rowHolders = append(rowHolders, t)
		}
	}

	waiters := map[key]int{}
	blame := func(holders []mysql.Transaction, waited time.Duration) {
		if waited < waitCountsAfter {
			return
		}
		if younger := slices.IndexFunc(holders, func(t mysql.Transaction) bool { return t.Age < waited }); younger >= 0 {
			holders = holders[:younger]
		}
		if len(holders) > 0 && holders[len(holders)-1].Age >= threshold {
			for _, t := range holders {
				waiters[keyOf(t)]++
			}
		}
	}
	for _, t := range reading.Transactions {
		blame(rowHolders, t.Waited)
	}
	for _, waited := range reading.TableWaits {
		blame(anyHolders, waited)
	}
	return waiters
}

func (t *tracked) noteWaiters(waiters int) {
	if waiters > 0 || time.Since(t.waitersAt) > waitersKeptFor {
		t.waiters, t.waitersAt = waiters, time.Now()
	}
}
