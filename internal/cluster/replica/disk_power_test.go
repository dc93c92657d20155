package replica_test

import (
	"bytes"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// step is how far a disk has got with a write.
type step int

const (
	unsynced step = iota // a power failure loses the write
	synced               // the write is durable, but the node does not know yet
	returned
)

func (s step) String() string { return [...]string{"unsynced", "synced", "returned"}[s] }

// volatileDisk stands below the stores of one run of a node. It stops the write of a marked entry at some step. After a power failure, it
// forgets that write unless it was synced, and all later ones.
type volatileDisk struct {
	mu      sync.Mutex
	mark    []byte
	stopAt  step
	lies    bool          // the marked write returns before it is synced
	reached bool          // the marked write has got to its step
	resume  chan struct{} // closed when it may go on
	isCut   bool

	writing sync.Mutex // held for the whole of each write
}

func (d *volatileDisk) stop(mark string, at step, lies bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mark, d.stopAt, d.lies, d.reached, d.resume = []byte(mark), at, lies, false, make(chan struct{})
}

func (d *volatileDisk) hasReached() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.reached
}

// goOn lets a stopped write end.
func (d *volatileDisk) goOn() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mark != nil {
		close(d.resume)
	}
	d.mark = nil
}

func (d *volatileDisk) cut() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isCut = true
}

// ifPowered pretends success after a power failure, because raft panics at an error. The node is cut off by then, so nobody hears it.
func (d *volatileDisk) ifPowered(write func() error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isCut {
		return nil
	}
	return write()
}

// pass waits if the write must stop at a step.
func (d *volatileDisk) pass(at, stopAt step, resume chan struct{}) {
	if at != stopAt {
		return
	}
	d.mu.Lock()
	d.reached = true
	d.mu.Unlock()
	if at != returned {
		<-resume
	}
}

type volatileLogs struct {
	raft.LogStore
	disk *volatileDisk
}

func (l volatileLogs) IsMonotonic() bool { return gate{LogStore: l.LogStore}.IsMonotonic() }

func (l volatileLogs) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

func (l volatileLogs) StoreLogs(entries []*raft.Log) error {
	d := l.disk
	d.writing.Lock()
	d.mu.Lock()
	isMarked := d.mark != nil && slices.ContainsFunc(entries, func(e *raft.Log) bool { return bytes.Contains(e.Data, d.mark) })
	stopAt, lies, resume := d.stopAt, d.lies, d.resume
	d.mu.Unlock()
	if !isMarked {
		stopAt = -1
	}

	write := func() error {
		defer d.writing.Unlock()
		d.pass(unsynced, stopAt, resume)
		err := d.ifPowered(func() error { return l.LogStore.StoreLogs(entries) })
		d.pass(synced, stopAt, resume)
		d.pass(returned, stopAt, resume)
		return err
	}
	if isMarked && lies {
		go func() { _ = write() }() // goOn ends it, and the next write waits for it
		return nil
	}
	return write()
}

func (l volatileLogs) DeleteRange(low, high uint64) error {
	return l.disk.ifPowered(func() error { return l.LogStore.DeleteRange(low, high) })
}

type volatileStable struct {
	raft.StableStore
	disk *volatileDisk
}

func (s volatileStable) Set(key, value []byte) error {
	return s.disk.ifPowered(func() error { return s.StableStore.Set(key, value) })
}

func (s volatileStable) SetUint64(key []byte, value uint64) error {
	return s.disk.ifPowered(func() error { return s.StableStore.SetUint64(key, value) })
}
