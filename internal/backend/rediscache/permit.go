package rediscache

import (
	"context"
	"fmt"
	"strings"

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

// MayWrite returns ErrDenied if the account may not write a key of a mapping and its guard. It changes nothing.
func (t *Target) MayWrite(ctx context.Context, m *mapping.Mapping, key string) error {
	const what = "check rights"
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return t.fail(ctx, what, err)
	}
	at, err := l.nodeOf(slotOf(key))
	if err != nil {
		return t.fail(ctx, what, err)
	}

	var command []any
	if m.NeedsRow() {
		command = writesOf[m.Spec().Encoding.Type()]
	}

	pipe := l.nodes[at].client.Pipeline()
	pipe.ScriptLoad(ctx, mayWrite.source)
	may := pipe.EvalSha(ctx, mayWrite.sha, []string{key, m.Guard(key)}, command...)
	if _, err = pipe.Exec(ctx); err == nil && may.Val() != int64(1) {
		err = fmt.Errorf("%w: it lacks a command that deliveries use", ErrDenied)
	}
	if err != nil {
		return t.fail(ctx, what, err)
	}
	return nil
}

// Evicted returns how many keys the primaries have evicted since their start.
func (t *Target) Evicted(ctx context.Context) (keys uint64, err error) {
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return 0, t.fail(ctx, "count evictions", err)
	}
	for _, n := range l.nodes {
		stats, err := n.client.Info(ctx, "stats").Result()
		if err != nil {
			return 0, t.fail(ctx, "count evictions", err)
		}
		var own uint64
		_, stats, _ = strings.Cut(stats, "\nevicted_keys:")
		_, _ = fmt.Sscan(stats, &own) // 0 if the server does not say
		keys += own
	}
	return keys, nil
}
