package lifecycle

import (
	"fmt"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/bystanders"
)

// plantedCases show that a repair deletes no key that exists only in Redis, however much it looks like a cached row (G12).
func plantedCases() []trial {
	return []trial{
		{name: "only in Redis: a guest's cart meets an online schema change", way: api.WayBinlog, play: cartMeetsSchemaChange},
		{name: "only in Redis: values are stored during the repair after a TRUNCATE", way: api.WayBinlog, play: storedDuringRepair},
		{name: "only in Redis: counters come after a cache of mode invalidate", way: api.WayBinlog, play: countersAfterAdd},
		{name: "only in Redis: counters come after a write-through cache", way: api.WayBinlog, play: countersBesideWrittenKeys},
		{name: "only in Redis: counters appear between a question and its approval", way: api.WayBinlog, play: countersBeforeApproval},
		{name: "only in Redis: a counter spells a row in another case", way: api.WayBinlog, reason: api.CacheOtherSpelling, play: counterInAnotherCase},
	}
}

var (
	keysByID   = bystanders.Template{Text: "@:{id}", Numeric: true, Row: pickled}
	keysByName = bystanders.Template{Text: "@:{name}", Row: pickled}
)

// adoptCarts adopts a table whose only row has the id 1. It also has an expiring key.
func (s *scene) adoptCarts() {
	s.exec("CREATE TABLE @ (id INT PRIMARY KEY, price INT)", "INSERT INTO @ VALUES (1, 10)")
	s.storeForADay(s.named("@:1"))
	s.quiesce("cache adopt @ --key '@:{id}'", 0)
	s.await("@")
}

// addUsers adds a cache of a table whose only row has the name ann, while Redis has none of its keys.
func (s *scene) addUsers(flags string) {
	s.exec("CREATE TABLE @ (name VARCHAR(40) PRIMARY KEY, price INT, note INT)", "INSERT INTO @ VALUES ('ann', 10, 0)")
	s.quiesce("cache add @ --key '@:{name}' "+flags, 0)
	s.await("@")
}

func (s *scene) storeForADay(keys ...string) {
	for _, key := range keys {
		s.redis.Do("SET", key, pickled, "EX", 86_400)
	}
}

func (s *scene) countKeys(keys ...string) int {
	return int(s.redis.Exists(keys...))
}

func (s *scene) isCurrent() bool { return s.try("cache wait @ --within 2s").Code == 0 }

// awaitQuestion waits until a repair asks about keys without a row, and requires that the cache is not current meanwhile.
func (s *scene) awaitQuestion() (cache api.Cache) {
	s.eventually("a question", func() bool {
		cache = s.status()
		return cache.Reason == api.CacheAwaitsApproval
	})
	if s.isCurrent() {
		s.t.Errorf("the cache is current while a question is open: %s", cache.Why)
	}
	return cache
}

// answerUntilCurrent answers each question, until the cache is current.
func (s *scene) answerUntilCurrent() {
	s.eventually("the answers to help", func() bool {
		if cache := s.status(); cache.Reason == api.CacheAwaitsApproval {
			s.answerQuestion(cache)
		}
		return s.isCurrent()
	})
}

// removeAmongPlanted removes the cache, and requires that the planted keys are still there. Then it deletes all keys of the scene.
func (s *scene) removeAmongPlanted(flags string) {
	s.quiesce("cache rm @ "+flags, 0)
	s.checkPlanted()
	for _, key := range s.keys() {
		s.redis.Do("DEL", key)
	}
}

// cartMeetsSchemaChange swaps the table for a copy, as pt-online-schema-change does.
func cartMeetsSchemaChange(s *scene) string {
	s.adoptCarts()
	s.plant(keysByID)
	s.exec("CREATE TABLE @_new LIKE @", "INSERT INTO @_new SELECT * FROM @", "RENAME TABLE @ TO @_old, @_new TO @")

	s.awaitQuestion()
	s.answerUntilCurrent()
	s.removeAmongPlanted("")
	return reported
}

// storedDuringRepair gives expiring keys new values without an expiry, while the repair reads them.
func storedDuringRepair(s *scene) string {
	const count, storedAtOnce = 4_000, 50
	var keys []string
	for n := range count {
		keys = append(keys, fmt.Sprintf("%s:%s%04d", s.table, bystanders.Mark, n))
	}

	s.adoptCarts()
	s.storeForADay(keys...)
	s.exec("TRUNCATE @")
	stored := 0
	s.eventually("a question", func() bool {
		for range storedAtOnce {
			s.redis.Do("SET", keys[stored%count], "a cart")
			stored++
		}
		return s.status().Reason == api.CacheAwaitsApproval
	})
	s.answerUntilCurrent()

	if lost := count - s.countKeys(keys...); lost > 0 {
		lostKeys.Add(int64(lost))
		s.t.Errorf("%d of %d keys that existed only in Redis are gone", lost, count)
	}
	if s.get("@:1") != "" {
		s.t.Error("the key of the deleted row is there although the cache is current")
	}
	s.removeAmongPlanted("")
	return reported
}

func countersAfterAdd(s *scene) string {
	s.addUsers("--mode invalidate")
	s.plant(keysByName)
	s.storeForADay(s.named("@:ann"))
	s.exec("ALTER TABLE @ DROP note")

	s.eventually("the value with the dropped column to be invalidated", func() bool { return s.get("@:ann") == "" })
	s.await("@")
	s.removeAmongPlanted("")
	return healed
}

func countersBesideWrittenKeys(s *scene) string {
	s.addUsers("")
	s.plant(keysByName)
	s.exec("TRUNCATE @")

	s.answerUntilCurrent()
	if s.get("@:ann") != "" {
		s.t.Error("the key of the deleted row is there although the cache is current")
	}
	s.removeAmongPlanted("--keys")
	return reported
}

// countersBeforeApproval lets some keys of a question expire, so that the number of keys alone would leave room for the newcomers.
func countersBeforeApproval(s *scene) string {
	const count, expired = 20, 5
	var stale []string
	for id := 1; id <= count; id++ {
		stale = append(stale, fmt.Sprint(s.table, ":", id))
	}

	s.adoptCarts()
	s.storeForADay(stale...)
	s.exec("TRUNCATE @")
	question := s.questionOf(s.awaitQuestion())

	for _, key := range stale[count-expired:] {
		s.redis.Do("PEXPIRE", key, 1)
	}
	s.plant(keysByID)
	s.quiesce("reconciliation approve "+question.ID, 0)
	answeredQuestions.Add(1)
	s.eventually("the approved keys to be deleted", func() bool { return s.countKeys(stale...) == 0 })

	s.await("@") // the newcomers cannot have missed a change, so nobody is asked again
	s.removeAmongPlanted("")
	return reported
}

// counterInAnotherCase has a cached row and a counter whose keys both spell the row ann in another case.
func counterInAnotherCase(s *scene) string {
	s.addUsers("--mode invalidate --keep @:Ann")
	counter, cached := s.named("@:Ann"), s.named("@:ANN")
	s.storeForADay(counter)
	s.eventually("the spelling to be reported", func() bool {
		s.storeForADay(cached)
		return s.status().Reason == api.CacheOtherSpelling
	})

	s.eventually("the cached row to be removed", func() bool { return s.countKeys(cached) == 0 })
	s.eventually("the cache to be current again", s.isCurrent)
	if s.countKeys(counter) != 1 {
		s.t.Errorf("%s is lost, although it is under keep", counter)
	}
	s.quiesce("cache rm @", 0)
	s.redis.Do("DEL", counter)
	return reported
}
