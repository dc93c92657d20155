package health

import (
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A full Redis stops only the adding of keys. Whoever leaves a key out for that reason logs it as the cache's miss, and goes on.
// When there is room again, the miss becomes a need, whose reconciliation adds the keys.

const (
	whyOutOfMemory = "Redis has used 90 % of its maxmemory, so the keys of some rows were not added"
	whyMemoryFreed = "Redis has room again for the keys that were left out"
)

// Room is the memory that a target has left.
type Room struct {
	Bytes   int64
	Limited bool // it has a maxmemory
	Evicts  bool // it makes room by evicting any key, so its readers expect keys to be absent
}

func (r Room) isFull() bool { return r.Limited && r.Bytes == 0 }

// KeysLeftOut returns the command that logs that a key of a cache was not added for lack of memory. It returns nil if keys of the
// cache may be absent, or if its record has a miss that says so or must not be replaced.
func KeysLeftOut(log leader.Log, name string) (command fsm.Command) {
	log.View(func(s *fsm.State) {
		m, _ := s.Mapping(name)
		running, _ := s.Unfinished(name)
		seeksOrphans := hasOrphansLeft(m) && isAutomatic(running) && running.Orphans // it logs that miss again if it finds any
		wouldEnd := (lacksKeys(m) || seeksOrphans) && m.Miss.Token < running.ID
		isNews := m.Miss == nil || wouldEnd
		if isNews && mapping.SpecOf(m.Spec).Fills() {
			command = observe.Gap(name, codeOutOfMemory)
		}
	})
	return command
}

// lacksKeys reports whether keys of a cache were left out, and nothing else was missed.
func lacksKeys(m fsm.Mapping) bool { return m.Miss != nil && m.Miss.Cause == codeOutOfMemory }

// awaitsMemory reports whether a cache lacks keys that its readers count on, and cannot get them. If its target evicts keys, the
// readers expect some to be absent.
func (f *Facts) awaitsMemory() bool { return lacksKeys(f.Mapping) && f.Room.isFull() && !f.Room.Evicts }

// outOfMemory returns the finding for such a cache. It can last for days, and vouches for the keys that exist, so findings about
// wrong or late keys come before it.
func (f *Facts) outOfMemory() *finding {
	if !f.awaitsMemory() {
		return nil
	}
	const rest = "; existing keys stay in sync, and the others are added when you give Redis more memory"
	return different(api.CacheTargetFull, whyOutOfMemory+rest, "")
}

// memoryNote returns what a full target means for a cache whose readers expect keys to be absent, or "".
func (f *Facts) memoryNote() string {
	const evicts = "Redis is full and evicts keys, so some rows have none"
	switch {
	case !f.Room.isFull() || f.Spec.Mode != mapping.WriteThrough || f.awaitsMemory():
	case f.Room.Evicts && !f.MayEvict:
		return evicts + ", and new rows get none; to let them evict others, set targets." + f.Mapping.Target + ".when_full: evict"
	case f.Room.Evicts && lacksKeys(f.Mapping):
		return evicts
	case !f.Spec.Fills() && !f.MayEvict:
		return "Redis has used 90 % of its maxmemory, so new rows are not cached"
	}
	return ""
}

// refill returns the command that has the keys added that were left out, or nil while there is no room for them.
func (f *Facts) refill() fsm.Command {
	headroomIsKnown := !f.Target.At.IsZero()
	if !lacksKeys(f.Mapping) || !headroomIsKnown || f.Room.isFull() {
		return nil
	}
	return observe.RepairNeeded(f.Mapping.Name, codeMemoryFreed)
}
