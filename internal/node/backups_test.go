package node

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/node/config"
)

// emptyState is a replica whose backups can be made to lose their last byte.
type emptyState struct {
	cluster       string
	unready, cuts atomic.Bool
}

func (s *emptyState) Ready() (bool, string) { return !s.unready.Load(), "" }
func (s *emptyState) ClusterID() string     { return s.cluster }

func (s *emptyState) writeBackup(w io.Writer) error {
	var whole bytes.Buffer
	if err := fsm.New().WriteBackup(&whole, fsm.Origin{Cluster: s.cluster}); err != nil {
		return err
	}
	if s.cuts.Load() {
		whole.Truncate(whole.Len() - 1)
	}
	_, err := whole.WriteTo(w)
	return err
}

func TestBackups_KeepTheNewestVerifiedOnesOfTheirOwnCluster(t *testing.T) {
	t.Parallel()
	cfg := config.BackupConfig{Dir: filepath.Join(t.TempDir(), "backups"), Every: time.Hour, Keep: 2}
	synctest.Test(t, func(t *testing.T) {
		run := func(source *emptyState, span time.Duration, want ...string) map[string]float64 {
			t.Helper()
			b := newBackups("n1", cfg, source, slog.New(slog.DiscardHandler))
			ctx, cancel := context.WithTimeout(t.Context(), span+time.Millisecond)
			defer cancel()
			_ = b.run(ctx)
			var names []string
			entries, _ := os.ReadDir(cfg.Dir)
			for _, entry := range entries {
				names = append(names, entry.Name())
			}
			if !slices.Equal(names, want) {
				t.Errorf("the folder has %q, want %q", names, want)
			}
			return gathered(t, b)
		}
		const age, failures = "quiesce_backup_age_seconds", "quiesce_backup_failures_total"
		source := &emptyState{cluster: "c-a"}
		source.unready.Store(true)
		if got := run(source, time.Minute); int(got[age]) != 60 {
			t.Errorf("before the first backup: %v", got)
		}
		source.unready.Store(false)
		kept := []string{"quiesce-c-a-n1-20000101T010101Z.backup", "quiesce-c-a-n1-20000101T020101Z.backup"}
		run(source, 150*time.Minute, kept...)
		if got := run(source, time.Minute, kept...); int(got[age]/60) != 30 { // a restart
			t.Errorf("after a restart: %v", got)
		}
		source.cuts.Store(true)
		if got := run(source, time.Hour, kept...); int(got[age]/60) != 90 || got[failures] < 30 || got[failures] > 32 {
			t.Errorf("while backups are damaged: %v", got)
		}
		run(&emptyState{cluster: "c-b"}, time.Minute, append(kept, "quiesce-c-b-n1-20000101T033201Z.backup")...)
	})
}

func TestBackups_StatusHasTheLastBackupAndTheLastFailure(t *testing.T) {
	t.Parallel()
	cfg := config.BackupConfig{Dir: filepath.Join(t.TempDir(), "backups"), Every: time.Hour, Keep: 2}
	if err := os.WriteFile(cfg.Dir, nil, 0o600); err != nil { // a file is in the place of the folder
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		const minute, hour, cause = 60_000, 3_600_000, "not a directory"
		b := newBackups("n1", cfg, &emptyState{cluster: "c-a"}, slog.New(slog.DiscardHandler))
		after := func(span time.Duration, when string, want replica.BackupStatus) {
			t.Helper()
			time.Sleep(span)
			if got := b.status(); got != want {
				t.Errorf("%s:\n got %+v\nwant %+v", when, got, want)
			}
		}
		after(time.Minute, "before the first attempt", replica.BackupStatus{EveryMs: hour})
		b.runOnce()
		b.configure(cfg)
		after(time.Minute, "after a failure and a reload", replica.BackupStatus{EveryMs: hour, Failing: true, Failure: cause, FailureAgeMs: minute})
		if err := os.Remove(cfg.Dir); err != nil {
			t.Fatal(err)
		}
		b.runOnce()
		want := replica.BackupStatus{EveryMs: hour, AgeMs: minute, Failure: cause, FailureAgeMs: 2 * minute}
		after(time.Minute, "after a success", want)
		want.AgeMs, want.FailureAgeMs, want.OverdueMs = 71*minute, 72*minute, 11*minute
		after(70*time.Minute, "while no attempt ends", want)
		cfg.Dir += "2"
		b.configure(cfg)
		after(6*time.Minute, "with another folder", replica.BackupStatus{EveryMs: hour, OverdueMs: 6 * minute})
	})
}

func TestBackups_OnlyADevelopmentNodeIsSilentAboutHavingNone(t *testing.T) {
	t.Parallel()
	for _, dev := range []bool{false, true} {
		n := &Node{cfg: config.Config{Dev: dev}, backups: newBackups("n1", config.BackupConfig{Every: time.Hour}, nil, nil)}
		if got := n.backupStatus(); (got == nil) != dev || got != nil && got.EveryMs != 0 {
			t.Errorf("development node %t: %+v", dev, got)
		}
	}
}

func gathered(t *testing.T, c prometheus.Collector) map[string]float64 {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(c)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]float64{}
	for _, f := range families {
		values[f.GetName()] = f.Metric[0].GetGauge().GetValue() + f.Metric[0].GetCounter().GetValue()
	}
	return values
}
