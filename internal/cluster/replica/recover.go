package replica

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
	"github.com/quiescehq/quiesce/transport/raftlog"
)

// Remains describes the data folder of a stopped node.
type Remains struct {
	NodeID, ClusterID       string
	Members                 []string // of the cluster, as stored in the folder
	Term, Index             uint64   // of the last entry
	Written                 time.Time
	Sessions, Locks, Events int
}

// Recover makes one node the only member of a new cluster with all data of its data folder, after a majority of the
// nodes was lost for good. In a dry run it only returns what there is. No node may run with the folder meanwhile.
//
// Data that the lost nodes have acknowledged without this one is lost. The new cluster has another id, so that a lost
// node that comes back is refused. Its fencing tokens begin above all that the old cluster can have issued, as after
// the restore of a backup.
func Recover(cfg Config, wallMs uint64, dryRun bool) (_ Remains, err error) {
	if err := cfg.complete(); err != nil {
		return Remains{}, err
	}
	stores, err := store.Open(store.Config{Dir: cfg.DataDir, NodeID: cfg.NodeID, LogStore: cfg.LogStore, SegmentBytes: cfg.SegmentBytes,
		OnFatal: cfg.OnFatal, Logger: cfg.Logger})
	if err != nil {
		return Remains{}, err
	}
	defer func() { err = errors.Join(err, stores.Close()) }()
	if stores.Identity().ClusterID == "" {
		return Remains{}, fmt.Errorf("there is nothing to recover: %s belongs to no cluster", cfg.DataDir)
	}
	m := newMachine(cfg.OnFatal)
	remains, err := examine(stores, m, cfg)
	if err != nil || dryRun {
		return remains, err
	}
	// The new id comes first. If the process ends before the rest is done, the folder cannot find the nodes of its old
	// cluster, and the same command completes the recovery.
	if err := stores.ReplaceClusterID("c-" + strings.ToLower(rand.Text())); err != nil {
		return remains, err
	}
	if err := stores.ClearRestoring(); err != nil {
		return remains, err
	}
	_, local := raft.NewInmemTransport(raft.ServerAddress(cfg.PeerAddr)) // only converts addresses: nothing is sent
	alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(cfg.NodeID), Address: raft.ServerAddress(cfg.PeerAddr)}}}
	act := fsm.AuditEntry{WallMs: wallMs, Action: "cluster.recover", By: cfg.NodeID,
		Details: []string{fmt.Sprintf("from entry %d of term %d of cluster %s", remains.Index, remains.Term, remains.ClusterID)}}
	rc := cfg.raftConfig()
	rc.Logger = raftlog.New(cfg.Logger)
	err = raft.RecoverCluster(rc, &recovered{machine: newMachine(cfg.OnFatal), act: act}, stores.Logs(), stores.Stable(), stores.Snapshots(), local, alone)
	if err != nil {
		return remains, fmt.Errorf("recover %s: %w", cfg.DataDir, err)
	}
	return remains, stores.Accept()
}

// examine applies the snapshot and the log of the folder to m.
func examine(stores *store.Stores, m *machine, cfg Config) (Remains, error) {
	id := stores.Identity()
	out := Remains{NodeID: id.NodeID, ClusterID: id.ClusterID}
	if err := stores.LoadNewest(m.load); err != nil {
		return out, err
	}
	last, err := stores.LastEntry()
	if err != nil {
		return out, err
	}
	out.Term, out.Index = last.Term, last.Index
	out.Written, err = applyLog(stores, m.applied+1, last.Index, func(entry *raft.Log, _ fsm.Entry) { m.Apply(entry) })
	if err != nil {
		return out, err
	}
	out.Sessions, out.Locks, out.Events = m.state.Held()
	rc := cfg.raftConfig()
	rc.Logger, rc.NoSnapshotRestoreOnStart = raftlog.New(cfg.Logger), true
	_, local := raft.NewInmemTransport(raft.ServerAddress(cfg.PeerAddr))
	members, err := raft.GetConfiguration(rc, m, stores.Logs(), stores.Stable(), stores.Snapshots(), local)
	for _, s := range members.Servers {
		out.Members = append(out.Members, string(s.ID))
	}
	return out, err
}

// applyLog calls apply with the commands of a part of the log. It returns when the last entry was written.
func applyLog(stores *store.Stores, from, to uint64, apply func(*raft.Log, fsm.Entry)) (written time.Time, err error) {
	for index := from; index <= to; index++ {
		var entry raft.Log
		switch err := stores.Logs().GetLog(index, &entry); {
		case errors.Is(err, raft.ErrLogNotFound):
			continue // before the log: the snapshot includes later entries
		case err != nil:
			return written, err
		}
		written = entry.AppendedAt
		if entry.Type != raft.LogCommand {
			continue
		}
		e, err := fsm.DecodeEntry(entry.Data)
		if err != nil {
			return written, fmt.Errorf("%w: index %d: %w", ErrBadEntry, index, err)
		}
		apply(&entry, e)
	}
	return written, nil
}

// recovered is a machine whose snapshot is the state of the new cluster.
type recovered struct {
	*machine
	act fsm.AuditEntry
}

func (r *recovered) Snapshot() (raft.FSMSnapshot, error) {
	next, err := reread(r.state) // Succeed changes the state, so it needs a copy
	if err == nil {
		err = next.Succeed(r.state, r.act)
	}
	return &snapshot{state: next, applied: r.applied}, err
}
