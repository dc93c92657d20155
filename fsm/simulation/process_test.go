package simulation

import (
	"fmt"

	"github.com/quiescehq/quiesce/fsm"
)

// What a release does.
const (
	works       = "works"
	recycles    = "recycles itself"
	crashes     = "crashes"
	exits       = "crashes, and reports a plain exit"
	dies        = "dies without a report"
	hangs       = "hangs, and fails its ready check"
	freezes     = "freezes"
	neverReady  = "never becomes ready"
	neverStarts = "dies before it registers"
	failsCheck  = "fails only the check"
)

type release struct {
	name   string
	does   string
	after  int // seconds from the start of its service
	spread int // the healthy instances that rollouts have stopped for it

	wasCancelled bool
}

func (r *release) isGood() bool { return r.does == works || r.does == recycles }

type process struct {
	*release
	id, name string
	slot     *slot
	number   int // in the order of the starts

	readyAt, faultAt, exitAt, leaseEnd int
	silentUntil                        int // it is frozen or cut off
	faulty, ended, hasNews             bool
	row                                fsm.Instance
}

func (p *process) String() string { return p.name + "(" + p.release.name + ")" }

func (w *world) start(s *slot) {
	w.started++
	p := &process{release: w.installed, slot: s, number: w.started, name: s.name, readyAt: w.now + 1 + w.IntN(4)}
	if w.renames {
		p.name = fmt.Sprint(s.name, "-", p.number)
	}
	p.faultAt = p.readyAt + p.after
	s.process = p
	if p.does == neverStarts {
		w.end(p)
		return
	}

	w.log("%s starts", p)
	w.sessions = append(w.sessions, p)
	w.register(p, "")
}

func (w *world) register(p *process, continues string) {
	p.id, p.leaseEnd = fmt.Sprint(p.number, "@", w.now), w.now+leaseTTL
	w.apply(fsm.RegisterInstance{ID: p.id, Session: p.id, Service: service, Name: p.name, TTLMs: leaseTTL * 1000, Platform: fsm.PlatformKubernetes,
		KeepIfLost: true, ProvesLife: true, Continues: continues, KeepsStart: continues != ""})
}

// run plays one second of a process.
func (w *world) run(p *process) {
	if p.ended || w.now < p.silentUntil {
		return
	}
	if p.faulty && p.does == freezes {
		w.log("a watchdog kills %s", p)
		w.end(p)
		return
	}
	if !p.row.State.Live() {
		w.log("%s is back", p)
		w.register(p, p.id)
	}

	switch {
	case p.row.State == fsm.InstanceDraining:
		w.drain(p)
	case p.row.State == fsm.InstanceRegistered && w.now >= p.readyAt && p.does != neverReady:
		w.apply(fsm.SetInstanceReady{ID: p.id, Incarnation: p.row.Incarnation})
	case w.now >= p.faultAt && !p.faulty:
		w.fault(p)
	}

	if !p.ended {
		w.keepalive(p)
	}
}

func (w *world) drain(p *process) {
	switch {
	case p.exitAt == 0:
		p.exitAt = w.now + 1 + w.IntN(4)
		w.apply(fsm.ReportPhase{ID: p.id, Incarnation: p.row.Incarnation, Phase: fsm.PointOfNoReturn, Seq: 1})
		if w.surges && !p.slot.removed {
			p.exitAt += w.IntN(20)
			w.start(p.slot)
		}
	case w.now >= p.exitAt:
		w.log("%s has stopped", p)
		w.leave(p, fsm.FinishInstance{})
	}
}

func (w *world) fault(p *process) {
	if p.does == works || p.does == neverReady || p.does == failsCheck {
		return
	}

	w.log("%s %s", p, p.does)
	p.faulty = true
	switch p.does {
	case recycles:
		w.leave(p, fsm.FinishInstance{Intent: fsm.IntentRestart})
	case crashes:
		w.leave(p, fsm.FinishInstance{Crash: "exit code 1"})
	case exits:
		w.leave(p, fsm.FinishInstance{})
	case dies:
		w.end(p)
	case hangs:
		w.apply(fsm.ReportHealth{ID: p.id, Incarnation: p.row.Incarnation, Failing: "timeout"})
	case freezes:
		p.silentUntil = w.now + 30
	}
}

func (w *world) leave(p *process, report fsm.FinishInstance) {
	w.end(p)
	report.ID, report.Incarnation, report.Left = p.id, p.row.Incarnation, true
	w.apply(report)
}

func (w *world) end(p *process) {
	p.ended = true
	if p.slot.process == p {
		p.slot.startAt = w.now + 1 + w.IntN(w.restartDelay)
	}
}
