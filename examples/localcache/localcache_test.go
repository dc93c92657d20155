package localcache

import (
	"context"
	"sync"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestCache_AnswersFromMemoryUntilQuiesceWrites(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	target, err := rediscache.Open(rediscache.Config{Name: "cache", Addr: server.Addr})
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()
	token := uint64(0)
	deliver := func(value string) {
		token++
		harness.Until(t, "a delivery", func() bool {
			batch, err := target.Begin(t.Context(), []string{"orders:1"})
			if err != nil {
				return false
			}
			defer batch.Close()
			_, err = batch.Apply(t.Context(), []rediscache.Guarded{{Token: token, Write: mapping.Write{Key: "orders:1", Guard: "qg:{orders:1}", Op: mapping.OpSet, Value: []byte(value)}}})
			return err == nil
		})
	}
	cache := New(services.GoRedis(server), "orders:")
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { cache.Run(ctx) })
	defer running.Wait()
	defer stop()
	holds := func(want string) {
		t.Helper()
		harness.Until(t, "the process has "+want, func() bool {
			before := server.Info("commandstats", "cmdstat_get")
			got, _ := cache.Get(ctx, "1")
			return got == want && (want == "" || server.Info("commandstats", "cmdstat_get") == before)
		})
	}
	services.GoRedis(server).Get(ctx, "so that the server counts GET")
	deliver("first")
	holds("first")
	deliver("second")
	holds("second")
	server.Do("CLIENT", "KILL", "TYPE", "pubsub")
	deliver("while nobody listened")
	holds("while nobody listened")
	server.Do("FLUSHALL")
	holds("")
}
