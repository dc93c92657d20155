package ordinary

import (
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestOldKeys_EndBesideAKeptCounterButNotBesideAKeptRow(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1})
	for _, table := range []string{"users", "carts", "names"} {
		w.exec("CREATE TABLE %s (id INT PRIMARY KEY, login VARCHAR(40) UNIQUE)", table)
		w.exec("INSERT INTO %s VALUES (1, 'ann'), (2, 'bob'), (3, 'eve'), (4, 'joe')", table)
		w.store(table+":ann", table+":eve", table+":joe")
	}
	w.redis.Do("MSET", "users:next_id", 5, "carts:bob", unreadable, "names:BOB", unreadable)
	w.declare("carts: {adopt: ['carts:{login}'], keep: ['carts:*']}\n  names: {adopt: ['names:{login}'], keep: ['names:*']}\n  " +
		"users: {adopt: ['users:{login}'], keep: ['users:next_id']}")

	// The scout reads the expiries of the caches in the order of their names.
	hasEnd := func(cache string) bool {
		return strings.Contains(w.awaitReason(cache, api.CacheOldKeys).Why, "expires within")
	}
	w.must(harness.Poll(time.Minute, "the end of the old keys is known", func() bool { return hasEnd("users") }))
	if hasEnd("carts") || hasEnd("names") {
		t.Error("the old keys have an end, although a cached row has no expiry")
	}
}
