package health

import (
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const shownKeyBytesMax = 80

// KeyOfOtherType returns the command that logs that a key of a changed row was not removed, because it has another type than the
// cache's. It returns nil if such keys are known to be another program's, or if the cache has a miss that will stay.
func KeyOfOtherType(log leader.Log, name, key string) (command fsm.Command) {
	log.View(func(s *fsm.State) {
		m, _ := s.Mapping(name)
		spec := mapping.SpecOf(m.Spec)
		mayBeCache := spec.Mode == mapping.Invalidate && spec.OnWrongType != mapping.WrongTypeIgnore
		running, _ := s.Unfinished(name)
		isNews := m.Miss == nil || (sparedForType(m) && m.Miss.Token < running.ID) // the reconciliation would end that miss
		if !mayBeCache || !isNews {
			return
		}

		cause := fmt.Sprintf("%s%s is not a %s; if it is a cache, first run quiesce cache add %s --overwrite, and if not, set on_wrong_type: ignore",
			codeOtherType, text.Clip(key, shownKeyBytesMax), spec.Encoding.Type(), name)
		command = observe.Gap(name, text.Clip(cause, fsm.ErrorBytesMax))
	})
	return command
}

// sparedForType reports whether the last change that a cache has missed is such a key.
func sparedForType(m fsm.Mapping) bool {
	return m.Miss != nil && strings.HasPrefix(m.Miss.Cause, codeOtherType)
}
