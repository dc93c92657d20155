package node

import (
	"context"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/outbox/capture"
	"github.com/quiescehq/quiesce/outbox/relay"
)

// readers has the tasks that read changes from the sources. To reconciliations and to the status of caches they are one
// reader, which is drained when all of them are.
type readers struct {
	relays  *relay.Task
	capture *capture.Task
	jointMarks
}

// openReaders builds the readers of binary logs and outbox tables. If a later step fails, [work.close] closes them.
func (w *wiring) openReaders() error {
	binlogs, err := openBinlogs(w.servers)
	if err != nil {
		return err
	}

	readsRows := each(w.servers.cfg.Sources, func(source config.SourceConfig) bool { return source.Binlog.ReadRows })
	captures, err := capture.New(capture.Default(), capture.Parts{Log: w.journal, Sources: binlogs, Tables: w.tableChecks.Look,
		NoteRename: w.tableChecks.NoteRename, Logger: w.logger,
		Deliver: w.delivery.DeliverNow, DeliverImages: w.delivery.DeliverImages, Remove: w.delivery.RemoveNow, NoteUnkeyed: w.unkeyed.Note,
		Work: &w.parentWork, ReadsRows: readsRows, Shards: w.servers.shards, Progress: w.progress, Incidents: w.incidents})
	if err != nil {
		return errors.Join(err, closeBinlogs(binlogs))
	}

	relays, err := relay.New(w.servers.cfg.Relay(), relay.Parts{Log: w.log, Mapper: rowMapper{w.mappings.Keys, w.tableChecks.Changed},
		Sources: each(w.servers.outboxes, func(s *mysql.OutboxSource) relay.Source { return s }), Logger: w.logger,
		NoteUnkeyed: w.unkeyed.Note, Unused: captures.CapturesAll, Progress: w.progress, Incidents: w.incidents})
	if err != nil {
		return errors.Join(err, closeBinlogs(binlogs))
	}

	w.readers = &readers{relays: relays, capture: captures, jointMarks: jointMarks{Relay: relays, Capture: captures}}
	w.tableChecks.Capture = w.readers
	return nil
}

// Close ends the connections of the binlog accounts.
func (r *readers) Close() error { return closeBinlogs(r.capture.Sources) }

func (r *readers) tasks() []replica.Task { return []replica.Task{r.relays, r.capture} }

func (r *readers) collectors() []prometheus.Collector {
	return []prometheus.Collector{relayCollector{r.relays}, captureCollector{r.capture}}
}

// Nudge makes the source's readers look at once, and reports whether it has any.
func (r *readers) Nudge(source string) bool {
	r.capture.Mark(source)
	return r.relays.Nudge(source) || r.Captures(source)
}

// Hurry makes the reader of one way read a source to its end now.
func (r *readers) Hurry(source, way string) {
	if way == api.WayBinlog {
		r.capture.Hurry(source)
	} else {
		r.relays.Nudge(source)
	}
}

// ReadAsOf returns the time up to which the reader of a way has read a mapping's changes, and whether it is stuck.
func (r *readers) ReadAsOf(source, way string, m fsm.Mapping) (asOf time.Time, stuck bool) {
	if way == api.WayBinlog {
		return r.capture.ReadAsOf(source, m)
	}
	return r.relays.ReadAsOf(source)
}

// BinlogDrained is Drained for a cache that follows the binary log.
func (r *readers) BinlogDrained(source string, mark uint64) bool {
	return r.forBinlog().Drained(source, mark)
}

// OutboxDrained is Drained for any other cache.
func (r *readers) OutboxDrained(source string, mark uint64) bool {
	return r.forOutbox().Drained(source, mark)
}

// IsRelayFailing reports whether the rows of a source's outbox table cannot be relayed.
func (r *readers) IsRelayFailing(source string) bool { return r.relays.IsFailing(source) }

// Captures reports whether the source has a binlog account.
func (r *readers) Captures(source string) bool { return r.capture.Serves(source) }

// CheckCapture returns what prevents or hampers the capture of a mapping, each with its remedy.
func (r *readers) CheckCapture(ctx context.Context, spec mapping.Spec) []mysql.Finding {
	if !r.Captures(spec.Source) {
		return []mysql.Finding{{Level: mysql.LevelError, Field: "way", Reason: "source " + spec.Source + " has no binlog account: give it binlog.dsn in the configuration of each node"}}
	}
	return r.capture.Sources[spec.Source].Check(ctx, spec)
}

// CaptureFault returns why the changes of a captured mapping do not arrive, and what to do. It may be called within
// Log.View.
func (r *readers) CaptureFault(m fsm.Mapping) (fault, next string) { return r.capture.Fault(m) }

// CaptureFilter returns the setting by which a source leaves databases out of its binary log, or "".
func (r *readers) CaptureFilter(ctx context.Context, source string) string {
	return r.capture.Filter(ctx, source)
}
