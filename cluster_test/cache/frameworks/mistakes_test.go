package frameworks

import (
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const twoShards = `USE shop; CREATE TABLE orders_0 (id INT PRIMARY KEY, item VARCHAR(20)); CREATE TABLE orders_1 LIKE orders_0;
	INSERT INTO orders_0 VALUES (10, 'a brass lamp'), (12, 'an oak desk'); INSERT INTO orders_1 VALUES (11, 'a red chair')`

func TestAdopt_PrefixThatMatchesNothingIsRefusedOrReported(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(twoShards)
	const adopt = "quiesce cache adopt --target cache --yes "

	w.want(adopt+"'orders_*' --prefix 'lists:{shard}:'", 64, "has {shard}, but a prefix is plain text")
	w.want(adopt+"products --prefix '{shop}:product:{ID}:'", 64, "has {ID}")
	w.want(adopt+"products --prefix 'product:{id:hex}:'", 64, "has {id:hex}")
	w.want(adopt+"products --prefix 'lists:{en|de}:'", 64, "has {en|de}")
	w.want(adopt+"products --prefix 'tenant:*:lists:'", 64, "has *")
	w.want(`echo '{target: cache, caches: {products: {prefixes: ["product:{id}:"]}}}' | quiesce apply --yes -f -`, 64, "has {id}")

	w.set("route:/products/{id}:1", "x")
	w.want(adopt+"products --dry-run --prefix 'route:/products/{id}:'", 0, "has 1 key now", "!may be misspelled")
	w.want(adopt+"products --dry-run --prefix 'other:{id}:' --force", 0, "may be misspelled")

	w.want(adopt+"products --prefix '{shop}:SELECT * FROM'", 0, "may be misspelled")
	const unseen = "has seen no key with the prefix {shop}:SELECT * FROM"
	w.awaitFollowing("products", unseen)
	w.set("{shop}:SELECT * FROM products", "[]")
	w.change(1)
	w.awaitGone("{shop}:SELECT * FROM products")
	w.awaitFollowing("products", "!"+unseen)
}

// The nodes have two targets, so a command that names none is refused.
func TestAdopt_AdviceRunsAsPrinted(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(twoShards)
	w.fill("product:%d", pickle)
	w.set("order:10", "a brass lamp")
	w.set("order:12", "an oak desk")
	const afterRefusal = ` 2>&1 | sed -n 's/.*run \(quiesce cache adopt .*\)\. To cache.*/\1/p' | sh`
	const afterStatus = " -o json | sed -n 's/.*\"next\": *\"\\(.*\\)\".*/\\1/p' | sh"

	w.want("quiesce cache adopt products --target cache --name plain --key 'prodcut:{id}'", 0)
	w.await("quiesce cache status plain", 0, "Redis has no key")
	w.want("quiesce cache status plain"+afterStatus, 0, "product:{id}")
	w.want("quiesce cache adopt 'orders_*' --target cache --name sharded --key 'odrer:{id}'", 0)
	w.await("quiesce cache status sharded", 0, "Redis has no key")
	w.want("quiesce cache status sharded"+afterStatus, 0, "order:{id}")

	w.want("(quiesce cache add products --target cache --key 'product:{id}' || true)"+afterRefusal, 0, "product:{id}")
	w.exec("CREATE TABLE shop.orders_archive (day DATE PRIMARY KEY)")
	w.want("(quiesce cache add 'orders_*' --skip-tables orders_archive --target cache --key 'order:{id}' || true)"+afterRefusal, 0,
		"its keys order:{id} are removed", "2 tables now")
}
