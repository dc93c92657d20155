package simulation

import (
	"fmt"
	"math/rand/v2"

	"github.com/quiescehq/quiesce/fsm"
)

// Times are in seconds.
const (
	service  = "web"
	leaseTTL = 10
	minReady = 10
	observe  = 40
)

// world is one history.
type world struct {
	*rand.Rand
	platform

	state *fsm.State
	level int
	term  uint64
	now   int

	budget    fsm.PutService
	rules     fsm.RolloutRules
	installed *release
	slots     []*slot
	sessions  []*process // the processes whose lease has not ended, which includes dead ones
	started   int
	attempt   *attempt // the running rollout, if any

	history  []string
	violated string // the first property that did not hold
}

func (w *world) log(format string, args ...any) {
	if w.violated == "" {
		w.history = append(w.history, fmt.Sprintf("%4d s  ", w.now)+fmt.Sprintf(format, args...))
	}
}

func (w *world) violate(property, format string, args ...any) {
	if w.violated == "" {
		w.log("VIOLATION: "+format, args...)
		w.violated = property
	}
}

func (w *world) oneIn(n int) bool { return w.IntN(n) == 0 }

// apply logs a command as a leader does, without the fields that the level of the cluster lacks.
func (w *world) apply(c fsm.Command) fsm.Result {
	results, changes := w.state.Apply(w.term, fsm.Entry{Now: uint64(w.now) * 1000, Ops: []fsm.Op{fsm.Op{Command: c}.For(w.level)}})
	for _, change := range changes {
		for _, p := range w.sessions {
			if change.Table == "instances" && change.Key == p.id {
				w.inform(p)
			}
		}
	}
	return results[0]
}

// inform gives a process the news about its instance.
func (w *world) inform(p *process) {
	was := p.row.State
	p.row, _ = w.state.Instance(p.id)
	p.hasNews = true
	if was != fsm.InstanceDraining && p.row.State == fsm.InstanceDraining && p.row.Rollout != 0 {
		w.checkDrain(p)
	}
}

// pass lets some seconds go by.
func (w *world) pass(seconds int) {
	for range seconds {
		w.now++
		w.apply(fsm.Tick{})
		w.lead()
		w.disturb()
		for _, s := range w.slots {
			w.supervise(s)
		}
		for _, p := range w.sessions {
			w.run(p)
		}
	}
}

// lead expires leases, and sometimes changes the leader, which extends them.
func (w *world) lead() {
	changes := w.now%30 == 0 && w.oneIn(5)
	if changes {
		w.term++
		w.apply(fsm.TermStart{Node: "n"})
		w.log("the leader changes")
	}

	var kept []*process
	for _, p := range w.sessions {
		if changes {
			p.leaseEnd, p.hasNews = w.now+leaseTTL, true
		}
		if p.row.State.Live() && w.now > p.leaseEnd {
			session, _ := w.state.Session(p.id)
			w.log("the lease of %s ends", p)
			w.apply(fsm.ExpireSession{ID: p.id, Generation: session.Generation})
		}
		if p.row.State.Live() || !p.ended {
			kept = append(kept, p)
		}
	}
	w.sessions = kept
}

// keepalive is logged only if a leader would log it.
func (w *world) keepalive(p *process) {
	p.leaseEnd = w.now + leaseTTL
	if !p.hasNews {
		return
	}

	p.hasNews = false
	if session, _ := w.state.Session(p.id); session.RenewedTerm != w.term || session.LogNextRenewal {
		w.apply(fsm.RenewSessions{IDs: []string{p.id}})
	}
}
