package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/cache/doubt"
	"github.com/quiescehq/quiesce/internal/cache/keyscan"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// reconciliation is one running reconciliation. Two goroutines share it: scan reads chunks of the table in advance, and
// judge owns everything that changes.
type reconciliation struct {
	config   Config
	log      leader.Log
	deliver  func(context.Context, mapping.Read, []fsm.RowRef, uint64) []fsm.RowRef
	logger   *slog.Logger
	progress *progress

	incidents *incident.Board // may be nil

	mapping      *mapping.Mapping
	declared     mapping.Spec // of the whole mapping, also if only its readable part is compared
	hasSecretKey bool
	name         string // of the mapping; with revision, a copy from logged that scan may read
	revision     uint64
	index        uint64 // of the mapping's record; 0 before the mapping is compiled
	part         mysql.Part
	comparer     *compare.Comparer // used only by judge
	source       Source
	target       Target
	keys         *keyscan.Member // see joinPass

	hasTurn      func() bool
	passes       map[string]*keyscan.Passes // by target
	readyRepairs func() map[string]time.Time
	values       *values
	compared     func(target string)
	limits       *serverLimits
	gauge        *gauge
	brake        brake
	pace         *rate.Limiter // of this reconciliation
	adding       *rate.Limiter // for the keys that it adds: see setPace
	shared       *rate.Limiter // of all reconciliations of the leader

	removals  *rate.Limiter // likewise: see paceRemovals
	removedAt time.Time     // used only by judge

	// Used only by judge.
	logged   fsm.Reconciliation // the record in the replicated state
	saved    time.Time          // time of the last checkpoint
	window   window
	suspects compare.Queue
	samples  int    // examples of differences, logged or not
	estimate uint64 // number of rows to compare
	sparse   bool   // it reads only the rows that have keys: see cachedRows
	blind    bool   // it could not look for keys without a row

	suspectsAll bool     // it takes the keys that it cannot compare for stale
	asked       []string // all keys whose deletion awaits approval; nil if they are not all known

	endsDoubt bool // it runs for a need, or its result would end a gap or an earlier finding
	unproven  bool // a difference has got neither a verdict nor an event, so a dry run shows nothing
	memory    *recollection

	renewsExpiry bool // see needsExpiry
	relapses     *compare.Relapses
}

// runReconciliation runs one reconciliation until it has ended or ctx has. It returns no errors: it waits until they
// have passed, or they become the reconciliation's reason. It returns the keys about which it has asked, if it knows them.
func (t *Task) runReconciliation(ctx context.Context, record fsm.Reconciliation) (asked []string) {
	shown, done := t.track(record)
	defer done()
	logger := t.Logger.With("reconciliation", record.ID, "mapping", record.Mapping)
	logger.Info("reconciliation runs", "mode", record.Mode, "rows", record.Counts.Rows)
	for attempt := 0; ; attempt++ {
		p := &reconciliation{values: &t.values, config: t.config, log: t.Log, logger: logger, progress: shown, logged: record, saved: time.Now(),
			deliver: t.DeliverRead, relapses: t.relapsesOf(record.Revision), memory: t.memoryOf(record.ID),
			shared: t.shared, removals: t.removals, incidents: t.Incidents,
			passes: t.passes, limits: &t.limits, gauge: t.gauge, hasTurn: func() bool { return t.hasTurn(record.ID) }}
		p.setPace()
		err := p.work(ctx, t.Parts)
		p.endTurn()
		if !errors.Is(err, errMoved) || p.pause(ctx, laneJudge, attempt, err) != nil {
			if over := t.record(record.ID); over.FinishedAt > 0 {
				logger.Info("reconciliation ended", "state", over.State, "reason", over.Reason, "rows", over.Counts.Rows, "differences", over.Counts.Differences())
			} else if over.State == fsm.ReconciliationAwaitingApproval {
				logger.Info("reconciliation is waiting for approval", "approval_for", over.ApprovalFor)
			} else {
				logger.Info("reconciliation interrupted", "reason", err, "rows", p.logged.Counts.Rows)
			}
			return p.asked
		}
		record = t.record(record.ID)
	}
}

