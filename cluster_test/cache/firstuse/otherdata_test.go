package firstuse

import (
	"regexp"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// hasKeys requires that exactly as many of some keys exist.
func (u *user) hasKeys(want int64, keys ...string) {
	u.t.Helper()
	if got := u.redis.Exists(keys...); got != want {
		u.t.Fatalf("%d of the keys %q exist, want %d", got, keys, want)
	}
}

// lastingAnswer waits for a question, and returns the printed command that ends in a flag.
func (u *user) lastingAnswer(flag string) string {
	u.t.Helper()
	u.await("quiesce why", 0, "may be data that exists only in Redis")
	why := u.Must(u.t, "quiesce cache status -o json")
	command := regexp.MustCompile(`quiesce cache add \w+ ` + flag).FindString(why)
	if command == "" {
		u.t.Fatalf("the question prints no command with %s:\n%s", flag, why)
	}
	return command
}

func TestOtherData_OutlivesEverythingThatAWriteThroughCacheDoes(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec("CREATE TABLE shop.users (name VARCHAR(20) PRIMARY KEY, city TEXT); INSERT INTO shop.users VALUES ('ann', 'Oslo')")
	u.withNode("")
	u.want("quiesce cache add users --key 'user:{name}'", 0, "this cache owns them")

	u.redis.Do("SET", "user:next_id", "17")
	u.redis.Do("SET", "user:draft", `{"name":"draft","city":"Rome"}`, "EX", 86_400)
	u.want("quiesce key check users next_id --fix", 1, "nothing was changed", "--approve")
	u.exec("TRUNCATE shop.users")

	keep := u.lastingAnswer("--keep '[^']+'")
	u.want("quiesce cache wait users --within 1s >/dev/null 2>&1 || echo not current", 0, "not current")
	u.Must(t, keep)
	u.await("quiesce cache wait users", 0)
	u.hasKeys(0, "user:ann")
	u.hasKeys(2, "user:next_id", "user:draft")

	// From now on nobody is needed, and the cache still deletes what it has written.
	u.exec("INSERT INTO shop.users VALUES ('bob', 'Bern')")
	u.await("quiesce cache wait users", 0)
	u.hasKeys(1, "user:bob")
	u.exec("TRUNCATE shop.users; INSERT INTO shop.users VALUES ('eve', 'Graz')")
	u.await("quiesce cache wait users", 0)
	u.hasKeys(0, "user:bob")

	u.want("quiesce key check users draft --fix --approve", 1, "delivery enqueued")
	u.await("quiesce cache wait users", 0)
	u.hasKeys(0, "user:draft")
	u.want("quiesce cache rm users --keys", 0, "removed 1 ", "left 1 key that this cache has not written")
	u.hasKeys(0, "user:eve")
	u.hasKeys(1, "user:next_id")
}

func TestOtherData_PrintedLinesSettleTheQuestionOfAnAdoptedCacheForGood(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for name, c := range map[string]struct {
		flag string
		left int64
	}{
		"a nightly TRUNCATE":          {"--owns-prefix", 0},
		"guests who share a template": {"--keep '[^']+'", 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := newUser(t)
			u.withNode("")
			u.Must(t, "quiesce cache add carts --table orders --mode invalidate --key 'cart:{id}'")
			truncateBeside := func(key string) {
				u.redis.Do("SET", key, "\x80\x05a cart", "EX", 86_400)
				u.exec("TRUNCATE shop.orders")
			}

			truncateBeside("cart:901")
			answer := u.lastingAnswer(c.flag)
			u.hasKeys(1, "cart:901")
			u.Must(t, answer)
			u.await("quiesce cache wait carts", 0)
			u.hasKeys(c.left, "cart:901")

			truncateBeside("cart:902")
			u.await("quiesce cache wait carts", 0)
			u.hasKeys(c.left, "cart:902")
		})
	}
}

func TestOtherData_OnlyACacheThatRecognizesItsValuesOwnsItsPrefixByDefault(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.withNode("")
	owns := func(name, want string) {
		t.Helper()
		u.want("quiesce mapping show "+name+` -o json | grep -c '"owns_prefix": *true' || true`, 0, want)
	}

	for name, c := range map[string][2]string{
		"objects":  {"", "1"},
		"hashes":   {"--encoding hash", "1"},
		"texts":    {"--encoding string --columns item", "0"},
		"present":  {"--mode write_through_if_present", "0"},
		"aside":    {"--mode invalidate", "0"},
		"declared": {"--mode invalidate --owns-prefix", "1"},
	} {
		u.Must(t, "quiesce cache add "+name+" --table orders "+c[0])
		owns(name, c[1])
	}

	u.Must(t, "quiesce cache add objects --mode invalidate")
	owns("objects", "0")
}

func TestOtherData_StaysBesideGroupsAndUnderASecondTemplate(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec("CREATE TABLE shop.lines (id INT PRIMARY KEY, cart INT NOT NULL, item TEXT, KEY (cart)); INSERT INTO shop.lines VALUES (1, 5, 'lamp')")
	u.withNode("")
	u.Must(t, `echo '{key: "lines:{cart}", key_columns: [cart], group: {order_by: [id]}}' | quiesce cache add lines -f -`)
	u.Must(t, `echo '{keys: ["order:{id}", "draft:{id}"], keep: ["draft:*"]}' | quiesce cache add orders -f -`)
	u.hasKeys(3, "lines:5", "order:1", "draft:1")

	// While deliveries and repairs are paused, nothing overwrites the draft before its row is gone.
	u.Must(t, "quiesce outbox pause --mapping orders")
	u.exec("TRUNCATE shop.lines; TRUNCATE shop.orders")
	u.redis.Do("SET", "draft:1", "a draft")
	u.Must(t, "quiesce outbox resume --mapping orders")

	u.await("quiesce cache wait", 0)
	u.hasKeys(0, "lines:5", "order:1")
	u.hasKeys(1, "draft:1")
}
