package doubt

import (
	"fmt"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// This file has the gaps that a delivery or a reconciliation logs for a single key.

// KeysLeftOut returns the command that logs that a key of a cache was not added for lack of memory. It returns nil if keys of the
// cache may be absent, or if its record already says so.
func KeysLeftOut(log leader.Log, name string) (command fsm.Command) {
	log.View(func(s *fsm.State) {
		m, _ := s.Mapping(name)
		cause := fsm.CauseOutOfMemory.Cause()
		if s.LacksMiss(name, cause.AsMiss()) && mapping.SpecOf(m.Spec).Fills() {
			command = observe.Gap(name, cause)
		}
	})
	return command
}

// LacksKeys reports whether keys of a cache were left out for lack of memory.
func LacksKeys(m fsm.Mapping) bool { return m.Miss.Damage().HasAny(fsm.DamageKeysAbsent) }

// HasMissedChanges reports whether a change of a cache was given up.
func HasMissedChanges(m fsm.Mapping) bool { return m.Miss.Damage().HasAny(fsm.DamageMissed) }

const shownKeyBytesMax = 80

// KeyOfOtherType returns the command that logs that a key of a changed row was not removed, because it has another type than the
// cache's. It returns nil if such keys are known to be another program's, or if the cache has a miss that will stay.
func KeyOfOtherType(log leader.Log, name, key string) (command fsm.Command) {
	log.View(func(s *fsm.State) {
		m, _ := s.Mapping(name)
		spec := mapping.SpecOf(m.Spec)
		mayBeCache := spec.Mode == mapping.Invalidate && spec.OnWrongType != mapping.WrongTypeIgnore
		if !mayBeCache || !s.LacksMiss(name, fsm.CauseOtherType.Cause().AsMiss()) {
			return
		}

		detail := fmt.Sprintf("%s is not a %s; if it is a cache, first run `quiesce cache add %s --overwrite`, and if not, set on_wrong_type: ignore",
			text.Clip(key, shownKeyBytesMax), spec.Encoding.Type(), name)
		command = observe.Gap(name, fsm.CauseOtherType.With(detail))
	})
	return command
}
