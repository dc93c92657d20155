package reaper

import (
	"context"
	"slices"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// valuesAtOnce is how many values are in memory together.
const valuesAtOnce = 100

// formerKeysOf returns the records of the keys that a cleanup names by its mapping and its templates.
func formerKeysOf(s *fsm.State, c fsm.Cleanup) []fsm.FormerKeys {
	if c.Mapping == "" {
		return nil
	}
	return slices.DeleteFunc(s.FormerKeys(c.Mapping), func(f fsm.FormerKeys) bool {
		return f.Target != c.Target || !slices.Equal(mapping.SpecOf(f.Spec).Templates(), c.Templates)
	})
}

// emptied returns the records of former keys of which none is left at the end of the cleanup.
func (c *cleanup) emptied() (ids []string) {
	for _, f := range c.former {
		if !c.at.DryRun && c.mayRemove(f) && f.Token < c.at.ID && slices.Equal(mapping.SpecOf(f.Spec).KeyPatterns(), c.at.Patterns) {
			ids = append(ids, f.ID())
		}
	}
	return ids
}

// mayRemove reports whether the cleanup has a person's word, or can tell the values of some former keys from those of other programs.
func (c *cleanup) mayRemove(f fsm.FormerKeys) bool {
	return f.Cleanup != c.at.ID || mapping.SpecOf(f.Spec).RecognizesOwnValues()
}

// stopKeeping makes the cache stop writing the keys that the cleanup is about to remove.
func (c *cleanup) stopKeeping(ctx context.Context) error {
	var m fsm.Mapping
	c.task.Log.View(func(s *fsm.State) { m, _ = s.Mapping(c.at.Mapping) })
	isKept := func(template string) bool { return slices.Contains(m.KeptTemplates(), template) }
	if c.at.DryRun || !slices.ContainsFunc(c.at.Templates, isKept) {
		return nil
	}
	_, err := c.task.propose(ctx, fsm.StopKeeping{Mapping: m.Name, Templates: c.at.Templates})
	return err
}

// formerlyWritten returns the keys that still have a value of Quiesce's. Another program may have taken over the others.
func (c *cleanup) formerlyWritten(ctx context.Context, sweep Sweep, keys []string) (written []string, err error) {
	for _, f := range c.former {
		rule, err := c.compiled.CompileWith(f.ID(), 0, f.Spec, f.Columns, (*mapping.Residue)(f.Residue))
		if err != nil {
			return nil, errNoMapping
		}
		if !c.mayRemove(f) {
			continue
		}
		c.noteFields(rule, f.Tracked)

		own, err := ownValues(ctx, sweep, rule, keys)
		if err != nil {
			return nil, err
		}
		written = append(written, own...)
	}

	slices.Sort(written)
	return slices.Compact(written), nil
}

// ownValues returns the keys that fit a mapping, and have a value that it has written.
func ownValues(ctx context.Context, sweep Sweep, rule *mapping.Mapping, keys []string) (own []string, err error) {
	var requests []rediscache.KeyRequest
	for _, key := range keys {
		isKept := !rule.Spec().RecognizesOwnValues() && rule.Spec().Keeps(key) // any value may then be other data
		if _, fits := rule.Parse(key); fits && !isKept {
			requests = append(requests, rediscache.KeyRequest{Key: key, Type: rule.Spec().Encoding.Type()})
		}
	}

	for some := range slices.Chunk(requests, valuesAtOnce) {
		held, err := sweep.Read(ctx, some)
		if err != nil {
			return nil, err
		}
		for i, request := range some {
			if forms.IsOwn(rule, request.Key, held[i]) {
				own = append(own, request.Key)
			}
		}
	}
	return own, nil
}

// noteFields adds the fields of a cache of hashes. If an earlier release may have left others in them, the whole keys must go.
func (c *cleanup) noteFields(rule *mapping.Mapping, tracked bool) {
	if spec := rule.Spec(); spec.Encoding != mapping.Hash || spec.Mode != mapping.WriteThrough || !tracked {
		return
	}
	c.fields = append(c.fields, rule.Fields()...)
	slices.Sort(c.fields)
	c.fields = slices.Compact(c.fields)
}

// remove leaves the fields that other programs have added to the hashes of a cache.
func (c *cleanup) remove(ctx context.Context, sweep Sweep, keys []string) (uint64, error) {
	if len(c.fields) == 0 {
		return sweep.Unlink(ctx, keys)
	}
	hashes, err := sweep.OfType(ctx, slices.Clone(keys), mapping.TypeHash)
	if err != nil {
		return 0, err
	}
	if err := sweep.RemoveFields(ctx, hashes, c.fields); err != nil {
		return 0, err
	}
	others := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return slices.Contains(hashes, key) })
	removed, err := sweep.Unlink(ctx, others)
	return removed + uint64(len(hashes)), err
}
