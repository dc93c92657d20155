package health

import (
	"fmt"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/text"
)

// misfit saves going through thousands of shards for each status.
type misfit struct {
	index uint64 // see fsm.Mapping.ShardsIndex
	text  string
}

// misfitOf returns a sentence on the shards of a mapping that cannot be cached, or "" if there are none.
func (t *Task) misfitOf(s *fsm.State, m fsm.Mapping) string {
	if !m.Sharded() {
		return ""
	}
	if known, ok := t.misfits.Load(m.Name); ok && known.(misfit).index == m.ShardsIndex {
		return known.(misfit).text
	}
	found := misfit{index: m.ShardsIndex}
	var unfit []fsm.Shard
	for _, x := range s.Shards(m.Name) {
		if m.WhyMisfit(x) != "" {
			unfit = append(unfit, x)
		}
	}
	if len(unfit) > 0 {
		found.text = fmt.Sprintf("changes wait in %d of %s, such as %s: %s",
			len(unfit), text.Count(uint64(m.ShardCount), "shard"), unfit[0].Shown(m.Sources), m.WhyMisfit(unfit[0]))
	}
	t.misfits.Store(m.Name, found)
	return found.text
}
