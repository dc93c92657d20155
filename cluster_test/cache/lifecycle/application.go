package lifecycle

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	writeEvery = 20 * time.Millisecond
	firstOwnID = 1000 // the application leaves the rows of the events alone
)

// application inserts, changes and deletes rows of one table.
type application struct {
	turn sync.Mutex // held for each statement, and while the application has to stand still

	sent, failed int
	first        error
	longest      time.Duration // of a statement
}

// start runs the application until the cleanup of t.
func (a *application) start(t harness.T, db *sql.DB, table string) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		running.Wait()
		if a.failed > 0 {
			t.Errorf("%d of the application's %d statements failed; the first: %v", a.failed, a.sent, a.first)
		}
	})
	running.Go(func() {
		ticker := time.NewTicker(writeEvery)
		defer ticker.Stop()
		for n := 0; ctx.Err() == nil; n++ {
			id := firstOwnID + n%7
			a.send(ctx, db, [...]string{
				fmt.Sprintf("INSERT INTO %s (id, price) VALUES (%d, %d) ON DUPLICATE KEY UPDATE price = %[3]d", table, id, n),
				fmt.Sprintf("UPDATE %s SET price = price + 1 WHERE id = %d", table, id),
				fmt.Sprintf("DELETE FROM %s WHERE id = %d", table, id),
			}[n%5%3])
			<-ticker.C
		}
	})
}

func (a *application) send(ctx context.Context, db *sql.DB, statement string) {
	a.turn.Lock()
	defer a.turn.Unlock()
	began := time.Now()
	if _, err := db.ExecContext(ctx, statement); err != nil && ctx.Err() == nil {
		if a.failed++; a.first == nil {
			a.first = err
		}
	}
	a.sent, a.longest = a.sent+1, max(a.longest, time.Since(began))
}

// without runs f while the application stands still.
func (a *application) without(f func()) {
	a.turn.Lock()
	defer a.turn.Unlock()
	f()
}
