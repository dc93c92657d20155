package reaper

import (
	"maps"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

func TestWaiters_CountOnlyAgainstLongTransactionsThatCanHoldTheLock(t *testing.T) {
	t.Parallel()
	type open = []mysql.Transaction
	backup := mysql.Transaction{Thread: 1, Age: time.Hour}
	hanging := mysql.Transaction{Thread: 2, Age: 2 * time.Minute, RowsLocked: 1}
	short := mysql.Transaction{Thread: 3, Age: 20 * time.Second, RowsLocked: 1}
	waiter := func(waited time.Duration) mysql.Transaction {
		return mysql.Transaction{Thread: 4, Age: waited, State: mysql.StateLockWait, Waited: waited, RowsLocked: 1}
	}

	for _, c := range []struct {
		name       string
		open       open
		tableWaits map[uint64]time.Duration
		want       map[uint64]int // by connection
	}{
		{"nobody waits", open{backup, hanging}, nil, nil},
		{"a writer waits", open{backup, hanging, waiter(10 * time.Second)}, nil, map[uint64]int{2: 1}},
		{"it has only just begun to", open{hanging, waiter(time.Second)}, nil, nil},
		{"a short transaction may hold the row", open{backup, hanging, short, waiter(10 * time.Second)}, nil, nil},
		{"the short one is younger than the wait", open{hanging, waiter(30 * time.Second), short}, nil, map[uint64]int{2: 1}},
		{"a backup locks no row", open{backup, waiter(10 * time.Second)}, nil, nil},
		{"an ALTER and a reader wait for a backup", open{backup}, map[uint64]time.Duration{8: time.Minute, 9: 5 * time.Second}, map[uint64]int{1: 2}},
		{"the long transaction waits itself", open{hanging}, map[uint64]time.Duration{2: time.Minute}, nil},
	} {
		got := map[uint64]int{}
		for k, waiters := range waitersOf(mysql.Reading{Transactions: c.open, TableWaits: c.tableWaits}, time.Minute) {
			got[k.thread] = waiters
		}
		if !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
