package transport

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// syncing is a Member whose disk gets each entry when the test says so.
type syncing struct {
	Stationary
	asked   chan uint64
	results chan error
}

func (s syncing) AwaitDurable(index uint64) error {
	s.asked <- index
	return <-s.results
}

// Each of these sends a request, and returns a channel that gets true if raft would see its answer.
var appendPaths = map[string]func(t *testing.T, from, to *testNode, req *raft.AppendEntriesRequest) <-chan bool{
	"a single request": func(_ *testing.T, from, to *testNode, req *raft.AppendEntriesRequest) <-chan bool {
		seen := make(chan bool, 1)
		go func() {
			seen <- from.Raft().AppendEntries("b", raft.ServerAddress(to.Advertised()), req, &raft.AppendEntriesResponse{}) == nil
		}()
		return seen
	},
	"a pipeline": func(t *testing.T, from, to *testNode, req *raft.AppendEntriesRequest) <-chan bool {
		opened, err := from.Raft().AppendEntriesPipeline("b", raft.ServerAddress(to.Advertised()))
		noError(t, err)
		t.Cleanup(func() { _ = opened.Close() })
		_, err = opened.AppendEntries(req, &raft.AppendEntriesResponse{})
		noError(t, err)

		seen := make(chan bool, 1)
		go func() {
			select {
			case <-opened.Consumer():
				seen <- true
			case <-opened.(*pipeline).closed:
				seen <- false
			}
		}()
		return seen
	},
}

func TestAppend_IsAcknowledgedOnlyWhenTheLeadersDiskHasIt(t *testing.T) {
	t.Parallel()
	for name, send := range appendPaths {
		for _, result := range []error{nil, errors.New("the disk is full")} {
			disk := syncing{asked: make(chan uint64), results: make(chan error)}
			leader, follower := listen(t, "a", "c1", func(c *Config) { c.Member = disk }), listen(t, "b", "c1", nil)
			seen := send(t, leader, follower, &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 4, PrevLogTerm: 1,
				Entries: []*raft.Log{{Index: 5, Term: 1}}, LeaderCommitIndex: 9})

			rpc := <-follower.Raft().Consumer()
			if commit := rpc.Command.(*raft.AppendEntriesRequest).LeaderCommitIndex; commit != 5 {
				t.Errorf("%s announces the commit of entry %d, but verifies only entry 5", name, commit)
			}
			rpc.Respond(&raft.AppendEntriesResponse{Term: 1, Success: true}, nil)

			select {
			case <-seen:
				t.Fatalf("%s has not waited for the disk", name)
			case index := <-disk.asked:
				if time.Sleep(20 * time.Millisecond); index != 5 || len(seen) > 0 {
					t.Fatalf("%s waits for entry %d, and has passed on %d answers; want 5 and none", name, index, len(seen))
				}
			}
			disk.results <- result
			if got := <-seen; got != (result == nil) {
				t.Errorf("%s: after the result %v, raft sees the answer: %t", name, result, got)
			}
		}
	}
}
