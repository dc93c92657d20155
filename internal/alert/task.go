package alert

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/explain"
)

// Task sends notices to the hooks while this node leads.
type Task struct {
	cfg     Config
	log     leader.Log
	caches  Caches
	watch   Transactions
	reports Reports
	node    string
	logger  *slog.Logger
	client  *http.Client
}

// Transactions returns the long transactions that the leader sees.
type Transactions func(context.Context) api.Transactions

// New checks the configuration; the error wraps [ErrConfig].
func New(cfg Config, log leader.Log, caches Caches, watch Transactions, reports Reports, node string, logger *slog.Logger) (*Task, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	return &Task{cfg: cfg, log: log, caches: caches, watch: watch, reports: reports, node: node, logger: logger, client: &http.Client{
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: 1, IdleConnTimeout: time.Minute, DisableCompression: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// Name is the task's name in logs.
func (t *Task) Name() string { return "alert" }

// Run works until ctx ends, and then returns nil.
func (t *Task) Run(ctx context.Context) error {
	if len(t.cfg.Hooks) == 0 {
		<-ctx.Done()
		return nil
	}
	defer t.client.CloseIdleConnections()
	group, ctx := errgroup.WithContext(ctx)
	tellers := make([]*teller, len(t.cfg.Hooks))
	least := t.cfg.Hooks[0].lag()
	for i, h := range t.cfg.Hooks {
		tellers[i] = newTeller(t, h)
		least = min(least, h.lag())
		group.Go(func() error { tellers[i].run(ctx); return nil })
	}
	ticker := time.NewTicker(t.cfg.Every)
	defer ticker.Stop()
	var wrong outOfStep
	var earlier lingering
	var last map[subject]Notice
	for ctx.Err() == nil {
		var now map[subject]Notice
		at := t.log.Now()
		t.log.View(func(s *fsm.State) {
			now = conditions(s, at, least)
			addReported(now, s, at, t.reports)
			earlier.keep(s, now)
		})
		wrong = wrong.observe(t.caches.Status(""), now)
		for source, blockers := range explain.Blockers(t.watch(ctx)) {
			now[subject{Blocker, source}] = Notice{Kind: Blocker, State: Firing, Source: source, why: blockers[0]}
		}
		for s, n := range now {
			n.began = cmp.Or(last[s].began, time.Now().Add(-time.Duration(n.LagMs)*time.Millisecond))
			now[s] = n
		}
		last = now

		for _, teller := range tellers {
			teller.hear(maps.Clone(now))
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
	return group.Wait()
}
