package firstuse

import (
	"fmt"
	"testing"
)

func TestCaches_AreAddedAdoptedAndApplied(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	u.exec(shopTables)
	u.withNode("")
	u.redis.Do("SET", "product:1", `{"id":1,"name":"lamp"}`)
	u.want("quiesce cache add orders", 0, "1 of 1 are in the cache")
	u.want("quiesce cache adopt products --key 'product:{id}'", 0)
	u.want(`echo 'caches: {users: {key: "user:{email}", exclude: [password]}}' | quiesce apply -f - --yes`, 0, "The plan was applied")
	u.exec("UPDATE shop.orders SET item = 'desk'; UPDATE shop.products SET name = 'desk'; UPDATE shop.users SET active = 0")
	u.want("quiesce cache wait && quiesce export | quiesce diff -f -", 0, "Nothing to change")
	const want = `[{"id":1,"item":"desk"} <nil> {"id":1,"email":"ada@example.org","height":1.7,"active":0}]`
	if got := fmt.Sprint(u.redis.Do("MGET", "orders:1", "product:1", "user:ada@example.org")); got != want {
		t.Errorf("Redis has %s", got)
	}
}
