package rediscache

import (
	"cmp"
	"context"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// mayWrite asks the server about commands without running them. Before Redis 7 it proves only the right to the keys.
var mayWrite = newScript(`
if not redis.acl_check_cmd then return 1 end
local may = redis.acl_check_cmd('UNLINK', KEYS[1]) and redis.acl_check_cmd('HSET', KEYS[2], 'f', 'v') and redis.acl_check_cmd('PEXPIRE', KEYS[2], '1')
if may and #ARGV > 0 then may = redis.acl_check_cmd(ARGV[1], KEYS[1], unpack(ARGV, 2)) end
return may and 1 or 0
`)

// writesOf has a command without its key for each type. That of a hash is the guard's.
var writesOf = map[string][]any{mapping.TypeString: {"SET", "v"}, mapping.TypeSet: {"SADD", "v"}, mapping.TypeSortedSet: {"ZADD", "1", "v"}}

// writeTrial has the arguments of mayWrite.
type writeTrial struct {
	key, guard string
	command    []any
}

func (t *redisTarget) MayWrite(ctx context.Context, m *mapping.Mapping, key string) error {
	trial := writeTrial{key: key, guard: m.Guard(key)}
	if m.NeedsRow() {
		trial.command = writesOf[m.Spec().Encoding.Type()]
	}

	refusal, err := t.writeTrials.Ask(ctx, "", trial, t.tryWrites)
	if err := cmp.Or(err, refusal); err != nil {
		return t.fail(ctx, "check rights", err)
	}
	return nil
}

// tryWrites returns an error for each trial, which is nil if the account may write.
func (t *redisTarget) tryWrites(ctx context.Context, trials []writeTrial) ([]error, error) {
	refusals := make([]error, len(trials))
	err := t.spread(ctx, len(trials), func(i int) string { return trials[i].key }, func(n *node, at []int) error {
		pipe := n.client.Pipeline()
		loaded := pipe.ScriptLoad(ctx, mayWrite.source)
		replies := map[int]*redis.Cmd{}
		for _, i := range at {
			replies[i] = pipe.EvalSha(ctx, mayWrite.sha, []string{trials[i].key, trials[i].guard}, trials[i].command...)
		}
		if _, err := pipe.Exec(ctx); err != nil && !isReply(err) {
			return err
		}

		for i, may := range replies {
			refusals[i] = cmp.Or(loaded.Err(), may.Err())
			if refusals[i] == nil && may.Val() != int64(1) {
				refusals[i] = fmt.Errorf("%w: it lacks a command that deliveries use", ErrDenied)
			}
		}
		return nil
	})
	return refusals, err
}
