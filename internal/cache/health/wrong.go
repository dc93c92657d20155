package health

import (
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/doubt"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A cache can receive every new change and still have keys that are known to be wrong, because a comparison has found them and
// nothing has repaired them yet. A barrier then waits for the new changes as usual, but does not call the cache current.

// wrongKeys returns why some keys of the cache are known to be wrong, or nil.
func (f *Facts) wrongKeys() *finding {
	switch {
	case f.Spots.Wrong && !f.spottedOnlyForeign():
		return f.spotted()
	case f.KeepsDeletedRows(), doubt.LeftUnrepaired(f.Mapping.Compared, f.Spec), f.FindsUnrepaired(), f.AbandonedWrongKeys():
		return f.compared()
	}
	return f.lackedGroup()
}

// removalOfOrphans returns the command that has the known orphans of an adopted cache removed, or nil.
func (f *Facts) removalOfOrphans() fsm.Command {
	m := f.Mapping
	inherited := doubt.HasOrphansLeft(m) && f.Spec.Mode == mapping.Invalidate
	cannotScan := m.Compared != nil && m.Compared.OrphansUnseen
	hasKnownOrphans := inherited || doubt.SkippedOrphans(m.Compared, f.Spec)
	if f.Unfinished.ID != 0 || cannotScan || !hasKnownOrphans {
		return nil
	}
	return observe.RepairNeeded(m.Name, fsm.CauseOrphansLeft.Cause())
}
