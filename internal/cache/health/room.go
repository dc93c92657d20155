package health

import (
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/doubt"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A full Redis stops only the adding of keys. Whoever leaves a key out for that reason logs it as the cache's miss, and goes on.
// When there is room again, the miss becomes a need, whose reconciliation adds the keys.

// awaitsMemory reports whether a cache lacks keys that its readers count on, and cannot get them. If its target evicts keys, the
// readers expect some to be absent.
func (f *Facts) awaitsMemory() bool {
	return doubt.LacksKeys(f.Mapping) && f.Room.IsFull() && !f.Room.Evicts
}

// outOfMemory returns the finding for such a cache. It can last for days, and vouches for the keys that exist, so findings about
// wrong or late keys come before it.
func (f *Facts) outOfMemory() *finding {
	if !f.awaitsMemory() {
		return nil
	}
	const rest = "; existing keys stay in sync, and the others are added when you give Redis more memory"
	return different(api.CacheTargetFull, explain.Cause(fsm.CauseOutOfMemory.Cause())+rest, "")
}

// memoryNote returns what a full target means for a cache whose readers expect keys to be absent, or "".
func (f *Facts) memoryNote() string {
	const evicts = "Redis is full and evicts keys, so some rows have none"
	switch {
	case !f.Room.IsFull() || f.Spec.Mode != mapping.WriteThrough || f.awaitsMemory():
	case f.Room.Evicts && !f.MayEvict:
		return evicts + ", and new rows get none; to let them evict others, set targets." + f.Mapping.Target + ".when_full: evict"
	case f.Room.Evicts && doubt.LacksKeys(f.Mapping):
		return evicts
	case !f.Spec.Fills() && !f.MayEvict:
		return "Redis has used 90 % of its maxmemory, so new rows are not cached"
	}
	return ""
}

// refill returns the command that has the keys added that were left out, or nil while there is no room for them.
func (f *Facts) refill() fsm.Command {
	headroomIsKnown := !f.Target.At.IsZero()
	if !doubt.LacksKeys(f.Mapping) || !headroomIsKnown || f.Room.IsFull() {
		return nil
	}
	return observe.RepairNeeded(f.Mapping.Name, fsm.CauseMemoryFreed.Cause())
}
