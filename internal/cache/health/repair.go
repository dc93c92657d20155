package health

import (
	"cmp"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
	"github.com/quiescehq/quiesce/internal/util/secret"
	"github.com/quiescehq/quiesce/internal/util/tempo"
)

const (
	// A mapping gets startsFree reconciliations at once within startsWindow. Each further one waits twice as long as the
	// one before, so that an application that flushes Redis each minute does not cause endless scans.
	startsFree   = 3
	startsWindow = time.Hour

	// catchUpWaitMax is how long a repair waits for a reader that catches up with the binary log. A long backlog must not hold it up.
	catchUpWaitMax = 30 * time.Second

	// A target's memory is looked at once a second, and a key is written some seconds after its row was read. So a
	// reconciliation adds keys slowly enough to take at least fillSecondsMin to use up what is free.
	fillSecondsMin   = 30
	rowBytesAssumed  = 340
	rowsPerSecondMin = 50

	// How many keys that may be another program's a fill overwrites before it asks for approval.
	fillCap        = 1_000
	fillCapPercent = 1

	// A schedule with a cap below the default shows that its operator wants to be asked. The reconciliation that follows a spot
	// check has no cap, so such a cache only reports.
	spotCapMin = 1_000
)

// Options returns the mode and the scope of the reconciliation that makes a cache right, whether the leader starts it or a person.
//
// It always looks for keys without a row, because a comparison of the table's rows does not find them. If the mapping only
// invalidates keys, all of them are removed, because a value may be stale in a part that cannot be compared.
func Options(spec mapping.Spec) fsm.ReconciliationOptions {
	out := fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Orphans: true}
	if spec.Mode == mapping.Invalidate {
		out.Mode = fsm.ReconciliationInvalidate
	}
	return out
}

func (f *Facts) nextRepair() (repair Repair) {
	if f.Claim.Stopped {
		return Repair{}
	}
	if f.Found != nil {
		return Repair{Command: f.repairOfSpotted()}
	}
	if f.Unfinished.ApprovalFor == fsm.ApproveOrphans && f.Unfinished.Revision != f.Mapping.Revision { // the change may be the answer
		return Repair{Command: fsm.CancelReconciliation{ID: f.Unfinished.ID}}
	}

	need, needed := f.State.NeedOf(f.Mapping.Name)
	if !needed && f.residueIsGone() {
		return Repair{Command: observe.ResidueGone(f.Mapping)}
	}
	if removal := f.removalOfOrphans(); !needed && removal != nil {
		return Repair{Command: removal}
	}
	if refill := f.refill(); !needed && refill != nil {
		return Repair{Command: refill}
	}
	if !needed {
		return Repair{Command: f.retryOfDeadLetters()}
	}

	repair = f.repairOfNeed(need)
	begin, _ := f.readersAreGone(need)
	repair.AwaitsReaders = need.Reconciliation == 0 && !begin
	return repair
}

// repairOfSpotted acts on what a spot check has confirmed, if the cache has a schedule that repairs. A few keys get an event
// each. For more, and for keys without a row, the cache is marked for a reconciliation.
func (f *Facts) repairOfSpotted() fsm.Command {
	schedule, scheduled := f.State.Schedule(f.Mapping.Name)
	if !scheduled || schedule.Mode == fsm.ReconciliationDryRun || schedule.Cap < spotCapMin {
		return nil
	}

	p := f.Unfinished
	beingRepaired := p.ID != 0 && !p.IsScheduled() && p.Mode != fsm.ReconciliationDryRun && p.IsWhole() && !f.asksAboutOrphans()
	removesOrphans := f.Found.Orphans && f.Spec.OwnsPrefix && (schedule.Orphans || f.Spec.Mode == mapping.Invalidate)
	wrongRows := len(f.Found.Rows) > 0

	// A known cause probably explains the finding, which would only make its repair ask a person. What is left afterwards is found again.
	_, isNeeded := f.State.NeedOf(f.Mapping.Name)
	wantsRepair := removesOrphans || (wrongRows && f.Found.Many)

	switch {
	case beingRepaired, wantsRepair && isNeeded:
		return nil
	case wantsRepair && f.Spec.Mode == mapping.Invalidate:
		return observe.Harmed(f.Mapping.Name, fsm.CauseSpotted.Cause().Does(fsm.OfWrongValues))
	case wantsRepair:
		found := fsm.CauseSpotted.Cause().AsNeed()
		if f.Found.Orphans {
			found.Damage |= fsm.DamageOlderKeys
		}
		return observe.Harmed(f.Mapping.Name, found)
	case wrongRows:
		return fsm.EventsOf(f.Found.Rows)
	}
	return nil
}

