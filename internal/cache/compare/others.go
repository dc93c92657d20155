package compare

import (
	"context"
	"maps"
	"slices"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// spareOthers makes the orphans that belong elsewhere count as another program's keys.
func (c *Comparer) spareOthers(ctx context.Context, readings []*Reading) error {
	var orphans []string
	for _, r := range readings {
		if r.lacksRow() {
			orphans = append(orphans, r.Key)
		}
	}

	others, err := c.BelongElsewhere(ctx, orphans)
	if err != nil {
		return err
	}
	shared, err := c.sharedAndSuspect(ctx, slices.Collect(maps.Keys(others)))

	for _, r := range readings {
		switch {
		case !r.lacksRow():
		case slices.Contains(shared, r.Key):
			r.markForDeletion()
		case others[r.Key]:
			r.Result = Result{Verdict: mapping.Equal, Foreign: true, Values: r.Values}
		}
	}
	return err
}

// sharedAndSuspect returns the keys that must be invalidated although another adopted cache has their row. That row shows that
// they are a cache, but not that they are fresh: user:7 may still list the roles whose deletion from user_roles was missed.
func (c *Comparer) sharedAndSuspect(ctx context.Context, keys []string) (shared []string, err error) {
	mayBeStale := c.occasion == orphan.MissedChanges || c.valuesChanged
	if len(keys) == 0 || !mayBeStale || c.AdoptedByOthers == nil {
		return nil, nil
	}

	err = c.Retry(ctx, func() (err error) {
		shared, err = c.AdoptedByOthers(ctx, c.Name, keys)
		return err
	})
	return shared, err
}

// BelongElsewhere returns those of some keys without a row that belong to another cache, or have a row by another template.
func (c *Comparer) BelongElsewhere(ctx context.Context, keys []string) (map[string]bool, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	found, err := c.ofOtherTemplates(ctx, keys)
	if err != nil || c.OfOthers == nil {
		return found, err
	}

	err = c.Retry(ctx, func() error {
		ofOtherCaches, err := c.OfOthers(ctx, keys)
		maps.DeleteFunc(ofOtherCaches, func(_ string, belongs bool) bool { return !belongs })
		maps.Copy(found, ofOtherCaches)
		return err
	})
	return found, err
}

// ofOtherTemplates looks the keys up by the templates that fit them as well as the first one.
func (c *Comparer) ofOtherTemplates(ctx context.Context, keys []string) (map[string]bool, error) {
	whole := c.Mapping.Whole()
	var alternatives []*Suspect
	for _, key := range keys {
		for i, match := range whole.Matches(key) {
			if i > 0 && !whole.NeedsRow() {
				alternatives = append(alternatives, &Suspect{Key: key, Tuple: match.Tuple})
			}
		}
	}

	found := map[string]bool{}
	for batch := range slices.Chunk(alternatives, mysql.BatchRowsMax) {
		rows, err := c.ReadRows(ctx, whole.KeysOnly(), tuplesOf(batch))
		if err != nil {
			return nil, err
		}
		for _, s := range batch {
			if !c.IsOrphan(s.Key, rows[mapping.EncodeKey(s.Tuple)]) {
				found[s.Key] = true
			}
		}
	}
	return found, nil
}
