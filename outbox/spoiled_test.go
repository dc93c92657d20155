package outbox_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/cluster_test/kit/replies"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/outbox"
)

const (
	spoiledRows   = 20
	spoiledAtOnce = 16 // most of them wait for a missing reply
)

// Each reply of each server in turn is replaced by an error, cut, or withheld. An event must be done only if its key
// equals its row, and none may become a dead letter.
func TestDeliver_NoSpoiledReplyIsTakenForAnAnswer(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	servers := services.Require(t)
	w := newWorld(t, servers.MySQLDSN, servers.RedisAddr, servers.Prefix, 0)
	w.fill(t, spoiledRows)
	redis, sql := w.deliverSpoiled(t, 0, 0, 0, "")
	t.Logf("a delivery takes %d replies of Redis and %d of MySQL", redis, sql)
	if redis < 3 || sql < spoiledRows {
		t.Fatal("the proxies see no replies")
	}
	var group errgroup.Group
	group.SetLimit(spoiledAtOnce)
	runs := 0
	spoil := func(redisReply, mysqlReply int, fault replies.Fault) {
		runs++
		run := runs
		group.Go(func() error { w.deliverSpoiled(t, run, redisReply, mysqlReply, fault); return nil })
	}
	for _, fault := range []replies.Fault{replies.Replaced, replies.Cut, replies.Withheld} {
		for chosen := 1; chosen <= redis; chosen++ {
			spoil(chosen, 0, fault)
		}
		for chosen := 1; chosen <= sql; chosen++ {
			spoil(0, chosen, fault)
		}
	}
	_ = group.Wait() // each run reports its own errors
}

// columns returns the columns of the world's mapping.
func (w *world) columns(t *testing.T) (columns []byte) {
	t.Helper()
	w.log.View(func(s *fsm.State) {
		m, _ := s.Mapping(mappingName)
		columns = m.Columns
	})
	return columns
}

// deliverSpoiled delivers an event of each row to keys that only this run uses, and returns how many replies that
// needed.
func (w *world) deliverSpoiled(t *testing.T, run, redisReply, mysqlReply int, fault replies.Fault) (redis, sql int) {
	what := fmt.Sprintf("reply %d of Redis, %d of MySQL %s", redisReply, mysqlReply, fault)
	dsn, err := driver.ParseDSN(w.dsn)
	if err != nil {
		t.Error(err)
		return
	}
	before, beside := replies.New(t, replies.Redis, w.addr, redisReply, fault), replies.New(t, replies.MySQL, dsn.Addr, mysqlReply, fault)
	defer before.Close()
	defer beside.Close()
	dsn.Addr, dsn.TLSConfig = beside.Addr, "false" // the proxy reads the packets
	source, err := mysql.Open(mysql.Config{Name: sourceName, DSN: dsn.FormatDSN()})
	if err != nil {
		t.Error(err)
		return
	}
	defer source.Close()
	target, err := rediscache.Open(rediscache.Config{Name: targetName, Addr: before.Addr})
	if err != nil {
		t.Error(err)
		return
	}
	defer target.Close()
	own := *w
	own.log, own.prefix = newLog(), fmt.Sprintf("%s%d:", w.prefix, run)
	spec := own.spec()
	own.log.Must(t, fsm.PutMapping{Name: mappingName, Source: spec.Source, Target: spec.Target, Table: spec.Table, Spec: asJSON(t, spec), Columns: w.columns(t)})
	own.enqueueAll(t, spoiledRows)
	cfg := outbox.Default()
	cfg.BreakerOpen = 100 * time.Millisecond
	task := outbox.New(cfg, partsOf(own.log, source, outbox.Redis(target)))
	ctx, cancel := context.WithTimeout(context.Background(), settleTimeout)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- task.Run(ctx) }()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for ctx.Err() == nil && own.log.pending(mappingName) > 0 {
		<-tick.C
	}
	cancel()
	if err := <-done; err != nil {
		t.Errorf("%s: %v", what, err)
	}
	if n := own.log.pending(mappingName); n > 0 {
		t.Errorf("%s: %d events are still pending", what, n)
	}
	dead := 0
	own.log.View(func(s *fsm.State) { dead = s.DeadCount() })
	if different := own.differences(t, spoiledRows); dead > 0 || len(different) > 0 {
		t.Errorf("%s: %d dead letters, %d differences: %.200q", what, dead, len(different), different)
	}
	return before.Seen(), beside.Seen()
}
