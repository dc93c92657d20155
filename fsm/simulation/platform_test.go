package simulation

import (
	"fmt"

	"github.com/quiescehq/quiesce/fsm"
)

type platform struct {
	renames      bool // each start has a new name
	surges       bool // it starts the replacement when a drain begins
	scales       bool
	cutsOff      bool // its network fails for some seconds
	restartDelay int  // at most
}

// slot is an instance as its platform sees it: one process after the other.
type slot struct {
	name    string
	process *process
	startAt int
	removed bool
	takenBy *release // the last release for which a rollout has stopped a healthy process here
}

func (w *world) addSlot() {
	s := &slot{name: fmt.Sprint("w", len(w.slots)+1)}
	w.slots = append(w.slots, s)
	w.start(s)
}

func (w *world) size() (n int) {
	for _, s := range w.slots {
		if !s.removed {
			n++
		}
	}
	return n
}

func (w *world) supervise(s *slot) {
	if s.process.ended && !s.removed && w.now >= s.startAt {
		w.start(s)
	}
}

// disturb now and then scales the service, or cuts an instance off.
func (w *world) disturb() {
	if w.now < settled || !w.oneIn(100) {
		return
	}

	s := w.slots[w.IntN(len(w.slots))]
	p := s.process
	listens := !s.removed && !p.ended && w.now > p.silentUntil
	isOld := w.attempt != nil && p.number <= w.attempt.lastOld
	switch {
	case w.cutsOff && listens && isOld && p.does == works && p.exitAt == 0:
		w.log("%s is cut off", p)
		p.silentUntil = w.now + 25
	case !w.scales:
	case w.oneIn(2) && w.size() < instancesMax:
		w.log("the service is scaled up")
		w.addSlot()
		w.declareSize()
	case listens && w.size()-1 > w.required(w.size()-1) && p.row.Ticket == 0:
		w.scaleDown(s)
	}
}

// scaleDown follows the manual: only a service with a minimum or a declared size shrinks by a plain SIGTERM.
func (w *world) scaleDown(s *slot) {
	intent := fsm.IntentRemove
	if (w.budget.MinAvailable > 0 || w.budget.Replicas > 0) && !w.oneIn(3) {
		intent = fsm.IntentRestart
	} else if !s.process.row.Counted && w.budget.Replicas == 0 {
		return // the service would go on expecting it, until an operator accepts the lower number
	}

	w.log("%s is scaled away, with the intent %s", s.process, intent)
	s.removed = true
	if s.takenBy != nil {
		s.takenBy.spread--
	}
	w.apply(fsm.DrainInstance{ID: s.process.id, Incarnation: s.process.row.Incarnation, Intent: intent, KillInMs: 25_000})
	w.declareSize()
}

func (w *world) declareSize() {
	if w.budget.Replicas > 0 {
		w.budget.Replicas = uint32(w.size())
		w.apply(w.budget)
	}
}

// required returns how many of some instances the budget keeps available.
func (w *world) required(size int) int {
	b := w.budget
	if b.MinAvailable+b.MinAvailablePercent > 0 {
		return int(b.MinAvailable) + (size*int(b.MinAvailablePercent)+99)/100
	}
	return max(0, size-max(1, int(b.MaxUnavailable), size*int(b.MaxUnavailablePercent)/100))
}
