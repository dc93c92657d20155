package health

import (
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// failedRemovalNotedFor is how long the status mentions a removal that was abandoned.
const failedRemovalNotedFor = 24 * time.Hour

// removing returns how far the removal of the cache has come.
func (f *Facts) removing() *finding {
	m := f.Mapping
	var scanned, removed uint64
	for _, id := range m.Removal.Cleanups() {
		cleanup, _ := f.State.Cleanup(id)
		scanned += cleanup.Scanned
		removed += cleanup.Removed
	}
	progress := fmt.Sprintf("%s scanned, %s deleted", text.Count(scanned, "key"), text.Thousands(removed))
	found := unknown(api.CacheRemoving, "it is being removed: "+progress, "")

	keys, _ := f.State.Cleanup(m.Removal.Cleanup)
	isTargetSilent := f.Now.Sub(f.Target.At) > inStepWithin
	switch {
	case keys.State == fsm.CleanupDone && f.State.HasPrepared(m.Name):
		found.why += "; it waits for transactions that have prepared events"
		if stuck := f.unresolvable(); stuck != nil {
			found.why += "; " + stuck.why
			found.next = stuck.next
		}
	case keys.State == fsm.CleanupRunning && isTargetSilent:
		found.why += "; target " + m.Target + " does not answer. Wait for it, or remove the cache without its keys"
		found.next = "quiesce cache rm " + m.Name
	case keys.State == fsm.CleanupRunning, keys.State == fsm.CleanupWaiting:
		found.why += fmt.Sprintf(" (to keep the cache: `quiesce cleanup cancel %d`)", keys.ID)
	}
	return found
}

// withRemovalNote adds to the note of a status that a removal was abandoned, because its caller may not have waited for that.
func (f *Facts) withRemovalNote(note string) string {
	removal := f.Mapping.Removal
	if removal == nil || f.since(removal.FailedAt) > failedRemovalNotedFor {
		return note
	}
	if note != "" {
		note += "; "
	}
	return note + "it was not removed, because " + removal.Failure
}

// decideRemoving returns the decision on a cache that is being removed, which gets no repair.
func (f *Facts) decideRemoving() Decision {
	found := f.removing()
	status := api.Cache{Name: f.Mapping.Name, Way: f.Way.Name, State: found.state, Reason: found.reason, Why: found.why, Next: found.next}
	return Decision{Status: status}
}