func (t *Task) record(id uint64) (p fsm.Reconciliation) {
	t.Log.View(func(s *fsm.State) { p, _ = s.Reconciliation(id) })
	return p
}

// work runs the reconciliation from its cursor to the end, and logs the end.
func (p *reconciliation) work(ctx context.Context, parts Parts) error {
	err := p.prepare(ctx, parts)
	defer p.leavePass()
	if err == nil && p.logged.Phase == fsm.ReconciliationRows && p.comparesRows() {
		if err = p.compareTable(ctx); err == nil {
			err = p.removeTableKeys(ctx)
		}
	}
	if err == nil && p.logged.Orphans {
		err = p.compareKeys(ctx, parts)
	}
	failed, isFailure := errors.AsType[*failure](fatal(err))
	switch {
	case err == nil:
		return p.finish(ctx, "")
	case failed == tableChanged && parts.Tables(ctx, p.logged.Mapping):
		return errMoved // the record now describes how the table has changed
	case isFailure:
		return p.finish(ctx, failed.reason)
	}
	return err
}

func (p *reconciliation) compareTable(ctx context.Context) error {
	after, err := startAfter(p.logged.Cursor)
	if err != nil {
		return err
	}
	if err := p.comparer.CatchUp(ctx); err != nil {
		return err
	}
	p.estimateRows(ctx)
	cached, sparse := p.cachedRows(ctx)
	if sparse {
		p.sparse = true
		p.estimate = p.logged.Counts.Read() + uint64(len(cached))
		p.progress.begin(p.logged.Counts.Read(), p.estimate)
	}

	group, ctx := errgroup.WithContext(ctx)
	chunks := make(chan chunk)
	group.Go(func() error {
		defer p.endTurn() // the last confirmations need none
		if sparse {
			return p.scanRows(ctx, cached, chunks)
		}
		return p.scan(ctx, after, chunks)
	})
	group.Go(func() error { return p.judge(ctx, chunks) })
	return group.Wait()
}

func startAfter(cursor string) ([]string, error) {
	if cursor == "" {
		return nil, nil
	}
	after, err := mapping.DecodeKey(cursor)
	if err != nil {
		return nil, fatal(err)
	}
	return after, nil
}

// prepare compiles the mapping and finds its source and target. If this node does not have them, it waits for another
// leader or an operator. It also waits until the outbox remembers the deliveries of this term, because until then no
// difference could get a verdict.
func (p *reconciliation) prepare(ctx context.Context, parts Parts) error {
	p.name = p.logged.Mapping
	p.revision = p.logged.Revision
	p.readyRepairs, p.compared = parts.ReadyRepairs, parts.Compared
	parts.Tables(ctx, p.logged.Mapping)
	record, err := p.mappingRecord()
	if err != nil {
		return err
	}
	if p.mapping, err = parts.compile(record); err != nil {
		return err
	}
	whole := p.mapping
	p.declared, p.hasSecretKey = whole.Spec(), whole.HasSecretKey()
	if p.suspectsAll = suspectsAll(p.logged, record); !p.suspectsAll {
		p.mapping = readablePart(p.mapping)
	}
	p.log.View(func(s *fsm.State) {
		p.endsDoubt = doubt.FollowsMissedChanges(p.logged, record) || doubt.IsInDoubt(s, record)
	})
	p.unproven = p.logged.Counts.InFlight > 0 // whoever has logged these rows has not said why
	p.index = record.Index
	if err := p.suits(); err != nil {
		return err
	}
	if p.part, err = partOf(p.logged); err != nil {
		return err
	}
	p.renewsExpiry = isFirstRepair(p.logged, record)
	err = p.retry(ctx, laneJudge, func() error {
		var known bool
		p.source = parts.sourceOf(record)
		if p.source == nil {
			return fmt.Errorf("%w: %s", errSourceMissing, record.Source)
		}
		if p.target, known = parts.Targets[record.Target]; !known {
			return fmt.Errorf("%w: %s", errTargetMissing, record.Target)
		}
		var revision uint64
		p.log.View(func(s *fsm.State) { revision = s.Revision() })
		if _, covered := parts.Acknowledged.Recent(fsm.RowRef{Mapping: record.Name}, revision); !covered {
			return errNoMemory
		}
		return nil
	})
	if err != nil {
		return err
	}
	if tables, isSharded := p.source.(*shard.Tables); isSharded && p.logged.Orphans {
		p.part.Shards = tables.Involved(whole, p.part.Shards)
	}
	p.source = limitedSource{p.source, p.config.limitOf(&p.limits.sources, record.Source)}
	reads := limitIn(&p.limits.values, record.Target, p.config.ReconciliationsMax)
	reading := parts.forComparer(record, p.mapping, limitedTarget{p.target, reads})
	reading.Source = p.source
	reading.Fill = p.logged.Fill
	if p.logged.Mode == fsm.ReconciliationDryRun { // it adds nothing, and reports all that is absent
		reading.NoRoom = nil
	}
	reading.Forms = cmp.Or(parts.Forms, p.formsThatNoteMembers())
	reading.Distrust = distrustOf(p.logged, record)
	if parts.Exact {
		reading.Distrust = compare.DistrustAll
	}
	reading.Retry = func(ctx context.Context, call func() error) error { return p.retry(ctx, laneJudge, call) }
	p.comparer = compare.New(reading)
	p.suspects = compare.Queue{Comparer: p.comparer, ConfirmMs: p.logged.ConfirmMs, RelayWait: p.config.RelayWait, WaitingMax: 1, Relapses: p.relapses}
	return nil
}

