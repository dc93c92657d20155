package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/replica"
)

// Errors of Replica. After any other error of Propose, Keepalive and the membership calls, the outcome is unknown.
var (
	ErrNotApplied = errors.New("not applied")
	ErrNoLeader   = errors.New("no leader") // nothing was applied either
)

// Replica has the methods of the replicated state that this package uses. They may be called concurrently.
type Replica interface {
	// Propose commits the ops in one log entry and returns their results in order. A refusal is a result.
	Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error)
	// Read returns when View shows everything that was acknowledged before the call. It fails on a node that does not
	// lead.
	Read(ctx context.Context) error
	// View runs f over the state. f must be short, must not block, and must not keep the state.
	View(f func(s *fsm.State))
	// Watch returns a watch for changes of a table or, if key is not "", of one row.
	Watch(table, key string) Watch
	// Now returns the cluster time in milliseconds.
	Now() uint64
	Keepalive(ctx context.Context, ids []string) ([]Lease, error)
	LeaseRemaining(session string) (ms uint64, ok bool)
	Leader() Leader
	Status(ctx context.Context) api.Cluster
	ClusterID() string
	// AdmitNode, RemoveNode and Transfer refuse a request with a *RefusedError.
	AdmitNode(ctx context.Context, id string) error
	RemoveNode(ctx context.Context, id string) error
	Transfer(ctx context.Context) error
}

// Watch is an open watch.
type Watch interface {
	Wake() <-chan struct{}
	Close()
}

// Lease is the result of a keepalive for one session.
type Lease struct {
	ID          string
	Gone        bool
	TTLMs       uint64
	RemainingMs uint64
}

// Leader is the present leader as far as this node knows, or the zero value.
type Leader struct {
	ID       string
	HTTPAddr string
	Self     bool
}

// RefusedError is a refused change of the membership. Code is a code of package api; any other counts as unsafe.
type RefusedError struct{ Code, Detail string }

func (e *RefusedError) Error() string { return e.Code + ": " + e.Detail }

// Mappings checks mappings and applies them. Its methods return *InvalidError, ErrTableChanged, ErrSourceUnreachable or
// ErrTargetUnreachable.
type Mappings interface {
	// Check parses a specification and checks it, also against its table. It returns the table's columns.
	Check(ctx context.Context, name string, spec []byte) (Checked, error)
	// Inspect checks a specification in detail. Its faults are findings, not errors.
	Inspect(ctx context.Context, name string, spec []byte) (api.MappingCheck, error)
	// Key returns the canonical form of a key, or "" if it has a NULL and so identifies no row.
	Key(ctx context.Context, m fsm.Mapping, key []json.RawMessage) (string, error)
	// Keys returns the keys of an event: none, one or two. If its row cannot have some of them, it returns the others with the error.
	Keys(ctx context.Context, m fsm.Mapping, e RowKeys) ([]string, error)
	// Look reads a row and its keys in the cache.
	Look(ctx context.Context, m fsm.Mapping, key string) (api.KeyCheck, error)
	// Reconciliation refuses options that do not fit the mapping. It returns the bounds of the range in canonical form,
	// or "" for none.
	Reconciliation(ctx context.Context, m fsm.Mapping, asked ReconciliationAsked) (from, to string, err error)
}

// ReconciliationAsked has the options of a reconciliation that depend on the mapping.
type ReconciliationAsked struct {
	Mode     string // of api
	From, To []json.RawMessage
	Orphans  bool
}

// RowKeys has the keys with which an event identifies its row.
type RowKeys struct{ PK, Old, New []json.RawMessage }

// Checked is what the replicated state stores about a mapping besides its name and servers.
type Checked struct {
	Spec                  []byte // normalized, so that another spelling of the same specification changes nothing
	Source, Target, Table string
	Columns               []byte
	Extended, Broad       bool // see fsm.PutMapping
	Qualified, Zoned      bool // likewise

	Sources    []string // see fsm.Mapping
	Succession *fsm.Succession
	MinLevel   int // see fsm.PutMapping
}

// InvalidError lists the faults of a specification or a primary key.
type InvalidError struct{ Faults []api.Fault }

func (e *InvalidError) Error() string {
	if len(e.Faults) == 0 {
		return "invalid"
	}
	return e.Faults[0].Field + ": " + e.Faults[0].Reason
}

// Transactions has the long transactions that the leader sees.
type Transactions interface {
	Transactions(ctx context.Context) api.Transactions
	// KillTransaction kills a transaction after checking it again. It returns ErrTransactionNotFound or
	// ErrSourceUnreachable if that is not possible.
	KillTransaction(ctx context.Context, id, reason string) (api.KillVerdict, error)
}

// ErrTransactionNotFound means that no such transaction is open.
var ErrTransactionNotFound = errors.New("transaction not found")

// Errors of Mappings.
var (
	ErrSourceUnreachable = errors.New("source unreachable")
	ErrTableChanged      = errors.New("the mapping does not fit its table")
	ErrTargetUnreachable = errors.New("target unreachable")
)

// Servers returns how this node sees its sources and targets: all fields of api.Server except name, nodes and identity,
// which are in the state.
type Servers interface {
	Source(ctx context.Context, name string) (api.Server, bool)
	Target(ctx context.Context, name string) (api.Server, bool)
}

// Outbox has information about deliveries that is only in the leader's memory.
type Outbox interface {
	// Breakers returns the circuit breakers, at most one for each target and table.
	Breakers() []api.Breaker
	// Delivery returns the numbers of a mapping's deliveries, and what blocks its events.
	Delivery(mapping string) Delivery
	// Sent reports whether a delivery of the row is running.
	Sent(row fsm.RowRef) bool
	// Timeline returns the remembered deliveries of a row, oldest first.
	Timeline(row fsm.RowRef) api.KeyTimeline
}

