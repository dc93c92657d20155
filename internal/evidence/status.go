package evidence

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// inStepWithin is how far a cache that is in step may be behind its table.
const inStepWithin = 5 * time.Second

// finding is why a cache is not in step.
type finding struct {
	state, why, next string
	later            bool // it concerns only changes after the last barrier that passed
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
	if c := m.Compared; c != nil {
		out.Compared = &api.Comparison{Reconciliation: c.Reconciliation, AgeMs: v.now - c.FinishedAt, Rows: c.Rows, Different: c.Different,
			Repaired: c.Repaired, Orphans: c.Orphans}
	}
	var late *finding
	if time.Since(p.current) > inStepWithin {
		late = cmp.Or(p.next.waits, behind("", "it is catching up"))
	}
	if f := cmp.Or(t.fault(v, m), late, t.doubt(v, m)); f != nil {
		out.State, out.Why, out.Next = f.state, f.why, f.next
	}
	return out
}

// fault returns why changes may be missing that no event will bring.
func (t *Task) fault(v view, m fsm.Mapping) *finding {
	way := t.Tables.Way(m)
	need, needed := v.NeedOf(m.Name)
	switch {
	case m.Changed != "" && (way.Name == api.WayOutbox || way.Name == api.WayDirect):
		return &finding{state: api.CacheUnknown, why: m.Changed, next: "quiesce cache add " + m.Name + " --way outbox"}
	case m.Changed != "":
		return &finding{state: api.CacheUnknown, why: m.Changed, next: "quiesce cache add " + m.Name}
	case way.Fault != "":
		return &finding{state: api.CacheUnknown, why: way.Fault, next: way.Next}
	case needed && v.Crowded(m.Name):
		why := need.Cause + "; it is reconciled when the outbox has room for it again"
		return &finding{state: api.CacheBehind, why: why, next: paused(v, m, behind("quiesce outbox stats", "")).next}
	case needed:
		if postponed := t.Servers.Postponed(m.Name); postponed != "" {
			return reconciling(v, m, &finding{state: api.CacheUnknown, why: need.Cause + "; " + postponed, next: repair(m)})
		}
		return reconciling(v, m, &finding{state: api.CacheRepairing, why: need.Cause})
	case v.Dead(m.Name) > 0:
		return &finding{state: api.CacheDifferent, later: true, next: "quiesce outbox dead replay --mapping " + m.Name,
			why: fmt.Sprintf("rows could not be written: %d, for %s; remove the cause first", v.Dead(m.Name), v.DeadBy(m.Name)[0].Class)}
	case m.Miss != nil && m.Miss.Orphans && !specOf(m).OwnsPrefix:
		next := fmt.Sprintf("quiesce cache add %s --owns-prefix && %s --orphans", m.Name, repair(m))
		return reconciling(v, m, &finding{state: api.CacheUnknown, later: true, next: next,
			why: "keys of deleted rows may be left, because deletions did not fit into the outbox; they are found only if no other program uses keys of this form"})
	case m.Miss != nil:
		return reconciling(v, m, &finding{state: api.CacheUnknown, later: true, why: m.Miss.Cause, next: repair(m)})
	case way.Name == api.WayDirect:
		return &finding{state: api.CacheUnknown, why: "only applications report changes, and one that they leave out goes unnoticed: give source " + m.Source + " an outbox account"}
	case way.Checked.IsZero():
		return &finding{state: api.CacheUnknown, why: "this leader has not checked the table yet", next: "quiesce cache wait " + m.Name}
	}
	return nil
}

// doubt returns why keys may be wrong although changes arrive.
func (t *Task) doubt(v view, m fsm.Mapping) *finding {
	c, way, target := m.Compared, t.Tables.Way(m), t.Servers.Seen(fsm.ServerTarget, m.Target)
	running, unfinished := v.Unfinished(m.Name)
	switch {
	case unfinished && running.Divergent() > 0:
		return reconciling(v, m, &finding{state: api.CacheDifferent, why: fmt.Sprintf("keys differ: %d", running.Divergent())})
	case c != nil && (c.Different > 0 && !c.Repaired || c.OrphansLeft > 0):
		return reconciling(v, m, &finding{state: api.CacheDifferent, why: fmt.Sprintf("keys differed and were not repaired: %d", max(c.Different, c.OrphansLeft)), next: repair(m)})
	case target.Unmarked != "":
		return &finding{state: api.CacheUnknown, why: target.Unmarked, next: target.Next}
	case way.Doubt != "":
		return &finding{state: api.CacheUnknown, why: way.Doubt, next: way.Next}
	case c != nil && c.NotComparable > 0:
		return &finding{state: api.CacheUnknown, why: fmt.Sprintf("rows could not be compared: %d", c.NotComparable), next: fmt.Sprint("quiesce reconciliation show ", c.Reconciliation)}
	case c == nil && specOf(m).Mode != mapping.Invalidate: // which has no values to compare
		return reconciling(v, m, &finding{state: api.CacheUnknown, why: "it was not compared with its table since the mapping was applied", next: repair(m)})
	}
	return nil
}

// reconciling adds to a finding that a reconciliation is at work, or waits for a person. No other one can begin then.
func reconciling(v view, m fsm.Mapping, f *finding) *finding {
	p, unfinished := v.Unfinished(m.Name)
	switch {
	case !unfinished:
	case p.AwaitsPerson():
		f.state, f.why, f.next = api.CacheDifferent, f.why+"; "+p.Reason, fmt.Sprint("quiesce reconciliation approve ", p.ID)
	case p.State == fsm.ReconciliationPaused:
		f.state, f.why, f.next = api.CacheUnknown, f.why+"; its reconciliation is paused", fmt.Sprint("quiesce reconciliation resume ", p.ID)
	default:
		f.why, f.next = fmt.Sprintf("%s; reconciliation %d is at %d %%", f.why, p.ID, min(99, 100*p.Counts.Read()/max(1, p.Estimate))), ""
		if p.Mode != fsm.ReconciliationDryRun {
			f.state = api.CacheRepairing
		}
		if p.Mode == fsm.ReconciliationInvalidate && p.Cause != "" {
			f.why += fmt.Sprintf(" and removes the keys gradually, %d so far (to stop it: quiesce reconciliation pause %d)", p.Counts.Repaired, p.ID)
		}
	}
	return f
}

// repair returns the command that makes a cache right.
func repair(m fsm.Mapping) string {
	spec, command := specOf(m), "quiesce reconciliation run "+m.Name+" --repair"
	if spec.Mode == mapping.Invalidate {
		command = "quiesce reconciliation run " + m.Name + " --mode invalidate"
	}
	if spec.OwnsPrefix {
		command += " --orphans"
	}
	return command
}

func specOf(m fsm.Mapping) (spec mapping.Spec) {
	_ = json.Unmarshal(m.Spec, &spec) // if this version cannot read it, deliveries say so
	return spec
}
