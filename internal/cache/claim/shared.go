package claim

import (
	"context"
	"maps"
	"slices"

	"github.com/quiescehq/quiesce/internal/cache/shard"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mysql"
)

// ClaimedElsewhere reports whether a key of a target belongs to a living cache that another cluster or another target has.
func (k *Keeper) ClaimedElsewhere(target, key string) bool {
	v := k.viewOf(target)
	return v != nil && slices.ContainsFunc(v.others, func(c Claim) bool { return c.has(key) })
}

// OfOthers returns those of a cache's keys that belong to another cache. For a cache of this cluster, that means that it has
// their row. The rows of another cluster cannot be read, so all keys that it claims count.
func (k *Keeper) OfOthers(ctx context.Context, name string, keys []string) (map[string]bool, error) {
	var own fsm.Mapping
	k.Log.View(func(s *fsm.State) { own, _ = s.Mapping(name) })
	v := k.viewOf(own.Target)
	if v == nil {
		return nil, errNotLooked
	}
	found := map[string]bool{}
	for _, c := range slices.Concat(v.own, v.others) {
		local := c.Cluster == k.ClusterID()
		if local && c.Cache == name {
			continue
		}
		claimed := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !c.has(key) })
		if local && len(claimed) > 0 {
			var err error
			if claimed, err = k.withRows(ctx, c.Cache, claimed); err != nil {
				return nil, err
			}
		}
		for _, key := range claimed {
			found[key] = true
		}
	}
	return found, nil
}

// withRows returns those of some keys for which a cache of this cluster has a row. It returns all if it cannot read the table.
func (k *Keeper) withRows(ctx context.Context, name string, keys []string) (found []string, err error) {
	var m fsm.Mapping
	k.Log.View(func(s *fsm.State) { m, _ = s.Mapping(name) })
	rule, err := k.Mappings.Compile(m.Name, m.Revision, m.Spec, m.Columns)
	if err != nil || k.Sources[m.Source] == nil || m.Changed != "" {
		return keys, nil
	}
	var source shard.Rows = k.Sources[m.Source]
	if m.Sharded() {
		source = k.Shards.Tables(name)
	}
	for some := range slices.Chunk(keys, mysql.BatchRowsMax) {
		tuples := map[string][]string{} // by key
		for _, key := range some {
			if tuple, parses := rule.Parse(key); parses {
				tuples[key] = tuple
			}
		}
		rows, err := source.ReadRows(ctx, rule.KeysOnly(), slices.Collect(maps.Values(tuples)))
		if err != nil {
			return nil, err
		}
		for key, tuple := range tuples {
			if row := rows[mapping.EncodeKey(tuple)]; row != nil && !row.Excluded {
				found = append(found, key)
			}
		}
	}
	return found, nil
}
