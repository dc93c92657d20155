package reaper

import (
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// activity records what the client of a transaction has done since this leader first saw that its instance is lost.
//
// One reading cannot show that a client is gone. A connection sleeps between any two statements, and the time that the
// process list shows for it may include its last statement. But that time starts again with each statement, so two
// readings show whether there was one in between.
type activity struct {
	instance string        // the lost instance
	first    mysql.Process // the first reading of the present statement or pause
	firstAt  time.Time     // zero before the first reading
	works    bool          // the client has sent a statement since the loss
	idle     time.Duration // for how long it has certainly sent none; 0 while a statement runs
}

// observe takes a row of the process list that the server has read between the times asked and answered.
func (a *activity) observe(p mysql.Process, asked, answered time.Time) {
	const rounding = time.Second // the server reports whole seconds
	elapsed := asked.Sub(a.firstAt)
	statementEnded := !a.first.Idle() && p.Idle() // that says nothing about the client, which may have sent it before the loss
	if a.firstAt.IsZero() || statementEnded {
		a.first, a.firstAt, a.idle = p, answered, 0
		return
	}
	timeStartedAgain := p.Time+rounding < a.first.Time+elapsed
	becameBusy := a.first.Idle() && !p.Idle()
	if timeStartedAgain || becameBusy {
		a.works = true
	}
	a.idle = 0
	if p.Idle() {
		a.idle = min(elapsed, p.Time)
	}
}

// noteActivity updates the activity of a transaction after its connection was looked up.
func (t *tracked) noteActivity(asked, answered time.Time) {
	if t.activity.instance != t.claim.instance {
		t.activity = activity{instance: t.claim.instance}
	}
	if t.claim.lost {
		t.activity.observe(t.Process, asked, answered)
	}
}

// judgeLost decides about a transaction that was open when its instance was lost. The instance may only be cut off from
// the cluster, so the transaction is killed only if its client has stopped using it.
func (w *watcher) judgeLost(t *tracked) verdict {
	switch {
	case t.activity.works:
		return leave("%s, but it still works: it has sent statements since", t.claim.doom)
	case !t.Idle():
		return wait("%s, but a statement is still running", t.claim.doom)
	case t.activity.idle < w.watch.KillIdle:
		return wait("%s; it will be ended if it stays idle for %v", t.claim.doom, w.watch.KillIdle)
	}
	v := w.toEnd(t, t.claim.doom+", and it has been idle since")
	v.onlyIfIdle = true
	return v
}
