package failover

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"go.uber.org/goleak"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/watermark"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

func TestMain(m *testing.M) {
	pool.Use()
	// A pool whose server was down sleeps for a second between two attempts, even if it has been replaced and closed.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/redis/go-redis/v9/internal/pool.(*ConnPool).tryDial"))
}

const patience = 60 * time.Second

// memory is a log and the rows that were written recently.
type memory struct {
	*solo.Log
	mu      sync.Mutex
	rows    []fsm.RowRef
	covered bool
	asked   []time.Time
	writes  atomic.Uint64
}

func newMemory(t *testing.T) *memory {
	m := &memory{Log: solo.New("n1")}
	m.Must(t, fsm.PutMapping{Name: "orders", Source: "main", Target: "cache", Spec: []byte(`{"mode":"write_through"}`)})
	m.Must(t, fsm.PutMapping{Name: "pages", Source: "main", Target: "cache", Spec: []byte(`{"mode":"invalidate"}`)})
	return m
}

// newTask returns the task of a node that leads, and reads no binary log.
func (m *memory) newTask(t *testing.T, config Config, sources map[string]Source, targets map[string]Target) *Task {
	t.Helper()
	leads := func(context.Context) error { return nil }
	task, err := New(config, Parts{
		Log:           &Journal{Log: m, Targets: []string{"cache"}, Leads: leads, Writes: func(string) uint64 { return m.writes.Load() }},
		Logger:        slog.New(slog.DiscardHandler),
		Targets:       targets,
		Sources:       sources,
		Memory:        m,
		Incidents:     &incident.Board{},
		Offers:        watermark.NewOffers(maps.Keys(targets)),
		Leads:         leads,
		SourceMoved:   func(string) {},
		CapturedSince: func(string, time.Time) bool { return false },
	})
	if err != nil {
		t.Fatal(err)
	}
	return task
}

// watchSource returns the watch of a new leader on a source.
func (m *memory) watchSource(t *testing.T, source Source) *sourceWatch {
	t.Helper()
	return &sourceWatch{task: m.newTask(t, Default(), map[string]Source{"main": source}, nil), name: "main", source: source}
}

func (m *memory) WrittenSince(_ string, since time.Time) ([]fsm.RowRef, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.asked = append(m.asked, since)
	return m.rows, m.covered
}

// remembers sets the result of WrittenSince.
func (m *memory) remembers(covered bool, rows ...fsm.RowRef) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rows, m.covered = rows, covered
}

func (m *memory) identity(kind fsm.ServerKind, name string) (identity string) {
	m.View(func(s *fsm.State) {
		known, _ := s.Server(kind, name)
		identity = known.Identity
	})
	return identity
}

func (m *memory) need(mapping string) (d fsm.Need, ok bool) {
	m.View(func(s *fsm.State) { d, ok = s.NeedOf(mapping) })
	return d, ok
}

func (m *memory) pending() (n int) {
	m.View(func(s *fsm.State) { n = s.PendingCount() })
	return n
}

type world struct {
	*memory
	t    *testing.T
	own  *services.Instance
	task *Task

	target rediscache.Target
	looks  atomic.Int64
}

func newWorld(t *testing.T) *world {
	own := services.Own(t)
	target, err := rediscache.Open(rediscache.Config{Name: "cache", Addr: own.RedisAddr})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = target.Close() })
	source, err := mysql.Open(mysql.Config{Name: "main", DSN: own.MySQLDSN, QueryTimeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = source.Close() })
	w := &world{memory: newMemory(t), t: t, own: own, target: target}
	cfg := Default()
	cfg.Every, cfg.Slack = 20*time.Millisecond, 0
	w.task = w.newTask(t, cfg, map[string]Source{"main": source}, map[string]Target{"cache": counted{target, &w.looks}})
	return w
}

// lead runs the task and the repairs until the test ends or the caller calls resign. It returns when both servers are known.
func (w *world) lead() (resign func()) {
	w.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- w.task.Run(ctx) }()

	repairs := repairsOf(w.task)
	repairs.Policy.Retry = 50 * time.Millisecond
	var repairing sync.WaitGroup
	repairing.Go(func() { leader.Every(ctx, w.task.config.Every, nil, repairs.Look) })

	resign = sync.OnceFunc(func() {
		cancel()
		repairing.Wait()
		if err := <-done; err != nil {
			w.t.Error(err)
		}
	})
	w.t.Cleanup(resign)
	harness.Until(w.t, "both stores to be known", func() bool {
		return w.identity(fsm.ServerTarget, "cache") != "" && w.identity(fsm.ServerSource, "main") != ""
	})
	return resign
}

