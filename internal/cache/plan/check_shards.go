package plan

import (
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// noteShards lists the tables of a sharded cache, and notes whether the request makes any join or leave.
func (d *checking) noteShards(names []string) {
	const listedMax = 64 // the plan itself has all
	d.plan.Shards = names
	d.plan.ChangesShards = d.changesShards(names)
	if len(names) == 0 {
		return
	}
	d.plan.AcceptsShards = d.old != nil && !d.isEntry
	listed := names
	if len(names) > listedMax {
		listed = slices.Concat(names[:listedMax/2], []string{"…"}, names[len(names)-2:])
	}
	d.note("shards", "%s now, and new ones are added by themselves: %s", text.Count(uint64(len(names)), "table"), strings.Join(listed, ", "))
	if d.table.LowerCase && d.spec.Mode != mapping.Invalidate && slices.Contains(d.spec.KeyColumns, mapping.ShardColumn) {
		d.note("shards", "the server keeps names in lower case, so {shard} is in lower case too, and readers must use lower case")
	}
}

// changesShards reports whether the cache exists, is or becomes a sharded one, and gets other tables than it has.
func (d *checking) changesShards(planned []string) bool {
	if d.old == nil || (!d.old.Sharded && !d.spec.Sharded) {
		return false
	}
	sameSources := slices.Equal(d.old.AllSources(), d.spec.AllSources())
	if d.sameTable() && sameSources && slices.Equal(d.old.SkipTables, d.spec.SkipTables) {
		return false
	}
	var present []string
	d.Log.View(func(s *fsm.State) {
		for _, x := range s.Shards(d.name) {
			present = append(present, x.Shown(d.record.Sources))
		}
	})
	return !sameSources || !sameSet(present, planned)
}
