package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
)

// machine is the raft.FSM. It guards the state and notifies watchers of changes.
type machine struct {
	mu      sync.RWMutex
	state   *fsm.State
	applied uint64       // raft index of the last applied entry
	size    atomic.Int64 // fsm.State.Size
	logged  atomic.Int64 // bytes of the entries since the last snapshot

	decoded  decodedEntries
	watches  watches
	onChange func([]fsm.Change) // called while mu is held for writing; must be short
	fatal    func(error)

	restores     int    // number of states that raft has restored since the start
	installs     int    // successive restores of the same snapshot
	installIndex uint64 // raft index of that snapshot
	onLoop       func()
}

// decodedEntries has the entries that this leader has proposed and already decoded, keyed by the address of their first
// byte. Raft passes a leader's own entry to Apply in the same memory, so that it need not be decoded twice. Each entry
// is kept until its future returns, and the slots of the proposer limit their number.
type decodedEntries struct {
	mu      sync.Mutex
	entries map[*byte]fsm.Entry
}

func (d *decodedEntries) put(data []byte, e fsm.Entry) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.entries == nil {
		d.entries = make(map[*byte]fsm.Entry)
	}
	d.entries[&data[0]] = e
}

func (d *decodedEntries) drop(data []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.entries, &data[0])
}

func (d *decodedEntries) of(data []byte) (fsm.Entry, error) {
	if len(data) > 0 {
		d.mu.Lock()
		e, ok := d.entries[&data[0]]
		d.mu.Unlock()
		if ok {
			return e, nil
		}
	}
	return fsm.DecodeEntry(data)
}

func newMachine(fatal func(error)) *machine {
	return &machine{state: fsm.New(), fatal: fatal, onChange: func([]fsm.Change) {}, onLoop: func() {}}
}

// view runs f under the read lock.
func (m *machine) view(f func(s *fsm.State, applied uint64)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	f(m.state, m.applied)
}

func (m *machine) restored() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.restores
}

func (m *machine) onChanges(f func([]fsm.Change)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.onChange = f
}

// Apply implements raft.FSM. It returns the []fsm.Result of the entry.
func (m *machine) Apply(log *raft.Log) any {
	entry, err := m.decoded.of(log.Data)
	if err != nil {
		err = fmt.Errorf("%w: index %d: %w", ErrBadEntry, log.Index, err)
		m.fatal(err)
		panic(err) // the other replicas have applied the entry: continuing without it would lead to a different state
	}
	m.mu.Lock()
	results, changes := m.state.Apply(log.Term, entry)
	m.applied = log.Index
	m.size.Store(int64(m.state.Size()))
	m.logged.Add(int64(len(log.Data)))
	m.installs = 0
	m.onChange(changes)
	m.watches.wake(changes)
	m.mu.Unlock()
	return results
}

// Snapshot implements raft.FSM. It takes constant time, because the state is copied on write.
func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.logged.Store(0)
	return &snapshot{state: m.state.Clone(), applied: m.applied}, nil
}

// Restore implements raft.FSM. It keeps the present state until the new one is complete.
func (m *machine) Restore(r io.ReadCloser) error {
	defer func() { _ = r.Close() }()
	state, applied, err := readSnapshot(r)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.installs++; applied != m.installIndex {
		m.installs, m.installIndex = 1, applied
	}
	if m.installs > installsMax {
		m.onLoop()
		m.fatal(ErrInstallLoop)
		return ErrInstallLoop
	}
	m.state, m.applied = state, applied
	m.size.Store(int64(state.Size()))
	m.logged.Store(0)
	m.restores++
	m.onChange(nil)
	m.watches.wakeAll()
	return nil
}

// snapshot is written as the raft index of the last applied entry, followed by the state.
type snapshot struct {
	state   *fsm.State
	applied uint64
}

func (s *snapshot) Persist(sink raft.SnapshotSink) error {
	if err := writeSnapshot(sink, s.state, s.applied); err != nil {
		_ = sink.Cancel()
		return fmt.Errorf("write snapshot: %w", err)
	}
	if err := sink.Close(); err != nil {
		return err
	}
	if written, ok := sink.(store.WrittenSnapshot); ok { // checked here, because raft deletes the log before the snapshot once Persist has returned nil
		return written.Check(checkSnapshot)
	}
	return nil
}

func checkSnapshot(r io.Reader) error {
	if _, err := io.CopyN(io.Discard, r, appliedBytes); err != nil {
		return err
	}
	return fsm.CheckSnapshot(r)
}

const appliedBytes = 8 // the index before the state

func (s *snapshot) Release() {}

func readSnapshot(r io.Reader) (*fsm.State, uint64, error) {
	var applied uint64
	if err := binary.Read(r, binary.BigEndian, &applied); err != nil {
		return nil, 0, fmt.Errorf("%w: %v", fsm.ErrDamagedSnapshot, err)
	}
	state, err := fsm.ReadSnapshot(r)
	return state, applied, err
}

// load restores the initial state from a snapshot, before raft starts.
func (m *machine) load(r io.Reader) error {
	state, applied, err := readSnapshot(r)
	if errors.Is(err, fsm.ErrNewerSnapshot) {
		err = fmt.Errorf("%w: %w", store.ErrNewer, err)
	}
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state, m.applied = state, applied
	m.size.Store(int64(state.Size()))
	return nil
}