// repairOfNeed returns the next step towards the reconciliation that a cache needs.
func (f *Facts) repairOfNeed(need fsm.Need) Repair {
	p := f.Unfinished
	unfinished := p.ID != 0
	running := p.State == fsm.ReconciliationRunning
	awaitsApproval := p.State == fsm.ReconciliationAwaitingApproval

	switch {
	case need.Fill != 0 && need.Reconciliation == 0 && !f.Follows:
		// A row that changed between its reading and the moment from which changes arrive would stay stale.
		return Repair{AwaitsChanges: true}
	case running && p.IsApprovedByLeader() && p.Damage().IsRoutine() && !need.Damage().IsRoutine() && f.Spec.Mode != mapping.Invalidate:
		// It may find keys now whose removal a person has to approve.
		return Repair{Command: fsm.CancelReconciliation{ID: p.ID}}
	case unfinished && p.ID == need.Reconciliation:
		return Repair{}
	case running && p.IsAutomatic(): // its end shows whether the next one must wait
		return Repair{}
	case f.Mapping.Changed != "" && unfinished && !running && p.Mode == fsm.ReconciliationDryRun:
		// It would hold up the backfill of the keys that are invalidated until the table fits again. A repair that is paused or asks
		// stays, because that backfill would overwrite the keys on which a person has yet to decide.
		return Repair{Command: fsm.CancelReconciliation{ID: p.ID}}
	case f.Mapping.Changed != "": // a reconciliation would fail at once
		return Repair{}
	case f.State.Crowded(f.Mapping.Name): // its repairs would find no room, and further changes may be left out
		return Repair{}
	case f.CatchesUp && need.Fill == 0 && f.since(need.Since) < catchUpWaitMax:
		// The reader reports a migration again when it reaches the end of the log, and the repair would have to be repeated.
		return Repair{}
	}

	// A reader that still has an old row could store it after the scan has passed its key, and that key would stay stale.
	begin, early := f.readersAreGone(need)
	if !begin {
		return Repair{}
	}
	if why := f.whyPostponed(need); why != "" {
		return Repair{Postponed: why}
	}

	if p.IsScheduled() && p.State != fsm.ReconciliationPaused { // it is paced, and may take hours
		return Repair{Command: fsm.CancelReconciliation{ID: p.ID}}
	}
	if f.asksAboutOrphans() && !p.IsAutomatic() { // a question that nobody has answered must not keep the cache from healing
		return Repair{Command: fsm.CancelReconciliation{ID: p.ID}}
	}

	replaceable := p.IsAutomatic() && awaitsApproval
	if unfinished && !replaceable {
		return Repair{}
	}
	return Repair{Command: fsm.StartReconciliation{Mapping: need.Mapping, ReconciliationOptions: f.optionsFor(need), Need: true, Early: early,
		SparesFindings: true}}
}

// readersAreGone reports whether the reconciliation for a need may begin in a cache that readers fill. It looks at each key only
// once, so it waits like the last repeat of a change, unless it is a fill that only compares. If that takes too long, an early one
// removes what is stale by now, and the need stays.
func (f *Facts) readersAreGone(need fsm.Need) (begin, early bool) {
	invalidates := f.Spec.Mode == mapping.Invalidate && need.Damage().HasAny(fsm.DamageUnreadable)
	onlyCompares := need.Damage().IsOnlyFill() && !invalidates
	// Count from the latest cause, because a transaction that began after the first one may still read rows from before the latest.
	latest := max(need.Since, need.Latest)
	if f.Spec.RepeatAfter() == 0 || onlyCompares || f.Horizon.Earlier > latest {
		return true, false
	}

	overdue := f.since(max(need.Since, need.Early)) > tempo.Of(f.Spec.RepeatAfter()+mapping.OverdueAfter)
	early = overdue && latest >= need.Early
	return early, early
}

