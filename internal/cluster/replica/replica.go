package replica

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
	"github.com/quiescehq/quiesce/transport"
	"github.com/quiescehq/quiesce/transport/raftlog"
)

// Replica is one node's replica of the state.
type Replica struct {
	cfg       Config
	log       *slog.Logger
	stores    *store.Stores
	transport *transport.Transport
	raft      *raft.Raft
	machine   *machine
	started   time.Time
	commits   Timings

	duties  duties
	queue   chan *proposal
	notices chan bool // from raft: leadership was gained or lost
	leading atomic.Pointer[leadership]
	stopped chan struct{} // closed by Close
	once    sync.Once

	transferSince atomic.Int64              // time since started at which raft began to refuse commands because of a leadership transfer; 0 if it does not
	electing      atomic.Pointer[raft.Raft] // raft, once it runs, for holdsConfiguration
	hint          atomic.Pointer[Leader]
	confirmed     atomic.Bool // a leader has confirmed this node as a voter since the process started
	waiting       atomic.Pointer[string]
	unfounded     atomic.Bool                       // see AwaitsFounding
	awaited       atomic.Pointer[[]api.AwaitedNode] // the nodes for which the first start waits
	changing      chan struct{}                     // held during a change of the membership; see beginChange

	run       string // random for each process
	addresses addresses
	moved     atomic.Bool // see raftMember.Moved
	ballot    ballot
	memory    memory
	askers    askers
	reality   reality
	lastJoin  atomic.Int64 // time since started at which a leader last confirmed this node
	lacking   bool         // the data folder lacks entries that this node has acknowledged; used by Open, then by belong
	wasVoter  bool         // since the process started; used by belong
	catchUp   uint64       // index that the folder must reach before settle; used by belong
	replay    replayTarget // likewise, for the state

	restoring chan struct{}     // held during a restore
	restores  chan *restoration // to the goroutine that leads
	sending   sync.Mutex        // held while entries go to raft; see restore
	lastSent  chan struct{}     // closed when raft has answered the last of them; nil before the first; guarded by sending
}

// Leader is the node that accepts commands.
type Leader struct {
	ID       string
	HTTPAddr string
	Self     bool
}

// Open opens the data folder and starts raft. The node does not contact the cluster before Run.
func Open(cfg Config) (_ *Replica, err error) {
	if err := cfg.complete(); err != nil {
		return nil, err
	}
	r := &Replica{cfg: cfg, log: cfg.Logger, started: time.Now(), queue: make(chan *proposal, queueMax),
		notices: make(chan bool, 64), changing: make(chan struct{}, 1), stopped: make(chan struct{}),
		restoring: make(chan struct{}, 1), restores: make(chan *restoration), run: rand.Text()}
	r.moved.Store(true) // until the configuration is known
	r.machine = newMachine(r.fatal)
	r.reality.changed = make(chan struct{}, 1)
	r.duties.sources, r.duties.targets = cfg.Sources, cfg.Targets
	defer func() {
		if err != nil {
			err = errors.Join(err, r.Close())
		}
	}()
	if err := r.openStores(); err != nil {
		return nil, err
	}
	if err := r.openTransport(); err != nil {
		return nil, err
	}
	if err := r.askBeforeRaft(); err != nil {
		return nil, err
	}
	r.ballot.set(true, transport.Entry{})
	if err := r.openRaft(); err != nil {
		return nil, err
	}
	r.ballot.set(r.noteMove() || r.doubtful(), transport.Entry{})
	r.registerCalls()
	return r, nil
}

func (r *Replica) fatal(err error) { r.once.Do(func() { r.cfg.OnFatal(err) }) }

func (r *Replica) openStores() (err error) {
	open := store.Open
	if r.cfg.DataDir == "" {
		open = store.OpenMemory
	}
	r.stores, err = open(store.Config{
		Dir: r.cfg.DataDir, NodeID: r.cfg.NodeID, LogStore: r.cfg.LogStore, OnFatal: r.fatal, SyncTimeout: r.cfg.StoreLimit,
		SegmentBytes: r.cfg.SegmentBytes, LeadsOthers: r.leadsOthers,
		Logger: r.log, WrapLogs: r.cfg.WrapLogs, WrapStable: r.cfg.WrapStable,
	})
	if err != nil {
		return err
	}
	r.machine.onLoop = func() {
		if err := r.stores.MarkRejoin(); err != nil {
			r.log.Error("cannot mark the data folder for rejoining", "error", err)
		}
	}
	if err := r.stores.CheckRestoring(); err != nil {
		return err
	}
	began := time.Now()
	if err := r.stores.LoadNewest(r.machine.load); err != nil {
		return err
	}
	r.machine.view(func(_ *fsm.State, applied uint64) {
		if applied > 0 {
			r.log.Info("snapshot loaded", "index", applied, "took", time.Since(began).Round(time.Millisecond))
		}
	})
	return nil
}

