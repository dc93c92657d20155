package evidence

import (
	"cmp"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/text"
	"github.com/quiescehq/quiesce/outbox"
)

// inStepWithin is how far a cache that is in step may be behind its table.
const inStepWithin = 5 * time.Second

const notOwned = "Quiesce removes such keys only if you confirm that no other program uses them"

const neverCompared = "it has not been compared with its table since its mapping was created or changed"

// finding is why a cache is not in step.
type finding struct {
	state, reason string // codes of package api
	why, next     string
	later         bool // it concerns only changes after the last barrier that passed
}

// Status returns the cache of one mapping, or for "" those of all.
func (t *Task) Status(name string) []api.Cache {
	all := []api.Cache{}
	t.locked(func(v view) {
		v.Mappings(name, func(m fsm.Mapping) bool {
			if name == "" || name == m.Name {
				all = append(all, t.status(v, m))
			}
			return name == ""
		})
	})
	return all
}

func (t *Task) status(v view, m fsm.Mapping) api.Cache {
	out, p := api.Cache{Name: m.Name, Way: t.Tables.Way(m).Name, State: api.CacheInStep}, t.progressOf(m)
	if t.advance(v, m, p.next) {
		p.next = t.newBarrier(m)
	}
	if !p.current.IsZero() {
		out.CurrentAgeMs = new(uint64(time.Since(p.current).Milliseconds()))
	}
	if checked := t.Tables.Way(m).Checked; !checked.IsZero() {
		out.CheckedAgeMs = new(uint64(time.Since(checked).Milliseconds()))
	}
	spec := mapping.SpecOf(m.Spec)
	if m.Compared != nil {
		out.Compared = shownComparison(v, m.Compared, spec)
	}
	unsettled := t.showSettled(&out, v, m, spec)
	spots := t.Spots.SpotChecks(m)
	showSpotChecks(&out, spots)
	showUnread(&out, v, m, spec)
	var late *finding
	if time.Since(p.current) > inStepWithin {
		late = cmp.Or(p.next.waits, behind(api.CacheCatchingUp, "", "it is catching up"))
	}
	wrong := spotted(v, m, out.Way, spots)
	if spots.Repairing { // whatever holds other events up also holds up the repair
		wrong = cmp.Or(late, wrong)
	}
	if f := cmp.Or(t.fault(v, m), wrong, late, t.doubt(v, m), unsettled, t.unmatched(m, spec), unspotted(v, m, spots)); f != nil {
		out.State, out.Reason, out.Why, out.Next = f.state, f.reason, f.why, f.next
	}
	return out
}

// fault returns why changes may be missing that no event will bring.
func (t *Task) fault(v view, m fsm.Mapping) *finding {
	way := t.Tables.Way(m)
	need, needed := v.NeedOf(m.Name)
	switch {
	case m.Changed != "" && (way.Name == api.WayOutbox || way.Name == api.WayDirect):
		return unknown(api.CacheTableChanged, m.Changed, "quiesce cache add "+m.Name+" --way outbox")
	case m.Changed != "":
		return unknown(api.CacheTableChanged, m.Changed, "quiesce cache add "+m.Name)
	case way.Fault != "":
		return unknown(api.CacheWayBroken, way.Fault, way.Next)
	case needed && v.Crowded(m.Name):
		f := behind(api.CacheOutboxFull, "quiesce outbox stats", "%s; it will be reconciled when the outbox has room again", need.Cause)
		f.next = paused(v, m, f).next
		return f
	case needed:
		if postponed := t.Servers.PostponedFor(need); postponed != "" {
			return reconciling(v, m, unknown(api.CacheRepairPostponed, need.Cause+"; "+postponed, repair(m)))
		}
		f := &finding{state: api.CacheRepairing, reason: api.CacheNeedsRepair, why: need.Cause + t.awaitsHorizon(v, m, need)}
		if p, _ := v.Unfinished(m.Name); p.AwaitsPerson() && p.Cause != "" && p.ID != need.Reconciliation {
			return f // the leader is about to replace that reconciliation
		}
		return reconciling(v, m, f)
	case v.Dead(m.Name) > 0:
		f := different(api.CacheDeadLetters, unwritten(v, m), "quiesce outbox dead replay --mapping "+m.Name)
		f.later = true
		return f
	case m.Miss != nil:
		f := unknown(api.CacheChangesMissed, m.Miss.Cause, repair(m))
		f.later = true
		return reconciling(v, m, f)
	case way.Name == api.WayDirect:
		why := "only applications report changes, so Quiesce cannot tell whether the cache has all of them; " +
			"give source " + m.Source + " an outbox account"
		return unknown(api.CacheDirectEvents, why, "")
	case way.Checked.IsZero():
		return unknown(api.CacheTableUnchecked, "the current leader has not checked the table yet", "quiesce cache wait "+m.Name)
	}
	return nil
}

