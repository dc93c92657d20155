package lifecycle

import (
	"fmt"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// storeHashesWithCounters fills the keys of the rows 1 and 2 as a reader would, and lets another program add a counter to each.
func (s *scene) storeHashesWithCounters() {
	for id := 1; id <= 2; id++ {
		s.redis.Do("HSET", s.named(fmt.Sprint("@:", id)), "id", id, "price", 10, "views", 17)
	}
}

func (s *scene) wantPriceAndCounter(key string, price int) {
	s.t.Helper()
	if got, want := fmt.Sprint(s.redis.Do("HMGET", s.named(key), "price", "views")), fmt.Sprintf("[%d 17]", price); got != want {
		s.t.Errorf("%s has the price and the counter %s, want %s", s.named(key), got, want)
	}
}

func TestSharedHash_KeepsItsCounterWhileItsTableIsGone(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "orders")
	s.exec("CREATE TABLE @ "+shardColumns, "INSERT INTO @ VALUES (1, 10), (2, 10)")
	s.quiesce("cache add @ --mode write_through_if_present --encoding hash", 0)
	s.storeHashesWithCounters()

	// The pause keeps the change pending until the table is gone.
	s.quiesce("outbox pause --mapping @", 0)
	s.exec("UPDATE @ SET price = 11 WHERE id = 1", "RENAME TABLE @ TO away")
	s.awaitWhy("@", "is gone")
	s.quiesce("outbox resume --mapping @", 0)
	if s.isCurrent() {
		t.Error("a barrier is true while the table is gone")
	}
	s.wantPriceAndCounter("@:1", 10)

	s.exec("RENAME TABLE away TO @")
	s.eventually("a true barrier", s.isCurrent)
	s.wantPriceAndCounter("@:1", 11)
	s.wantPriceAndCounter("@:2", 10)
}

func TestSharedHash_KeepsItsCounterWhileItsShardDoesNotFit(t *testing.T) {
	tier.Full(t)
	s := shardedScene(t)
	s.quiesce("cache add @ --table '@_*' --mode write_through_if_present --encoding hash", 0)
	s.storeHashesWithCounters()
	s.exec("INSERT INTO @_1 VALUES (102, 10)")
	s.eventually("a true barrier", s.isCurrent)
	s.redis.Do("HSET", s.named("@:102"), "id", 102, "price", 10)

	s.exec("ALTER TABLE @_1 CHANGE price cost INT", "UPDATE @_1 SET cost = 21", "UPDATE @_0 SET price = 20")
	s.awaitWhy("@", "changes wait in 1 of 4 shards")
	s.eventually("the change of the other shard", func() bool { return s.redis.Do("HGET", s.named("@:1"), "price") == "20" })
	s.eventually("the end of the hash without a counter", func() bool { return fmt.Sprint(s.redis.Do("EXISTS", s.named("@:102"))) == "0" })
	if s.isCurrent() {
		t.Error("a barrier is true while a shard does not fit")
	}
	s.wantPriceAndCounter("@:2", 10)

	s.exec("ALTER TABLE @_1 CHANGE cost price INT")
	s.eventually("a true barrier", s.isCurrent)
	s.wantPriceAndCounter("@:1", 20)
	s.wantPriceAndCounter("@:2", 21)
}
