package rediscache

import (
	"context"
	"fmt"
	"strconv"

	"github.com/redis/go-redis/v9"
)

// GuardState is the content of a guard, for operators who examine a key.
type GuardState struct {
	Present           bool
	Foreign           bool   // the key has a value that is not a guard
	Token             uint64 // of the last write; 0: none
	InvalidatedMillis int64  // the server's clock at the last invalidation; 0: none
	Leased            bool   // a reader may fill the key
	TTLMillis         int64  // until the guard expires; 0 with Present means never
}

func (t *redisTarget) Guards(ctx context.Context, guards []string) ([]GuardState, error) {
	if len(guards) > batchKeysMax {
		return nil, fmt.Errorf("redis target %q: guards: %w: %d keys, at most %d", t.config.Name, ErrInvalid, len(guards), batchKeysMax)
	}
	states := make([]GuardState, len(guards))
	err := t.spread(ctx, len(guards), func(i int) string { return guards[i] }, func(n *node, at []int) error {
		pipe := n.client.Pipeline()
		fields, ttls := make([]*redis.SliceCmd, len(at)), make([]*redis.DurationCmd, len(at))
		for j, i := range at {
			fields[j], ttls[j] = pipe.HMGet(ctx, guards[i], "t", "b", "l"), pipe.PTTL(ctx, guards[i])
		}
		role := t.pipeRole(ctx, pipe)
		_, _ = pipe.Exec(ctx) // each error is also on a reply below
		for j, i := range at {
			state, err := guardState(fields[j], ttls[j])
			if err != nil {
				return err
			}
			states[i] = state
		}
		return checkRole(role)
	})
	if err != nil {
		return nil, t.fail(ctx, "guards", err)
	}
	return states, nil
}

func guardState(fields *redis.SliceCmd, ttl *redis.DurationCmd) (GuardState, error) {
	left, err := ttl.Result()
	if err != nil {
		return GuardState{}, err
	}
	if left == pttlMissing {
		return GuardState{}, nil
	}
	state := GuardState{Present: true, TTLMillis: max(left, 0).Milliseconds()}
	values, err := fields.Result()
	switch {
	case err != nil && otherType(err) == errOtherType:
		state.Foreign = true
		return state, nil
	case err != nil:
		return GuardState{}, err
	case len(values) != 3:
		return GuardState{}, fmt.Errorf("%w: %d fields of a guard", ErrUnexpected, len(values))
	}
	text := func(i int) string { s, _ := values[i].(string); return s }
	state.Token, _ = strconv.ParseUint(text(0), 10, 64) // other programs may have written a text that is no number
	state.InvalidatedMillis, _ = strconv.ParseInt(text(1), 10, 64)
	state.Leased = text(2) != ""
	return state, nil
}
