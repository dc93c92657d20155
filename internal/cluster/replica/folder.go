package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/transport"
)

// The safety of the cluster relies on each node's data folder: a node votes only once per term, and keeps what it has
// acknowledged. Using a copy of the folder besides the original breaks that, and so does restoring an older copy. So a
// node whose folder was copied, or whose address has changed, takes part in elections only after the other nodes have
// reported what they know. See store.Stores.Copied.

// Errors of a data folder that only other nodes can detect. They end the process, and their texts say what to do.
var (
	// ErrRunsElsewhere means that another process runs with a copy of the same data folder.
	ErrRunsElsewhere = errors.New("another process runs as this node")
	// ErrOlderFolder means that the data folder lacks entries that this node has acknowledged.
	ErrOlderFolder = errors.New("the data folder is older than what this node has acknowledged")
	// ErrReplaced means that this node's data folder has been replaced by another one in the cluster.
	ErrReplaced = errors.New("this node's data folder was replaced by another one")
)

// ballot determines how this node may take part in elections.
type ballot struct {
	mu     sync.Mutex
	barred bool
	least  transport.Entry // candidates must have this entry; every log has the zero entry
}

func (b *ballot) mayVote(last transport.Entry) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.barred && !last.Before(b.least)
}

func (b *ballot) set(barred bool, least transport.Entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.barred, b.least = barred, least
}

func (b *ballot) isBarred() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.barred
}

// memory has what other nodes have acknowledged to this one while it led. It is lost when the process ends.
type memory struct {
	mu    sync.Mutex
	nodes map[string]*acknowledgement
}

type acknowledgement struct {
	incarnation string // of the data folder; "" until the node was published
	looked      time.Time
	last        transport.Entry
}

// incarnationEvery is how often the incarnation of an acknowledging node is read, because thousands of entries may be
// acknowledged per second.
const incarnationEvery = time.Second

func (m *memory) acknowledged(id string, last transport.Entry, incarnationOf func(string) string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.nodes == nil {
		m.nodes = map[string]*acknowledgement{}
	}
	have := m.nodes[id]
	if have == nil {
		have = &acknowledgement{}
		m.nodes[id] = have
	}
	if now := time.Now(); now.Sub(have.looked) > incarnationEvery {
		have.looked = now
		incarnation := incarnationOf(id)
		if have.incarnation != "" && have.incarnation != incarnation {
			have.last = transport.Entry{}
		}
		have.incarnation = incarnation
	}
	if have.last.Before(last) {
		have.last = last
	}
}

// of returns the last entry that the node acknowledged from this data folder, or the zero entry.
func (m *memory) of(id, incarnation string) transport.Entry {
	m.mu.Lock()
	defer m.mu.Unlock()
	if have := m.nodes[id]; have != nil && (have.incarnation == incarnation || have.incarnation == "") {
		return have.last
	}
	return transport.Entry{}
}

func (r *Replica) incarnationOf(id string) (incarnation string) {
	r.View(func(s *fsm.State) {
		n, _ := s.Node(id)
		incarnation = n.Incarnation
	})
	return incarnation
}

// lastEntry returns the last entry of this node's log.
func (r *Replica) lastEntry() transport.Entry {
	stats := r.electing.Load().Stats()
	number := func(key string) uint64 { n, _ := strconv.ParseUint(stats[key], 10, 64); return n }
	last := transport.Entry{Term: number("last_log_term"), Index: number("last_log_index")}
	if snapshot := (transport.Entry{Term: number("last_snapshot_term"), Index: number("last_snapshot_index")}); last.Index < snapshot.Index {
		return snapshot
	}
	return last
}

