package failover

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/watermark"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
)

// ErrConfig means that a Config is invalid.
var ErrConfig = errors.New("failover: configuration not usable")

var errRefused = errors.New("refused")

// Target is a Redis. [rediscache.Target] implements it.
type Target interface {
	Identity(ctx context.Context) (rediscache.Identity, error)
	CheckWrites(ctx context.Context) error
	FollowAddress(ctx context.Context) error
	Markers(ctx context.Context, cluster string, keys []string) ([]rediscache.Marker, error)
	SwapMarker(ctx context.Context, id rediscache.Identity, m rediscache.Marker, value string) (bool, error)
	MarkerGrant() []string
	SwapWatermarks(ctx context.Context, id rediscache.Identity, m rediscache.Marker, field, old, text string) (string, error)
}

// Source is a MySQL server. [mysql.Source] implements it.
type Source interface {
	Position(ctx context.Context) (mysql.Position, error)
	Holds(ctx context.Context, p, earlier mysql.Position) (holds, known bool, err error)
	Upstream(ctx context.Context) (mysql.Upstream, error)
	FollowAddress(ctx context.Context) (moved bool, err error)
}

// Memory knows the rows that were written recently. [outbox.Task] implements it.
type Memory interface {
	WrittenSince(target string, since time.Time) (rows []fsm.RowRef, covered bool)
}

// Config has the intervals. See [Default].
type Config struct {
	Every          time.Duration // between two requests to a server
	CallTimeout    time.Duration
	ProposeTimeout time.Duration
	Slack          time.Duration // subtracted from each time since when writes may be lost
}

// Default returns the intervals for production.
func Default() Config {
	return Config{Every: time.Second, CallTimeout: 2 * time.Second, ProposeTimeout: 10 * time.Second, Slack: 2 * time.Second}
}

// Parts has the dependencies of a Task. All are required.
type Parts struct {
	Log       *Journal
	Logger    *slog.Logger
	Targets   map[string]Target
	Sources   map[string]Source
	Memory    Memory
	Incidents *incident.Board  // is told the result of each probe
	Offers    watermark.Offers // what the watermarks may say

	// Leads returns nil if this node has been the only leader at some time during the call.
	Leads func(context.Context) error
	// SourceMoved is told when the address of a source leads to another server, so that the source's other accounts can
	// reconnect, too.
	SourceMoved func(source string)
	// CapturedSince reports whether the binary log of a source has been read to its end after a time.
	CapturedSince func(source string, since time.Time) bool
}

// Task observes the servers while this node leads.
type Task struct {
	Parts
	config    Config
	addresses map[serverName]*address // does not change after New
	sightings

	watches atomic.Pointer[[]*targetWatch] // of the last run
}

// New checks the configuration; the error wraps [ErrConfig].
func New(config Config, parts Parts) (*Task, error) {
	if config.Every <= 0 || config.CallTimeout <= 0 || config.ProposeTimeout <= 0 || config.Slack < 0 {
		return nil, ErrConfig
	}
	t := &Task{Parts: parts, config: config}
	t.nudges = map[serverName]chan struct{}{}
	for name := range parts.Targets {
		t.nudges[serverName{fsm.ServerTarget, name}] = make(chan struct{}, 1)
	}
	for name := range parts.Sources {
		t.nudges[serverName{fsm.ServerSource, name}] = make(chan struct{}, 1)
	}
	t.addresses = t.addressesOf()
	return t, nil
}

// Name is the task's name in logs.
func (t *Task) Name() string { return "failover" }

// Run observes the servers until ctx ends, and then returns nil. It includes servers that no mapping uses.
func (t *Task) Run(ctx context.Context) error {
	var watches sync.WaitGroup
	watch := func(look func(context.Context), nudged <-chan struct{}) {
		watches.Go(func() { leader.Every(ctx, t.config.Every, nudged, look) })
	}
	var targets []*targetWatch
	for name := range t.Targets {
		w := newTargetWatch(t, name)
		targets = append(targets, w)
		watches.Go(func() { w.serve(ctx) })
	}
	t.watches.Store(&targets)
	for name, source := range t.Sources {
		watch((&sourceWatch{task: t, name: name, source: source}).look, t.nudges[serverName{fsm.ServerSource, name}])
	}
	for name := range t.addresses {
		watch(t.watchAddress(name), nil)
	}
	<-ctx.Done() // a node may have no servers
	watches.Wait()
	return nil
}

// named returns the stored identity of a server. used reports whether a mapping uses the server; only then is the
// identity stored.
func (t *Task) named(kind fsm.ServerKind, name string) (known fsm.Server, used bool) {
	t.Log.View(func(s *fsm.State) {
		known, _ = s.Server(kind, name)
		used = slices.Contains(s.ServersOf(kind), name)
	})
	known.Kind, known.Name = kind, name
	return known, used
}

// propose returns the first refusal as an error.
func (t *Task) propose(ctx context.Context, commands ...fsm.Command) ([]fsm.Result, error) {
	results, err := leader.Propose(ctx, t.Log, t.config.ProposeTimeout, commands...)
	if err != nil {
		return nil, err
	}
	for _, r := range results {
		if r.Refused() {
			return results, errors.Join(errRefused, errors.New(string(r.Code)+": "+r.Detail))
		}
	}
	return results, nil
}

// observe stores the identity of a server, unless nothing has changed. It returns false if the log did not take it.
func (t *Task) observe(ctx context.Context, known fsm.Server, identity string, cause fsm.Cause) bool {
	if known.Identity == identity && cause == "" {
		return true
	}
	_, err := t.propose(ctx, fsm.ObserveServer{Kind: known.Kind, Name: known.Name, Before: known.Identity, Identity: identity, Cause: cause})
	return err == nil
}

func (t *Task) mappings(wanted func(fsm.Mapping) bool) (all []fsm.Mapping) {
	t.Log.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			if wanted(m) {
				all = append(all, m)
			}
			return true
		})
	})
	return all
}

// repeat enqueues the rows of some mappings that were delivered since a time. It returns false if not all of them are
// known, or the log did not take them.
func (t *Task) repeat(ctx context.Context, since time.Time, wanted func(fsm.Mapping) bool) bool {
	names, targets := map[string]bool{}, map[string]bool{}
	for _, m := range t.mappings(wanted) {
		names[m.Name], targets[m.Target] = true, true
	}
	for target := range targets {
		rows, covered := t.Memory.WrittenSince(target, since.Add(-t.config.Slack))
		if !covered { // the term may be younger than the slack
			if rows, covered = t.Memory.WrittenSince(target, since); !covered {
				return false
			}
		}
		rows = slices.DeleteFunc(slices.Clone(rows), func(row fsm.RowRef) bool { return !names[row.Mapping] })
		for chunk := range slices.Chunk(rows, fsm.EventsBatchMax) {
			if _, err := t.propose(ctx, fsm.EventsOf(chunk)); err != nil {
				return false
			}
		}
	}
	return true
}
