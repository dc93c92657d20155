package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/httpapi"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/reaper"
)

func openReader(name string, c config.SourceConfig) (*mysql.TransactionReader, error) {
	reader, err := openReaderAt(name, c, "")
	if err != nil {
		return nil, fmt.Errorf("watch: %w", err)
	}
	return reader, nil
}

func (p *servers) drainServers() (map[string]reaper.Source, map[string]reaper.Target) {
	sources, targets := map[string]reaper.Source{}, map[string]reaper.Target{}
	for name, r := range p.readers {
		sources[name] = reaper.Source{Reader: r, Watch: p.cfg.Sources[name].Watch.Reaper()}
	}
	for name, t := range p.targets {
		targets[name] = reaper.Redis(t)
	}
	return sources, targets
}

// transactionsView implements httpapi.Transactions.
type transactionsView struct{ task *reaper.Task }

// Transactions implements httpapi.Transactions.
func (v transactionsView) Transactions(context.Context) api.Transactions {
	status := v.task.Status()
	out := api.Transactions{Transactions: []api.Transaction{}, Sources: []api.TransactionSource{}}
	for _, t := range status.Transactions {
		out.Transactions = append(out.Transactions, api.Transaction{
			ID: t.ID, Source: t.Source, Thread: t.Thread, Trx: t.Trx, State: t.State, User: t.User, Host: t.Host, Command: t.Command,
			StartedAt: time.Unix(t.StartedAt, 0).UTC(), AgeMs: uint64(t.Age.Milliseconds()), RowsModified: t.RowsModified, RowsLocked: t.RowsLocked,
			Statement: t.Statement, Instance: t.Instance, InstanceName: t.InstanceName, Killed: t.Killed, Verdict: t.Verdict, Waiters: t.Waiters,
		})
	}
	for _, s := range status.Sources {
		out.Sources = append(out.Sources, api.TransactionSource{
			Source: s.Source, ThresholdMs: uint64(s.Threshold.Milliseconds()), Policy: string(s.Policy), Reachable: s.Reachable, Missing: s.Missing,
			Detail: s.Detail, Blind: s.IsBlind, Killed: s.Killed, SeenAgeMs: uint64(s.SeenAge.Milliseconds()), Waits: lockWaits(s.Waits),
		})
	}
	return out
}

func lockWaits(waits []reaper.Wait) (shown []api.LockWait) {
	for _, w := range waits {
		wait := api.LockWait{Sessions: w.Sessions, LongestMs: uint64(w.Longest.Milliseconds()), State: w.State, Advice: w.Advice,
			Unlisted: w.Unlisted, CannotKill: w.CannotKill}
		for _, s := range w.Suspects {
			if s.Waiters > 0 {
				wait.Holders = append(wait.Holders, s.ID)
			} else {
				wait.Candidates = append(wait.Candidates, s.ID)
			}
		}
		shown = append(shown, wait)
	}
	return shown
}

// KillTransaction implements httpapi.Transactions.
func (v transactionsView) KillTransaction(ctx context.Context, id, reason string) (api.KillVerdict, error) {
	verdict, err := v.task.Kill(ctx, id, reason)
	switch {
	case errors.Is(err, reaper.ErrTransactionNotFound):
		return api.KillVerdict{}, httpapi.ErrTransactionNotFound
	case errors.Is(err, reaper.ErrSourceUnreachable):
		return api.KillVerdict{}, fmt.Errorf("%w: %s", httpapi.ErrSourceUnreachable, strings.TrimPrefix(err.Error(), reaper.ErrSourceUnreachable.Error()+": "))
	case err != nil:
		return api.KillVerdict{}, err
	}
	return api.KillVerdict{Killed: verdict.Killed, Detail: verdict.Detail}, nil
}

var (
	descLong    = prometheus.NewDesc("quiesce_transactions_long", "Transactions open for longer than the threshold, as the leader sees them.", []string{"source"}, nil)
	descWaiters = prometheus.NewDesc("quiesce_transactions_waiters", "Sessions that have waited for a lock for at least ten seconds.", []string{"source"}, nil)
	descOldest  = prometheus.NewDesc("quiesce_transactions_oldest_seconds", "Age of the oldest open transaction, as the leader sees it.", []string{"source"}, nil)
	descKilled  = prometheus.NewDesc("quiesce_transactions_killed_total", "Connections that this node has ended.", []string{"source"}, nil)
	descMissing = prometheus.NewDesc("quiesce_transactions_missing_privileges", "Privileges that the account of the watch lacks.", []string{"source"}, nil)
	descWatched = prometheus.NewDesc("quiesce_transactions_watched", "1 while the leader can read the source's transactions.", []string{"source"}, nil)
)

// transactionsCollector exports metrics of long transactions, on the leader only.
type transactionsCollector struct{ task *reaper.Task }

// Describe implements prometheus.Collector.
func (c transactionsCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descLong, descWaiters, descOldest, descKilled, descMissing, descWatched} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c transactionsCollector) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, source string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, source)
	}
	for _, s := range c.task.Status().Sources {
		waiters := 0
		for _, wait := range s.Waits {
			waiters += wait.Sessions
		}

		watched := 0.0
		if s.Watched {
			watched = 1
		}
		gauge(descLong, float64(s.Long), s.Source)
		gauge(descWaiters, float64(waiters), s.Source)
		gauge(descOldest, s.Oldest.Seconds(), s.Source)
		gauge(descMissing, float64(len(s.Missing)), s.Source)
		gauge(descWatched, watched, s.Source)
		out <- prometheus.MustNewConstMetric(descKilled, prometheus.CounterValue, float64(s.Killed), s.Source)
	}
}
