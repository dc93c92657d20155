package survey

import (
	"context"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/adopt"
)

// declaredCache finds the keys that a cache of the file would put at risk.
type declaredCache struct {
	*adopt.Declared
	finder   *adopt.OrphanFinder
	waiting  []string          // keys that fit a template
	byPrefix map[string]uint64 // keys
}

// assess passes a key to the caches that would take it for their own. It reports whether a prefix covers it.
func (c *check) assess(ctx context.Context, key string) (underPrefix bool, err error) {
	for _, cache := range c.caches {
		for _, prefix := range cache.Rule.Spec().Prefixes {
			if strings.HasPrefix(key, prefix) {
				cache.byPrefix[prefix]++
				underPrefix = true
			}
		}

		if cache.Rule.TemplateOf(key) >= 0 {
			cache.waiting = append(cache.waiting, key)
		}
		if len(cache.waiting) == adopt.OrphanBatchMax {
			if err := c.findOrphans(ctx, cache); err != nil {
				return false, err
			}
		}
	}
	return underPrefix, nil
}

func (c *check) findOrphans(ctx context.Context, cache *declaredCache) error {
	keys := cache.waiting
	cache.waiting = nil
	return c.paced(ctx, len(keys), func() error { return cache.finder.Add(ctx, keys) })
}

// risks examines the last keys, and returns the result of each cache.
func (c *check) risks(ctx context.Context) (all []Cache, err error) {
	for _, cache := range c.caches {
		if err := c.findOrphans(ctx, cache); err != nil {
			return nil, err
		}

		result := Cache{Name: cache.Name, Orphans: cache.finder.Orphans, Prefixes: cache.byPrefix, Cautions: map[string]string{}}
		for _, t := range c.templates {
			isAboutData := !slices.Contains([]string{api.DoubtSingle, api.DoubtUnnamed}, t.Doubt)
			if t.Declared == cache.Declared && t.Caution != "" && isAboutData {
				result.Cautions[t.Template] = t.Caution
			}
		}
		all = append(all, result)
	}
	return all, nil
}

// templateByRow returns the template by which a key has a row, if its cache has several that fit it equally well.
func (c *check) templateByRow(ctx context.Context, likeliest *template, key string) (*template, error) {
	if likeliest.Declared == nil || len(likeliest.Declared.Rule.Matches(key)) < 2 {
		return likeliest, nil
	}

	for _, t := range c.templates {
		if t.Declared != likeliest.Declared || !t.Has(key) {
			continue
		}
		var hasRow bool
		err := c.paced(ctx, 1, func() (err error) {
			hasRow, err = t.HasRow(ctx, key)
			return err
		})
		if hasRow || err != nil {
			return t, err
		}
	}
	return likeliest, nil
}
