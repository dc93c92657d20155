package health

import (
	"cmp"
	"fmt"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// Decision holds the status of a cache and its next repair.
type Decision struct {
	Status api.Cache
	Repair Repair
}

// Repair is the leader's next step towards a right cache, or why it takes none.
type Repair struct {
	Command fsm.Command // nil if there is no step to take

	Postponed     string // why a needed reconciliation is put off, if a person should know
	AwaitsReaders bool   // it waits for the transactions through which a reader could still get old rows
	AwaitsChanges bool   // a fill waits until the changes of its table arrive
}

// Decide returns the status of a cache and its next repair. It reads no clock, does no I/O and changes nothing.
func Decide(f *Facts) Decision {
	if f.Mapping.IsBeingRemoved() {
		return f.decideRemoving()
	}

	repair := f.nextRepair()
	status := f.evidence()
	status.Note = f.withRemovalNote(status.Note)

	obstacles := f.obstacles(repair)
	late := cmp.Or(obstacles.paused, f.late())
	spotted := f.spotted()
	if f.Spots.Repairing { // whatever holds other events up also holds up the repair
		spotted = cmp.Or(late, spotted)
	}
	if unexpected := f.unexpectedShard(); unexpected != nil { // no repair would mend what a spot check finds then
		spotted = cmp.Or(late, unexpected)
	}

	// The status shows only one finding, so this order is their priority.
	first := cmp.Or(obstacles.missed, f.inactive(), spotted, late, f.targetFailing(), f.deadRows(), f.surplus(repair), f.relapsed(), f.doubt(),
		f.otherSpelling(), f.rowWithoutKey(), f.unsettled(), f.unmatched(), f.unspotted(), obstacles.first(), f.notCurrent(), f.oldKeys())
	if first != nil {
		status.State = first.state
		status.Reason = first.reason
		status.Why = first.why
		status.Next = first.next
		status.Routine = first.routine
		status.Pause = first.pause
		status.UncachedRow = cmp.Or(first.row, status.UncachedRow)
		f.blameIncident(&status)
	}
	return Decision{Status: status, Repair: repair}
}

// finding is why a cache is not in step.
type finding struct {
	state, reason string // codes of package api
	why, next     string // for people

	pause    *api.OutboxPause // with the reason paused
	incident *api.Incident    // only for the caller of a quick barrier
	row      string           // see api.Cache.UncachedRow

	onlyLater bool // it concerns only changes after the last barrier that passed
	routine   bool // nothing is known to be wrong; the leader only has not looked yet
	brief     bool // it usually ends in a moment, so a quick barrier waits for that
}

func unknown(reason, why, next string) *finding {
	return &finding{state: api.CacheUnknown, reason: reason, why: why, next: next}
}

func different(reason, why, next string) *finding {
	return &finding{state: api.CacheDifferent, reason: reason, why: why, next: next}
}

func repairing(reason, why string) *finding {
	return &finding{state: api.CacheRepairing, reason: reason, why: why}
}

func behind(reason, why, next string) *finding {
	return &finding{state: api.CacheBehind, reason: reason, why: why, next: next}
}

// withReconciliation adds to a finding that a reconciliation is at work, or waits for a person. No other one can begin then.
func (f *Facts) withReconciliation(found *finding) *finding {
	p := f.Unfinished
	switch {
	case p.ID == 0:
		return found
	case p.State == fsm.ReconciliationAwaitingApproval:
		found.state = api.CacheDifferent
		found.reason = api.CacheAwaitsApproval
		found.why += "; " + p.Reason + ". " + f.choices()
		found.next = fmt.Sprint("quiesce reconciliation differences ", p.ID) // an approval cannot be undone
		return found
	case p.State == fsm.ReconciliationPaused:
		found.state = api.CacheUnknown
		found.reason = api.CacheRepairPaused
		found.why += "; its reconciliation is paused"
		found.next = fmt.Sprint("quiesce reconciliation resume ", p.ID)
		return found
	}

	percent := min(99, 100*p.Counts.Read()/max(1, p.Estimate))
	found.why += fmt.Sprintf("; reconciliation %d is %d %% done", p.ID, percent)
	found.next = ""
	if p.Mode != fsm.ReconciliationDryRun {
		found.state = api.CacheRepairing
	}

	if p.Mode == fsm.ReconciliationInvalidate && p.IsAutomatic() {
		removed := max(p.Unchecked.Keys, p.Counts.Repaired)
		found.why += fmt.Sprintf(" and removes the keys gradually, %d so far (to stop it: `quiesce reconciliation pause %d`)", removed, p.ID)
	}
	if f.HeldBack != "" {
		found.why += "; it is held back because " + f.HeldBack
	}
	if f.shards.mixed && len(f.Spec.Compare) > 0 {
		found.why += "; its shards have different columns, and it waits at one that lacks a compared column until you have migrated them all"
	}
	return found
}
