package reaper

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// Privileges that the account may lack.
const (
	privilegeProcess = mysql.PrivilegeProcess
	privilegeKill    = mysql.PrivilegeKill
)

// watcher reads the transactions of one source. All fields but those noted belong to the goroutine of run.
type watcher struct {
	task   *Task
	name   string
	watch  Watch
	reader Reader
	roster *roster // has its own lock
	logger *slog.Logger

	failures   int
	failsSince time.Time // the first of those
	said       string    // why the source cannot be read, as last logged
	tracked    map[key]*tracked
	waits      waitWatch
	lost       map[string]bool // instances that were lost at the last reading
	partial    bool            // the last reading, or what is tracked of it, is incomplete
	life       mysql.Life
	lifeSince  uint64    // reports since this cluster time are certainly about the server's present life
	grantsFrom uint64    // the reader's connection with which the grants were last read
	grantsAt   time.Time // when that was

	manual chan *killRequest
	poked  chan struct{}

	mu      sync.Mutex
	status  SourceStatus // as of the last reading
	shown   []Transaction
	seenAt  time.Time
	missing map[string]string // how to grant each privilege that the account lacks
	jobs    map[*job]bool
}

func newWatcher(t *Task, name string, roster *roster) *watcher {
	source := t.Sources[name]
	return &watcher{task: t, name: name, watch: source.Watch, reader: source.Reader, roster: roster, logger: t.Logger.With("source", name),
		tracked: map[key]*tracked{}, manual: make(chan *killRequest), poked: make(chan struct{}, 1),
		status:  SourceStatus{Source: name, Threshold: source.Watch.Threshold, Policy: source.Watch.Kill, Detail: "not read yet"},
		missing: map[string]string{}, jobs: map[*job]bool{}}
}

// run reads until ctx ends. If the source does not answer, the pauses grow, even while an operator waits.
func (w *watcher) run(ctx context.Context) error {
	defer w.reader.Release()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		poked := w.poked
		if w.failures > 0 {
			poked = nil
		}
		select {
		case <-ctx.Done():
			return nil
		case request := <-w.manual:
			request.answer <- w.killManually(ctx, request)
			continue
		case <-poked:
		case <-timer.C:
		}
		timer.Reset(w.look(ctx))
	}
}

// look reads once, acts on the result, and returns the time until the next reading.
func (w *watcher) look(ctx context.Context) time.Duration {
	began := w.openJobs()
	instances := w.roster.instances()
	reading, err := w.reader.Read(ctx, w.watch.Threshold)
	if err == nil {
		err = w.take(ctx, reading, instances)
	}
	if ctx.Err() != nil {
		return w.watch.Every
	}
	if err != nil {
		w.fail(err)
		return w.task.config.backoff(w.failures)
	}
	w.failures = 0
	w.recovered()
	w.judgeJobs(began)
	if w.hurried() {
		return mysql.TransactionReadsEvery
	}
	return w.watch.Every
}

// fail stores why the source cannot be read, and logs it once.
func (w *watcher) fail(err error) {
	if w.failures++; w.failures == 1 {
		w.failsSince = time.Now()
	}
	why := reason(err)
	if errors.Is(err, mysql.ErrLacksProcess) {
		w.lacks(privilegeProcess)
	}
	if why != w.said {
		w.said = why
		w.logger.Warn("cannot read the transactions of a source", "reason", why)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.status.Reachable, w.status.Watched, w.status.Detail, w.status.Long, w.status.Oldest = errors.Is(err, mysql.ErrLacksProcess), false, why, 0, 0
	w.status.IsBlind = why == mysql.QuoteError(err) && time.Since(w.failsSince) >= waitCountsAfter
	w.shown, w.status.Waits = nil, nil // it is unknown which of them are still open
	for j := range w.jobs {
		j.waits(why, w.task.config.UnreachableMax)
	}
}

func (w *watcher) recovered() {
	if w.said != "" {
		w.logger.Info("can read the transactions of a source again")
		w.said = ""
	}
	w.has(privilegeProcess)
}

// reason returns a class of failure, or else quotes MySQL. It never returns the driver's text, which may contain addresses and accounts.
func reason(err error) string {
	for _, class := range []error{mysql.ErrLacksProcess, mysql.ErrAccountLimit, mysql.ErrUnreachable, mysql.ErrDenied} {
		if errors.Is(err, class) {
			return class.Error()
		}
	}
	return cmp.Or(mysql.QuoteError(err), "failed")
}

// lacks stores a missing privilege, and logs it once.
func (w *watcher) lacks(privilege string) {
	advice := w.reader.HowToGrant(privilege)
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, said := w.missing[privilege]; !said {
		w.missing[privilege] = advice
		w.logger.Warn("the account that watches transactions lacks a privilege", "privilege", privilege, "next", advice)
	}
}

func (w *watcher) has(privilege string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.missing, privilege)
}

// lookAtGrants checks in advance whether the account can kill other users' connections.
func (w *watcher) lookAtGrants(ctx context.Context, reading mysql.Reading) error {
	if w.watch.Kill == KillNever || w.grantsFrom == reading.Connection && time.Since(w.grantsAt) < grantsEvery {
		return nil
	}
	may, known, err := w.reader.MayKill(ctx)
	if err != nil {
		return err
	}
	w.grantsFrom, w.grantsAt = reading.Connection, time.Now()
	switch {
	case may:
		w.has(privilegeKill)
	case known:
		w.lacks(privilegeKill)
	}
	return nil
}

// poke requests a reading soon.
func (w *watcher) poke() {
	select {
	case w.poked <- struct{}{}:
	default:
	}
}
