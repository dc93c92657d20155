package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// ErrCacheBehind means that a cache is not known to have the changes that [Client.WaitCache] waited for.
var ErrCacheBehind = errors.New("client: the cache is not current")

const (
	waitCacheStep   = 2 * time.Second // of one request, whose answer says what the cache waits for
	waitCacheBefore = 24 * time.Hour  // the API's limit
)

// CacheStatus returns what the cluster knows about the cache of a mapping.
func (c *Client) CacheStatus(ctx context.Context, mapping string) (api.Cache, error) {
	var cache api.Cache
	_, err := c.do(ctx, call{method: "GET", path: "/v1/caches/" + url.PathEscape(mapping), answer: &cache})
	return cache, err
}

// PlanCache returns what [Client.PutCache] would do, and what speaks against it. It changes nothing.
func (c *Client) PlanCache(ctx context.Context, name string, request api.CacheRequest) (api.CachePlan, error) {
	var plan api.CachePlan
	_, err := c.do(ctx, call{method: "POST", path: "/v1/caches/" + url.PathEscape(name) + "/plan", body: request, answer: &plan})
	return plan, err
}

// PutCache adds or changes a cache, as quiesce cache add does: it declares the mapping, schedules a daily reconciliation,
// and has the leader fill the cache. [Client.WaitCache] returns when that is done. Repeating a request changes nothing.
//
// Nodes create no triggers. With the way trigger, the fill begins when somebody has run the statements of the plan.
func (c *Client) PutCache(ctx context.Context, name string, request api.CacheRequest) (revision uint64, err error) {
	var put api.MappingVersion
	_, err = c.do(ctx, call{method: "PUT", path: "/v1/caches/" + url.PathEscape(name), body: request, answer: &put, keyed: true})
	return put.Revision, err
}

// RepairCache starts the reconciliation that makes the cache of a mapping right, and returns its id. It does not wait for
// the end. [Client.CacheStatus] shows the progress, and whether the repair awaits approval.
func (c *Client) RepairCache(ctx context.Context, mapping string, options api.RepairCache) (uint64, error) {
	var started api.ReconciliationStarted
	_, err := c.do(ctx, call{method: "POST", path: "/v1/caches/" + url.PathEscape(mapping) + "/repair", body: options, answer: &started, keyed: true})
	return started.ID, err
}

// WaitCache returns when Redis has each change of a mapping's table that was committed before the call, by any program,
// and that the mapping's way can see. If ctx ends first, the error wraps its cause and [ErrCacheBehind]. For a source
// without an outbox account it returns [ErrCacheBehind] at once: use [Client.WaitEvent] there.
func (c *Client) WaitCache(ctx context.Context, mapping string) error {
	why := "changes are on their way"
	for began := time.Now(); ; {
		step := waitCacheStep
		if deadline, limited := ctx.Deadline(); limited { // the request keeps its connection until the node answers
			step = min(step, max(time.Until(deadline), time.Millisecond))
		}

		var answer api.CacheWaited
		_, err := c.do(ctx, call{method: "POST", path: "/v1/caches/" + url.PathEscape(mapping) + "/wait", answer: &answer, parks: step,
			body: api.WaitCache{WaitMs: millis(step), BeforeMs: uint64(min(time.Since(began), waitCacheBefore).Milliseconds())}})
		if c.outage.failure() != nil {
			why = "the cluster does not answer"
		}

		switch why = cmp.Or(answer.Cache.Why, why); {
		case err == nil && answer.Current:
			return nil
		case err != nil && ctx.Err() == nil && !c.outlasts(err):
			return fmt.Errorf("wait for cache %s: %w", mapping, err)
		case answer.Cache.Way == api.WayDirect:
			return fmt.Errorf("%w: %s: %s", ErrCacheBehind, mapping, why)
		case pause(ctx, backoff(1)) != nil: // a stopping node answers at once
			return fmt.Errorf("%w: %s: %s: %w", ErrCacheBehind, mapping, why, context.Cause(ctx))
		}
	}
}