// deadCauses explains the usual classes of failure of a dead letter.
var deadCauses = map[string]string{
	outbox.ClassWrongType:    "a key already holds another Redis type",
	outbox.ClassUnrenderable: "the mapping cannot turn a row into a key and a value",
	outbox.ClassTooLarge:     "a row or its value is too large",
	outbox.ClassKeyInvalid:   "an event has an invalid primary key",
}

// unwritten describes the dead letters of a mapping that has some.
func unwritten(v view, m fsm.Mapping) string {
	classes := v.DeadBy(m.Name)
	cause := fmt.Sprintf("%s (%s)", cmp.Or(deadCauses[classes[0].Class], "a delivery failed"), classes[0].Class)
	if len(classes) > 1 {
		cause += ", among other causes"
	}
	rows := text.Count(uint64(v.Dead(m.Name)), "row")
	return fmt.Sprintf("%s could not be written to Redis, because %s; fix that before you replay the dead letters", rows, cause)
}

// doubt returns why keys may be wrong although changes arrive.
func (t *Task) doubt(v view, m fsm.Mapping) *finding {
	c, way, target := m.Compared, t.Tables.Way(m), t.Servers.Seen(fsm.ServerTarget, m.Target)
	running, unfinished := v.Unfinished(m.Name)
	failed := failedComparison(v, m)
	source := t.Servers.Seen(fsm.ServerSource, m.Source)
	switch {
	case unfinished && running.Divergent() > running.Unchecked.Rows:
		why := "a comparison with the table has found " + text.Count(running.Divergent()-running.Unchecked.Rows, "wrong key") + " so far"
		return reconciling(v, m, different(api.CacheKeysDiffer, why, ""))
	case unfinished && running.Mode == fsm.ReconciliationInvalidate && running.Unchecked.Rows > 0:
		return reconciling(v, m, unknown(api.CacheNeedsRepair, "its keys are being removed without a comparison", ""))
	case c != nil && c.OrphansLeft > 0 && !mapping.SpecOf(m.Spec).OwnsPrefix:
		why := fmt.Sprintf("Redis has %s without a row under this cache's key template; %s", text.Count(c.OrphansLeft, "key"), notOwned)
		return reconciling(v, m, different(api.CacheKeysDiffer, why, claimAndRepair(m, way.Name)))
	case c != nil && (c.Different > 0 && !c.Repaired || c.OrphansLeft > 0):
		why := fmt.Sprintf("the last comparison found %s that it did not repair", text.Count(max(c.Different, c.OrphansLeft), "wrong key"))
		return reconciling(v, m, different(api.CacheKeysDiffer, why, repair(m)))
	case c != nil && c.OrphansUnseen:
		const why = "changes were missed, and keys of deleted rows may be left; to find them, allow the Redis account the commands scan and dbsize"
		return reconciling(v, m, unknown(api.CacheOrphansUnseen, why, repair(m)))
	case failed.ID != 0:
		why := fmt.Sprintf("reconciliation %d could not compare the table: %s", failed.ID, failed.Reason)
		return reconciling(v, m, unknown(api.CacheComparisonFailed, why, repair(m)))
	case target.Unmarked != "":
		return unknown(api.CacheTargetUnverified, target.Unmarked, target.Next)
	case source.Unverified != "":
		return unknown(api.CacheWayUnverified, source.Unverified, source.Next)
	case way.Doubt != "":
		return unknown(api.CacheWayUnverified, way.Doubt, way.Next)
	case c != nil && c.NotComparable > 0:
		why := text.Count(c.NotComparable, "row") + " could not be compared with the cache"
		return unknown(api.CacheRowsNotComparable, why, fmt.Sprint("quiesce reconciliation show ", c.Reconciliation))
	case c == nil && len(mapping.SpecOf(m.Spec).Compare) > 0: // its repair would remove the other keys
		return reconciling(v, m, unknown(api.CacheNeverCompared, neverCompared, "quiesce reconciliation run "+m.Name+" --repair"))
	case c == nil && mapping.SpecOf(m.Spec).Mode != mapping.Invalidate: // which has no values to compare
		return reconciling(v, m, unknown(api.CacheNeverCompared, neverCompared, repair(m)))
	}
	return nil
}

