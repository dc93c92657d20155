package redisquiesce

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
)

// The leader cannot read the values of a typed cache, so the cache checks itself: once whether the cluster knows its template,
// and again and again whether a hit equals a new load.
//
// A difference alone proves nothing, because the row may have changed a moment ago. So the check then passes a barrier, after
// which the cluster has removed the keys of all changes that the load can have seen. If the very same fill is still there,
// nobody was going to remove it.

const (
	checkEvery      = time.Second
	checkBarrierFor = 10 * time.Second
	askAgainAfter   = 5 * time.Second
)

func (t *Typed[K, V]) maybeCheck(key K, name string, stored []byte) {
	if rand.Float64() >= t.o.checkShare || !t.checking.CompareAndSwap(false, true) {
		return
	}
	t.cache.inBackground(func(ctx context.Context) {
		defer t.checking.Store(false)
		t.check(ctx, key, name, stored)
	})
}

func (t *Typed[K, V]) check(ctx context.Context, key K, name string, stored []byte) {
	c := t.cache
	fresh, err := callLoad(ctx, c, nil, func(ctx context.Context) (entry, error) { return t.loadEntry(ctx, key) })
	// The pause limits the checks, and lets a writer that removes its keys itself do so.
	if pause(ctx, checkEvery) != nil || err != nil {
		return
	}
	defer t.checks.Add(1)
	if bytes.Equal(fresh.value[headerBytes:], stored[headerBytes:]) {
		return
	}
	delivered := c.passBarrier(ctx)
	if now := c.get(ctx, []string{name}, t.prefix)[0]; !bytes.Equal(now.value, stored) {
		return
	}
	_ = c.Invalidate(ctx, name) // an error is counted, and a later check tries again
	if delivered {
		t.differences.Add(1)
		field := t.difference(stored, fresh.value)
		t.warnOnce("a cached value was stale, and is removed: make sure that the caches of your Quiesce file cover each table that the load reads",
			field, "field", field)
	}
}

// passBarrier reports whether Redis is known to have every change from before the call.
func (c *Cache) passBarrier(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, checkBarrierFor)
	defer cancel()
	return c.app != nil && c.app.Barrier(ctx) == nil
}

func (t *Typed[K, V]) difference(stored, fresh []byte) string {
	const whole = "the whole value"
	old, existed, _ := t.decode(stored)
	now, exists, _ := t.decode(fresh)
	if existed != exists {
		return whole
	}
	return cmp.Or(t.codec.Difference(&old, &now), whole)
}

// checkCovered waits for the cluster, and logs if that does not remove the keys of the template.
func (t *Typed[K, V]) checkCovered(ctx context.Context) {
	for {
		mappings, err := listMappings(ctx, t.cache.app.Client())
		if err == nil {
			t.warnUnlessCovered(mappings)
			return
		}
		if !errors.Is(err, client.ErrUnavailable) {
			t.warnOnce("cannot ask Quiesce whether it removes the keys of a typed cache", "", "error", err)
			return
		}
		if pause(ctx, askAgainAfter) != nil {
			return
		}
	}
}

func (t *Typed[K, V]) warnUnlessCovered(mappings []api.Mapping) {
	problem := fmt.Sprintf("no cache that this token can see covers it. Add this line under caches in your Quiesce file, with the name of the table, "+
		"and run quiesce apply: TABLE: {adopt: ['%s']}", t.template)
	for _, m := range mappings {
		var spec api.MappingSpec
		_ = json.Unmarshal(m.Spec, &spec) // the fields that could be read are enough
		named := slices.ContainsFunc(append(spec.Keys, spec.Key), t.keys.In)
		guards := cmp.Or(spec.GuardPrefix, guardPrefixDefault)
		switch {
		case !named && !slices.ContainsFunc(spec.Prefixes, t.keys.Under):
		case spec.Mode != "invalidate":
			problem = fmt.Sprintf("the cache %s writes other values under the same keys. Choose another template, and adopt that", m.Name)
		case spec.Fold == "lower":
			problem = fmt.Sprintf("the cache %s removes only keys in lower case. Give it fold: both", m.Name)
		case guards != t.cache.o.guardPrefix:
			problem = fmt.Sprintf("the cache %s has other guards. Pass GuardPrefix(%q) to NewCache", m.Name, guards)
		default:
			return
		}
	}
	t.warnOnce("nothing keeps a typed cache right, because "+problem, "")
}

func listMappings(ctx context.Context, cluster *client.Client) (all []api.Mapping, err error) {
	for query := (url.Values{}); ; {
		var page api.Mappings
		if err := cluster.Call(ctx, http.MethodGet, "/v1/mappings?"+query.Encode(), nil, &page); err != nil {
			return nil, err
		}
		all = append(all, page.Mappings...)
		if page.Cursor == "" {
			return all, nil
		}
		query.Set("cursor", page.Cursor)
	}
}

// inBackground runs work in a goroutine that Close waits for. Its context also ends when the instance stops.
func (c *Cache) inBackground(work func(context.Context)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	parent := c.life
	if c.app != nil {
		parent = c.app.Context()
	}
	c.joined.Go(func() {
		ctx, cancel := context.WithCancel(parent)
		defer cancel()
		stop := context.AfterFunc(c.life, cancel)
		defer stop()
		work(ctx)
	})
}