// askBeforeRaft asks the other nodes what this one has acknowledged to them, before raft adds anything to the log.
// Afterwards, an old copy of the folder that has caught up would look like the original.
func (r *Replica) askBeforeRaft() error {
	if r.stores.Identity().ClusterID == "" {
		return nil
	}
	last, err := r.stores.LastEntry()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), roundTimeout)
	defer cancel()
	greetings := r.greetAll(ctx, r.elsewhere())
	led := slices.ContainsFunc(greetings, func(g greeting) bool { // by the leader's own word, because others believe in a former one for a while
		return g.err == nil && g.answer.LeaderID != "" && g.answer.LeaderID == g.answer.ID && g.answer.ID != r.cfg.NodeID
	})
	for _, g := range greetings {
		if g.err != nil {
			continue
		}
		if err := r.runsElsewhere(g); err != nil {
			return err
		}
		if (transport.Entry{Term: last.Term, Index: last.Index}).Before(g.answer.Remembers) {
			if led {
				return r.olderFolder(last, g.answer)
			}
			// The cluster may need this node to elect a leader. The node is treated like a copy, which cannot outvote a
			// longer log.
			r.lacking = true
		}
	}
	return nil
}

// doubtful reports whether the data folder may lack entries that this node has acknowledged.
func (r *Replica) doubtful() bool { return r.lacking || r.stores.Copied() }

func (r *Replica) olderFolder(last raft.Log, h helloAnswer) error {
	return fmt.Errorf("%w: %s ends at entry %d of term %d, and node %s remembers that it had entry %d of term %d. "+
		"It was put back from a backup, or its disk has lost writes. %s", ErrOlderFolder, r.cfg.DataDir, last.Index, last.Term,
		h.ID, h.Remembers.Index, h.Remembers.Term, startEmpty(r.cfg.NodeID))
}

// runsElsewhere returns an error if the answer came from another process with this node's data folder.
func (r *Replica) runsElsewhere(g greeting) error {
	self, h := r.stores.Identity(), g.answer
	if h.ID == self.NodeID && h.Incarnation == self.Incarnation && h.Run != "" && h.Run != r.run {
		return fmt.Errorf("%w: node %s runs at %s, and %s is a copy of its data folder. To move the node, stop that process first. "+
			"To add a node, start it with a node_id of its own and an empty data folder", ErrRunsElsewhere, self.NodeID, g.peer.Addr, r.cfg.DataDir)
	}
	return nil
}

// startEmpty returns the advice for a folder that must not be used again.
func startEmpty(id string) string {
	return fmt.Sprintf("Move that folder away, start this node with an empty one, and let it take the old one's place: quiesce node admit %s", id)
}

// vouch finds out whether this node may take part in elections, after its folder was copied or its address has changed.
func (r *Replica) vouch(ctx context.Context) {
	answered := map[string]bool{}
	least := r.lastEntry()
	var leader helloAnswer
	for _, g := range r.greetAll(ctx, r.elsewhere()) {
		if g.err != nil {
			continue
		}
		if err := r.runsElsewhere(g); err != nil {
			r.fatal(err)
			r.wait(err.Error())
			return
		}
		answered[g.answer.ID] = true
		if least.Before(g.answer.Last) {
			least = g.answer.Last
		}
		if g.answer.LeaderID != "" && g.answer.LeaderID != r.cfg.NodeID && g.answer.Term > leader.Term {
			leader = g.answer
		}
	}
	if leader.LeaderID != "" {
		r.join(ctx, leader)
		return
	}
	if !r.doubtful() {
		least = transport.Entry{}
	} else {
		for _, v := range r.voters() {
			if id := string(v.ID); id != r.cfg.NodeID && !answered[id] {
				r.wait(fmt.Sprintf("a leader, or node %s: the data folder %s was copied, moved or put back, and only all nodes together can say whether it is complete", id, r.cfg.DataDir))
				return
			}
		}
	}
	r.ballot.set(false, least) // a doubtful node votes only for the longest log of all nodes
}

// settle marks the folder as this node's own, after a leader has confirmed the node and the folder has everything that
// the leader had then.
func (r *Replica) settle() error {
	r.ballot.set(false, transport.Entry{})
	r.lacking = false
	return r.stores.Accept()
}
