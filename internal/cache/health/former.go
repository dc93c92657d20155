package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// pendingExaminedMax is the longest queue of events in which a repair's own are looked for.
const pendingExaminedMax = 1_000

// residueIsGone reports whether all rows were repaired, and those repairs delivered. Other programs may then use the former fields.
func (f *Facts) residueIsGone() bool {
	m := f.Mapping
	if !m.HasResidueInValues() || m.Compared == nil || !m.Compared.Repaired || m.Changed != "" {
		return false
	}
	return f.Unfinished.ID == 0 && f.hasDeliveredRepairs()
}

// hasDeliveredRepairs reports whether the events of the last comparison have certainly reached Redis.
func (f *Facts) hasDeliveredRepairs() bool {
	m := f.Mapping
	if m.Miss != nil || f.State.Dead(m.Name) > 0 || f.State.Pending(m.Name) > pendingExaminedMax {
		return false
	}

	delivered := true
	f.State.Events(fsm.RowRef{Mapping: m.Name}, func(e fsm.Event) bool {
		delivered = e.Mapping != m.Name || e.EnqueuedAt > m.Compared.FinishedAt
		return delivered && e.Mapping == m.Name
	})
	return delivered
}

// FormerKeys describes the keys that one cache has left behind, or for "" any cache, in the targets that the nodes still have.
func FormerKeys(s *fsm.State, cache string) (all []api.FormerKeys) {
	for _, f := range s.FormerKeys(cache) {
		if !hasTarget(s, f.Target) {
			continue
		}

		spec := mapping.SpecOf(f.Spec)
		m, _ := s.Mapping(f.Mapping)
		keys := api.FormerKeys{Cache: f.Mapping, Target: f.Target, Templates: spec.Templates(), Patterns: spec.KeyPatterns(), Owned: spec.OwnsPrefix}
		keys.Updated = slices.ContainsFunc(keys.Templates, func(template string) bool { return slices.Contains(m.KeptTemplates(), template) })
		if planned, _ := s.Cleanup(f.Cleanup); planned.State == fsm.CleanupWaiting {
			keys.Cleanup = planned.ID
		}
		keys.Note = formerKeysNote(s, f, spec, keys.Updated)
		all = append(all, keys)
	}
	return all
}

func formerKeysNote(s *fsm.State, f fsm.FormerKeys, spec mapping.Spec, isUpdated bool) string {
	fact := "its former keys " + strings.Join(spec.Templates(), ", ") + " are no longer updated"
	if isUpdated {
		fact = "its former keys " + strings.Join(spec.Templates(), ", ") + " are still updated"
	}
	remove := text.Command(explain.CleanupCommand(f.Mapping, spec) + " --yes")

	switch planned, _ := s.Cleanup(f.Cleanup); {
	case !spec.RecognizesOwnValues() && isUpdated && planned.State == fsm.CleanupWaiting:
		return fmt.Sprintf("%s, until an hour after the change; `quiesce cleanup cancel %d` goes on updating them, and %s removes them", fact, planned.ID, remove)
	case !spec.RecognizesOwnValues():
		return fact + "; if no other program has such keys, " + remove + " removes them"
	case planned.State == fsm.CleanupRunning:
		return fmt.Sprintf("%s, and cleanup %d is removing them", fact, planned.ID)
	case planned.State == fsm.CleanupWaiting:
		return fmt.Sprintf("%s, and cleanup %d removes them an hour after the change; `quiesce cleanup cancel %[2]d` keeps them, and %s removes them now",
			fact, planned.ID, remove)
	case f.Planned != nil:
		return fact + ", and their cleanup waits for others to end; " + remove + " removes them now"
	case !spec.OwnsPrefix:
		return fact + "; if no other program has such keys, " + remove + " removes them"
	}
	return fact + "; " + remove + " removes them"
}

func hasTarget(s *fsm.State, name string) (found bool) {
	s.Nodes(func(n fsm.Node) bool {
		found = slices.ContainsFunc(n.Targets, func(t fsm.NodeServer) bool { return t.Name == name })
		return !found
	})
	return found
}
