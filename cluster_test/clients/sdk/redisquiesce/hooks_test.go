package redisquiesce_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// wrapping is a hook that adds context to the error of each command, as the documentation of go-redis suggests.
type wrapping struct{}

func wrapErrorOf(command redis.Cmder, err error) {
	if err != nil {
		command.SetErr(fmt.Errorf("%s: %w", command.Name(), err))
	}
}

func (wrapping) DialHook(next redis.DialHook) redis.DialHook { return next }

func (wrapping) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, command redis.Cmder) error {
		wrapErrorOf(command, next(ctx, command))
		return command.Err()
	}
}

func (wrapping) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, commands []redis.Cmder) error {
		err := next(ctx, commands)
		for _, command := range commands {
			wrapErrorOf(command, command.Err())
		}
		return err
	}
}

func TestHook_ThatWrapsErrorsCostsNoHit(t *testing.T) {
	t.Parallel()
	b := newBounded(t).publish("n:{id}")
	rdb := redis.NewClient(&redis.Options{Addr: b.server.Addr})
	rdb.AddHook(wrapping{})
	b.cache = b.cacheOn(rdb)
	numbers := b.numbers(redisquiesce.Strict(), redisquiesce.MaxStale(time.Hour))
	b.awaitHit(func(ctx context.Context) (int64, error) { return numbers.Get(ctx, 1) }, 0)

	// The first command of the pipeline fails.
	for _, spoil := range [][]any{{"DEL", "n:0"}, {"LPUSH", "n:0", "foreign"}} {
		b.server.Do("DEL", "n:0")
		b.server.Do(spoil...)
		loads := b.loads.Load()
		_, err := numbers.GetMany(t.Context(), idsBelow(2), nil)
		if more := b.loads.Load() - loads; more != 1 || err != nil {
			t.Errorf("after %v, two keys have caused %d loads, want 1: %v", spoil, more, err)
		}
	}
}

func TestHook_ThatWrapsErrorsTurnsNoRefusedLoginIntoEmptyValues(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	rdb := redis.NewClient(&redis.Options{Addr: server.Addr, Username: "nobody", Password: "wrong"})
	defer rdb.Close()
	rdb.AddHook(wrapping{})

	got, err := newCache(t, rdb).FetchMany(t.Context(), []string{"a", "b"}, time.Hour, func(context.Context, []string) (map[string][]byte, error) {
		return map[string][]byte{"a": []byte("row"), "b": []byte("row")}, nil
	})
	if string(got["a"]) != "row" || string(got["b"]) != "row" {
		t.Errorf("got %q, want the loaded rows: %v", got, err)
	}
}