func (p Parts) forComparer(record fsm.Mapping, m *mapping.Mapping, target Target) compare.Parts {
	source := p.sourceOf(record)
	parts := compare.Parts{Name: record.Name, Mapping: m, Log: p.Log, Source: source, Target: target,
		Deliveries: p.Acknowledged, Relays: p.Relays, AdoptedByOthers: p.AdoptedByOthers}
	parts.NoRoom = (&roomCheck{log: p.Log, mapping: record.Name, target: target}).noRoom
	parts.OfOthers = func(ctx context.Context, keys []string) (map[string]bool, error) {
		return p.OfOthers(ctx, record.Name, keys)
	}

	if m.Spec().Way == mapping.WayBinlog {
		parts.Relays = p.BinlogRelays
	}
	if tables, isSharded := source.(*shard.Tables); isSharded {
		parts.Twins = tables.Twins
	}
	return parts
}

// valueComparer returns a comparer for the values of a mapping that can be read. It returns nil if there are none, or if this
// node cannot use the mapping or its servers.
func (p Parts) valueComparer(record fsm.Mapping) *compare.Comparer {
	m, err := p.compile(record)
	source := p.sourceOf(record)
	if err != nil || source == nil || p.Targets[record.Target] == nil {
		return nil
	}
	m = readablePart(m)
	if !m.NeedsRow() {
		return nil
	}
	return compare.New(p.forComparer(record, m, p.Targets[record.Target]))
}

// mappingRecord returns the mapping, if it has not changed since the reconciliation began. Otherwise half of the table
// would be compared by another rule.
func (p *reconciliation) mappingRecord() (fsm.Mapping, error) {
	var m fsm.Mapping
	p.log.View(func(s *fsm.State) { m, _ = s.Mapping(p.name) })
	if m.Revision != p.revision {
		return m, &failure{fmt.Sprintf("mapping_changed: the reconciliation began with revision %d, the cache is now at %d; start another reconciliation",
			p.revision, m.Revision)}
	}
	if m.Changed != "" {
		return m, &failure{"table_changed: " + explain.TableChange(fsm.TableChangeOf(m.Changed.Detail()))}
	}
	if p.index != 0 && m.Index != p.index {
		return m, errMoved // it continues with the table's new columns
	}
	return m, nil
}

