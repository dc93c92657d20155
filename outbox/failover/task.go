package failover

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mysql"
	"github.com/quiescehq/quiesce/internal/rediscache"
)

// PollsMax is the number of answers that are remembered per server.
const PollsMax = 120

// ErrConfig means that a Config is invalid.
var ErrConfig = errors.New("failover: configuration not usable")

var errRefused = errors.New("refused")

// Log is the part of the replicated log that the task uses.
type Log interface {
	Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error)
	View(f func(*fsm.State))
}

// Target is a Redis. [rediscache.Target] implements it.
type Target interface {
	Identity(ctx context.Context) (rediscache.Identity, error)
}

// Source is a MySQL server. [mysql.Source] implements it.
type Source interface {
	Position(ctx context.Context) (mysql.Position, error)
	Holds(ctx context.Context, p, earlier mysql.Position) (holds, known bool, err error)
}

// Memory knows the rows that were written recently. [outbox.Task] implements it.
type Memory interface {
	WrittenSince(target string, since time.Time) (rows []fsm.RowRef, covered bool)
}

// Config has the intervals. See [Default].
type Config struct {
	Every               time.Duration // between two requests to a server
	CallTimeout         time.Duration
	ProposeTimeout      time.Duration
	ReconciliationRetry time.Duration // before another reconciliation is started after an unsuccessful one
	Slack               time.Duration // subtracted from each time since when writes may be lost
	ConfirmMs           uint64        // for the reconciliations
}

// Default returns the intervals for production.
func Default() Config {
	return Config{Every: time.Second, CallTimeout: 2 * time.Second, ProposeTimeout: 10 * time.Second, ReconciliationRetry: 30 * time.Second, Slack: 2 * time.Second, ConfirmMs: 2_000}
}

// Parts has the dependencies of a Task.
type Parts struct {
	Log     Log
	Targets map[string]Target
	Sources map[string]Source
	Memory  Memory
	Logger  *slog.Logger
}

// Task observes the servers while this node leads.
type Task struct {
	Parts
	config Config
}

// New checks the configuration; the error wraps [ErrConfig].
func New(config Config, parts Parts) (*Task, error) {
	if config.Every <= 0 || config.CallTimeout <= 0 || config.ProposeTimeout <= 0 || config.ReconciliationRetry <= 0 || config.Slack < 0 {
		return nil, ErrConfig
	}
	return &Task{Parts: parts, config: config}, nil
}

// Name is the task's name in logs.
func (t *Task) Name() string { return "failover" }

// Run observes the servers until ctx ends, and then returns nil. It includes servers that no mapping uses.
func (t *Task) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	watch := func(look func(context.Context)) {
		group.Go(func() error {
			ticker := time.NewTicker(t.config.Every)
			defer ticker.Stop()
			for ctx.Err() == nil {
				look(ctx)
				select {
				case <-ticker.C:
				case <-ctx.Done():
				}
			}
			return nil
		})
	}
	for name, target := range t.Targets {
		watch((&targetWatch{task: t, name: name, target: target}).look)
	}
	for name, source := range t.Sources {
		watch((&sourceWatch{task: t, name: name, source: source}).look)
	}
	watch((&needs{task: t, tried: map[string]attempt{}}).look)
	return group.Wait()
}

// named returns the stored identity of a server. used reports whether a mapping uses the server; only then is the
// identity stored.
func (t *Task) named(kind fsm.ServerKind, name string) (known fsm.Server, used bool) {
	t.Log.View(func(s *fsm.State) {
		known, _ = s.Server(kind, name)
		used = slices.Contains(s.ServersOf(kind), name)
	})
	return known, used
}

// propose returns the first refusal as an error.
func (t *Task) propose(ctx context.Context, commands ...fsm.Command) ([]fsm.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, t.config.ProposeTimeout)
	defer cancel()
	ops := make([]fsm.Op, len(commands))
	for i, c := range commands {
		ops[i].Command = c
	}
	results, err := t.Log.Propose(ctx, ops...)
	if err != nil {
		return nil, err
	}
	for _, r := range results {
		if r.Refused() {
			return results, errors.Join(errRefused, errors.New(string(r.Code)+": "+r.Detail))
		}
	}
	return results, nil
}

