package rediscache

import (
	"context"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// absentAtOnce is the number of keys in one EXISTS. It is small, because a single key that exists makes all of them be read.
const absentAtOnce = 50

func (t *redisTarget) WithoutAbsent(ctx context.Context, keys []string) (rest []string, err error) {
	requests := make([]KeyRequest, len(keys))
	for i, key := range keys {
		requests[i] = KeyRequest{Key: key, LikelyAbsent: true}
	}

	found := make([]mapping.Actual, len(keys))
	err = t.spread(ctx, len(keys), func(i int) string { return keys[i] }, func(n *node, at []int) error {
		_, err := t.skipAbsent(ctx, n, requests, at, found)
		return err
	})
	if err != nil {
		return nil, t.fail(ctx, "read", err)
	}

	for i, key := range keys {
		if found[i].Type != mapping.TypeNone {
			rest = append(rest, key)
		}
	}
	return rest, nil
}

// skipAbsent answers the requests for groups of keys of which none exists, and returns the others. That takes one command for a
// group, where a read takes three for each absent key.
func (t *redisTarget) skipAbsent(ctx context.Context, n *node, requests []KeyRequest, at []int, actuals []mapping.Actual) (rest []int, err error) {
	if !requests[0].LikelyAbsent || t.exists.recent() {
		return at, nil
	}

	size := absentAtOnce
	if t.config.Kind == Cluster { // a command may only have keys of one slot
		size = 1
	}

	groups := slices.Collect(slices.Chunk(at, size))
	pipe := n.client.Pipeline()
	counts := make([]*redis.IntCmd, len(groups))
	for g, group := range groups {
		keys := make([]string, len(group))
		for j, i := range group {
			keys[j] = requests[i].Key
		}
		counts[g] = pipe.Exists(ctx, keys...)
	}
	role := t.pipeRole(ctx, pipe)

	_, err = pipe.Exec(ctx)
	t.exists.note(ctx, err)
	if isReply(err) {
		return at, nil // the account may lack only this command
	}
	if err != nil {
		return nil, err
	}

	for g, group := range groups {
		if counts[g].Val() > 0 {
			rest = append(rest, group...)
			continue
		}
		for _, i := range group {
			actuals[i] = mapping.Actual{Type: mapping.TypeNone, TTLMillis: mapping.NoExpiry}
		}
	}
	return rest, checkRole(role)
}
