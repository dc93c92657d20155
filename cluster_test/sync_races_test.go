package cluster_test

import (
	"database/sql"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	raceRows     = 20
	deadlineOver = 6 * time.Second // Redis refuses a write that began longer ago
)

// hold returns a connection that locks the table, so that deliveries stop between their begin and their write.
func (w *table) hold() *sql.Conn {
	w.t.Helper()
	conn, err := w.db.Conn(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = conn.Close() }) // also releases the lock
	services.Exec(w.t, conn, "LOCK TABLES items WRITE")
	return conn
}

// awaitReader waits until a delivery waits for the locked table.
func (w *table) awaitReader() {
	w.t.Helper()
	harness.Eventually(w.t, settleMax, "a delivery to read", func() error {
		var n int
		err := w.db.QueryRowContext(w.t.Context(), `SELECT COUNT(*) FROM information_schema.processlist WHERE db = DATABASE() AND state LIKE 'Waiting for table%' AND info LIKE '%items%'`).Scan(&n)
		if err == nil && n == 0 {
			err = fmt.Errorf("%w: nobody waits", errOther)
		}
		return err
	})
}

// raceTable returns a table that agrees with its cache.
func raceTable(t *testing.T, redisAddr func(services.Services) string, o harness.Options) *table {
	t.Helper()
	servers := services.Require(t)
	w := newTable(t, servers.MySQLDSN, servers.RedisAddr, servers.Prefix)
	o.MySQL, o.Redis = servers.MySQLDSN, redisAddr(servers)
	w.declare(harness.Start(t, o))
	for id := range int64(raceRows) {
		w.put(id, "first")
	}
	w.tell()
	w.settle(nil)
	return w
}

// tell sends an event for each row.
func (w *table) tell() {
	w.t.Helper()
	var ids []int64
	for id := range int64(raceRows) {
		ids = append(ids, id)
	}
	w.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/events", Body: events(ids...)}, nil)
}

// The leader writes to Redis, and is killed before its followers receive the acknowledgement. The next leader delivers
// the events again, and Redis answers that it has the values already.
func TestSync_LeaderKilledBetweenWriteAndAcknowledgement(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := raceTable(t, func(p services.Services) string { return p.RedisAddr }, harness.Options{Links: true, Settings: map[string]string{"election_timeout": "8s"}})
	holding := w.hold()
	services.Exec(w.t, holding, "UPDATE items SET name = 'second'")
	leader := w.c.Leader()
	w.tell()
	w.awaitReader()
	for _, n := range w.c.Others(leader) {
		w.c.Links.Stall(leader.ID, n.ID)
	}
	services.Exec(w.t, holding, "UNLOCK TABLES")
	harness.Eventually(t, settleMax, "the leader to write", func() error {
		for id := range int64(raceRows) {
			if held := w.redisGet(w.key(id)); !strings.Contains(held, "second") {
				return fmt.Errorf("%w: %s", errOther, held)
			}
		}
		return nil
	})
	leader.Kill()
	w.c.AwaitStatus("another leader", func(s api.Cluster) bool { return s.Leader != "" && s.Leader != leader.ID })
	w.c.Links.HealAll() // not earlier, or the links would forward what the dead leader had sent
	w.settle(nil)
	if stats := w.stats(); superseded(stats, mappingJSON) != raceRows {
		t.Errorf("the next leader found %d of %d writes done, so the first one did not die in between: %+v", superseded(stats, mappingJSON), raceRows, stats)
	}
	leader.Start()
	w.c.AwaitReady(leader)
	w.c.AwaitSameState()
}

// superseded returns how often Redis already had a write of the mapping, as the leader counts.
func superseded(stats api.OutboxStats, mapping string) uint64 {
	for _, m := range stats.Mappings {
		if m.Mapping == mapping {
			return m.Superseded
		}
	}
	return 0
}

// A leader is stopped while its write is on the way to Redis. Another node leads, the row changes and is delivered, and
// the guards that order the two writes are lost, as after an eviction. Then the old write arrives, and the old leader
// continues. Now only the deadline can refuse the old write, and Redis checks that by its own clock.
func TestSync_StoppedLeadersWriteArrivesAfterItsDeadline(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	var way *slowWay
	w := raceTable(t, func(p services.Services) string {
		way = newSlowWay(t, p.RedisAddr)
		return way.addr
	}, harness.Options{})
	holding := w.hold()
	services.Exec(w.t, holding, "UPDATE items SET name = 'second'")
	leader := w.c.Leader()
	w.tell()
	w.awaitReader()
	way.hold()
	services.Exec(w.t, holding, "UNLOCK TABLES")
	harness.Eventually(t, settleMax, "the leader's write to be on its way", func() error {
		if !way.holds(w.key(0)) {
			return fmt.Errorf("%w: it is not", errOther)
		}
		return nil
	})
	began := time.Now()
	leader.Pause()
	w.c.AwaitStatus("another leader", func(s api.Cluster) bool { return s.Leader != "" && s.Leader != leader.ID })
	w.exec("UPDATE items SET name = 'third'")
	w.tell()
	w.settle(nil)
	for id := range int64(raceRows) {
		w.redisDo("DEL", "qg:{"+w.key(id)+"}", "qg:{"+w.hashKey(id)+"}")
	}
	harness.Eventually(t, settleMax, "the deadline to pass", func() error {
		if since := time.Since(began); since < deadlineOver {
			return fmt.Errorf("%w: %v have passed", errOther, since)
		}
		return nil
	})
	way.release()
	harness.Eventually(t, settleMax, "Redis to answer the late write", way.answered)
	w.compare()
	leader.Resume()
	w.c.AwaitReady(leader)
	w.c.AwaitWhole()
	w.settle(nil)
	w.c.AwaitSameState()
}

