package capture

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// ErrConfig means that a Config is invalid.
var ErrConfig = errors.New("capture: configuration not usable")

// Config has the task's intervals. Start from [Default].
type Config struct {
	BatchEvery     time.Duration // between two batches that are not full
	PositionEvery  time.Duration // between two entries that only move the position
	HeadEvery      time.Duration // between two requests for the head, if no mark waits for one
	FullWait       time.Duration // before the next attempt while the outbox is full
	StuckAfter     time.Duration // without room, after which a crowded mapping gets a reconciliation in place of events; 0: 5 s
	ProposeTimeout time.Duration
	RetryMin       time.Duration // first pause after a failure; each further one is twice as long
	RetryMax       time.Duration
}

// Default returns the configuration for production.
func Default() Config {
	return Config{BatchEvery: 5 * time.Millisecond, PositionEvery: 10 * time.Second, HeadEvery: time.Second, FullWait: 100 * time.Millisecond,
		ProposeTimeout: 10 * time.Second, RetryMin: 100 * time.Millisecond, RetryMax: 2 * time.Second}
}

// Parts has the dependencies of a Task. All are required. Sources are keyed by the names in the configuration, and must not
// change after New.
type Parts struct {
	Log     leader.Log
	Sources map[string]*binlog.Server
	Logger  *slog.Logger
	// Incidents is told the result of each attempt to read a binary log.
	Incidents *incident.Board
	// Tables compares a mapping with its table, and logs a change. It is called after DDL.
	Tables func(ctx context.Context, mapping string) bool
	// NoteRename is told of a mapping's renamed column before any later row is delivered: see catalog.TableChecks.NoteRename.
	NoteRename func(ctx context.Context, name string, rename mapping.Rename) error
	// Deliver delivers rows without events if it can, and returns the others: see outbox.Task.DeliverNow.
	Deliver func(ctx context.Context, rows []fsm.RowRef, reconciliation uint64) (rest []fsm.RowRef)
	// DeliverImages is like Deliver, but also gets the images of the rows: see outbox.Task.DeliverImages.
	DeliverImages func(ctx context.Context, rows []fsm.RowRef, images []*mapping.Image, asOf time.Time) (rest []fsm.RowRef, outdated bool)
	// Remove is like Deliver, for the rows of adopted caches: see outbox.Task.RemoveNow.
	Remove func(ctx context.Context, rows []fsm.RowRef) (rest []fsm.RowRef)
	// NoteUnkeyed is told of a changed row that cannot have a key.
	NoteUnkeyed func(name string, row mapping.UnkeyedRow)
	// Work is told why the rows of caches with parents are delivered.
	Work *observe.ParentWork
	// ReadsRows has the sources whose rows are always read, and never taken from the log.
	ReadsRows map[string]bool
	// Shards lists the tables of sharded mappings, and is told where rows have changed.
	Shards *shard.Reader
	// Progress gets a signal, if it has room, when [Task.ReadAsOf] has advanced.
	Progress chan<- struct{}
}

// Task reads the binary logs of its sources while its node leads. Its methods may be called from any goroutine, also
// within Log.View; only one may call Run at a time.
type Task struct {
	Parts
	config   Config
	compiled mapping.Cache
	states   map[string]*sourceState

	lookupsWithin time.Duration // replaces the constant in tests
}

// New returns a task. It checks the configuration, and starts nothing.
func New(config Config, parts Parts) (*Task, error) {
	if config.BatchEvery < 0 || config.PositionEvery <= 0 || config.HeadEvery <= 0 || config.FullWait <= 0 || config.ProposeTimeout <= 0 ||
		config.RetryMin <= 0 || config.RetryMax < config.RetryMin {
		return nil, fmt.Errorf("%w: intervals must be positive", ErrConfig)
	}

	t := &Task{Parts: parts, config: config, states: map[string]*sourceState{}}
	for name := range parts.Sources {
		t.states[name] = &sourceState{marked: make(chan struct{}, 1), hurried: make(chan struct{}, 1), status: Status{Source: name}}
	}
	return t, nil
}

// Name is the task's name in logs.
func (t *Task) Name() string { return "capture" }

// Run reads the logs until ctx ends, and then returns nil.
func (t *Task) Run(ctx context.Context) error {
	var group errgroup.Group
	for name := range t.Sources {
		group.Go(func() error { newReader(t, name).run(ctx); return nil })
	}

	<-ctx.Done()
	return group.Wait()
}

// Serves reports whether the source has a binlog account.
func (t *Task) Serves(source string) bool { return t.states[source] != nil }

// Mark returns a mark for the present moment, and makes the source's reader look where the log ends. Marks wrap around.
func (t *Task) Mark(source string) uint32 {
	p := t.states[source]
	if p == nil {
		return 0
	}

	mark := p.begun.Load()
	p.wake()
	return mark
}

// Drained reports whether all changes of captured mappings that were visible at the mark have been delivered, or have
// become events or needs. It is true for a source without a binlog account, and false while capture is paused or fails.
func (t *Task) Drained(source string, mark uint32) bool {
	p := t.states[source]
	if p == nil || int32(p.drained.Load()-mark) > 0 {
		return true
	}

	if p.begun.Load() == mark {
		p.wake()
	}
	return false
}
