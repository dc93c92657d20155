package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// The drain's own work in each phase, besides the tasks of the application.

// goodbyePart determines how much of phase reject the last messages on hijacked connections may take.
const goodbyePart = 4 // limit / goodbyePart

// waitForBalancers waits until load balancers have noticed, by probes and closed connections, that they must use other
// instances.
func (d *drain) waitForBalancers(ctx context.Context) (int, error) {
	d.sayGoodbye(false)
	noticed := time.NewTimer(d.app.budget.limit[PhaseLameDuck])
	defer noticed.Stop()
	select {
	case <-noticed.C:
	case <-ctx.Done():
	}
	return 0, nil
}

// sayGoodbye ends hijacked connections in the background. With last, new ones are no longer accepted.
func (d *drain) sayGoodbye(last bool) {
	all := d.app.hijacked.take(last)
	d.said.Go(func() {
		ctx, cancel := context.WithTimeout(d.ctx, d.app.budget.limit[PhaseReject]/goodbyePart)
		defer cancel()
		closeAll(ctx, all, d.app.log)
	})
}

// reject refuses new requests with an answer, on listeners that stay open, and waits for running requests. It cancels
// those that take too long early enough for them to finish in order.
func (d *drain) reject(ctx context.Context) (int, error) {
	a := d.app
	a.gate.set(gateReject)
	a.present.Load().work.end(d.why)
	d.sayGoodbye(true)
	defer d.said.Wait()
	streams := time.AfterFunc(a.budget.limit[PhaseReject]/goodbyePart, d.endStreams)
	defer streams.Stop()
	patient, cancel := d.pace.context(ctx, inOrder)
	defer cancel()
	slow, areUnwanted := d.awaitRequests(patient)
	if slow == 0 || d.ctx.Err() != nil {
		return 0, nil
	}
	if areUnwanted {
		return d.leaveUnwanted()
	}
	d.cancelRequests()
	if left := a.gate.wait(ctx); left > 0 {
		return int(left), errors.New(strings.Join(a.gate.visits.list(), "; "))
	}
	return 0, nil
}

// endStreams closes the streams that have not ended by themselves.
func (d *drain) endStreams() {
	if d.ctx.Err() != nil {
		return
	}
	streams, upgraded := d.app.gate.visits.endStreams(d.why)
	if streams > 0 {
		d.app.log.Warn("cut streams: to let them end in order, take their context from App.Stream", "streams", streams)
	}
	if upgraded > 0 {
		d.app.log.Warn("cut WebSockets without a close frame: to let them end in order, hand each connection to App.Hijacked", "connections", upgraded)
	}
}

// cancelRequests cancels the running requests. Their clients get an error or an incomplete answer, so they count as
// unfinished.
func (d *drain) cancelRequests() {
	gate := d.app.gate
	routes := gate.visits.list()
	if n := gate.visits.cut(); n > 0 {
		gate.cancelled.Add(uint64(n))
		d.leftOver("cancelled requests", n, errors.New(strings.Join(routes, "; ")))
	}
	gate.cancel(d.why)
	end, _ := d.pace.end(whole)
	d.servers.hasten(time.Now().Add(time.Until(end) / 2)) // the other half is for the handler
}

// endBackground cancels the background work, and waits for it. Shortly before the phase ends, it also cancels [App.Cutoff].
func (d *drain) endBackground(ctx context.Context) (int, error) {
	at := d.app.present.Load()
	at.background.end(d.why)

	patient, cancel := d.pace.context(ctx, inOrder)
	defer cancel()
	_, _ = d.app.background.wait(patient) // the next wait returns the result
	if !d.wasUndone() {
		at.cutoff.end(d.why)
	}
	return d.app.background.wait(ctx)
}

// giveLocksBack releases the locks after the flush tasks, which may need them, in the reverse order of taking. They
// share requests, and are released in the order of sending.
func (d *drain) giveLocksBack(ctx context.Context) (int, error) {
	d.app.sealed.Store(true)
	l := d.app.member.currentLease()
	if l == nil {
		return 0, nil
	}
	held := l.newestFirst()
	ops := make([]*op, len(held))
	errs := make([]error, len(held))
	for i, h := range held {
		l.drop(h)
		h.end(ErrUnlocked)
		ops[i], errs[i] = h.startRelease()
	}
	ctx, cancel := context.WithTimeout(ctx, d.told(PhaseLocks))
	defer cancel()
	for i, h := range held {
		if err := h.await(ctx, ops[i], errs[i]); err != nil && !errors.Is(err, ErrNotHolder) {
			d.app.log.Warn("could not release a lock; it is released when the lease ends", "lock", h.String(), "error", err)
		}
	}
	return 0, nil
}

// told returns how long a phase waits for the cluster.
func (d *drain) told(p Phase) time.Duration { return max(d.app.budget.limit[p], reportFor) }

func (d *drain) closeServers(ctx context.Context) (int, error) {
	if err := d.servers.shutdown(ctx); err != nil {
		d.app.log.Warn("closed connections that were still in use", "error", err)
	}
	return 0, nil
}

// leave reports the end of the instance. If that fails, its lease expires. Reports that are still queued may use half
// of the time, because the last one matters more.
func (d *drain) leave(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, d.told(PhaseLeave))
	defer cancel()
	reporting, done := context.WithTimeout(ctx, d.told(PhaseLeave)/2)
	defer done()
	d.reports.finish(reporting)
	if !d.app.member.reachable() {
		return 0, nil
	}
	if err := d.app.member.leave(ctx, api.Incarnation{Crash: d.why.crash()}); err != nil {
		d.app.log.Warn("could not report the exit; the instance counts as lost when its lease ends", "error", err)
	}
	return 0, nil
}

// noteOf describes unfinished work, for the log and for operators.
func noteOf(p Phase, what string, n int, err error) string {
	text := fmt.Sprintf("%s: %s", p, what)
	if n > 0 {
		text += fmt.Sprintf(": %d left", n)
	}
	if err != nil {
		text += ": " + err.Error()
	}
	return text
}
