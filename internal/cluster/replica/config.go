package replica

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/reach"
	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
)

// Limits.
const (
	queueMax       = 4096      // proposals that wait for their log entry
	entryOpsMax    = 1024      // commands in one entry, unless a single proposal has more
	entryBytesMax  = 256 << 10 // size of one entry, unless a single proposal is larger
	ProposeOpsMax  = 1000      // commands in one proposal
	installsMax    = 3         // successive installations of the same snapshot
	expiriesPerRun = 100       // sessions expired in one entry
)

// Timeouts that raft does not have.
const (
	enqueueTimeout = time.Second
	applyTimeout   = 10 * time.Second
	expiryInterval = 100 * time.Millisecond
	lazyTickEvery  = time.Second
	tickEvery      = 20 * time.Millisecond
	promoteEvery   = 200 * time.Millisecond
	joinEvery      = 200 * time.Millisecond
	roundTimeout   = time.Second
	changeWait     = 2 * time.Second
)

// Peer is an expected node.
type Peer struct {
	ID   string
	Addr string // for connections between nodes
}

// Config configures a Replica. See Default for the defaults of zero values.
type Config struct {
	NodeID   string
	DataDir  string // "" keeps all data in memory
	LogStore store.Kind
	PeerAddr string                          // address that other nodes connect to
	Listen   string                          // address to listen on, if it differs from PeerAddr, for example behind address translation
	Accept   func(net.Listener) net.Listener // wraps the listener, for example with TLS; nil: does not
	Expect   []Peer                          // the initial members, including this node; the same on every node

	Cluster  string // name of the cluster; nodes with different names do not join each other
	Existing bool   // the cluster already exists: never form a new one

	// Founder is a record outside the nodes that lets them form their cluster once, in spite of Existing. It returns the incarnation
	// that has done so, or "". If there is none yet, it first records a candidate that is not empty. It may be nil.
	Founder func(ctx context.Context, candidate string) (string, error)

	HTTPAddr string // published to the other nodes
	Version  string
	Sources  []fsm.NodeServer
	Targets  []fsm.NodeServer

	ElectionTimeout time.Duration // for heartbeats, elections, and the leader's lease; default 400 ms
	MinVoters       int           // smallest number of voters that a leaving node may leave; default 2
	InFlight        int           // entries that may be under way at a time; default 1, 2 for boltdb
	SegmentBytes    int           // size of each file of the log store wal; default 64 MiB

	// Keys returns short names of the node's cluster keys, see package clusterkey. Nil if it has none.
	Keys func() []string

	// Backups describes the node's automatic backups for the status. It must not block. It may be nil, or return nil.
	Backups func() *BackupStatus

	// Warnings returns what is wrong with this process, as sentences for the status. It must not block. It may be nil.
	Warnings func() []string
	// Notices is like Warnings, for what must not fail a health check.
	Notices func() []string

	// Strained reports whether this process is short of processor time. It may be nil.
	Strained func() bool

	// Probe answers what this node reaches, see Survey. If it is nil, the node is absent from surveys.
	Probe func(context.Context, reach.Question) reach.Report

	// OnFatal is called once, after an error with which this process cannot continue. It must end the process.
	OnFatal func(error)
	Logger  *slog.Logger

	// For tests: Dial opens connections to other nodes, TuneRaft changes raft's settings, WrapLogs and WrapStable
	// inject errors below the stores.
	Dial       func(ctx context.Context, addr string) (net.Conn, error)
	TuneRaft   func(*raft.Config)
	WrapLogs   func(raft.LogStore) raft.LogStore
	WrapStable func(raft.StableStore) raft.StableStore
	StoreLimit time.Duration // for one call of a store, default 5 s

	StateBytesMax int64 // default fsm.StateBytesMax
}

func (c *Config) complete() error {
	if c.NodeID == "" || c.OnFatal == nil || c.Logger == nil {
		return errors.New("replica: NodeID, OnFatal and Logger are required")
	}
	found := false
	for _, p := range c.Expect {
		found = found || p.ID == c.NodeID
	}
	if !found {
		return errors.New("replica: the expected nodes do not include this one")
	}
	if c.ElectionTimeout == 0 {
		c.ElectionTimeout = 400 * time.Millisecond
	}
	if c.StateBytesMax == 0 {
		c.StateBytesMax = fsm.StateBytesMax
	}
	if c.MinVoters == 0 {
		c.MinVoters = 2
	}
	if c.InFlight == 0 {
		c.InFlight = 1
		if c.LogStore == store.BoltDB {
			c.InFlight = 2 // bolt syncs twice per commit, so the second entry can overlap with the first
		}
	}
	return nil
}

func (c *Config) raftConfig() *raft.Config {
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(c.NodeID)
	rc.HeartbeatTimeout = c.ElectionTimeout
	rc.ElectionTimeout = c.ElectionTimeout
	rc.LeaderLeaseTimeout = c.ElectionTimeout // nothing depends on it for safety, and a shorter one would depose leaders on busy machines
	rc.ShutdownOnRemove = false               // it applies to a leader that removes itself, which never happens here
	rc.TrailingLogs = 20_480
	rc.SnapshotThreshold = 16_384
	rc.SnapshotInterval = 30 * time.Second
	rc.MaxAppendEntries = 256
	rc.NoLegacyTelemetry = true
	if c.TuneRaft != nil {
		c.TuneRaft(rc)
	}
	return rc
}
