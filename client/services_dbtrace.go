package client

import (
	"database/sql"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/internal/statement"
)

// announceQuery reports a query to the cache whose loader is about to send it, if there is one. Other readers can then stop waiting
// for a result that belongs to a transaction. The caller holds the turn.
func (o *dbOp) announceQuery() {
	txBegan := o.conn.plainTxBegan
	if tx := o.conn.tx; tx != nil {
		txBegan = tx.began
		if tx.visit != nil {
			tx.visit.NoteQuery(txBegan)
		}
	}

	o.trace.NoteQuery(txBegan)
}

// noteQuery reports the tables of a successful query to that cache.
func (o *dbOp) noteQuery(query string, err error) {
	if err == nil {
		o.trace.NoteTables(o.conn.watch.source, query)
	}
}

// noteBoundary follows the transactions that an application manages with plain statements. The caller holds the turn.
func (c *dbConn) noteBoundary(query string) {
	switch begins, ends := statement.Boundary(query); {
	case begins:
		c.plainTxBegan = time.Now()
	case ends:
		c.plainTxBegan = time.Time{}
	}
}

// ConnectionWaits returns how often a caller has had to wait because all connections of a pool of [App.OpenDB] were in use.
func (a *App) ConnectionWaits() (waits int64) {
	d := &a.gate.databases
	d.mu.Lock()
	defer d.mu.Unlock()

	waits = d.closedWaits
	for _, pool := range d.opened {
		waits += pool.Stats().WaitCount
	}
	return waits
}

func (d *databases) addOpened(pool *sql.DB) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.opened = append(d.opened, pool)
}

// removeOpened forgets a closed pool. Its waits still count, so that ConnectionWaits never falls.
func (d *databases) removeOpened(pool *sql.DB) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closedWaits += pool.Stats().WaitCount
	d.opened = slices.DeleteFunc(d.opened, func(other *sql.DB) bool { return other == pool })
}
