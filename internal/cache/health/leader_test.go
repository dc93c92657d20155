package health

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/repeat"
)

// running is a world whose tasks run as they do on a leader. Its fields are what the watchers see.
type running struct {
	*world
	source, target observe.Server // with a zero time, the server answers all the time
	unmatched      string
	evicts         bool
	shared         func(*Facts)

	maxMemory, usedMemory atomic.Int64
	unfollowed            atomic.Bool // the changes of the table do not arrive yet
	transaction           atomic.Bool // one is open
	blind                 atomic.Bool // the account may not see that
}

// lead runs the tasks until the test ends.
func (w *running) lead() {
	w.progress = make(chan struct{}, 1)
	parts := w.parts()
	parts.Servers, parts.Tables, parts.Templates = w, tables{w}, w
	if w.shared != nil {
		parts.Shared = w.shared
	}

	removeAll := func(context.Context, []fsm.RowRef) []fsm.RowRef { return nil }
	repeats := repeat.New(w.Log, map[string]repeat.Source{"main": {Primary: primary{running: w}}}, removeAll, parts.Logger)
	parts.Horizon = repeats.Report
	w.task = New(parts)

	var tasks sync.WaitGroup
	for _, run := range []func(context.Context) error{repeats.Run, w.task.Run} {
		tasks.Go(func() { _ = run(w.t.Context()) })
	}
	w.t.Cleanup(tasks.Wait)
}

// observe changes what the watchers see while the tasks run.
func (w *running) observe(change func()) { w.task.locked(func(view) { change() }) }

func (w *running) Follows(fsm.Mapping) bool { return !w.unfollowed.Load() }
func (w *running) Unmatched(fsm.Mapping) (why, next string) {
	return w.unmatched, "quiesce cache adopt orders"
}

func (w *running) Seen(kind fsm.ServerKind, _ string) observe.Server {
	seen := w.source
	if kind == fsm.ServerTarget {
		seen = w.target
	}
	if seen.At.IsZero() {
		seen.At = time.Now()
	}
	return seen
}

func (w *running) Room(string) observe.Room {
	server := rediscache.Server{MaxMemory: w.maxMemory.Load(), UsedMemory: w.usedMemory.Load()}
	bytes, limited := rediscache.Identity{Servers: []rediscache.Server{server}}.Room()
	return observe.Room{Bytes: bytes, Limited: limited, Evicts: w.evicts}
}

// primary shows the transactions of a source without replicas.
type primary struct {
	repeat.Server
	running *running
}

func (primary) Release() {}

func (p primary) ReadFresh(_ context.Context, begins func()) (mysql.Reading, error) {
	begins()
	if p.running.blind.Load() {
		return mysql.Reading{}, mysql.ErrLacksProcess
	}
	reading := mysql.Reading{Whole: true}
	if p.running.transaction.Load() {
		reading.Transactions = []mysql.Transaction{{Thread: 7, StartedAt: 1}}
	}
	return reading, nil
}
