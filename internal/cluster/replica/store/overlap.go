package store

import (
	"math"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// hashicorp/raft wakes its replicators only after the leader's StoreLogs has returned, so a commit would wait for two syncs in a row.
// Here the leader's StoreLogs returns at once, and its sync runs beside those of the followers (section 10.2.1 of the Raft thesis).
//
// Raft then counts the leader's copy of an entry too early. This is why no entry is committed before a majority has it on disk:
//
//  1. An append overlaps only while the node leads at least two voters. So every majority that raft counts has a follower in it.
//  2. The transport holds back a follower's answer for an entry until [Stores.AwaitDurable] has returned nil for that entry. So when raft
//     counts the first follower, the leader's copy is on disk, and the count is true. A snapshot is on the leader's disk before it is sent.
//  3. Only commands overlap. A change of the configuration is written after all earlier entries, and before raft commits by it, so rule 1
//     holds for as long as an append is pending. If that write fails, raft steps down.
//  4. At most one append is pending. Each later append, truncation, term and vote waits for it. A leader becomes the follower of another
//     only by storing a later term. So it acknowledges nothing, and gives no vote, before its whole log is on disk.
//  5. A failed append stays pending for ever. It releases no answer, and the guard ends the process, as it does if an append hangs.
//
// After a power failure, a follower may have an entry that its former leader has lost. Nobody has relied on that entry, and the next leader
// may commit or replace it. No other entry can get the same term and index, because a node that restarts never leads the same term again.

// overlappingLogs is the log as raft sees it. Raft appends only from its main goroutine, and reads from several.
type overlappingLogs struct {
	*cache
	leadsOthers func() bool // see Config

	pending atomic.Pointer[pendingAppend] // nil if the log on disk is complete
}

// pendingAppend has consecutive entries that may not be on disk yet.
type pendingAppend struct {
	entries []*raft.Log
	done    chan struct{}
	err     error // set before done is closed
}

func (l *overlappingLogs) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

func (l *overlappingLogs) StoreLogs(entries []*raft.Log) error {
	if err := l.awaitAll(); err != nil {
		return err
	}

	areCommands := len(entries) > 0 && !slices.ContainsFunc(entries, func(entry *raft.Log) bool { return entry.Type != raft.LogCommand })
	if !areCommands || l.leadsOthers == nil || !l.leadsOthers() {
		return l.cache.StoreLogs(entries)
	}

	p := &pendingAppend{entries: entries, done: make(chan struct{})}
	l.pending.Store(p)
	go func() { // the next write joins it, and so does Stores.Close
		defer close(p.done)
		if p.err = l.cache.StoreLogs(entries); p.err == nil {
			l.pending.Store(nil)
		}
	}()
	return nil
}

// GetLog does not wait, because the replicators read the pending entries.
func (l *overlappingLogs) GetLog(index uint64, into *raft.Log) error {
	if p := l.pending.Load(); p != nil {
		if first := p.entries[0].Index; index >= first && index-first < uint64(len(p.entries)) {
			*into = *p.entries[index-first]
			return nil
		}
	}
	return l.cache.GetLog(index, into)
}

func (l *overlappingLogs) FirstIndex() (uint64, error) {
	if err := l.awaitAll(); err != nil {
		return 0, err
	}
	return l.cache.FirstIndex()
}

func (l *overlappingLogs) LastIndex() (uint64, error) {
	if err := l.awaitAll(); err != nil {
		return 0, err
	}
	return l.cache.LastIndex()
}

func (l *overlappingLogs) DeleteRange(low, high uint64) error {
	if err := l.awaitAll(); err != nil {
		return err
	}
	return l.cache.DeleteRange(low, high)
}

// AwaitDurable returns nil when the entries that raft has appended up to an index are on disk. After an error, they never will be.
func (s *Stores) AwaitDurable(index uint64) error { return s.logs.await(index) }

// DurablePart returns how far the entries up to an index are on disk, without waiting. The entry at that place has the same term, because
// a leader's first entry is no command.
func (s *Stores) DurablePart(index uint64) uint64 {
	if p := s.logs.pending.Load(); p != nil {
		return min(index, p.entries[0].Index-1)
	}
	return index
}

func (l *overlappingLogs) await(index uint64) error {
	p := l.pending.Load()
	if p == nil || index < p.entries[0].Index {
		return nil
	}
	<-p.done
	return p.err
}

func (l *overlappingLogs) awaitAll() error { return l.await(math.MaxUint64) }

// orderedStable writes a term or a vote only when the log is on disk: see rule 4.
type orderedStable struct {
	raft.StableStore
	logs *overlappingLogs
}

func (s orderedStable) Set(key, value []byte) error {
	if err := s.logs.awaitAll(); err != nil {
		return err
	}
	return s.StableStore.Set(key, value)
}

func (s orderedStable) SetUint64(key []byte, value uint64) error {
	if err := s.logs.awaitAll(); err != nil {
		return err
	}
	return s.StableStore.SetUint64(key, value)
}