func (w *world) redis(command ...any) {
	w.t.Helper()
	c := redis.NewClient(&redis.Options{Addr: w.own.RedisAddr})
	defer c.Close()
	if err := c.Do(w.t.Context(), command...).Err(); err != nil {
		w.t.Fatalf("%v: %v", command, err)
	}
}

// save makes a dump that has the marker.
func (w *world) save() time.Time {
	w.t.Helper()
	w.looked()
	w.redis("SAVE")
	return time.Now()
}

// looked waits until the task has read the target's state after now, and has processed it: only then does it read
// again.
func (w *world) looked() {
	w.t.Helper()
	before := w.looks.Load()
	harness.Until(w.t, "two more looks", func() bool { return w.looks.Load() >= before+3 })
}

// counted counts how often the task reads the target's state.
type counted struct {
	rediscache.Target
	looks *atomic.Int64
}

func (c counted) Identity(ctx context.Context) (rediscache.Identity, error) {
	c.looks.Add(1)
	return c.Target.Identity(ctx)
}

// restart kills Redis and starts it again, and waits until the log has an entry of that.
func (w *world) restart() {
	w.t.Helper()
	w.looked()
	before := w.identity(fsm.ServerTarget, "cache")
	w.own.KillRedis()
	w.own.StartRedis()
	harness.Until(w.t, "the restart to be seen", func() bool { return w.identity(fsm.ServerTarget, "cache") != before })
}

func TestTarget_WhatNobodyRememberedNeedsReconciliation(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	w.lead()
	w.restart() // it had nothing on disk
	d, ok := w.need("orders")
	if _, pages := w.need("pages"); !ok || !pages || d.Cause == "" {
		t.Fatalf("%+v, %v", d, ok)
	}
	// A reconciliation begins for each mapping that can be compared. When it ends, the need ends, too.
	harness.Until(w.t, "a reconciliation", func() bool { d, _ = w.need("orders"); return d.Reconciliation != 0 })
	w.Must(t, fsm.FinishReconciliation{ID: d.Reconciliation, Reason: "the source went away"})
	first := d.Reconciliation
	harness.Until(w.t, "another reconciliation", func() bool { d, _ = w.need("orders"); return d.Reconciliation != first })
	w.Must(t, fsm.FinishReconciliation{ID: d.Reconciliation})
	if _, ok := w.need("orders"); ok {
		t.Error("the need outlives its reconciliation")
	}
	harness.Until(w.t, "a reconciliation over what is only invalidated", func() bool { d, _ = w.need("pages"); return d.Reconciliation != 0 })
	w.Must(t, fsm.FinishReconciliation{ID: d.Reconciliation})
	if _, ok := w.need("pages"); ok {
		t.Error("the need about what is only invalidated outlives its reconciliation")
	}
}

func TestTarget_LostWritesThatAreRememberedAreMadeAgain(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	w.lead()
	saved := w.save()
	w.remembers(true, fsm.RowRef{Mapping: "orders", PK: `["1"]`}, fsm.RowRef{Mapping: "orders", PK: `["2"]`})
	w.restart()
	if _, ok := w.need("orders"); ok || w.pending() != 2 {
		t.Errorf("in need of reconciliation: %v, %d events", ok, w.pending())
	}
	if since := w.asked[0]; since.After(saved) || since.Before(saved.Add(-patience)) {
		t.Errorf("asked for what was written since %s before the dump", saved.Sub(since))
	}
	// If the list of written rows does not begin early enough, the mapping needs reconciliation.
	w.save()
	w.remembers(false)
	w.restart()
	if _, ok := w.need("orders"); !ok {
		t.Error("no need, though not all is remembered")
	}
}

func TestTarget_RestartThatLosesNothingNeedsNoReconciliation(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	w.lead()
	w.save()
	w.remembers(true)
	w.restart()
	if _, ok := w.need("orders"); ok || w.pending() != 0 {
		t.Errorf("in need of reconciliation: %v, %d events", ok, w.pending())
	}
}

