package redisquiesce

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

var errOpen = errors.New("the circuit breaker is open")

// openBreaker is a hook that sends nothing, and returns a fixed result for pipelines.
type openBreaker struct{ ofPipeline error }

func (openBreaker) DialHook(next redis.DialHook) redis.DialHook { return next }

func (openBreaker) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(context.Context, redis.Cmder) error { return errOpen }
}

func (b openBreaker) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(context.Context, []redis.Cmder) error { return b.ofPipeline }
}

// The hook of a cluster's node may drop a pipeline with an error or without one.
func TestFetchMany_TakesNoUnsentCommandForAHit(t *testing.T) {
	t.Parallel()
	for _, breaker := range []openBreaker{{errOpen}, {nil}} {
		rdb := redis.NewClusterClient(&redis.ClusterOptions{ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: "127.0.0.1:0"}}}}, nil
		}})
		defer rdb.Close()
		rdb.OnNewNode(func(node *redis.Client) { node.AddHook(breaker) })
		cache, err := NewCache(rdb)
		if err != nil {
			t.Fatal(err)
		}
		defer cache.Close()

		got, err := cache.FetchMany(t.Context(), []string{"a", "b"}, time.Hour, func(context.Context, []string) (map[string][]byte, error) {
			return map[string][]byte{"a": []byte("row"), "b": []byte("row")}, nil
		})
		if string(got["a"]) != "row" || string(got["b"]) != "row" {
			t.Errorf("behind a hook that returns %v, got %q, want the loaded rows: %v", breaker.ofPipeline, got, err)
		}
	}
}
