package node

import (
	"bytes"
	"errors"
	"log/slog"
	"reflect"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/httpapi"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/node/config/configtest"
	"github.com/quiescehq/quiesce/internal/reaper"
)

func TestConfig_WatchHasDefaultsAndTakesWhatIsSaid(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]reaper.Watch{
		"":                           {Threshold: time.Minute, Every: time.Second, Kill: reaper.KillAbandoned, KillIdle: 30 * time.Second},
		"kill: owned":                {Threshold: time.Minute, Every: time.Second, Kill: reaper.KillOwned, KillIdle: 30 * time.Second},
		"kill_idle: 2m":              {Threshold: time.Minute, Every: time.Second, Kill: reaper.KillAbandoned, KillIdle: 2 * time.Minute},
		"threshold: 5m, kill: never": {Threshold: 5 * time.Minute, Every: time.Second, Kill: reaper.KillNever, KillIdle: 30 * time.Second},
		"every: 250ms, kill: all, kill_users: [batch], dsn: 'w:p@tcp(127.0.0.1:3306)/'": {Threshold: time.Minute, Every: 250 * time.Millisecond, Kill: reaper.KillAll, KillUsers: []string{"batch"}, KillIdle: 30 * time.Second},
	} {
		c, err := config.Load([]string{"-config", configtest.File(t, configtest.WithWatch(text)), "-outage-max", "2h"}, configtest.Env(), new(bytes.Buffer))
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Sources["main"].Watch.Reaper(); !reflect.DeepEqual(got, want) || c.Reaper().OutageMax != 2*time.Hour {
			t.Errorf("%s: %+v, want %+v", text, got, want)
		}
		p, err := openServers(c)
		if err != nil || len(p.readers) != 1 {
			t.Errorf("%s: %v", text, err)
		}
		sources, targets := p.drainServers()
		if len(sources) != 1 || len(targets) != 1 {
			t.Errorf("%d sources, %d targets", len(sources), len(targets))
		}
		if err := p.close(); err != nil {
			t.Error(err)
		}
	}
}

func TestTransactions_NodeThatDoesNotLeadShowsAndEndsNothing(t *testing.T) {
	t.Parallel()
	p := &servers{}
	sources, targets := p.drainServers()
	task, err := reaper.New(reaper.Default(), reaper.Parts{Log: solo.New("n1"), Sources: sources, Targets: targets, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if got := (transactionsView{task}).Transactions(t.Context()); got.Transactions == nil || got.Sources == nil {
		t.Errorf("%+v", got)
	}
	if _, err := (transactionsView{task}).KillTransaction(t.Context(), "main.1.2", "why"); !errors.Is(err, httpapi.ErrTransactionNotFound) {
		t.Error(err)
	}
	registry := prometheus.NewPedanticRegistry()
	if err := registry.Register(transactionsCollector{task}); err != nil {
		t.Fatal(err)
	}
	if families, err := registry.Gather(); err != nil || len(families) != 0 {
		t.Errorf("%v, %v", families, err)
	}
}