// failedComparison returns a reconciliation of the whole table that has failed since the last one that succeeded.
func failedComparison(v view, m fsm.Mapping) (failed fsm.Reconciliation) {
	since := m.Revision // reconciliations have their ids from the same counter
	if m.Compared != nil {
		since = m.Compared.Reconciliation
	}
	v.Reconciliations(since+1, func(p fsm.Reconciliation) bool {
		whole := p.From == "" && p.To == "" && p.SamplePPM == 0
		if p.Mapping == m.Name && p.State == fsm.ReconciliationFailed && whole {
			failed = p
		}
		return true
	})
	return failed
}

// reconciling adds to a finding that a reconciliation is at work, or waits for a person. No other one can begin then.
func reconciling(v view, m fsm.Mapping, f *finding) *finding {
	p, unfinished := v.Unfinished(m.Name)
	switch {
	case !unfinished:
	case p.AwaitsPerson():
		f.state, f.reason = api.CacheDifferent, api.CacheAwaitsApproval
		f.why, f.next = f.why+"; "+p.Reason, fmt.Sprint("quiesce reconciliation approve ", p.ID)
	case p.State == fsm.ReconciliationPaused:
		f.state, f.reason = api.CacheUnknown, api.CacheRepairPaused
		f.why, f.next = f.why+"; its reconciliation is paused", fmt.Sprint("quiesce reconciliation resume ", p.ID)
	default:
		f.why, f.next = fmt.Sprintf("%s; reconciliation %d is %d %% done", f.why, p.ID, min(99, 100*p.Counts.Read()/max(1, p.Estimate))), ""
		if p.Mode != fsm.ReconciliationDryRun {
			f.state = api.CacheRepairing
		}
		if p.Mode == fsm.ReconciliationInvalidate && p.Cause != "" {
			f.why += fmt.Sprintf(" and removes the keys gradually, %d so far (to stop it: quiesce reconciliation pause %d)", max(p.Unchecked.Keys, p.Counts.Repaired), p.ID)
		}
	}
	return f
}

func unknown(reason, why, next string) *finding {
	return &finding{state: api.CacheUnknown, reason: reason, why: why, next: next}
}

func different(reason, why, next string) *finding {
	return &finding{state: api.CacheDifferent, reason: reason, why: why, next: next}
}

// repair returns the command that makes a cache right.
func repair(m fsm.Mapping) string { return "quiesce cache repair " + m.Name }

// claimAndRepair returns the commands that remove keys without a row from a cache that does not own its prefix yet.
func claimAndRepair(m fsm.Mapping, way string) string {
	command := "quiesce cache add " + m.Name + " --owns-prefix"
	spec := mapping.SpecOf(m.Spec)
	if way == api.WayOutbox && spec.Way == "" { // the default would give it triggers
		command += " --way outbox"
	}
	if spec.Mode == mapping.Invalidate { // for which cache add starts no reconciliation
		command += " && " + repair(m)
	}
	return command
}
