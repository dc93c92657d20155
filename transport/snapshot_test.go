package transport

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// installation is a snapshot that a follower has received, but not answered yet.
type installation struct {
	Stationary
	leader  *testNode
	deposed atomic.Bool
	request raft.RPC
	sent    chan error // the result at the leader
}

func (i *installation) Leads(uint64, string) bool { return !i.deposed.Load() }

func install(t *testing.T, grace time.Duration) *installation {
	t.Helper()
	i := &installation{sent: make(chan error, 1)}
	follower := listen(t, "a", "c1", nil)
	i.leader = listen(t, "b", "c1", func(c *Config) { c.Member, c.snapshotGrace = i, grace })
	go func() {
		i.sent <- i.leader.raft.InstallSnapshot("a", raft.ServerAddress(follower.Addr()), &raft.InstallSnapshotRequest{Term: 1, Size: 1},
			&raft.InstallSnapshotResponse{}, strings.NewReader("x"))
	}()
	select {
	case i.request = <-follower.raft.Consumer():
	case err := <-i.sent:
		t.Fatal(err)
	}
	_, err := io.ReadAll(i.request.Reader)
	noError(t, err)
	return i
}

func TestSnapshot_SlowFollowerIsAwaited(t *testing.T) {
	t.Parallel()
	i := install(t, time.Hour)
	select {
	case err := <-i.sent:
		t.Fatalf("the leader gave up, and would send the same snapshot again: %v", err)
	case <-time.After(i.leader.cfg.RaftTimeout * 3 / 2):
	}
	i.request.Respond(&raft.InstallSnapshotResponse{Success: true}, nil)
	noError(t, <-i.sent)
}

func TestSnapshot_WaitForTheFollowerEnds(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		grace time.Duration
		event func(*installation)
	}{
		"after the grace":            {time.Millisecond, func(*installation) {}},
		"if a heartbeat fails":       {time.Hour, func(i *installation) { i.leader.raft.away.beat("a", io.EOF) }},
		"if the leader is deposed":   {time.Hour, func(i *installation) { i.deposed.Store(true) }},
		"if the transport is closed": {time.Hour, func(i *installation) { _ = i.leader.Close() }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			i := install(t, c.grace)
			c.event(i)
			harness.Until(t, "the leader gives up", func() bool { return len(i.sent) > 0 })
			if <-i.sent == nil {
				t.Error("no error without an answer")
			}
		})
	}
}
