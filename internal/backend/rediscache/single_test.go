package rediscache

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func anyOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// Both scripts get the same write, each on its own copy of a random key and guard.
func TestSingle_AgreesWithTheGeneralScript(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	general := newScript(ApplySource)
	server.Do("SCRIPT", "LOAD", general.source)
	server.Do("SCRIPT", "LOAD", singleSource)

	seen := map[string]bool{}
	for seed := range uint64(3_000) {
		var results [2]string
		for i := range results {
			random := rand.New(rand.NewPCG(seed, 0))
			c, short := randomCall(random)
			pipe := services.GoRedis(server).Pipeline()
			for _, command := range randomState(random) {
				pipe.Do(t.Context(), command...)
			}
			c.reply = pipe.Do(t.Context(), [][]any{c.command(general), short}[i]...)
			after := pipe.Eval(t.Context(), showState, []string{"k", "g"})
			if _, err := pipe.Exec(t.Context()); err != nil || c.read(t.Context()) != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			results[i] = fmt.Sprint(c.outcomes, after.Val())
			seen[c.outcomes[0].String()] = true
		}

		if results[0] != results[1] {
			t.Fatalf("seed %d: the short script leaves %s, and the general one %s", seed, results[1], results[0])
		}
	}
	if len(seen) != 7 {
		t.Errorf("got the outcomes %v, want all seven that a single key can have", seen)
	}
}

const showState = `local state = {}
for i, key in ipairs(KEYS) do
  local kind = redis.call('TYPE', key).ok
  local value = kind == 'hash' and redis.call('HMGET', key, 't', 'b', 'l', 'x', 'c') or redis.call('GET', key)
  state[i] = {kind, math.ceil(redis.call('PTTL', key) / 1e6), value}
end
return state`

func randomCall(random *rand.Rand) (general *call, short []any) {
	write := Guarded{Token: anyOf[uint64](random, 9, 10, 11, 1<<53+1), Write: mapping.Write{Key: "k", Guard: "g", Op: mapping.OpDel}}
	write.Sole = anyOf(random, false, true)
	guards := guardAll
	switch random.IntN(3) {
	case 0:
		write.Write.Op, write.Write.Value = mapping.OpSet, []byte(anyOf(random, "new", guardNone)) // a value is never a rule
		write.Write.TTLMillis, write.Write.Replace = anyOf[int64](random, 0, 3e6), anyOf(random, false, true)
	default:
		guards = anyOf(random, guardAll, guardCached, guardNone)
		write.Write.Only = anyOf(random, "", "string", "hash")
	}

	target := &redisTarget{config: Config{Deadline: time.Minute, GuardTTL: 2e6 * time.Millisecond}}
	skew := anyOf(random, 0, 0, 0, 0, 0, 0, -time.Hour, time.Hour)
	p := &part{target: target, began: time.Now(), beginMillis: time.Now().Add(skew).UnixMilli()}
	general = p.applyCalls([]Guarded{write}, share{n: 1}, guards)[0]
	general.values[argWriter] = anyOf(random, "", "ours", "ours")
	return general, shortCommand(general.values, &write, guards)
}

func randomState(random *rand.Rand) [][]any {
	nothing := []any{"PING"}
	commands := [][]any{{"DEL", "k", "g"}, anyOf(random, nothing, []any{"SET", "k", "old", "PX", 5_000_000}, []any{"HSET", "k", "t", "old"})}
	switch random.IntN(8) {
	case 0:
		return append(commands, []any{"SET", "g", "of another program"})
	case 1, 2:
		return commands
	}

	for _, fields := range [][]any{{"t", anyOf(random, 10, 1<<53)}, {"c", anyOf(random, "ours", "ours", "theirs")},
		{"b", anyOf(random, 1, 1, 1<<50)}, {"l", "lease", "x", 1}} {
		commands = append(commands, anyOf(random, nothing, append([]any{"HSET", "g"}, fields...)))
	}
	return commands
}

func TestCluster_BulkRemovalSkipsOnlyKeysWithoutAValueAndALease(t *testing.T) {
	t.Parallel()
	t.Run("without events", func(t *testing.T) { checkBulkRemoval(t, true) })
	t.Run("as events", func(t *testing.T) { checkBulkRemoval(t, false) })
}

func checkBulkRemoval(t *testing.T, isSole bool) {
	t.Parallel()
	w, servers := clusterWorld(t)
	keys := keysOf(t, 300)
	writes := each(keys, func(key string) Guarded {
		removal := op(key, 5, mapping.OpDel, "")
		removal.Sole = isSole
		removal.Readers, removal.Prefixes = OwnReaders, []string{key}
		return removal
	})
	cached, leased := servers.Primaries[servers.Owner(keys[0])], servers.Primaries[servers.Owner(keys[1])]
	cached.Do("SET", keys[0], "stale")
	leased.Do("HSET", writes[1].Write.Guard, "l", "lease", "x", 1<<50)

	expectAll(t, apply(t, beginFor(t, w.open(t, nil), keys), writes...), OutcomeApplied)
	if value, lease := cached.Do("EXISTS", keys[0]), leased.Do("HEXISTS", writes[1].Write.Guard, "l"); value != int64(0) || lease != int64(0) {
		t.Errorf("got %v stale values and %v leases, want none", value, lease)
	}
}
