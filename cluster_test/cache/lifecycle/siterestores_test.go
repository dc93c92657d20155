package lifecycle

import (
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// These stories replace all rows of a site's table, in ways for which no capture method reports a row.

// playTruncation empties the table. No later change follows, because it would invalidate a prefix or a whole-table key by chance.
func playTruncation(s *site, cached siteKeys) {
	s.open(slugColumn, cached)
	s.plantAmongRows()

	s.note("TRUNCATE")
	s.exec("TRUNCATE @")
	add(&randomTotal.Truncations, 1)
	if s.way == api.WayTrigger {
		s.awaitNotice()
	}

	s.judgePastRecheck(s.stopwatch())
	s.awaitCurrentWithOperator()

	for id := 1; id <= siteRows; id++ {
		s.write("INSERT INTO @ (id, k, n) VALUES (?, ?, 100)", id, s.column.value(id))
	}
}

// siteRestore is a way to restore an older dump of a site's table.
type siteRestore struct {
	name   string
	cached siteKeys

	logged    bool // without sql_log_bin=0, which the dump of a server with GTIDs sets by itself
	slow      bool // the rows arrive only when the repair has asked about their keys, which needs the binary log
	lacksRows bool // some rows are newer than the dump, so a person has to decide about their keys
}

// siteDump has the parts of a dump, in the order in which mysqldump writes them.
type siteDump struct {
	table, rows, triggers []string
}

func (s *site) takeDump() siteDump {
	dump := siteDump{
		table: []string{"DROP TABLE @", s.texts("SHOW CREATE TABLE @", 1)[0]},
		rows:  s.texts("SELECT CONCAT('INSERT INTO @ (id, k, n) VALUES (', CONCAT_WS(', ', id, QUOTE(k), n), ')') FROM @ ORDER BY id", 0),
	}
	for _, name := range s.triggers() {
		dump.triggers = append(dump.triggers, s.texts("SHOW CREATE TRIGGER "+name, 2)[0])
	}
	return dump
}

func (r siteRestore) play(s *site) {
	s.open(slugColumn, r.cached)
	dump := s.takeDump()

	// The cache gets values that are newer than the dump.
	s.write("UPDATE @ SET n = n + 1")
	if r.lacksRows {
		s.write("INSERT INTO @ (id, k, n) VALUES (101, 'newer', 1), (102, 'newest', 1)")
	}
	s.awaitCurrent()
	s.readForGood()

	// A planted key never gets a row, so a question about it would not end by itself.
	needsPerson := r.lacksRows || s.way == api.WayTrigger
	if needsPerson {
		s.plantAmongRows()
	}

	s.note("%s", r.name)
	sinceNotice := r.restore(s, dump)
	add(&randomTotal.Restores, 1)

	if !needsPerson {
		s.awaitCurrent()
	}
	s.judgePastRecheck(sinceNotice)
	s.awaitCurrentWithOperator()
}

// restore returns when all rows are back, with a stopwatch that has run since the leader noticed the restore.
func (r siteRestore) restore(s *site, dump siteDump) (sinceNotice func() time.Duration) {
	run := s.unlogged
	if r.logged {
		run = s.exec
	}

	if !r.slow {
		run(slices.Concat(dump.table, dump.rows)...)
		services.ExecAll(s.t, admin(s.t, s.pair), dump.triggers...) // exec would replace the @ of their definer
		s.awaitNotice()
		return s.stopwatch()
	}

	run(dump.table...)
	s.awaitNotice()
	sinceNotice = s.stopwatch()
	s.judgeUntil("the question about the keys without a row", func(v verdict) bool {
		return v.reason == api.CacheAwaitsApproval || v.isCurrent()
	})

	// The leader may look at the doubted keys between the two parts.
	first := 1 + s.dice.IntN(len(dump.rows)-1)
	s.note("%d rows arrive, and then the others", first)
	run(dump.rows[:first]...)
	<-time.After(time.Duration(s.dice.IntN(4000)) * time.Millisecond)
	run(dump.rows[first:]...)
	return sinceNotice
}