// targetWatch observes one target.
type targetWatch struct {
	task    *Task
	name    string
	target  Target
	history []poll
}

func (w *targetWatch) look(ctx context.Context) {
	asked := time.Now()
	call, cancel := context.WithTimeout(ctx, w.task.config.CallTimeout)
	id, err := w.target.Identity(call)
	cancel()
	if err != nil || id.Life == "" || id.Role != rediscache.RolePrimary || id.Loading {
		return
	}
	known, used := w.task.named(fsm.ServerTarget, w.name)
	if !used {
		return
	}
	now := describe(id)
	switch {
	case known.Identity == now:
	case known.Identity == "":
		if !w.observe(ctx, known, now, "") {
			return
		}
	case !w.changed(ctx, known, id):
		return // it will be checked again, with the same history
	}
	if len(w.history) > 0 && describe(w.history[len(w.history)-1].id) != now {
		w.history = nil
	}
	w.history = append(w.history, poll{at: asked, id: id})
	if len(w.history) > PollsMax {
		w.history = slices.Delete(w.history, 0, 1)
	}
}

// changed handles a target with another identity, and reports whether the new one was stored.
func (w *targetWatch) changed(ctx context.Context, known fsm.Server, id rediscache.Identity) bool {
	found := judge(w.remembered(known), id)
	log := w.task.Logger.With("target", w.name)
	if found.none {
		log.Info("the target was replaced or restarted, and lost no writes")
		return w.observe(ctx, known, describe(id), "")
	}
	if found.known {
		since := found.since.Add(-w.task.config.Slack)
		if rows, covered := w.task.Memory.WrittenSince(w.name, since); covered {
			if err := w.again(ctx, rows); err == nil {
				log.Warn("the target may have lost writes; they are repeated", "reason", found.why, "rows", len(rows), "since", time.Since(since).Round(time.Millisecond))
				return w.observe(ctx, known, describe(id), "")
			}
		}
	}
	if !w.observe(ctx, known, describe(id), found.why) {
		return false
	}
	log.Warn("the target may have lost writes that are not known any more; its mappings need reconciliation", "reason", found.why)
	return true
}

// remembered returns the history if it belongs to the stored identity.
func (w *targetWatch) remembered(known fsm.Server) []poll {
	if n := len(w.history); n > 0 && describe(w.history[n-1].id) == known.Identity {
		return w.history
	}
	return nil
}

func (w *targetWatch) again(ctx context.Context, rows []fsm.RowRef) error {
	for chunk := range slices.Chunk(rows, fsm.EventsBatchMax) {
		if _, err := w.task.propose(ctx, fsm.EnqueueEvents{Events: chunk}); err != nil {
			return err
		}
	}
	return nil
}

func (w *targetWatch) observe(ctx context.Context, known fsm.Server, identity, cause string) bool {
	_, err := w.task.propose(ctx, fsm.ObserveServer{Kind: fsm.ServerTarget, Name: w.name, Before: known.Identity, Identity: identity, Cause: cause})
	return err == nil
}

// sourceWatch observes one source.
type sourceWatch struct {
	task   *Task
	name   string
	source Source
	last   *mysql.Position
}

func (w *sourceWatch) look(ctx context.Context) {
	call, cancel := context.WithTimeout(ctx, 2*w.task.config.CallTimeout)
	defer cancel()
	now, err := w.source.Position(call)
	if err != nil {
		return
	}
	known, used := w.task.named(fsm.ServerSource, w.name)
	if !used {
		return
	}
	cause, ok := w.compare(call, known, now)
	if !ok {
		return
	}
	identity := strings.TrimSpace(now.Server + " " + now.Life)
	if known.Identity != identity || cause != "" {
		_, err := w.task.propose(ctx, fsm.ObserveServer{Kind: fsm.ServerSource, Name: w.name, Before: known.Identity, Identity: identity, Cause: cause})
		if err != nil {
			return
		}
		if cause != "" {
			w.task.Logger.Warn("the source may have lost commits; its mappings need reconciliation", "source", w.name, "reason", cause)
		}
	}
	w.last = &now
}

