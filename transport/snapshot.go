package transport

import (
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/transport/raftlog"
)

// InstallSnapshot sends a snapshot, and returns when the follower has installed it.
//
// Raft's transport allows one RaftTimeout per 256 KiB. But even for a small snapshot a follower waits for its disk
// several times, and after a timeout raft sends the same snapshot again, so a slow follower would never catch up.
// Therefore each snapshot gets a transport of its own without a timeout, and awaitInstalled decides when to give up.
func (r *raftTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := r.awaitReturn(id, req.Term); err != nil {
		return err
	}
	t := r.stream.transport
	stream := newStreamLayer(t)
	sender := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: stream, Logger: raftlog.New(t.cfg.Logger)})
	sent := make(chan error, 1)
	go func() {
		defer close(sent)
		sent <- sender.InstallSnapshot(id, named(id, target), req, resp, data)
	}()
	err := r.awaitInstalled(id, req, sent)
	_ = sender.Close() // it cannot fail
	stream.closeDialed()
	<-sent // the goroutine no longer uses resp and data
	if err == nil && resp.Success {
		r.member.Acknowledged(string(id), Entry{Term: req.LastLogTerm, Index: req.LastLogIndex})
	}
	return err
}

// awaitInstalled returns the result of sending a snapshot. It waits as long as raft's transport would, and for up to
// snapshotGrace more while this node leads and the follower answers heartbeats.
func (r *raftTransport) awaitInstalled(id raft.ServerID, req *raft.InstallSnapshotRequest, sent <-chan error) error {
	cfg := &r.stream.transport.cfg
	began, usual := time.Now(), cfg.RaftTimeout*time.Duration(max(1, req.Size/raft.DefaultTimeoutScale))
	ticker := time.NewTicker(wantedEvery)
	defer ticker.Stop()
	for {
		select {
		case err := <-sent:
			return err
		case <-r.done:
			return raft.ErrTransportShutdown
		case <-ticker.C:
		}
		limit := usual
		if r.member.Leads(req.Term, string(id)) && !r.away.isAway(id) {
			limit += cfg.snapshotGrace
		}
		if took := time.Since(began); took > limit {
			return fmt.Errorf("node %q did not install a snapshot of %d bytes within %s", id, req.Size, took.Round(time.Second))
		}
	}
}
