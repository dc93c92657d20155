package evidence

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/repeat"
)

// This file has the evidence for a cache whose keys an application fills.

const (
	passedMax = 256 // barriers that are remembered while repeats wait

	// heldAfterMs is how long a change waits for the horizon before the status names the reason. Each waits for a moment.
	heldAfterMs = 1_500
)

// passed is a barrier that has passed: all changes from before moment had been settled in the log at the cluster time.
type passed struct {
	moment time.Time
	at     uint64
}

// notePassed remembers a barrier, and forgets those that no waiting repeat needs.
func (p *progress) notePassed(v view, m fsm.Mapping, moment time.Time) {
	if len(p.passed) == passedMax {
		for i := range passedMax / 2 {
			p.passed[i] = p.passed[2*i]
		}
		p.passed = p.passed[:passedMax/2]
	}
	p.passed = append(p.passed, passed{moment, v.Now()})
	p.passed = slices.Delete(p.passed, 0, max(0, p.lastSettled(v, m)))
}

// lastSettled returns the position of the last barrier whose changes have had all their repeats, or -1.
func (p *progress) lastSettled(v view, m fsm.Mapping) int {
	rows, oldest := v.Repeats(m.Name)
	if later := slices.IndexFunc(p.passed, func(b passed) bool { return rows > 0 && b.at >= oldest }); later >= 0 {
		return later - 1
	}
	return len(p.passed) - 1
}

// showSettled adds since when late fills are ruled out, and what holds that back. It returns why that is not known.
func (t *Task) showSettled(out *api.Cache, v view, m fsm.Mapping, spec mapping.Spec) *finding {
	if t.Repeats == nil || spec.RepeatAfter() == 0 {
		return nil
	}
	if v.level < (fsm.Op{Command: fsm.RepeatEvents{}}).Level() {
		const why = "until the upgrade of the nodes is finished, a change is delivered only once, so a slow reader can store an old row"
		return unknown(api.CacheNotSettled, why, "quiesce upgrade finish")
	}
	report, p := t.Repeats.Report(m), t.progressOf(m)
	if at := p.lastSettled(v, m); at >= 0 && !p.current.IsZero() {
		out.SettledAgeMs = new(uint64(time.Since(p.passed[at].moment).Milliseconds()))
	}
	waited := waitedForHorizon(v, m, report)
	if waited > heldAfterMs {
		out.HeldBy = cmp.Or(report.HeldBy, "the first look at the transactions of source "+m.Source)
	}
	switch {
	case waited > uint64(repeat.OverdueAfter.Milliseconds()):
		return unknown(api.CacheNotSettled, "a reader may still get old rows, and store them, because of "+out.HeldBy, "")
	case report.Blind != "":
		why := fmt.Sprintf("the account may not see the transactions of %s, so changes are repeated after fixed delays, "+
			"and a reader in a longer transaction can store an old row", report.Blind)
		return unknown(api.CacheTransactionsUnseen, why, "As an administrator of MySQL, grant the source's account PROCESS ON *.*")
	}
	return nil
}

// waitedForHorizon returns for how many milliseconds a change or a repair has been waiting for the horizon.
func waitedForHorizon(v view, m fsm.Mapping, report repeat.Report) (waited uint64) {
	if since, waits := v.OldestRepeat(m.Name, report.Horizon); waits {
		waited = v.now - since
	}
	if need, needed := v.NeedOf(m.Name); needed && need.Reconciliation == 0 && need.Since >= report.Horizon {
		waited = max(waited, v.now-need.Since)
	}
	return waited
}

// awaitsHorizon returns what to add to the cause of a repair that may not begin yet.
func (t *Task) awaitsHorizon(v view, m fsm.Mapping, need fsm.Need) string {
	if t.Repeats == nil || need.Reconciliation != 0 {
		return ""
	}
	if begin, _ := t.Repeats.MayRepair(m, need, v.now); begin {
		return ""
	}
	return fmt.Sprintf("; the repair begins %v after the transactions that were open then have ended", mapping.SpecOf(m.Spec).RepeatAfter())
}

// unmatched returns a finding unless Redis is known to have keys of each template.
func (t *Task) unmatched(m fsm.Mapping, spec mapping.Spec) *finding {
	if t.Templates == nil || !spec.ReadersFill() {
		return nil
	}
	if why, next := t.Templates.Unmatched(m); why != "" {
		return unknown(api.CacheNoKeySeen, why, next)
	}
	return nil
}

// showUnread adds which values of a cache are never compared.
func showUnread(out *api.Cache, v view, m fsm.Mapping, spec mapping.Spec) {
	if !spec.Opaque() {
		return
	}
	var notes []string
	if spec.HasValues() {
		unread := slices.DeleteFunc(slices.Clone(spec.Templates()), func(text string) bool { return slices.Contains(spec.Compare, text) })
		notes = append(notes, "the values of "+strings.Join(unread, ", ")+" are not compared with the table")
	}
	if out.Unseen != "" {
		notes = append(notes, out.Unseen)
	}
	_, awaitsRepair := v.NeedOf(m.Name)
	if c := m.Compared; c == nil && !awaitsRepair || c != nil && m.Adopted && spec.HasValues() && c.Unchecked.Keys == 0 {
		notes = append(notes, "keys that were stale from the beginning stay until they expire, their rows change, or you run "+repair(m))
	}
	out.Unseen = strings.Join(notes, "; ")
}

// shownComparison returns the last reconciliation, in which keys that were removed without a comparison are no differences.
func shownComparison(v view, c *fsm.Comparison, spec mapping.Spec) *api.Comparison {
	out := &api.Comparison{Reconciliation: c.Reconciliation, AgeMs: v.now - c.FinishedAt, Rows: c.Rows, Repaired: c.Repaired,
		Orphans: c.Orphans, Different: c.Different - min(c.Different, c.Unchecked.Rows), UncheckedKeys: c.Unchecked.Keys,
		ValuesUnread: spec.Mode == mapping.Invalidate && !spec.HasValues()}
	if out.ValuesUnread && c.Unchecked.Rows == 0 { // an earlier release did not count them apart
		out.Different = c.OrphansLeft
	}
	return out
}