// compile returns the compiled mapping of a record.
func (p Parts) compile(record fsm.Mapping) (*mapping.Mapping, error) {
	m, err := p.Mappings.CompileWith(record.Name, record.Revision, record.Spec, record.Columns, (*mapping.Residue)(record.Residue))
	if err != nil {
		return nil, &failure{"mapping_invalid: " + err.Error()}
	}
	return m, nil
}

// needed reports whether the cluster began the reconciliation because the cache may be wrong. Such a reconciliation also
// repairs rows without a verdict: no event may exist that would do it, and the need is over afterwards.
func (p *reconciliation) needed() bool { return p.logged.Cause != "" }

// comparesRows reports whether rows can be compared with their keys. For a mapping of mode invalidate they cannot: then
// they are read only to remove their keys.
func (p *reconciliation) comparesRows() bool {
	return p.mapping.NeedsRow() || p.suspectsAll
}

// suits returns an error if this kind of reconciliation is impossible for the mapping.
func (p *reconciliation) suits() error {
	switch {
	case !p.comparesRows() && !p.logged.Orphans:
		return &failure{"not_comparable: the cache only invalidates, so readers fill its keys and any value of a present row is right"}
	case p.logged.Fill && p.mapping.Spec().Mode != mapping.WriteThrough:
		return &failure{"not_fillable: in mode " + string(p.mapping.Spec().Mode) + " readers write the cache, and missing keys are not filled"}
	}
	return nil
}

// estimateRows estimates the number of rows once in a reconciliation. A sparse repair logs only the number of its own rows.
func (p *reconciliation) estimateRows(ctx context.Context) {
	if p.estimate = p.logged.Estimate; p.estimate == 0 || p.isAdopted() && p.logged.Cursor == "" {
		rows, err := p.source.EstimateRows(ctx, p.mapping, p.part)
		if err != nil {
			p.logger.Info("cannot estimate the number of rows", "error", err)
		}
		p.estimate = rows
	}
	p.progress.begin(p.logged.Counts.Read(), p.estimate)
}

// finish ends the reconciliation in the log.
func (p *reconciliation) finish(ctx context.Context, reason string) error {
	end := fsm.FinishReconciliation{ID: p.logged.ID, Reason: reason, Keep: p.isEvidence(), Blind: p.blind, SkipsUncached: p.logged.Recheck}
	_, err := p.propose(ctx, end)
	return err
}

// isEvidence reports whether the mapping may keep the result. That ends its doubts, so each doubted key must have got a verdict.
func (p *reconciliation) isEvidence() (covers bool) {
	p.log.View(func(s *fsm.State) { covers = doubt.CoversDoubts(s, p.logged) })

	lacksVerdicts := p.unproven || p.logged.Keys.InFlight > 0
	wouldClear := p.endsDoubt && p.logged.Mode == fsm.ReconciliationDryRun && p.logged.Divergent() == 0
	return covers && !(wouldClear && lacksVerdicts)
}

// propose repeats a command until its outcome is known. That is safe for all commands of this package: a checkpoint
// names the cursor that it continues, and a reconciliation that has ended refuses everything.
func (p *reconciliation) propose(ctx context.Context, command fsm.Command) (fsm.Result, error) {
	if p.endsDoubt {
		p.compared(p.declared.Target)
	}

	command = p.values.take(command)
	var answer fsm.Result
	err := p.retry(ctx, laneJudge, func() (err error) {
		answer, err = proposeOnce(ctx, p.log, command)
		return err
	})
	return answer, err
}

func proposeOnce(ctx context.Context, log leader.Log, command fsm.Command) (fsm.Result, error) {
	results, err := log.Propose(ctx, fsm.Op{Command: command})
	if err != nil {
		return fsm.Result{}, fmt.Errorf("%w: %w", errLog, err)
	}
	switch results[0].Code {
	case fsm.CodeOutboxFull, fsm.CodeStateFull:
		return results[0], errOutboxFull
	case fsm.CodeReconciliationEnded, fsm.CodeReconciliationNotFound:
		return results[0], errEnded
	}
	return results[0], nil
}

