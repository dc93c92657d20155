package lifecycle

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// addForReaders adds a cache that readers fill, of a table with three rows.
func addForReaders(t *testing.T, w *world, table, settings string) *scene {
	s := newScene(t, w, table)
	s.exec("CREATE TABLE @ (id INT PRIMARY KEY, v INT, created_at DATETIME DEFAULT '2024-07-01 12:00:00')")
	s.unlogged("INSERT INTO @ (id, v) VALUES (1, 1), (2, 1), (3, 1)")
	s.addFile("@", "{mode: write_through_if_present, repeat_after_ms: 0, "+settings+"}", "")
	return s
}

// keeps requires that a key has a value and an expiry.
func (s *scene) keeps(key, value string) {
	s.t.Helper()
	left := services.GoRedis(s.redis).TTL(s.t.Context(), s.named(key)).Val()
	if got := s.get(key); got != value || left <= 0 {
		s.t.Fatalf("%s holds %q and expires in %v, want %q with its expiry", key, got, left, value)
	}
}

// awaitRemoval waits until a key has lost its value, and requires that it has got no other one.
func (s *scene) awaitRemoval(key, value string) {
	s.t.Helper()
	s.eventually(key+" to change", func() bool { return s.get(key) != value })
	if got := s.get(key); got != "" {
		s.t.Fatalf("%s was rewritten as %s, want no key", key, got)
	}
}

func TestIfPresent_NeverRewritesAValueOfAnotherForm(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, api.WayBinlog, 1)
	model := func(id int) string { return fmt.Sprintf(`{"ID":%d,"V":1,"CreatedAt":"2024-07-01T12:00:00Z"}`, id) }

	t.Run("a model stays while it is right", func(t *testing.T) {
		t.Parallel()
		s := addForReaders(t, w, "models", "ttl_ms: 600000, negative_ttl_ms: 600000")
		for id := 1; id <= 3; id++ {
			s.redis.Do("SET", fmt.Sprint("models:", id), model(id), "EX", 3600)
		}
		s.quiesce("cache wait @", 0)
		s.quiesce("cache repair @", 0)
		s.keeps("@:1", model(1))
		s.quiesce("key check @ 1", 0, "format only")
		s.eventually("the cache to be in step", func() bool { return inStep(s.status()) })

		s.exec("UPDATE @ SET v = 2 WHERE id = 1", "DELETE FROM @ WHERE id = 2")
		s.awaitRemoval("@:1", model(1))
		s.awaitRemoval("@:2", model(2))
		s.unlogged("UPDATE @ SET v = 2 WHERE id = 3")
		s.awaitRemoval("@:3", model(3))

		s.redis.Do("SET", "models:4", "null", "EX", 600)
		s.exec("INSERT INTO @ (id) VALUES (4)")
		s.awaitRemoval("@:4", "null")
	})
	t.Run("an unreadable value is reported, and a repair removes it", func(t *testing.T) {
		t.Parallel()
		s := addForReaders(t, w, "pickles", "")
		s.redis.Do("SET", "pickles:1", pickled, "EX", 3600)
		s.quiesce("cache wait @", 0)
		s.keeps("@:1", pickled)
		if cache := s.awaitWhy("@", "mode invalidate"); cache.State != api.CacheUnknown {
			t.Errorf("the status is %+v", cache)
		}
		s.quiesce("cache repair @", 65)
		s.awaitRemoval("@:1", pickled)
		s.quiesce("cache add @ --mode invalidate", 0)
	})
	t.Run("only a hash in the cache's own form is updated", func(t *testing.T) {
		t.Parallel()
		s := addForReaders(t, w, "hashes", "encoding: hash")
		s.redis.Do("HSET", "hashes:1", "id", 1, "v", 1, "created_at", "2024-07-01 12:00:00", "views", 7)
		s.redis.Do("HSET", "hashes:2", "id", 2, "v", 1, "created_at", "2024-07-01T12:00:00Z")
		s.redis.Do("HSET", "hashes:3", "ID", 3, "V", 1)
		s.exec("UPDATE @ SET v = 2")
		s.quiesce("cache wait @", 0)
		if got := fmt.Sprint(s.redis.Do("HMGET", "hashes:1", "v", "views")); got != "[2 7]" {
			t.Errorf("the hash has %s, want [2 7]", got)
		}
		if left := s.redis.Do("EXISTS", "hashes:2", "hashes:3"); left != int64(0) {
			t.Errorf("%d hashes of another form are left, want 0", left)
		}
	})
	t.Run("a spot check rewrites a stale value in the cache's own form", func(t *testing.T) {
		t.Parallel()
		s := addForReaders(t, w, "own", "")
		s.redis.Do("SET", "own:1", `{"id":1,"v":0,"created_at":"2020-01-01 00:00:00"}`)
		s.eventually("the repair", func() bool { return strings.Contains(s.get("@:1"), `"v":1`) })
	})
}
