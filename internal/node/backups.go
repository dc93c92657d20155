package node

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	backupLookEvery  = time.Second
	backupRetryAfter = time.Minute
	backupHungMax    = time.Second // for a running backup when the node stops
	backupName       = "20060102T150405Z.backup"

	backupLateMax         = 5 * time.Minute // a backup that takes longer counts as overdue
	backupFailureBytesMax = 200
)

// backupSource is the replica, as backups need it.
type backupSource interface {
	Ready() (bool, string)
	ClusterID() string
	writeBackup(io.Writer) error
}

// ownState is the replica as a backupSource.
type ownState struct{ *replica.Replica }

// writeBackup writes the state of this node. While the node is ready, that is at most moments behind the leader's.
func (l ownState) writeBackup(w io.Writer) error {
	b, err := l.StaleBackup()
	if err != nil {
		return err
	}
	return b.Write(w)
}

// backups writes the node's state into a folder at intervals, while the node is ready. A file gets its name only after
// it was read back whole, and only then are older ones removed. Names contain the cluster and the node, and files of
// others are never removed: an empty cluster that replaces a lost one leaves the backups of that one alone.
type backups struct {
	node   string
	source backupSource
	log    *slog.Logger

	mu       sync.Mutex
	cfg      config.BackupConfig
	since    time.Time // when the folder was configured
	newest   time.Time // of the last backup in it; zero if there is none
	failed   time.Time // of the last attempt that failed
	failures int
	failure  backupFailure // the last one in this folder
}

// backupFailure is a failed attempt. Unlike backups.failed, it outlasts a reload, which only starts the next attempt early.
type backupFailure struct {
	at    time.Time
	cause string
}

func newBackups(node string, cfg config.BackupConfig, source backupSource, log *slog.Logger) *backups {
	return &backups{node: node, source: source, log: log, cfg: cfg, since: time.Now()}
}

func (b *backups) configure(cfg config.BackupConfig) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if cfg.Dir != b.cfg.Dir {
		b.since, b.newest, b.failure = time.Now(), time.Time{}, backupFailure{}
	}
	b.cfg, b.failed = cfg, time.Time{}
}

// run writes backups until ctx ends. A hanging disk delays nothing else.
func (b *backups) run(ctx context.Context) error {
	done := make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(backupLookEvery)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				b.runOnce()
			case <-ctx.Done():
				return
			}
		}
	}()

	<-ctx.Done()
	select {
	case <-done:
	case <-time.After(backupHungMax):
		b.log.Warn("stopping without the backup that is being written")
	}
	return nil
}

