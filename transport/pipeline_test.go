package transport

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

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

// countingPipeline notes the commit index of each request that is sent.
type countingPipeline struct {
	raft.AppendPipeline
	sent []uint64
}

type sentRequest struct {
	raft.AppendFuture
	req   *raft.AppendEntriesRequest
	start time.Time
}

func (f sentRequest) Request() *raft.AppendEntriesRequest { return f.req }
func (f sentRequest) Start() time.Time                    { return f.start }

func (p *countingPipeline) AppendEntries(req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.sent = append(p.sent, req.LeaderCommitIndex)
	return sentRequest{req: req, start: time.Now()}, nil
}

func TestPipeline_SendsNewsAtOnceAndRepeatsItOnceASecond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		inner := &countingPipeline{}
		p := &pipeline{AppendPipeline: inner}
		send := func(commit uint64, entries ...*raft.Log) {
			_, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 9, LeaderCommitIndex: commit, Entries: entries}, nil)
			noError(t, err)
		}
		send(7)
		send(7) // left out
		send(8)
		time.Sleep(repeatEvery / 2)
		send(8) // left out
		time.Sleep(repeatEvery / 2)
		send(8)
		send(8, &raft.Log{Index: 10})
		if want := []uint64{7, 8, 8, 8}; !slices.Equal(inner.sent, want) {
			t.Errorf("sent %v, want %v", inner.sent, want)
		}
	})
}
