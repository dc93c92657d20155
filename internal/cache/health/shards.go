package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// shardFacts summarizes the shards of a cache. It is cached so that a status request need not go through thousands of them.
type shardFacts struct {
	index uint64 // see fsm.Mapping.ShardsIndex

	mixed    bool // they have several shapes
	unfit    []fsm.Shard
	migrated bool        // the most frequent shape does not fit, so a new plan would follow that one
	odd      []fsm.Shard // they are new or do not fit, and their names are unlike the others
	moved    []fsm.Shard // a table with the same name has appeared on another source
}

func (t *Task) shardsOf(s *fsm.State, m fsm.Mapping) shardFacts {
	if !m.Sharded() {
		return shardFacts{}
	}
	if known, ok := t.shards.Load(m.Name); ok && known.(shardFacts).index == m.ShardsIndex {
		return known.(shardFacts)
	}

	all := s.Shards(m.Name)
	found := shardFacts{index: m.ShardsIndex, moved: movedShards(all)}
	found.mixed = slices.ContainsFunc(all, func(x fsm.Shard) bool { return x.Shape != all[0].Shape })
	fits := func(x fsm.Shard) bool { return m.WhyMisfit(x) == "" }
	found.unfit = slices.DeleteFunc(slices.Clone(all), fits)
	found.migrated = len(found.unfit) > 0 && !fits(usualShard(all))
	found.odd = slices.DeleteFunc(shard.Odd(mapping.SpecOf(m.Spec), all), func(x fsm.Shard) bool { return fits(x) && !x.New })

	t.shards.Store(m.Name, found)
	return found
}

// usualShard returns the first shard with the most frequent shape that the nodes can see.
func usualShard(all []fsm.Shard) fsm.Shard {
	counts := map[string]int{}
	for _, x := range all {
		counts[x.Shape]++
	}
	counts[""] = 0
	return slices.MaxFunc(all, func(a, b fsm.Shard) int { return counts[a.Shape] - counts[b.Shape] })
}

func movedShards(all []fsm.Shard) (moved []fsm.Shard) {
	arrived := map[string]bool{}
	for _, x := range all {
		arrived[x.Name()] = arrived[x.Name()] || x.New
	}

	for _, x := range all {
		if !x.New && arrived[x.Name()] {
			moved = append(moved, x)
		}
	}
	return moved
}

// unfitShards returns why the changes of some shards wait. Only a command that can succeed now is advised.
func (f *Facts) unfitShards() *finding {
	m := f.Mapping
	example := f.shards.unfit[0]
	change := fsm.TableChangeOf(m.WhyMisfit(example))
	cause := change.What // its remedy is for a single table
	why := fmt.Sprintf("changes wait in %d of %s, such as %s: ",
		len(f.shards.unfit), text.Count(uint64(m.ShardCount), "shard"), example.Shown(m.Sources))

	strangers := slices.DeleteFunc(slices.Clone(f.shards.odd), func(x fsm.Shard) bool { return m.WhyMisfit(x) == "" })
	switch {
	case len(strangers) == len(f.shards.unfit):
		return unknown(api.CacheTableChanged, why+cause+"; its name suggests that it is not a shard, so leave it out", f.skipCommand(strangers))
	case len(f.shards.odd) > len(strangers): // a new plan would accept these
		return f.unexpectedShard()
	case example.Shape == "":
		return unknown(api.CacheTableChanged, why+explain.TableChange(change), "")
	case f.shards.migrated:
		return unknown(api.CacheTableChanged, why+cause+"; fit the cache to the new columns, or change the tables back"+f.fileRemark(),
			f.refitCommand())
	}

	why += cause + "; go on with the migration, or change the table back. If it is not a shard, run " + text.Command(f.skipCommand([]fsm.Shard{example}))
	return unknown(api.CacheTableChanged, why, "")
}

// unexpectedShard returns a finding while nobody has said whether a newcomer that looks like a copy belongs to the cache.
func (f *Facts) unexpectedShard() *finding {
	if len(f.shards.odd) == 0 {
		return nil
	}
	why := fmt.Sprintf("%s matches %s and has become a shard, but it looks like a copy, so keys may hold rows that the application no "+
		"longer has. If it is a shard, run `quiesce cache add %s`. Otherwise leave it out",
		f.shards.odd[0].Shown(f.Mapping.Sources), f.Mapping.Table, f.Mapping.Name)
	return unknown(api.CacheShardUnexpected, why, f.skipCommand(f.shards.odd))
}

// uncomparableInShards returns the finding for rows of a sharded cache that cannot be compared, usually because two shards have them.
func (f *Facts) uncomparableInShards(why string) *finding {
	if moved := f.shards.moved; len(moved) > 0 {
		why += ". If the application now uses the newer table, leave out " + moved[0].Shown(f.Mapping.Sources)
		return unknown(api.CacheRowsNotComparable, why, f.skipCommand(moved))
	}
	why += ". If a row is in two shards, first delete one copy, or leave its table out with --skip-tables"
	return unknown(api.CacheRowsNotComparable, why, f.repairCommand())
}

// skipCommand returns the command that leaves some tables out, beside those that are left out already.
func (f *Facts) skipCommand(tables []fsm.Shard) string {
	names := mapping.SpecOf(f.Mapping.Spec).SkipTables
	for _, x := range tables {
		name := x.Name()
		if len(f.Mapping.Sources) > 1 {
			name = x.ID()
		}
		names = append(names, name)
	}
	return "quiesce cache add " + f.Mapping.Name + " --skip-tables " + text.Shell(strings.Join(names, ","))
}