// G8: a leader is stopped while a value from the binary log is on its way to Redis, and its successor delivers a newer one. The
// key has no guard, and the old write arrives before its deadline, so only the epoch can refuse it. If the machine is so slow
// that the deadline passes, the write is refused all the same.
func TestSync_StoppedLeadersWriteArrivesInTheNextEpoch(t *testing.T) {
	t.Parallel()
	var way *slowWay
	w := startCapturedWith(t, 0, func(o *harness.Options) {
		way = newSlowWay(t, o.Redis)
		o.Redis = way.addr
		o.Prompt = true
	})
	leader := w.c.Leader()
	way.holdFrom(`"n":4711`)
	w.exec("UPDATE stock SET n = 4711")
	harness.Eventually(t, settleMax, "the leader's write to be on its way", func() error {
		if !way.holds(`"n":4711`) {
			return fmt.Errorf("%w: it is not", errOther)
		}
		return nil
	})
	began := time.Now()
	leader.Pause()
	defer leader.Resume()
	w.exec("UPDATE stock SET n = 4712")
	const newer = `{"id":0,"n":4712}`
	harness.Eventually(t, settleMax, "the next leader to deliver", func() error {
		if held := w.cache.Get(t.Context(), "stock:0").Val(); held != newer {
			return fmt.Errorf("%w: %s", errOther, held)
		}
		return nil
	})
	w.cache.Del(t.Context(), "qg:{stock:0}") // a leader may write one, which Redis may evict
	way.release()
	harness.Eventually(t, settleMax, "Redis to answer the late write", way.answered)
	t.Logf("the write was %v late", time.Since(began))
	if held := w.cache.Get(t.Context(), "stock:0").Val(); held != newer {
		t.Errorf("the key has gone back to %s", held)
	}
}

// slowWay forwards connections to a server. It can hold back what is sent over its present connections, but not over
// new ones.
type slowWay struct {
	addr  string
	group sync.WaitGroup

	mu     sync.Mutex
	conns  map[*slowConn]struct{}
	stopAt string // see holdFrom
}

type slowConn struct {
	client, server net.Conn
	gate           chan struct{} // nil: nothing is held
	held           []byte        // data that was held back
	waits, replied bool          // whether data was held back, and whether the server has answered since the release
}

func newSlowWay(t *testing.T, server string) *slowWay {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	w := &slowWay{addr: listener.Addr().String(), conns: map[*slowConn]struct{}{}}
	w.group.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return // the listener is closed
			}
			c := &slowConn{client: client}
			if c.server, err = net.Dial("tcp", server); err != nil {
				_ = client.Close()
				continue
			}
			w.mu.Lock()
			w.conns[c] = struct{}{}
			w.mu.Unlock()
			w.group.Go(func() { w.send(c) })
			w.group.Go(func() { w.receive(c) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		w.release()
		w.mu.Lock()
		for c := range w.conns {
			_, _ = c.client.Close(), c.server.Close()
		}
		w.mu.Unlock()
		w.group.Wait()
	})
	return w
}

// send forwards what the client sends. Data that was held back reaches the server even if the client has gone, like a
// packet that is already on its way.
func (w *slowWay) send(c *slowConn) {
	chunk := make([]byte, 64<<10)
	for {
		n, err := c.client.Read(chunk)
		w.mu.Lock()
		if w.stopAt != "" && strings.Contains(string(chunk[:n]), w.stopAt) {
			c.gate = make(chan struct{})
			w.stopAt = ""
		}
		gate := c.gate
		if gate != nil {
			c.held, c.waits = append(c.held, chunk[:n]...), true
		}
		w.mu.Unlock()
		if gate != nil {
			<-gate
		}
		if _, gone := c.server.Write(chunk[:n]); err != nil || gone != nil {
			if half, ok := c.server.(*net.TCPConn); ok {
				_ = half.CloseWrite() // the server still answers what it received
			}
			return
		}
	}
}

func (w *slowWay) receive(c *slowConn) {
	chunk := make([]byte, 64<<10)
	for {
		n, err := c.server.Read(chunk)
		w.mu.Lock()
		if c.waits && c.gate == nil {
			c.replied = true
		}
		w.mu.Unlock()
		_, _ = c.client.Write(chunk[:n]) // the client may be gone
		if err != nil {
			_, _ = c.client.Close(), c.server.Close()
			return
		}
	}
}

func (w *slowWay) hold() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range w.conns {
		c.gate = make(chan struct{})
	}
}

// holdFrom holds back the first connection that sends a text, from that text on.
func (w *slowWay) holdFrom(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopAt = text
}

func (w *slowWay) release() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range w.conns {
		if c.gate != nil {
			close(c.gate)
			c.gate = nil
		}
	}
}

// holds reports whether data that contains text is held back.
func (w *slowWay) holds(text string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range w.conns {
		if strings.Contains(string(c.held), text) {
			return true
		}
	}
	return false
}

// answered returns an error until the server has answered everything that was held back.
func (w *slowWay) answered() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range w.conns {
		if c.waits && !c.replied {
			return fmt.Errorf("%w: %d bytes have no answer", errOther, len(c.held))
		}
	}
	return nil
}
