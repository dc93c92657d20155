package client

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	reportsMax   = 16 // more than the number of phases
	reportPeriod = time.Second
	// acknowledgedFor limits the wait at the point of no return.
	acknowledgedFor = time.Second
)

// reporter reports the phases of a drain to the cluster, in order and without delaying it.
type reporter struct {
	drain  *drain
	queue  chan report
	again  chan struct{} // holds one; see repeat
	cancel context.CancelFunc
	done   chan struct{}
}

// report is a phase that must be reported.
type report struct {
	phase  Phase
	answer chan error // holds one; nil if nobody waits
}

func newReporter(d *drain) *reporter {
	r := &reporter{drain: d, queue: make(chan report, reportsMax), again: make(chan struct{}, 1), done: make(chan struct{})}
	var ctx context.Context
	ctx, r.cancel = context.WithCancel(context.Background())
	d.app.joined.Go(func() {
		defer close(r.done)
		r.run(ctx)
	})
	return r
}

func (r *reporter) add(next report) {
	select {
	case r.queue <- next:
	default: // the queue is longer than the number of phases
	}
}

// repeat reports the present phase again, after the cluster has undone a drain that goes on.
func (r *reporter) repeat() {
	select {
	case r.again <- struct{}{}:
	default:
	}
}

// ask reports a phase, and waits a short time for the answer.
func (r *reporter) ask(ctx context.Context, p Phase) error {
	ctx, cancel := context.WithTimeout(ctx, acknowledgedFor)
	defer cancel()
	answer := make(chan error, 1)
	r.add(report{p, answer})
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// run reports each phase when it begins, and once a second what has changed within it.
func (r *reporter) run(ctx context.Context) {
	ticker := time.NewTicker(jittered(reportPeriod))
	defer ticker.Stop()
	var phase Phase
	var told map[string]uint64
	for {
		select {
		case <-ctx.Done():
			return
		case next, more := <-r.queue:
			if !more {
				return
			}
			phase, told = next.phase, r.drain.app.readCounters()
			err := r.sendWithin(ctx, phase, told)
			if next.answer != nil {
				next.answer <- err
			}
		case <-r.again:
			if phase == "" {
				continue
			}
			if told = r.drain.app.readCounters(); r.sendWithin(ctx, phase, told) != nil {
				told = nil // so that the next tick tries again
			}
		case <-ticker.C:
			now := r.drain.app.readCounters()
			left, _ := r.drain.app.leftovers.unreported()
			if phase != "" && (left != nil || !maps.Equal(now, told)) {
				told = now
				_ = r.sendWithin(ctx, phase, told) // the error is logged, and the next report has the same content
			}
		}
	}
}

func (r *reporter) sendWithin(ctx context.Context, p Phase, counters map[string]uint64) error {
	if !r.drain.app.member.reachable() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportFor)
	defer cancel()
	err := r.send(ctx, p, counters)
	if err != nil {
		r.drain.app.log.Warn("could not report a phase", "phase", p, "error", err)
	}
	return err
}

// send reports a phase now. If the cluster could not be reached when the drain began, it first asks for the drain.
func (r *reporter) send(ctx context.Context, p Phase, counters map[string]uint64) error {
	m, leftovers := r.drain.app.member, &r.drain.app.leftovers
	if !m.drainKnown() {
		if _, err := m.askDrain(ctx, r.drain.request()); err != nil {
			return err
		}
	}
	left, version := leftovers.unreported()
	body := api.ReportPhase{Phase: string(p), Counters: counters, Leftovers: left}
	if p == PhaseFlush || p == PhaseLocks || p == PhaseClose {
		body.CutOff = r.drain.app.cutOff.read()
	}

	err := m.report(ctx, body)
	if left != nil && errors.Is(err, ErrStateFull) { // the phase is more important; the rows follow in a later report
		body.Leftovers = nil
		return m.report(ctx, body)
	}
	if left != nil && len(left.Keys) > 0 && saysInvalid(err) { // for example because a mapping was never declared
		r.drain.app.log.Error("could not report unsynced rows to Quiesce", "error", err)
		body.Leftovers = &api.Leftovers{Notes: left.Notes}
		err = m.report(ctx, body)
	}
	if err == nil {
		leftovers.reported(version)
	}
	return err
}

// saysInvalid reports whether an answer means that the report was invalid.
func saysInvalid(err error) bool {
	refused := (*Error)(nil)
	return errors.As(err, &refused) && (refused.Status == http.StatusUnprocessableEntity || refused.Code == api.CodeMappingNotFound)
}

// finish waits until the queued reports are sent or ctx ends. No report may be added afterwards.
func (r *reporter) finish(ctx context.Context) {
	close(r.queue)
	select {
	case <-r.done:
	case <-ctx.Done():
		r.cancel()
		<-r.done
	}
}
