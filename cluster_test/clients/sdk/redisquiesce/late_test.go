package redisquiesce_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// The only reader sends nothing else that could show that Redis answers. The watermark stands still, so a distrusted value would be loaded.
func TestLateAnswer_MakesOnlyItsOwnReaderLoad(t *testing.T) {
	t.Parallel()
	const answerWithin = 3 * time.Second
	for name, memory := range map[string]int64{"without memory": 0, "InMemory": 1 << 20} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBounded(t).publish("n:{id}")
			link := services.NewAddress(t, b.server.Addr)
			b.cache = b.cacheOn(redis.NewClient(&redis.Options{Addr: link.Addr, ReadTimeout: time.Minute}),
				redisquiesce.InMemory(memory), redisquiesce.AnswerWithin(answerWithin))
			read := b.getter(redisquiesce.MaxStale(time.Hour))
			b.awaitHit(read, 0)
			b.cluster.LoseLeader()

			loads := b.loads.Load()
			for b.loads.Load() == loads { // the delay may hit a read of the watermarks instead
				link.DelayOnce(answerWithin + time.Second)
				b.want(read, 0, "with a late answer")
			}
			for range 10 {
				b.want(read, 0, "after the late answer")
			}
			if more := b.loads.Load() - loads; more != 1 {
				t.Errorf("one late answer has caused %d loads, want 1", more)
			}
		})
	}
}

func TestLateAnswer_OfARedisThatHangsKeepsTheNextReadersAway(t *testing.T) {
	t.Parallel()
	b := newBounded(t, redisquiesce.AnswerWithin(2*time.Second))
	read := b.getter(redisquiesce.MaxStale(0))
	b.awaitHit(read, 0)
	b.server.Freeze()
	defer b.server.Thaw()

	const reads = 5
	for range reads {
		b.want(read, 0, "while Redis hangs")
	}
	if n := b.cache.Stats().Errors; n > 2 {
		t.Errorf("%d commands have timed out in %d reads, want only the first read and its probe", n, reads)
	}
}