// awaitApproval makes the reconciliation wait for an approval, and ends its work here. If the answer to the proposal is
// lost, it is not repeated after an approval. Otherwise the reconciliation would ask again for what was just approved.
func (p *reconciliation) awaitApproval(ctx context.Context, what fsm.ApprovalFor, reason string) error {
	approved := false
	err := p.retry(ctx, laneJudge, func() error {
		var now fsm.Reconciliation
		p.log.View(func(s *fsm.State) { now, _ = s.Reconciliation(p.logged.ID) })
		if approved = now.Cap != p.logged.Cap || now.Removals != p.logged.Removals; approved {
			return nil
		}
		_, err := proposeOnce(ctx, p.log, fsm.AskForApproval{ID: p.logged.ID, ApprovalFor: what, Reason: reason})
		return err
	})
	switch {
	case err != nil:
		return err
	case approved:
		return errMoved
	}
	return errAwaitsApproval
}

// Numbers of failures in a row.
const (
	stalledAfter  = 4 // the reconciliation gives its place to another one
	unexpectedMax = 8 // without a class: it fails, because nothing says that they will pass
)

// retry repeats f until it succeeds, fails for good, or ctx ends. Progress shows what it waits for.
func (p *reconciliation) retry(ctx context.Context, l lane, f func() error) error {
	began, unexpected := time.Now(), 0
	defer p.progress.stalled[l].Store(false)
	wasDenied := false
	for attempt := 0; ; attempt++ {
		err := f()

		// The probes of a server see every failure but a denied table.
		denied := errors.Is(err, mysql.ErrDenied)
		if denied {
			p.noteIncident(err)
		} else if wasDenied {
			p.noteIncident(nil)
		}
		wasDenied = denied

		if err == nil {
			p.progress.wait(l, "")
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err = p.impatient(fatal(err), time.Since(began)); isFinal(err) {
			return err
		}
		if _, outdated := p.mappingRecord(); outdated != nil && !errors.Is(err, errLog) {
			return outdated // the failure may last for as long as it uses the former mapping
		}
		if waitCode(err) != waitUnexpected || errors.Is(err, context.DeadlineExceeded) {
			unexpected = 0
		} else if unexpected++; unexpected == unexpectedMax {
			return &failure{waitUnexpected + ": " + err.Error()}
		}
		p.progress.stalled[l].Store(attempt+1 >= stalledAfter)
		if err := p.pause(ctx, l, attempt, err); err != nil {
			return err
		}
	}
}

// noteIncident leaves out a mapping with several sources, because the error does not say which of them has failed.
func (p *reconciliation) noteIncident(err error) {
	if m, _ := p.mappingRecord(); len(m.AllSources()) == 1 {
		p.incidents.Note(incident.Attempt{Kind: fsm.ServerSource, Server: m.Source, Activity: incident.ReadingRows, Cache: p.name}, err)
	}
}

// impatient returns a failure if this reconciliation does not wait for the error to pass. It always waits for a replica
// that is behind, because that will catch up.
func (p *reconciliation) impatient(err error, waited time.Duration) error {
	denied := errors.Is(err, rediscache.ErrDenied) || errors.Is(err, mysql.ErrDenied)
	if p.config.Patience == 0 || isFinal(err) || errors.Is(err, mysql.ErrBehind) || !denied && waited < p.config.Patience {
		return err
	}
	return &failure{waitCode(err) + ": " + err.Error()}
}

// pause waits before the next attempt. The wait doubles up to a limit, with jitter in its upper half. It logs each
// cause only once.
func (p *reconciliation) pause(ctx context.Context, l lane, attempt int, cause error) error {
	code := waitCode(cause)
	if p.progress.wait(l, code) {
		p.logger.Warn("reconciliation waits", "waiting", code, "error", cause)
	}
	delay := p.config.RetryMax
	if attempt < 30 && p.config.RetryMin<<attempt < delay {
		delay = p.config.RetryMin << attempt
	}
	return pause.For(ctx, delay/2+rand.N(delay/2+1))
}