// Delivery has the numbers of one mapping's deliveries by this leader.
type Delivery struct {
	Delivered, Superseded, Failed uint64
	Blocked                       string // a reason of package api; empty: nothing blocks its events
}

// Reconciliations has information about running reconciliations that is only in memory. Its methods must not read the
// state, because their caller is reading it.
type Reconciliations interface {
	// Progress returns the progress of this node's reconciliations. It is empty on a node that does not lead.
	Progress() []ReconciliationProgress
	// Agreement returns how many keys were right some time after their events, since this node began to lead.
	Agreement() []Agreement
}

// ReconciliationProgress is the progress of one running reconciliation.
type ReconciliationProgress struct {
	Reconciliation uint64
	Mapping        string
	RowsPerSecond  float64
	ETA            time.Duration // of the phase; 0: unknown
	Waiting        string        // what it waits for; empty while it works
	Throttled      string        // why it has paused, with the figures
	Open           int           // differences that await confirmation
	ChunkRows      int           // size of the next read
}

// Agreement has the number of keys that were checked some time after their events, and how many of them had the value
// of their row.
type Agreement struct {
	Mapping        string
	Within         time.Duration
	Looked, Agreed uint64
}

// Relays has the leader's relays of outbox tables.
type Relays interface {
	Relays() []api.Relay
	// Serves reports whether a source has a relay. Without one, nobody checks its fences.
	Serves(source string) bool
	// Nudge makes the relay of a source read its table now. It returns false if there is no relay.
	Nudge(source string) bool
}

// Over returns a Replica for a replica.Replica. It converts errors and answers.
func Over(r *replica.Replica, tls bool) Replica { return over{r, tls} }

type over struct {
	*replica.Replica
	tls bool // the nodes' HTTP ports use TLS
}

func (o over) Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error) {
	results, err := o.Replica.Propose(ctx, ops...)
	return results, translated(err)
}

func (o over) AdmitNode(ctx context.Context, id string) error {
	return translated(o.Replica.AdmitNode(ctx, id))
}

func (o over) RemoveNode(ctx context.Context, id string) error {
	return translated(o.Replica.RemoveNode(ctx, id))
}

func (o over) Transfer(ctx context.Context) error { return translated(o.Replica.Transfer(ctx)) }

func (o over) TransferTo(ctx context.Context, id string) error {
	return translated(o.Replica.TransferTo(ctx, id))
}

func (o over) FinishUpgrade(ctx context.Context) error {
	return translated(o.Replica.FinishUpgrade(ctx))
}

func (o over) Read(ctx context.Context) error { return translated(o.Replica.Read(ctx)) }

func (o over) Keepalive(ctx context.Context, ids []string) ([]Lease, error) {
	leases, err := o.Replica.Keepalive(ctx, ids)
	if err != nil {
		return nil, translated(err)
	}
	out := make([]Lease, len(leases))
	for i, l := range leases {
		out[i] = Lease(l)
	}
	return out, nil
}

func (o over) Leader() Leader { return Leader(o.Replica.Leader()) }

func (o over) Status(ctx context.Context) api.Cluster {
	st := o.Replica.Status(ctx)
	out := api.Cluster{ID: st.ClusterID, Node: st.NodeID, Leader: st.Leader.ID, Term: st.Term, Index: st.Revision, AppliedIndex: st.Applied,
		Digest: st.Digest, FailureTolerance: st.FailureTolerance, Nodes: make([]api.Node, 0, len(st.Nodes))}
	if st.Leader.HTTPAddr != "" {
		out.LeaderURL = baseURL(o.tls, st.Leader.HTTPAddr)
	}
	out.Notices = st.Notices
	out.Forming = st.Forming
	out.Warnings, out.LeaderlessMs = st.Warnings, uint64(st.Leaderless.Milliseconds())
	for _, n := range st.Asking {
		out.Asking = append(out.Asking, api.AskingNode{ID: n.ID, PeerAddr: n.Addr})
	}
	for _, n := range st.Nodes {
		out.Nodes = append(out.Nodes, api.Node{ID: n.ID, Status: n.Status, Suffrage: n.Suffrage, PeerAddr: n.PeerAddr, HTTPAddr: n.HTTPAddr,
			AppliedIndex: n.Applied, Digest: n.Digest, Version: n.Version, ClusterKeys: n.Keys, DiskBytes: n.Disk, DiskFreeBytes: n.DiskFree,
			Backups: (*api.NodeBackups)(n.Backups)})
	}
	out.WayBack = api.WayBackClosed
	if st.Level < fsm.Level {
		out.WayBack, out.OlderNodes, out.AwaitingUpgrade = api.WayBackOpen, st.OlderNodes, explain.AwaitingUpgrade(st.Level)
	}
	return out
}

type watch struct{ *replica.Watch }

func (w watch) Wake() <-chan struct{} { return w.C }

func (o over) Watch(table, key string) Watch { return watch{o.Replica.Watch(table, key)} }

// translated wraps an error of package replica in the matching error of this package.
func translated(err error) error {
	var refused *replica.RefusedError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &refused) && refused.Code == replica.CodeNotLeader:
		return fmt.Errorf("%w: %w", ErrNotApplied, err)
	case errors.As(err, &refused):
		return &RefusedError{Code: refused.Code, Detail: refused.Detail}
	case errors.Is(err, replica.ErrNoLeader):
		return fmt.Errorf("%w: %w", ErrNoLeader, err)
	case errors.Is(err, replica.ErrNotApplied):
		return fmt.Errorf("%w: %w", ErrNotApplied, err)
	}
	return err
}
