package health

import (
	"fmt"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/text"
)

const shownKeyBytesMax = 80

// KeyOfOtherType returns the command that logs that a key of a changed row was not removed, because it has another type than the
// cache's. It returns nil if the cache has a miss already, or if Quiesce writes its keys, so that this one is another program's.
func KeyOfOtherType(log leader.Store, name, key string) (command fsm.Command) {
	log.View(func(s *fsm.State) {
		m, _ := s.Mapping(name)
		spec := mapping.SpecOf(m.Spec)
		if m.Miss != nil || spec.Mode != mapping.Invalidate {
			return
		}
		cause := fmt.Sprintf("the key %s was not removed, because it is not a %s; if it is a cache, first run quiesce cache add %s --overwrite",
			text.Clip(key, shownKeyBytesMax), spec.Encoding.Type(), name)
		command = fsm.ObserveTable{Mapping: name, Miss: text.Clip(cause, fsm.ErrorBytesMax)}
	})
	return command
}