// whyPostponed returns why the earlier reconciliations of a cache make the next one wait, or "".
func (f *Facts) whyPostponed(need fsm.Need) string {
	m := f.Mapping
	comparedSince := m.Compared != nil && m.Compared.FinishedAt >= need.Since && m.Compared.Reconciliation > f.starts.id
	mappingChanged := m.Index != f.starts.index
	askedForFill := need.Fill > f.starts.fill
	if comparedSince || mappingChanged || askedForFill { // that person should not wait for the verdict
		return ""
	}

	last, _ := f.State.Reconciliation(f.starts.id)
	succeeded := last.State == fsm.ReconciliationDone || last.State == fsm.ReconciliationAwaitingApproval
	if need.Shards != "" && succeeded { // it reads only those shards, and a migration has many of them
		return ""
	}

	left := f.backoff(last) - f.Now.Sub(f.starts.last)
	if left <= 0 {
		return ""
	}

	why := "the cache has needed many repairs lately"
	if need.Damage().HasAny(fsm.DamageSpotted) {
		why = "its keys become stale again after each repair, as if another program wrote them"
	}
	if last.Reason != "" {
		why = "the last reconciliation ended early: " + secret.StoredError(last.Reason)
	}
	return fmt.Sprintf("%s, so the next one begins in %s", why, left.Round(time.Second))
}

// backoff returns the time from the start of the last reconciliation to that of the next.
func (f *Facts) backoff(last fsm.Reconciliation) time.Duration {
	beyondFree := len(f.starts.recent) - startsFree
	switch {
	case beyondFree >= 0 && f.starts.spare == 0:
		return pause.Doubled(f.policy.Retry, startsWindow, beyondFree)
	case last.State == fsm.ReconciliationDone, last.State == fsm.ReconciliationAwaitingApproval:
		return 0
	}
	return f.policy.Retry
}

// optionsFor returns the options of a needed reconciliation. Unless it is capped, it repairs any number of rows without approval.
func (f *Facts) optionsFor(need fsm.Need) fsm.ReconciliationOptions {
	options := Options(f.Spec)
	options.Cap = fsm.TokenMax
	options.ConfirmMs = f.policy.ConfirmMs
	options.Fill = f.fills(need)

	damage := need.Damage()
	options.Orphans = damage.HasAny(fsm.DamageOrphans) || (damage.HasAny(fsm.DamageSpotted) && f.Spec.OwnsPrefix)
	if !damage.HasAny(fsm.DamageUnreadable) {
		options.Mode = fsm.ReconciliationRewrite // in mode invalidate, it leaves the keys alone that it cannot compare
	}

	if need.FillOptions.Capped {
		options.Cap = fillCap
		options.CapPercent = fillCapPercent
	}

	if f.Room.Limited && f.addsKeys(need) {
		rowBytes := cmp.Or(need.FillOptions.RowBytes, rowBytesAssumed)
		options.RateMax = max(rowsPerSecondMin, uint64(f.Room.Bytes)/fillSecondsMin/rowBytes)
	}
	return options
}

// fills reports whether absent keys are expected, so that they are written without a confirmation. Keys that exist are still compared.
// After a flush, the search for keys without a row stays too, because somebody may load older data at any time before it.
func (f *Facts) fills(need fsm.Need) bool {
	hasLostKeys := f.Spec.Fills() && need.Damage().HasAny(fsm.DamageEmptied)
	return (need.Fill != 0 || need.IsForNewShards() || hasLostKeys) && f.Spec.Mode == mapping.WriteThrough
}

func (f *Facts) addsKeys(need fsm.Need) bool { return f.Spec.Fills() || f.fills(need) }