// compare returns the consequences of a change. ok is false if the server did not answer.
func (w *sourceWatch) compare(ctx context.Context, known fsm.Server, now mysql.Position) (cause string, ok bool) {
	server, life, _ := strings.Cut(known.Identity, " ")
	switch {
	case known.Identity == "":
		return "", true
	case life != "" && now.Life != "" && life != now.Life:
		return "the MySQL server was restarted or replaced, and without GTIDs it is unknown which commits it lacks", true
	case w.last == nil && server == now.Server:
		return "", true
	case w.last == nil:
		return "another MySQL server answers, and this leader did not see the one before", true
	}
	holds, comparable, err := w.source.Holds(ctx, now, *w.last)
	switch {
	case err != nil:
		return "", false
	case comparable && !holds:
		return "the MySQL server lacks commits that were there", true
	case !comparable && server != now.Server:
		return "another MySQL server answers, and without GTIDs it is unknown which commits it lacks", true
	}
	return "", true
}

// needs starts the reconciliations that mappings need.
type needs struct {
	task  *Task
	tried map[string]attempt // by mapping
}

// attempt is the last start of a reconciliation.
type attempt struct {
	at    time.Time
	index uint64 // of the mapping's record
}

func (d *needs) look(ctx context.Context) {
	var start []fsm.StartReconciliation
	d.task.Log.View(func(s *fsm.State) {
		room := fsm.ReconciliationsRunningMax
		s.Reconciliations(0, func(p fsm.Reconciliation) bool {
			if p.State == fsm.ReconciliationRunning {
				room--
			}
			return true
		})
		s.Needs(func(x fsm.Need) bool {
			if len(start) >= room {
				return false
			}
			m, _ := s.Mapping(x.Mapping)
			p, there := s.Reconciliation(x.Reconciliation)
			last := d.tried[x.Mapping]
			switch {
			case there && underWay(p.State):
			case m.Changed != "": // a reconciliation would fail at once
			case last.index != m.Index || time.Since(last.at) >= d.task.config.ReconciliationRetry:
				start = append(start, fsm.StartReconciliation{Mapping: x.Mapping, ReconciliationOptions: d.task.options(m), Need: true})
				d.tried[x.Mapping] = attempt{at: time.Now(), index: m.Index}
			}
			return true
		})
	})
	for _, x := range start {
		results, err := d.task.propose(ctx, x)
		if err != nil { // another reconciliation is running, or the log does not answer: it will be tried again
			d.task.Logger.Warn("a mapping needs reconciliation, but it could not be started; retrying", "mapping", x.Mapping, "error", err)
			continue
		}
		d.task.Logger.Info("a mapping needs reconciliation; it was started", "mapping", x.Mapping, "reconciliation", results[0].Reconciliation.ID)
	}
}

// underWay reports whether a reconciliation has not ended. One that is paused or awaits approval can continue later.
func underWay(state fsm.ReconciliationState) bool {
	return state == fsm.ReconciliationRunning || state == fsm.ReconciliationPaused || state == fsm.ReconciliationAwaitingApproval
}

// options returns the options for the reconciliation that a mapping needs. If the mapping owns its prefix, it also
// looks for keys without a row, because an old dump may have restored them, and comparing the table's rows does not
// find them. If the mapping only invalidates keys, their values cannot be compared, so all its keys are removed.
func (t *Task) options(m fsm.Mapping) fsm.ReconciliationOptions {
	var spec struct {
		Mode       string `json:"mode"`
		OwnsPrefix bool   `json:"owns_prefix"`
	}
	_ = json.Unmarshal(m.Spec, &spec) // if it cannot be read, the reconciliation fails with the reason
	out := fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Cap: fsm.TokenMax, ConfirmMs: t.config.ConfirmMs, Orphans: spec.OwnsPrefix}
	if spec.Mode == "invalidate" {
		out.Mode = fsm.ReconciliationInvalidate
	}
	return out
}
