package main

import (
	"database/sql"
	"time"

	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// prepared measures how long a committed transaction's event takes if nobody submits it, and older transactions are open.
func (b *bench) prepared(t harness.T) error {
	const open, ttl = 80, 3 * time.Second
	ctx, servers := t.Context(), stores.Start(t)
	w := b.newCacheWorld(t, servers, 1, 1)

	// The connections exist beforehand, so that all fences are inserted within the TTL.
	servers.DB.SetMaxOpenConns(open + 1)
	transactions := make([]*sql.Tx, open+1)
	for i := range transactions {
		tx, err := servers.DB.BeginTx(ctx, nil)
		w.check(err)
		t.Cleanup(func() { _ = tx.Rollback() }) // it may have ended
		transactions[i] = tx
	}

	// The last event is prepared a moment after the others, so that a round of probes has just begun when it becomes due.
	prepared := w.prepare(open, ttl)
	time.Sleep(100 * time.Millisecond)
	due := time.Now().Add(ttl)
	prepared = append(prepared, w.prepare(1, ttl)...)
	for i, tx := range transactions {
		_, err := tx.ExecContext(ctx, "INSERT INTO quiesce_fence (id) VALUES (?)", prepared[i].Fence.ID)
		w.check(err)
	}
	_, err := transactions[open].ExecContext(ctx, "UPDATE items SET n = 1 WHERE id = 1")
	w.check(err)
	w.check(transactions[open].Commit())

	w.await("the change in Redis", func() bool { return servers.Cache.HGet(ctx, items+":1", "n").Val() == "1" })
	took := time.Since(due).Seconds()
	b.Figures["prepared_beside_open_s"] = took
	b.Text("a committed prepared event beside %d open ones\t%.1f s", open, took)
	return nil
}
