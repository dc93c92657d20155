package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	table      = "items"
	tableRows  = 10_000
	lanes      = 8 // steps of one kind that may be under way
	sessionTTL = time.Minute
	settleMax  = 30 * time.Second
)

var errNotDone = errors.New("a part of the load was not carried out")

// mix is the load of the soak. Locks and sessions never use a name twice, so whatever a node keeps about them adds up.
type mix struct {
	t       harness.T
	servers *stores.Pair
	client  *client.Client
	session *client.Session

	cycles, sessions, writes, reads, rollouts, reconciliations atomic.Int64
}

func newMix(t harness.T, q *system.Quiesce, servers *stores.Pair) (_ *mix, err error) {
	ctx, m := t.Context(), &mix{t: t, servers: servers}
	if err := errors.Join(servers.Empty(ctx), servers.Exec(ctx, "CREATE TABLE "+table+" (id BIGINT NOT NULL PRIMARY KEY, n BIGINT NOT NULL)")); err != nil {
		return nil, err
	}
	if m.client, err = client.New(client.Config{Addrs: q.Addrs()}); err != nil {
		return nil, err
	}
	t.Cleanup(m.client.Close)
	if _, err := m.client.DeclareMapping(ctx, table, mapping.Spec{Source: "main", Target: "cache", Table: table, PrimaryKey: []string{"id"},
		Mode: mapping.WriteThrough, Encoding: mapping.Hash, Key: table + ":{id}", Columns: []mapping.ColumnSpec{{Name: "id"}, {Name: "n"}}}); err != nil {
		return nil, err
	}
	m.session, err = m.client.OpenSession(ctx, "soak", sessionTTL)
	return m, err
}

// start runs the load until ctx ends. A rollout and a reconciliation begin once in each period.
func (m *mix) start(ctx context.Context, group *errgroup.Group, rate int, period time.Duration) {
	every := time.Second / time.Duration(rate)
	repeat(ctx, group, every, lanes, &m.cycles, m.cycle)
	repeat(ctx, group, every, lanes, &m.writes, m.write)
	repeat(ctx, group, 25*every, 1, &m.sessions, m.abandonSession)
	repeat(ctx, group, period/4, 1, &m.reads, m.read)
	repeat(ctx, group, period, 1, &m.rollouts, m.restart)
	repeat(ctx, group, period, 1, &m.reconciliations, m.reconcile)
}

// repeat calls step at an interval with a new number, and counts the calls. A step that is due while all workers are
// busy is left out.
func repeat(ctx context.Context, group *errgroup.Group, every time.Duration, workers int, count *atomic.Int64, step func(context.Context, int64) error) {
	ticker := time.NewTicker(every)
	for range workers {
		group.Go(func() error {
			defer ticker.Stop()
			for {
				select {
				case <-ticker.C:
				case <-ctx.Done():
					return nil
				}
				if err := step(ctx, count.Add(1)); err != nil && ctx.Err() == nil {
					return err
				}
			}
		})
	}
}

func (m *mix) cycle(ctx context.Context, n int64) error {
	lock, err := m.session.Lock(ctx, "soak/"+strconv.FormatInt(n, 10))
	if err != nil {
		return err
	}
	return lock.Unlock(ctx)
}

// write changes a row, and announces that in the outbox table.
func (m *mix) write(ctx context.Context, n int64) error {
	tx, err := m.servers.DB.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after the commit
	if _, err := tx.ExecContext(ctx, "INSERT INTO "+table+" VALUES (?, ?) ON DUPLICATE KEY UPDATE n = ?", n%tableRows, n, n); err != nil {
		return err
	}
	if _, err := m.client.EnqueueTx(ctx, tx, "main", client.Change{Mapping: table, PK: n % tableRows}); err != nil {
		return err
	}
	return tx.Commit()
}

// abandonSession opens a session and lets it expire, as a process does that dies.
func (m *mix) abandonSession(ctx context.Context, n int64) error {
	return m.client.Call(ctx, http.MethodPost, "/v1/sessions", api.OpenSession{Name: "soak-" + strconv.FormatInt(n, 10), TTLMs: 2_000}, nil)
}

// read asks what an operator's tools ask.
func (m *mix) read(ctx context.Context, _ int64) error {
	var errs []error
	for _, path := range []string{"/metrics", "/v1/cluster", "/v1/locks", "/v1/instances", "/v1/outbox/stats"} {
		errs = append(errs, m.client.Call(ctx, http.MethodGet, path, nil, nil))
	}
	return errors.Join(errs...)
}

func (m *mix) restart(ctx context.Context, _ int64) error {
	var rollouts api.Rollouts
	if err := m.client.Call(ctx, http.MethodGet, "/v1/rollouts?state="+api.RolloutRunning, nil, &rollouts); err != nil || len(rollouts.Rollouts) > 0 {
		return err
	}
	rules := api.RolloutRules{Intent: api.RolloutRestart, Services: []string{serviceName(0)}}
	return m.client.Call(ctx, http.MethodPost, "/v1/rollouts", api.NewRollout{RolloutRules: rules, Start: true}, nil)
}

func (m *mix) reconcile(ctx context.Context, _ int64) error {
	var running api.Reconciliations
	if err := m.client.Call(ctx, http.MethodGet, "/v1/reconciliations?state=running", nil, &running); err != nil || len(running.Reconciliations) > 0 {
		return err
	}
	return m.client.Call(ctx, http.MethodPost, "/v1/reconciliations", map[string]string{"mapping": table, "mode": api.ReconciliationDryRun}, nil)
}

// check returns an error if a kind of load did not run, or if the newest change does not reach the cache.
func (m *mix) check(ctx context.Context, restarts int) error {
	if min(m.cycles.Load(), m.sessions.Load(), m.writes.Load(), m.reads.Load(), m.reconciliations.Load(), int64(restarts)) == 0 {
		return fmt.Errorf("%w: %s, %d restarts", errNotDone, m, restarts)
	}
	var id, n string
	if err := m.servers.DB.QueryRowContext(ctx, "SELECT id, n FROM "+table+" ORDER BY n DESC LIMIT 1").Scan(&id, &n); err != nil {
		return err
	}
	harness.Eventually(m.t, settleMax, "the newest change in the cache", func() error {
		if cached := m.servers.Cache.HGet(ctx, table+":"+id, "n").Val(); cached != n {
			return fmt.Errorf("row %s has %s, and its key %q", id, n, cached)
		}
		return nil
	})
	return nil
}

func (m *mix) String() string {
	return fmt.Sprintf("%d lock cycles, %d changed rows, %d expired sessions", m.cycles.Load(), m.writes.Load(), m.sessions.Load())
}
