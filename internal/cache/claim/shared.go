package claim

import (
	"context"
	"maps"
	"slices"

	"github.com/quiescehq/quiesce/internal/cache/shard"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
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
		local := c.Cluster == k.Log.ClusterID()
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

// AdoptedByOthers returns those of a cache's keys that certainly have a row in another adopted cache of this cluster.
func (k *Keeper) AdoptedByOthers(ctx context.Context, name string, keys []string) (found []string, err error) {
	var neighbours []fsm.Mapping
	k.Log.View(func(s *fsm.State) {
		own, _ := s.Mapping(name)
		s.Mappings("", func(m fsm.Mapping) bool {
			if m.Name != name && m.Target == own.Target {
				neighbours = append(neighbours, m)
			}
			return true
		})
	})

	for _, m := range neighbours {
		rule := k.readableRule(m)
		if rule == nil || rule.Spec().Mode != mapping.Invalidate {
			continue
		}

		fitting := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return rule.TemplateOf(key) < 0 })
		withRows, err := k.lookUp(ctx, m, rule, fitting)
		if err != nil {
			return nil, err
		}
		found = append(found, withRows...)
	}
	return found, nil
}

// withRows returns those of some keys for which a cache of this cluster has a row. It returns all if it cannot read the table.
func (k *Keeper) withRows(ctx context.Context, name string, keys []string) (found []string, err error) {
	var m fsm.Mapping
	k.Log.View(func(s *fsm.State) { m, _ = s.Mapping(name) })
	rule := k.readableRule(m)
	if rule == nil {
		return keys, nil
	}
	return k.lookUp(ctx, m, rule, keys)
}

// readableRule returns a compiled mapping, or nil if its table cannot be read.
func (k *Keeper) readableRule(m fsm.Mapping) *mapping.Mapping {
	rule, err := k.Mappings.Compile(m.Name, m.Revision, m.Spec, m.Columns)
	if err != nil || k.Sources[m.Source] == nil || m.Changed != "" {
		return nil
	}
	return rule
}

// lookUp returns those of some keys for which a mapping has a row.
func (k *Keeper) lookUp(ctx context.Context, m fsm.Mapping, rule *mapping.Mapping, keys []string) (found []string, err error) {
	var source shard.Rows = k.Sources[m.Source]
	if m.Sharded() {
		source = k.Shards.Tables(m.Name)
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