// runOnce writes a backup if one is due.
func (b *backups) runOnce() {
	b.mu.Lock()
	cfg, newest, failed := b.cfg, b.newest, b.failed
	b.mu.Unlock()

	if cfg.Dir == "" || time.Since(newest) < cfg.Every || time.Since(failed) < min(cfg.Every, backupRetryAfter) {
		return
	}
	if ready, _ := b.source.Ready(); !ready {
		return
	}

	prefix := fmt.Sprintf("quiesce-%s-%s-", b.source.ClusterID(), b.node)
	if newest.IsZero() { // a restart must not push older backups out
		if found := backupsIn(cfg.Dir, prefix); len(found) > 0 {
			newest = found[len(found)-1].taken
		}
	}

	var err error
	if age := time.Since(newest); age >= cfg.Every || age < 0 {
		now := time.Now()
		if err = b.write(cfg, prefix, now); err == nil {
			newest = now
		}
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cfg.Dir == cfg.Dir && !newest.After(time.Now()) {
		b.newest = newest
	}
	if err != nil {
		b.failed = time.Now()
		b.failures++
		if b.cfg.Dir == cfg.Dir {
			b.failure = backupFailure{b.failed, backupCause(err)}
		}
		b.log.Error("the backup failed; the older ones are kept, and it is tried again", "dir", cfg.Dir, "error", err)
	}
}

// backupCause returns the cause of a failure for the status. Every token may read that, so the paths stay in the log.
func backupCause(err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	return text.Clip(err.Error(), backupFailureBytesMax)
}

// backupStatus returns nil for a development node without backups, because nobody expects it to have any.
func (n *Node) backupStatus() *replica.BackupStatus {
	status := n.backups.status()
	if n.cfg.Dev && status.EveryMs == 0 {
		return nil
	}
	return &status
}

// status describes the last backup and the last failure. A hanging disk causes no failure, so it shows as an overdue backup.
func (b *backups) status() replica.BackupStatus {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cfg.Dir == "" {
		return replica.BackupStatus{}
	}

	ageMs := func(t time.Time) uint64 { return uint64(max(1, time.Since(t).Milliseconds())) }
	status := replica.BackupStatus{EveryMs: uint64(b.cfg.Every.Milliseconds())}
	due := b.since
	if !b.newest.IsZero() {
		status.AgeMs, due = ageMs(b.newest), b.newest.Add(b.cfg.Every)
	}

	if time.Since(due) > backupLateMax {
		status.OverdueMs = ageMs(due)
	}
	if f := b.failure; !f.at.IsZero() {
		status.Failing, status.Failure, status.FailureAgeMs = f.at.After(b.newest), f.cause, ageMs(f.at)
	}
	return status
}

func (b *backups) write(cfg config.BackupConfig, prefix string, now time.Time) error {
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return err
	}

	part, path := filepath.Join(cfg.Dir, prefix+"next.part"), filepath.Join(cfg.Dir, prefix+now.UTC().Format(backupName))
	defer os.Remove(part) // after success there is no such file
	header, err := b.writeVerified(part)
	if err != nil {
		return err
	}
	if err := os.Rename(part, path); err != nil {
		return err
	}

	if dir, err := os.Open(cfg.Dir); err == nil {
		_ = dir.Sync() // some network file systems cannot
		_ = dir.Close()
	}
	b.log.Info("backup written and verified", "file", path, "revision", header.Revision)

	// Older backups are removed only now that the new backup is verified and has its name.
	found := backupsIn(cfg.Dir, prefix)
	surplus := len(found) - cfg.Keep
	for _, old := range found {
		if surplus <= 0 || old.path == path { // it is not the last by name if the clock was set back
			continue
		}
		surplus--
		if err := os.Remove(old.path); err != nil {
			b.log.Warn("an old backup cannot be removed", "error", err)
		}
	}
	return nil
}

// writeVerified writes a backup, and reads it as a restore would.
func (b *backups) writeVerified(path string) (header fsm.BackupHeader, err error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return header, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()

	buffered := bufio.NewWriter(file)
	if err := b.source.writeBackup(buffered); err != nil {
		return header, err
	}
	if err := errors.Join(buffered.Flush(), file.Sync()); err != nil {
		return header, err
	}

	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return header, err
	}
	_, header, err = fsm.ReadBackup(file)
	return header, err
}

type backupFile struct {
	path  string
	taken time.Time
}

// backupsIn returns the backups whose names have the prefix, oldest first.
func backupsIn(dir, prefix string) (found []backupFile) {
	entries, _ := os.ReadDir(dir) // writing reports a folder that cannot be used
	for _, entry := range entries {
		rest, own := strings.CutPrefix(entry.Name(), prefix)
		if taken, err := time.Parse(backupName, rest); own && err == nil {
			found = append(found, backupFile{filepath.Join(dir, entry.Name()), taken})
		}
	}
	return found
}

var (
	descBackupAge      = prometheus.NewDesc("quiesce_backup_age_seconds", "Age of the last backup that this node has written and verified; without one, the time since backups were turned on.", nil, nil)
	descBackupEvery    = prometheus.NewDesc("quiesce_backup_interval_seconds", "Configured time between two backups of this node.", nil, nil)
	descBackupFailures = prometheus.NewDesc("quiesce_backup_failures_total", "Backups that this node could not write or verify.", nil, nil)
)

// Describe implements prometheus.Collector.
func (b *backups) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descBackupAge, descBackupEvery, descBackupFailures} {
		out <- d
	}
}

// Collect implements prometheus.Collector. A node that writes no backups has no such metrics.
func (b *backups) Collect(out chan<- prometheus.Metric) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cfg.Dir == "" {
		return
	}

	from := b.newest
	if from.IsZero() {
		from = b.since
	}
	out <- prometheus.MustNewConstMetric(descBackupAge, prometheus.GaugeValue, time.Since(from).Seconds())
	out <- prometheus.MustNewConstMetric(descBackupEvery, prometheus.GaugeValue, b.cfg.Every.Seconds())
	out <- prometheus.MustNewConstMetric(descBackupFailures, prometheus.CounterValue, float64(b.failures))
}
