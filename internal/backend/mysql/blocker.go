package mysql

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// An ALTER TABLE waits for each open transaction that has used its table, and every later statement waits behind the ALTER. Only
// performance_schema names the holder of such a lock, and the nodes' accounts may not read it. With PROCESS, they can see the waiting
// statement and the transactions that were open before its wait, of which one has the lock.
//
// The server says only when the statement began. An online ALTER takes its lock again at its end, so a younger transaction may hold it
// up. For such a statement, only our own earlier reads show that the wait had begun by a certain time.

const (
	blockersAskedEvery = 5 * time.Second
	blockersShownFor   = 20 * time.Second // longer than any task waits before it reads again

	waitsForTable = "'Waiting for table metadata lock'"
	selectWaiters = "SELECT ID AS id, TIME AS seconds, LEFT(INFO, 2000) AS statement FROM information_schema.PROCESSLIST " +
		"WHERE STATE = " + waitsForTable + " AND LOCATE(?, INFO) ORDER BY TIME DESC LIMIT 100"
	// trx_started is in the time zone of the server's process.
	selectOlderTransactions = "SELECT ID AS id FROM information_schema.INNODB_TRX JOIN information_schema.PROCESSLIST ON ID = trx_mysql_thread_id " +
		"WHERE CONVERT_TZ(trx_started, 'SYSTEM', @@session.time_zone) <= NOW() - INTERVAL ? SECOND AND NOT STATE <=> " + waitsForTable +
		" ORDER BY trx_started"
)

var (
	changesSchema = regexp.MustCompile(`(?i)^(ALTER|CREATE|DROP|LOCK|OPTIMIZE|RENAME|TRUNCATE)\b`)
	locksOnce     = regexp.MustCompile(`(?i)^(DROP\s+TABLE|LOCK|RENAME|TRUNCATE)\b`)
)

// blockers is what the server has last said about the lock on one table.
type blockers struct {
	sentence string
	askedAt  time.Time
}

// Blockers returns a sentence that names the sessions which keep a table locked. It returns "" if the last read of the table has met no
// lock, or if they are unknown. It does not contact the server.
func (s *Source) Blockers(table mapping.TableName) string {
	known, exists := s.locks.blockers.Load(table)
	if !exists || time.Since(known.(blockers).askedAt) > blockersShownFor {
		return ""
	}
	return known.(blockers).sentence
}

// noteBlockers asks the server why a table is still locked. A source asks only every few seconds, however many tables are.
func (s *Source) noteBlockers(ctx context.Context, table mapping.TableName) {
	last, now := s.locks.blockersAskedAt.Load(), time.Now()
	isDue := last == nil || now.Sub(*last) >= blockersAskedEvery
	if !isDue || !s.locks.blockersAskedAt.CompareAndSwap(last, &now) {
		return
	}

	// A read that succeeds deletes the last answer. Earlier answers do not count, because one wait may have followed another unnoticed.
	lockedAt := now
	if known, exists := s.locks.blockers.Load(table); exists && now.Sub(known.(blockers).askedAt) <= blockersShownFor {
		lockedAt = known.(blockers).askedAt
	}
	s.locks.blockers.Store(table, blockers{sentence: s.askForBlockers(ctx, table.Table, lockedAt), askedAt: now})
}

// askForBlockers takes a time at which the table was locked already. It returns "" after an error too, because the caller reports the
// lock in any case.
func (s *Source) askForBlockers(ctx context.Context, table string, lockedAt time.Time) string {
	var waiter, statement string
	var seconds int
	_ = s.eachVia(ctx, s.pool, selectWaiters, []any{table}, func(cell map[string]string) {
		if waiter == "" && changesSchema.MatchString(Scrub(cell["statement"])) {
			waiter, statement = cell["id"], Scrub(cell["statement"])
			seconds, _ = strconv.Atoi(cell["seconds"]) // the server's own number
		}
	})
	if waiter == "" {
		return ""
	}

	// Readings of INNODB_TRX must be apart, or the server stops updating it for everybody.
	if pause.For(ctx, time.Until(s.server.turns.take(time.Now()))) != nil {
		return ""
	}
	defer s.server.turns.ended()

	if !locksOnce.MatchString(statement) {
		seconds = min(seconds, int(time.Since(lockedAt).Seconds()))
	}

	// Both ages are in whole seconds, so a transaction may seem a second younger than the wait.
	var older []string
	_ = s.eachVia(ctx, s.pool, selectOlderTransactions, []any{seconds - 1}, func(cell map[string]string) { older = append(older, cell["id"]) })

	waits := "a schema change in MySQL session " + waiter + " waits for the table and blocks its readers"
	switch len(older) {
	case 0:
		return waits
	case 1:
		return fmt.Sprintf("%s; the lock is probably held by the open transaction of session %s", waits, older[0])
	}
	return fmt.Sprintf("%s; the lock is probably held by the open transaction of one of the sessions %s, "+
		"so check which of them has used the table before you end any", waits, text.List(older))
}
