package transport

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testNode is a transport whose cluster id can be changed while it runs.
type testNode struct {
	*Transport
	cluster atomic.Value // string
}

func testConfig(id string) Config {
	return Config{
		Addr:             "127.0.0.1:0",
		Self:             Identity{NodeID: id, Incarnation: id + "-1"},
		Member:           Stationary{},
		Logger:           slog.New(slog.DiscardHandler),
		RaftTimeout:      2 * time.Second,
		handshakeTimeout: 2 * time.Second,
	}
}

// voter is a Member with a term. It votes if allowed returns true.
type voter struct {
	Stationary
	allowed func() bool
	term    uint64
	moved   bool
}

func (v voter) MayVote(Entry) bool { return v.allowed == nil || v.allowed() }
func (v voter) MayStand() bool     { return v.MayVote(Entry{}) }
func (v voter) Term() uint64       { return v.term }
func (v voter) Moved() bool        { return v.moved }

func listen(t *testing.T, id, cluster string, change func(*Config)) *testNode {
	t.Helper()
	n := &testNode{}
	n.cluster.Store(cluster)
	cfg := testConfig(id)
	cfg.ClusterID = func() string { return n.cluster.Load().(string) }
	if change != nil {
		change(&cfg)
	}
	var err error
	n.Transport, err = Listen(cfg)
	noError(t, err)
	t.Cleanup(func() { noError(t, n.Close()) })
	return n
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// soon returns a context that ends only if a test hangs.
func soon(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	t.Cleanup(cancel)
	return ctx
}

func rawDial(t *testing.T, addr string) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	noError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	noError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	return conn
}

const kindEcho CallKind = 7

func echo(_ context.Context, _ Peer, request []byte) ([]byte, error) { return request, nil }
