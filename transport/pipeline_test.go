package transport

import (
	"testing"

	"github.com/hashicorp/raft"
)

// After a rejection raft reads no more answers from a pipeline, but it may still send requests.
func TestPipeline_RejectionDoesNotBlockTheSender(t *testing.T) {
	t.Parallel()
	follower := newMember(t, "a")
	follower.start(t, "c1", nil)
	leader := listen(t, "b", "c1", nil)
	pipeline, err := leader.raft.AppendEntriesPipeline("a", raft.ServerAddress(follower.addr))
	noError(t, err)
	defer func() { noError(t, pipeline.Close()) }()

	header := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("b"), Addr: []byte(leader.Addr())}
	beyondTheLog := &raft.AppendEntriesRequest{RPCHeader: header, Term: 1, PrevLogTerm: 1, PrevLogEntry: 7}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			if _, err := pipeline.AppendEntries(beyondTheLog, &raft.AppendEntriesResponse{}); err != nil {
				return
			}
		}
	}()
	if (<-pipeline.Consumer()).Response().Success {
		t.Fatal("the follower accepted entries beyond its log")
	}
	select {
	case <-ended:
	case <-soon(t).Done():
		t.Fatal("the sender is blocked, so this follower would get no more entries")
	}
}
