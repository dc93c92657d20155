package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/cluster/reach"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

// Replica has the methods of [replica.Replica] that this package uses, with its errors. They may be called concurrently.
type Replica interface {
	leader.Log
	// Read returns when View shows everything that was acknowledged before the call. It fails on a node that does not
	// lead.
	Read(ctx context.Context) error
	Keepalive(ctx context.Context, ids []string) ([]replica.Lease, error)
	LeaseRemaining(session string) (ms uint64, ok bool)
	Leader() replica.Leader

	// These refuse a request with a *replica.RefusedError.
	AdmitNode(ctx context.Context, id string) error
	RemoveNode(ctx context.Context, id string) error
	Transfer(ctx context.Context) error
	TransferTo(ctx context.Context, id string) error
	FinishUpgrade(ctx context.Context) error

	// These ask the nodes what they reach.
	Ports() map[string]string
	PortWithin() time.Duration
	Survey(ctx context.Context, q reach.Question) reach.Survey
}

// Mappings checks mappings and applies them. Its methods return *InvalidError, ErrTableChanged, ErrSourceUnreachable,
// ErrTargetUnreachable or ErrNoSources.
type Mappings interface {
	// Check parses a specification and checks it, also against its table. It returns the table's columns.
	Check(ctx context.Context, name string, spec []byte) (Checked, error)
	// Inspect checks a specification in detail. Its faults are findings, not errors.
	Inspect(ctx context.Context, name string, spec []byte) (api.MappingCheck, error)
	// Key returns the canonical form of a key, or "" if it has a NULL and so identifies no row.
	Key(ctx context.Context, m fsm.Mapping, key []json.RawMessage, bytesMax int) (string, error)
	// Keys returns the keys of an event: none, one or two. If its row cannot have some of them, it returns the others with the error.
	Keys(ctx context.Context, m fsm.Mapping, e RowKeys) ([]string, error)
	// Look reads a row and its keys in the cache.
	Look(ctx context.Context, m fsm.Mapping, key string) (api.KeyCheck, error)
	// Reconciliation refuses options that do not fit the mapping. It returns the bounds of the range in canonical form,
	// or "" for none.
	Reconciliation(ctx context.Context, m fsm.Mapping, asked ReconciliationAsked) (from, to string, err error)

	Table(ctx context.Context, source, table string) (api.Table, error)
	Tables(ctx context.Context, source string) ([]string, error)
	SearchKeys(ctx context.Context, target string, asked api.KeySearch) (api.KeysFound, error)

	// PlanCache and SurveyCache call permit for each source or target before they use it, and return the error of that call.
	PlanCache(ctx context.Context, name string, request api.CacheRequest, permit func(server string) error) (api.CachePlan, error)
	SurveyCache(ctx context.Context, name string, request api.SurveyRequest, permit func(server string) error) (api.Survey, error)
	// CacheCommand returns the command for a plan without obstacles.
	CacheCommand(ctx context.Context, plan api.CachePlan) (fsm.PutCache, error)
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

	Sources    []string // see fsm.Mapping
	Succession *fsm.Succession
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
	ErrTableChanged      = errors.New("the cache does not fit its table")
	ErrNoSources         = errors.New("this server has no sources")
	ErrTargetUnreachable = errors.New("target unreachable")
)

// Servers returns how this node sees its sources and targets: all fields of api.Server except name, nodes and identity,
// which are in the state.
type Servers interface {
	Source(ctx context.Context, name string) (api.Server, bool)
	Target(ctx context.Context, name string) (api.Server, bool)
	// OtherServer returns the nodes that mean another source or target by a name than the rest.
	OtherServer(kind, name string) (nodes []string)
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
	// KeepGuards is told that a caller gets tokens for the events of a mapping.
	KeepGuards(mapping string)
}

// Delivery has the numbers of one mapping's deliveries by this leader.
type Delivery struct {
	Delivered, Superseded, Failed uint64
	Blocked                       string // a reason of package api; empty: nothing blocks its events
}

// Reconciliations has information about running reconciliations that is only in memory. Progress and Agreement must not
// read the state, because their caller is reading it.
type Reconciliations interface {
	// Progress returns the progress of this node's reconciliations. It is empty on a node that does not lead.
	Progress() []ReconciliationProgress
	// Agreement returns how many keys were right some time after their events, since this node began to lead.
	Agreement() []Agreement
	// WithValues adds the values of a reconciliation's differences, which only the node that has found them knows. It reports whether
	// this node knows all. It may be called within a view.
	WithValues(fsm.Reconciliation) (fsm.Reconciliation, bool)
	// Orphans lists the keys without a row in Redis, from a cursor on. The caller encodes the next cursor.
	Orphans(ctx context.Context, of fsm.Reconciliation, at fsm.KeyCursor) (api.Orphans, fsm.KeyCursor, error)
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

// Relays has the leader's readers of outbox tables and of binary logs.
type Relays interface {
	Relays() []api.Relay
	Captures() []api.Capture
	// LacksFences reports whether a source has no usable fence table.
	LacksFences(ctx context.Context, source string) bool
	// Serves reports whether a source has a relay. Without one, nobody checks its fences.
	Serves(source string) bool
	// Nudge makes the relay of a source read its table now. It returns false if there is no relay.
	Nudge(source string) bool
}
