package plan

import (
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// formerKeysStayFor gives readers the time to move to the new keys of a cache.
const formerKeysStayFor = time.Hour

// plannedCleanup returns the cleanup for a change that leaves keys behind, or nil. There is one only for keys that Quiesce has
// written and owns, and only within one Redis, because the former one may be meant as a fallback.
func (p *Planner) plannedCleanup(name string, old, now mapping.Spec) *fsm.NewCleanup {
	isOwn := old.Mode == mapping.WriteThrough && old.OwnsPrefix
	if !isOwn || old.Target != now.Target {
		return nil
	}

	cleanup := &fsm.NewCleanup{Target: old.Target, Patterns: old.KeyPatterns(), Mapping: name, Templates: old.Templates(),
		DelayMs: uint64(formerKeysStayFor.Milliseconds()), Reason: "former keys of " + name, WallMs: uint64(time.Now().UnixMilli())}
	if p.Log.Level() >= fsm.Level {
		*cleanup = cleanup.AllowingAnyBeginning()
	}
	p.Log.View(func(s *fsm.State) {
		if s.CheckCleanup(*cleanup).Refused() {
			cleanup = nil
		}
	})
	return cleanup
}

// keptTemplates returns the former keys that a changed cache goes on writing until their cleanup, so that the former release reads nothing
// stale during a deploy or after its rollback. That is possible for keys that consist of columns of the new ones. If the values change as
// well, the former release might misread them.
func (p *Planner) keptTemplates(record fsm.Mapping, now mapping.Spec, columns []mapping.Column) []string {
	old := mapping.SpecOf(record.Spec)
	hasSameValues := now.DiffersOnlyInKeys(old) && record.Changed == "" // after a wait, a column may have another type
	if now.Mode != mapping.WriteThrough || !hasSameValues || p.Log.Level() < fsm.Level {
		return nil
	}

	kept := except(record.KeptTemplates(), now.Templates())
	if dropped := except(old.Templates(), now.Templates()); len(dropped) > 0 && p.plannedCleanup(record.Name, old, now) != nil {
		kept = appendNew(kept, dropped)
	}
	if len(kept) == 0 {
		return nil
	}

	former, unusable := new(mapping.Cache).Compile(record.Name, record.Revision, record.Spec, record.Columns)
	both, err := mapping.Compile(now.WithFormerKeys(kept), 0, columns)
	if unusable != nil || err != nil || !both.Covers(former) {
		return nil
	}
	return kept
}

// noteFormerKeys says what becomes of the keys that a changed cache no longer has.
func (d *checking) noteFormerKeys() {
	if d.old == nil {
		return
	}
	kept := d.keptTemplates(d.record, d.spec, d.presentColumns(d.spec))
	if ended := except(d.record.KeptTemplates(), slices.Concat(kept, d.spec.Templates())); len(ended) > 0 {
		d.note("warning", "the former keys %s are no longer updated after this change", strings.Join(ended, ", "))
	}

	if !d.leavesKeys() || d.plannedCleanup(d.name, *d.old, d.spec) == nil {
		if former := FormerKeys(d.name, *d.old, d.spec); former != "" {
			d.note("changes", "%s", former)
		}
		return
	}

	remove := text.Command(explain.CleanupCommand(d.name, *d.old) + " --yes")
	fate := "A cleanup removes them in an hour; " + remove + " does so sooner. To keep them, cancel that cleanup with the command that " +
		text.Command("quiesce cache status "+text.Shell(d.name)) + " prints; a change back cancels it too"
	if !d.old.RecognizesOwnValues() {
		fate = "No cleanup removes them unasked, because their values do not show who has written them; " + remove + " removes them"
	}

	if len(kept) > 0 {
		d.note("changes", "the former keys are updated for another hour, so that their readers can move. %s", fate)
		return
	}
	d.note("warning", "the former keys cannot be updated beside the new ones, so their readers get stale values at once; "+
		"to avoid that, add a second cache with a prefix of its own, and remove this one when its readers have moved")
	d.note("changes", "the former keys are no longer updated. %s", fate)
}

// leavesKeys reports whether the present cache has keys that the planned one cannot have. Their pattern may be the same, as for order:{name}
// and order:{id}.
func (d *draft) leavesKeys() bool {
	former, unusable := new(mapping.Cache).Compile(d.name, d.record.Revision, d.record.Spec, d.record.Columns)
	planned, err := Keys(d.spec, d.table)
	return unusable == nil && err == nil && !planned.Covers(former)
}

// FormerKeys returns what to do about the keys that a changed cache no longer updates, or "" if there are none.
func FormerKeys(name string, old, now mapping.Spec) string {
	dropped := slices.ContainsFunc(old.KeyPatterns(), func(pattern string) bool { return !slices.Contains(now.KeyPatterns(), pattern) })
	if old.Target == now.Target && !dropped {
		return ""
	}
	if old.Target == now.Target {
		old = withoutKeysOf(old, now)
	}
	// Without owns_prefix, other programs may have such keys. With another table, the types of their columns are unknown.
	if !old.OwnsPrefix || old.TableName() != now.TableName() || old.Source != now.Source {
		return "the former keys " + strings.Join(slices.Concat(old.Templates(), old.Prefixes), ", ") + " stay in " + old.Target + ", and are no longer updated"
	}
	return "the former keys are no longer updated; " + text.Command(explain.CleanupCommand(name, old)) + " counts them, and removes them with --yes"
}

// withoutKeysOf returns a specification without the templates and prefixes that another specification has too.
func withoutKeysOf(spec, other mapping.Spec) mapping.Spec {
	spec.Keys = slices.DeleteFunc(slices.Clone(spec.Templates()), func(t string) bool { return slices.Contains(other.Templates(), t) })
	spec.Key = ""
	spec.Prefixes = slices.DeleteFunc(slices.Clone(spec.Prefixes), func(p string) bool { return slices.Contains(other.Prefixes, p) })
	return spec
}
