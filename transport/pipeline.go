package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// pipeline is raft's own pipeline. It holds back and reports a follower's acknowledgements before raft receives them.
type pipeline struct {
	raft.AppendPipeline
	follower raft.ServerID
	member   Member

	done   chan raft.AppendFuture
	closed chan struct{}
	once   sync.Once

	idle raft.AppendFuture // of the last request that was sent, if it had no entries; used only by AppendEntries
}

// repeatEvery is how often a request without news is sent again. It finds a follower that has restarted, and has
// forgotten the commit index.
const repeatEvery = time.Second

func newPipeline(inner raft.AppendPipeline, follower raft.ServerID, member Member) *pipeline {
	p := &pipeline{AppendPipeline: inner, follower: follower, member: member, done: make(chan raft.AppendFuture), closed: make(chan struct{})}
	go p.watch() // ends with Close, which raft calls when it discards the pipeline
	return p
}

// AppendEntries leaves out a request that only repeats the last one, and returns the future of that. Raft repeats the
// commit index every 50 to 100 ms for as long as nothing is written. No answer is made up: raft counts only those that
// Consumer returns.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	limitCommit(req)
	if p.repeats(req) {
		return p.idle, nil
	}
	future, err := p.AppendPipeline.AppendEntries(req, resp)
	if p.idle = nil; err == nil && len(req.Entries) == 0 {
		p.idle = future
	}
	return future, err
}

func (p *pipeline) repeats(req *raft.AppendEntriesRequest) bool {
	if p.idle == nil || len(req.Entries) > 0 || time.Since(p.idle.Start()) >= repeatEvery {
		return false
	}
	select {
	case <-p.closed:
		return false // raft must get the error
	default:
	}
	last := p.idle.Request()
	return req.Term == last.Term && req.PrevLogEntry == last.PrevLogEntry && req.LeaderCommitIndex == last.LeaderCommitIndex
}

// watch passes answers to raft, and closes the pipeline after a rejection. Raft reads no answer after that one, but may
// still send requests. These would block for ever, and the follower would get only heartbeats (hashicorp/raft#612).
func (p *pipeline) watch() {
	for {
		select {
		case future := <-p.AppendPipeline.Consumer():
			if admitAnswer(p.member, p.follower, future.Request(), future.Response()) != nil {
				_ = p.Close() // it cannot fail
				return
			}
			select {
			case p.done <- future:
			case <-p.closed:
				return
			}
			if !future.Response().Success {
				_ = p.Close() // it cannot fail
				return
			}
		case <-p.closed:
			return
		}
	}
}

func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.done }

func (p *pipeline) Close() error {
	p.once.Do(func() { close(p.closed) })
	return p.AppendPipeline.Close()
}

// limitCommit keeps a request from announcing a commit beyond the entries that it verifies. Raft reads its commit index later than it
// chooses the entries, and a follower applies up to that index whatever it has there, even an entry that this leader will replace.
func limitCommit(req *raft.AppendEntriesRequest) {
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, req.PrevLogEntry+uint64(len(req.Entries)))
}

// admitAnswer returns nil when raft may see a follower's answer to an append request. Raft believes that the leader's disk has each
// entry that it has sent, so an acknowledgement waits until that is true. The member then learns how far the follower's log reaches.
func admitAnswer(member Member, follower raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if !resp.Success || isHeartbeat(req) {
		return nil
	}

	last := Entry{Term: req.PrevLogTerm, Index: req.PrevLogEntry}
	if n := len(req.Entries); n > 0 {
		last = Entry{Term: req.Entries[n-1].Term, Index: req.Entries[n-1].Index}
	}
	if err := member.AwaitDurable(last.Index); err != nil {
		return err
	}
	member.Acknowledged(string(follower), last)
	return nil
}
