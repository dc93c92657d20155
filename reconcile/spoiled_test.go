package reconcile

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
	"github.com/quiescehq/quiesce/internal/mapping"
)

// spoiled compares one table with its cache many times, each time with another damaged reply of one of the servers.
type spoiled struct {
	*world
	servers services.Services
	mapping fsm.Mapping
	want    fsm.ReconciliationCounts

	password string
}

const (
	spoiledRows     = 10 // each of them is one more reply to damage
	spoiledPatience = 200 * time.Millisecond
	spoiledAtOnce   = 16 // most of them wait for a missing reply
)

// Each reply of each server in turn is replaced by an error, cut, or withheld, beginning with the handshake. The
// reconciliation ends with the same counts as without the fault, or fails if the same reply is damaged on every
// connection.
func TestReconciliation_NoSpoiledReplyIsTakenForAnAnswer(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, encoding := range []mapping.Encoding{mapping.JSON, mapping.Hash} {
		t.Run(string(encoding), func(t *testing.T) {
			t.Parallel()
			s := newSpoiled(t, encoding)
			redis, mysql := s.run(t, 0, 0, "")
			t.Logf("a reconciliation takes %d replies of Redis and %d of MySQL", redis, mysql)
			if redis < spoiledRows || mysql < spoiledRows {
				t.Fatal("the proxies see no replies")
			}
			var group errgroup.Group
			group.SetLimit(spoiledAtOnce)
			for _, fault := range replies.Faults {
				for chosen := 1; chosen <= redis; chosen++ {
					group.Go(func() error { s.run(t, chosen, 0, fault); return nil })
				}
				for chosen := 1; chosen <= mysql && encoding == mapping.JSON; chosen++ { // the replies are the same for both encodings
					group.Go(func() error { s.run(t, 0, chosen, fault); return nil })
				}
			}
			_ = group.Wait() // each run reports its own errors
			// The client tries to log in twice, in two ways, so one damaged reply would not be enough.
			s.password = "wrong"
			s.run(t, 0, 0, replies.Refused)
		})
	}
}

func newSpoiled(t *testing.T, encoding mapping.Encoding) *spoiled {
	servers := services.Require(t)
	servers.RedisAddr = services.OwnRedis(t).Addr
	s := &spoiled{servers: servers, password: "s3cret", world: newWorldAt(t, servers, spoiledRows, func(spec *mapping.Spec) {
		spec.Encoding, spec.TTLMillis, spec.Presence = encoding, time.Hour.Milliseconds(), mapping.Required
	})}
	for i := range 2 {
		s.cache.do("DEL", s.key(i))
		s.cache.do("DEL", s.key(2+i))
		if encoding == mapping.Hash {
			s.cache.do("HSET", s.key(2+i), "name", "somebody else")
		} else {
			s.cache.do("SET", s.key(2+i), "{}")
		}
		s.cache.do("PERSIST", s.key(4+i))
	}
	s.cache.do("DEL", s.key(6))
	s.cache.do("RPUSH", s.key(6), "a")
	s.cache.do("ACL", "SETUSER", "reader", "on", ">s3cret", "~*", "+@read", "+@connection", "+time") // so that there is a handshake
	s.want = fsm.ReconciliationCounts{Rows: spoiledRows, Equal: 3, Missing: 2, Stale: 2, NoTTL: 2, WrongType: 1}
	s.log.View(func(state *fsm.State) { s.mapping, _ = state.Mapping("orders") })
	return s
}

// run does one reconciliation over its own connections, and returns how many replies it needed.
func (s *spoiled) run(t *testing.T, redisReply, mysqlReply int, fault replies.Fault) (redis, sql int) {
	what := fmt.Sprintf("reply %d of Redis, %d of MySQL %s", redisReply, mysqlReply, fault)
	dsn, err := driver.ParseDSN(s.servers.MySQLDSN)
	if err != nil {
		t.Error(err)
		return
	}
	before := replies.New(t, replies.Redis, s.servers.RedisAddr, redisReply, fault)
	beside := replies.New(t, replies.MySQL, dsn.Addr, mysqlReply, fault)
	defer before.Close()
	defer beside.Close()
	dsn.Addr, dsn.TLSConfig = beside.Addr, "false" // the proxy reads the packets
	source, err := mysql.Open(mysql.Config{Name: "shop", DSN: dsn.FormatDSN(), QueryTimeout: 2 * time.Second})
	if err != nil {
		t.Error(err)
		return
	}
	defer source.Close()
	target, err := rediscache.Open(rediscache.Config{Name: "cache", Addr: before.Addr, Username: "reader", Password: s.password})
	if err != nil {
		t.Error(err)
		return
	}
	defer target.Close()
	log, config := newTestLog(), s.config
	if fault == replies.Refused {
		config.Patience = spoiledPatience
	}
	m := s.mapping
	log.Must(t, fsm.PutMapping{Name: m.Name, Source: m.Source, Target: m.Target, Table: m.Table, Spec: m.Spec, Columns: m.Columns})
	id := log.Must(t, fsm.StartReconciliation{Mapping: m.Name, ReconciliationOptions: fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun, ConfirmMs: 1}}).Reconciliation.ID
	task, err := New(config, WithoutCluster(log, map[string]Source{"shop": source}, map[string]Target{"cache": target}))
	if err != nil {
		t.Error(err)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), reconciliationTimeout)
	defer cancel()
	wake, stop := log.Watch("reconciliations", "")
	defer stop()
	done := make(chan error, 1)
	go func() { done <- task.Run(ctx) }()
	for ctx.Err() == nil && log.reconciliation(id).State == fsm.ReconciliationRunning {
		select {
		case <-wake:
		case <-ctx.Done():
		}
	}
	cancel()
	if err := <-done; err != nil {
		t.Errorf("%s: %v", what, err)
	}
	if p := log.reconciliation(id); fault == replies.Refused && p.State == fsm.ReconciliationFailed && p.Reason != "" {
		return // as expected
	} else if p.State != fsm.ReconciliationDone || p.Counts != s.want {
		t.Errorf("%s: the reconciliation is %s %s with %+v, want %+v", what, p.State, p.Reason, p.Counts, s.want)
	}
	return before.Seen(), beside.Seen()
}