func (r *Replica) openTransport() (err error) {
	id := r.stores.Identity()
	listen, advertise := cmp.Or(r.cfg.Listen, r.cfg.PeerAddr), r.cfg.PeerAddr // as configured, because a name may resolve to another address later
	if _, port, err := net.SplitHostPort(advertise); err != nil || port == "0" {
		advertise = "" // the address of the listener
	}
	r.transport, err = transport.Listen(transport.Config{
		Addr: listen, Accept: r.cfg.Accept, Advertise: advertise,
		Self:        transport.Identity{NodeID: id.NodeID, Incarnation: id.Incarnation},
		ClusterID:   func() string { return r.stores.Identity().ClusterID },
		Member:      raftMember{r},
		RaftTimeout: 2 * time.Second,
		AwayTimeout: r.cfg.ElectionTimeout, // a connection that takes longer would be too slow for heartbeats
		Dial:        r.cfg.Dial,
		Logger:      r.log,
	})
	return err
}

func (r *Replica) openRaft() (err error) {
	rc := r.cfg.raftConfig()
	rc.NotifyCh = r.notices
	rc.NoSnapshotRestoreOnStart = true // openStores has already loaded the snapshot, and decoding a large state twice would take long
	rc.Logger = raftlog.New(r.log)
	r.raft, err = raft.NewRaft(rc, r.machine, r.stores.Logs(), r.stores.Stable(), r.stores.Snapshots(), r.transport.Raft())
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	r.electing.Store(r.raft)
	r.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if _, changed := o.Data.(raft.LeaderObservation); changed {
			r.leaderChanged()
		}
		return false // there is no channel
	}))
	return nil
}

// LeaderTopic is watched like a table. It wakes when [Replica.Leader] may name another node.
const LeaderTopic = "leader"

func (r *Replica) leaderChanged() { r.machine.watches.wake([]fsm.Change{{Table: LeaderTopic}}) }

// holdsConfiguration reports whether this node may take part in elections. A folder with a term but without a
// configuration, as of a node that died while it joined, must not: it would vote for anyone.
func (r *Replica) holdsConfiguration() bool {
	running := r.electing.Load()
	return running != nil && len(running.GetConfiguration().Configuration().Servers) > 0
}

// leadsOthers reports whether this node leads, and can commit nothing without another voter.
func (r *Replica) leadsOthers() bool {
	running := r.electing.Load()
	if running == nil || running.State() != raft.Leader {
		return false
	}

	isOtherVoter := func(s raft.Server) bool { return s.Suffrage == raft.Voter && string(s.ID) != r.cfg.NodeID }
	return slices.ContainsFunc(running.GetConfiguration().Configuration().Servers, isOtherVoter)
}

// Run forms or joins the cluster, and serves until ctx ends. The tasks run while this node leads.
func (r *Replica) Run(ctx context.Context, tasks ...Task) error {
	r.duties.add(tasks)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return r.proposer(ctx) })
	group.Go(func() error { return r.followLeadership(ctx) })
	group.Go(func() error { return r.belong(ctx) })
	group.Go(func() error { return r.compareExpectations(ctx) })
	group.Go(func() error { return r.watchDisk(ctx) })
	return group.Wait()
}

// Close stops raft, the transport and the stores, in this order. Call it after Run has returned.
func (r *Replica) Close() error {
	select {
	case <-r.stopped:
		return nil
	default:
		close(r.stopped)
	}
	var errs []error
	if r.raft != nil {
		errs = append(errs, r.raft.Shutdown().Error())
	}
	if r.transport != nil {
		errs = append(errs, r.transport.Close())
	}
	if r.stores != nil {
		errs = append(errs, r.stores.Close())
	}
	return errors.Join(errs...)
}

// PeerAddr returns the address for connections from other nodes.
func (r *Replica) PeerAddr() string { return r.transport.Advertised() }

// Now returns the cluster time in milliseconds: by the leader's clock if this node leads, otherwise that of the last
// entry.
func (r *Replica) Now() uint64 {
	if l := r.leading.Load(); l != nil && l.ready.Load() {
		return l.now()
	}
	var now uint64
	r.View(func(s *fsm.State) { now = s.Now() })
	return now
}

// Leader returns the present leader as far as this node knows, or the zero value. Self is true only if this node
// accepts commands.
func (r *Replica) Leader() Leader {
	if l := r.leading.Load(); l != nil && l.open.Load() {
		return Leader{ID: r.cfg.NodeID, HTTPAddr: r.cfg.HTTPAddr, Self: true}
	}
	if _, id := r.raft.LeaderWithID(); id != "" && string(id) != r.cfg.NodeID {
		found := Leader{ID: string(id)}
		r.View(func(s *fsm.State) {
			if n, ok := s.Node(string(id)); ok {
				found.HTTPAddr = n.HTTPAddr
			}
		})
		if found.HTTPAddr != "" {
			return found
		}
	}
	if hint := r.hint.Load(); hint != nil && hint.ID != r.cfg.NodeID {
		return *hint
	}
	return Leader{}
}
