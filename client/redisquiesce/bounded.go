package redisquiesce

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/quiescehq/quiesce/client/internal/keytemplate"
)

// Bounded fetches the keys of one template, and bounds the age of their values as a [Typed] does. Create one with [Cache.Bounded].
type Bounded struct {
	cache    *Cache
	template string
	keys     *regexp.Regexp
	bound    *bound
	usage    *usage
}

// Bounded returns a view of the cache for a template that the cluster has adopted, such as "order:{id}". Of the options, only
// [MaxStale] and [Strict] have an effect.
//
// The values stay exactly what your load returns, so they do not say when they were loaded. A value that was stale before its
// template was adopted therefore stays until it expires, or until you run quiesce cache repair.
func (c *Cache) Bounded(template string, options ...TypedOption) (*Bounded, error) {
	o, err := collectTyped(options)
	if len(o.dependsOn) > 0 {
		err = errors.New("DependsOn needs NewTyped, which can also cache a []byte")
	}
	if o.allowStale > 0 {
		err = errors.New("AllowStale needs NewTyped, which can also cache a []byte")
	}
	if err = errors.Join(err, keytemplate.Check(template)); err != nil {
		return nil, fmt.Errorf("bounded cache %q: %w: %w", template, ErrValue, err)
	}
	o.boundAsked = true
	return &Bounded{cache: c, template: template, keys: regexp.MustCompile(keytemplate.Pattern(template)), bound: c.newBound(template, o),
		usage: c.newUsage(template)}, nil
}

// Fetch is [Cache.Fetch] for a key of the template.
func (b *Bounded) Fetch(ctx context.Context, key string, ttl time.Duration, load Load) ([]byte, error) {
	if !b.keys.MatchString(key) {
		return nil, fmt.Errorf("fetch %q: %w: it does not fit the template %s", key, ErrKey, b.template)
	}
	return b.cache.fetchBytes(ctx, request{key: key, bound: b.bound, usage: b.usage}, ttl, load)
}