func TestTarget_SettingsOfTheFormerServerProveNothing(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	w.lead()
	w.remembers(true)
	w.redis("CONFIG", "SET", "appendfsync", "always")
	w.redis("CONFIG", "SET", "appendonly", "yes")
	w.restart() // without its append-only file
	if _, ok := w.need("orders"); !ok {
		t.Error("the cache is empty, and needs no reconciliation")
	}
}

func TestTarget_LeaderThatDiesInBetweenHasTheNextOneReconcile(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	resign := w.lead()
	w.save()
	w.looked()
	w.remembers(true, fsm.RowRef{Mapping: "orders", PK: `["1"]`})
	w.Intercept(solo.Lossy(func(c fsm.Command) (apply, answer bool) {
		_, observed := c.(fsm.ObserveServer)
		return !observed, !observed
	}))
	w.own.KillRedis()
	w.own.StartRedis()
	harness.Until(w.t, "the events of the first leader", func() bool { return w.pending() == 1 })
	resign()
	w.Intercept(nil)
	w.lead()
	harness.Until(w.t, "the need of the second", func() bool { _, ok := w.need("orders"); return ok })
}

func TestSource_ServerThatKeepsNoHistoryAndWasReplacedNeedsReconciliation(t *testing.T) {
	t.Parallel()
	m := newMemory(t)
	m.remembers(true)
	now := &scripted{position: mysql.Position{Server: "a", Flavour: "mysql"}, comparable: true, holds: true}
	w := m.watchSource(t, now)
	for i, step := range []struct {
		server            string
		comparable, holds bool
		need              bool
	}{
		{"a", true, true, false},
		{"b", true, true, false}, // a failover that lost nothing
		{"b", true, true, false},
		{"b", true, false, true}, // the same server with less data: restored from a dump
		{"c", false, false, true},
		{"c", false, false, false}, // without a history, but the same server
		{"d", true, false, true},
	} {
		now.position.Server, now.comparable, now.holds = step.server, step.comparable, step.holds
		w.look(t.Context())
		_, need := m.need("orders")
		if need != step.need || m.identity(fsm.ServerSource, "main") != step.server {
			t.Errorf("step %d: in need of reconciliation %v, identity %q", i+1, need, m.identity(fsm.ServerSource, "main"))
		}
		m.Must(t, fsm.PutMapping{Name: "orders", Source: "main", Target: "cache", Spec: []byte(fmt.Sprintf(`{"n":%d}`, i))})
		m.Must(t, fsm.DeleteMapping{Name: "orders"}) // and its need
		m.Must(t, fsm.PutMapping{Name: "orders", Source: "main", Target: "cache", Spec: []byte(`{}`)})
	}
	// A new leader knows nothing of what the one before it saw.
	w = &sourceWatch{task: w.task, name: "main", source: now}
	now.position.Server, now.comparable, now.holds = "e", true, true
	w.look(t.Context())
	if _, ok := m.need("orders"); !ok {
		t.Error("no need")
	}
}

func TestSource_RowsThatWereReadSinceTheLastLookAreReadAgainAfterAFailover(t *testing.T) {
	t.Parallel()
	m := newMemory(t)
	m.remembers(true, fsm.RowRef{Mapping: "orders", PK: `["1"]`})
	now := &scripted{comparable: true, holds: true}
	w := m.watchSource(t, now)
	for want, server := range []string{"a", "b"} {
		now.position.Server = server
		if w.look(t.Context()); m.pending() != want {
			t.Errorf("server %s: %d events", server, m.pending())
		}
	}
}

// scripted is a source with fixed answers. A real failover of MySQL would need more servers than a test has.
type scripted struct {
	position          mysql.Position
	comparable, holds bool
}

func (*scripted) Upstream(context.Context) (mysql.Upstream, error)   { return mysql.Upstream{}, nil }
func (*scripted) FollowAddress(context.Context) (bool, error)        { return false, nil }
func (s *scripted) Position(context.Context) (mysql.Position, error) { return s.position, nil }
func (s *scripted) Holds(context.Context, mysql.Position, mysql.Position) (bool, bool, error) {
	return s.holds, s.comparable, nil
}
