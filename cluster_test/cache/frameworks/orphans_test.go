package frameworks

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/bystanders"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	accountsTable = `USE shop; CREATE TABLE users (id INT PRIMARY KEY, username VARCHAR(60) UNIQUE, email VARCHAR(60) UNIQUE, fax INT);
		INSERT INTO users SELECT id, CONCAT('reader', id), CONCAT('r', id, '@example.test'), NULL FROM products`
	sessionID = "9f86d081884c7d659a2feaa0c55ad015"
)

func account(id int) string {
	return fmt.Sprintf(`{"id":%d,"username":"reader%[1]d","email":"r%[1]d@example.test"}`, id)
}

// fillAccounts caches the users under two templates, and returns the keys of other data that it stores among them.
func (w *world) fillAccounts() []string {
	w.fill("user:reader%d", account)
	w.fill("user_reader%d", account)
	w.redis.Do("SET", "user:next_id", 51)
	w.set("user:lock", "worker-3")
	w.set("user_cart_7", `{"id":7,"items":["chair"]}`)
	w.set("user_session_"+sessionID, account(7))
	return []string{"user:next_id", "user:lock", "user_cart_7", "user_session_" + sessionID}
}

func (w *world) status(name string) (cache api.Cache) {
	must(w.t, json.Unmarshal([]byte(w.Must(w.t, "quiesce cache status -o json "+name)), &cache))
	cache.Next = harness.Approving(cache.Next)
	return cache
}

func (w *world) barrier(name string) bool {
	var response api.BarrierResult
	w.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/barrier", Body: api.Barrier{WaitMs: 1000, Caches: []string{name}}}, &response)
	return response.Current
}

// awaitBarrier waits for a true barrier. Without answer, no repair may ask for an approval meanwhile.
func (w *world) awaitBarrier(name string, answer func(api.Cache)) {
	w.t.Helper()
	harness.Eventually(w.t, settleWithin, "a true barrier", func() error {
		if w.barrier(name) {
			return nil
		}

		cache := w.status(name)
		if cache.Reason == api.CacheAwaitsApproval && answer != nil {
			answer(cache)
		}
		_ = pause.For(w.t.Context(), 200*time.Millisecond)
		return fmt.Errorf("the status is %+v", cache)
	})
}

// awaitQuestion waits until a repair asks about keys without a row, and requires that barriers are false meanwhile.
func (w *world) awaitQuestion(name string, says ...string) api.Cache {
	w.t.Helper()
	w.await("quiesce cache status "+name, 0, append(says, "quiesce reconciliation keep")...)
	if w.barrier(name) {
		w.t.Fatal("the barrier is true while keys wait for an approval, want false")
	}
	return w.status(name)
}

func (w *world) answerKeep(cache api.Cache) {
	w.want(strings.Replace(cache.Next, "approve", "keep", 1), 0)
}

// answerCarefully protects the planted keys if the question lists one, and approves otherwise.
func (w *world) answerCarefully(cache api.Cache) {
	run := func(line string) (string, int) { return w.Try(w.t, line) }
	question := bystanders.Question{Cache: cache.Name, ID: bystanders.IDIn(cache.Next), Run: run}
	if _, err := question.Answer(); err != nil { // a newer repair may have replaced this one
		w.t.Log(err)
	}
}

func (w *world) wantGone(keys ...string) {
	w.t.Helper()
	if n := w.has(keys...); n > 0 {
		w.t.Fatalf("Redis has %d of %q, want none", n, keys)
	}
}

// G12.
func TestOrphans_DataThatExistsOnlyInRedisOutlivesRepairs(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(accountsTable)
	others := w.fillAccounts()
	w.redis.Do("SET", "user:reader900", account(900)) // a worker will insert it
	plan := w.Run(t, "quiesce cache adopt users --target cache --key 'user:{username}' --key 'user_{username}'")
	plan.Want(t, 0) // after a failed adoption, the barrier would only say that the cache does not exist
	w.awaitBarrier("users", nil)
	w.wantKept(append(others, "user:reader900")...)
	plan.Want(t, 0, "5 keys without a row", "will stay unless you approve", "!"+sessionID)

	// The deletion of user:reader5 must not take the key of the other template with it. A later deploy has stored user:reader6.
	w.set("user_reader5", "a lock")
	w.set("user:reader6", "v2|"+account(6))
	w.exec("TRUNCATE shop.users")
	w.awaitQuestion("users", "keys without a row")
	w.wantKept(append(others, "user:reader1", "user:reader900")...)
	w.want("quiesce cache add users --keep user:reader900 --keep user:next_id --keep user:lock --keep 'user_cart_*' --keep 'user_session_*' "+
		"--keep user_reader5", 0)
	w.awaitBarrier("users", w.answerCarefully)
	w.wantGone(keysOf("user:reader%d", 1, rows)...)
	w.wantKept(append(others, "user:reader900", "user_reader5")...)
}

func TestOrphans_StayWhileNoChangeIsMissed(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec("ALTER TABLE shop.products ADD fax INT")
	w.fill("product:%d", product)
	w.set("product:900", product(900))
	w.want(adoptProducts, 0, "(product:900) will stay unless you approve")
	w.set("product:901", product(901))
	w.await("quiesce cache status products --check", 0, "keys without a row (such as product:90")
	w.want("quiesce reconciliation ls | grep -c products | grep -x 1", 0)
	w.want("quiesce cache repair products --dry-run", 0, "kept 2 keys without a row", "orphan product:900")

	// A deploy migrates the table, and changes the cache before its repair has begun.
	reader, err := w.primary.Conn(t.Context())
	must(t, err)
	defer reader.Close()
	_, err = reader.ExecContext(t.Context(), "START TRANSACTION WITH CONSISTENT SNAPSHOT")
	must(t, err)
	w.exec("ALTER TABLE shop.products DROP fax")
	w.awaitBarrier("products", nil)
	w.want("quiesce cache add products --keep product:0", 0)
	_, err = reader.ExecContext(t.Context(), "ROLLBACK")
	must(t, err)
	w.awaitGone(keysOf("product:%d", 1, rows)...)
	w.await("quiesce cache status products --check", 0)
	w.wantKept("product:900", "product:901")

	w.set("product:1", productAt(1, 0))
	w.want("quiesce cache repair products --yes", 65, "2 keys without a row (product:900, product:901)", "reconciliation keep")
	w.awaitBarrier("products", nil)
	w.wantKept("product:900", "product:901")

	// The open question does not hold up the next repair.
	w.set("product:902", product(902))
	w.exec("TRUNCATE shop.products")
	w.awaitBarrier("products", func(cache api.Cache) {
		if strings.Contains(cache.Why, "3 keys without a row") {
			w.answerCarefully(cache)
		}
	})
	w.wantGone("product:900", "product:901", "product:902")
}

func TestOrphans_DeclaredOwnershipDecides(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	for _, name := range []string{"shared", "owned", "paused"} {
		w.fill(name+":%d", pickle)
	}
	w.redis.Do("MSET", "owned:99", 1, "owned:77", 1)
	const adopt = "quiesce cache adopt products --target cache "
	w.want(adopt+"--name shared --key 'shared:{id}'", 0)
	w.want(adopt+"--name owned --key 'owned:{id}' --owns-prefix --keep 'owned:77'", 0, "(owned:99) will be deleted by the next repair")
	w.want(adopt+"--name paused --key 'paused:{id}' --owns-prefix", 0)
	w.want(adopt+"--name shared --key 'shared:{id}:page'", 0)
	w.want("quiesce export >all.yaml && quiesce diff -f all.yaml", 0)

	w.want("quiesce outbox pause --mapping paused", 0)
	w.exec("TRUNCATE shop.products")
	w.awaitBarrier("owned", nil)
	w.wantGone("owned:1", "owned:99")
	const entry = `echo "caches: {owned: {table: products, adopt: ['owned:{id}']%s}}" | quiesce diff -f - || true`
	w.want(fmt.Sprintf(entry, ""), 0, "!keep")
	w.want(fmt.Sprintf(entry, ", keep: []"), 0, `keep: from ["owned:77"] to none`)
	w.want("quiesce cache rm owned --keys", 0)
	w.wantKept("owned:77")

	w.await("quiesce reconciliation ls paused -o json", 0, "deliveries_paused")
	w.wantKept(keysOf("paused:%d", 1, rows)...)
	w.want("quiesce outbox resume --mapping paused", 0)
	w.awaitBarrier("paused", nil)
	w.wantGone(keysOf("paused:%d", 1, rows)...)

	w.want(w.awaitQuestion("shared", "50 keys without a row").Next+" --limit 20", 0)
	question := w.awaitQuestion("shared", "30 keys without a row")
	if left := w.has(keysOf("shared:%d", 1, rows)...); left != 30 {
		t.Errorf("an approval of 20 deletions has left %d of 50 keys, want 30", left)
	}
	w.want(question.Next, 0)
	w.awaitBarrier("shared", nil)
	w.wantGone(keysOf("shared:%d", 1, rows)...)
}

func TestOrphans_OperatorKeepsSomeKeysAndApprovesTheRest(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 3, false)
	w.fill("product:Lamp-%d", pickle)
	w.set("product:next_id", "51")
	w.set("product:Lamp-1:views", "12")
	w.want("quiesce cache adopt products --target cache --key 'product:{slug}'", 0)
	w.awaitBarrier("products", nil)

	w.exec("TRUNCATE shop.products")
	w.awaitQuestion("products", "52 keys without a row")
	w.want("quiesce cache add products --keep 'product:{slug}:views'", 64, "write * in place of {slug}")
	w.want("quiesce cache add products --keep product:next_id", 0)
	w.want("quiesce cache add products --keep 'product:*:views'", 0)
	w.awaitQuestion("products", "50 keys without a row")

	leader := w.cluster.Leader()
	leader.Kill()
	leader.Start()
	w.cluster.AwaitWhole()
	w.want(w.awaitQuestion("products", "50 keys without a row").Next, 0)
	w.awaitBarrier("products", nil)
	w.wantGone(keysOf("product:Lamp-%d", 1, rows)...)
	w.wantKept("product:next_id", "product:Lamp-1:views")
}

func TestAdopt_TemplatesThatDifferOnlyInTheirColumnAreBothSeen(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(accountsTable)
	w.fill("user:reader%d", account)
	w.fill("user:r%d@example.test", account)
	w.Must(t, `echo "caches: {users: {adopt: ['user:{username}', 'user:{email}', 'any:users']}}" >caches.yaml`)
	w.want(w.surveyCommand()+" -f caches.yaml", 0, "user:{email} users 50 50 0 0", "user:{username} users 50 50 0 0", "!without a row")
	w.want("quiesce apply --yes -f caches.yaml", 0, "!will stay", "!no key user:")
	w.await("quiesce cache status users --check", 0, "has had no key any:users", "!without a row")

	w.exec("TRUNCATE shop.users")
	w.awaitBarrier("users", w.answerCarefully)
	w.wantGone("user:reader1", "user:r1@example.test")
}

func TestOrphans_StayProtectedWhenAColdCacheGetsATemplate(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	const apply = `echo "caches: {products: {%s}}" | quiesce apply --yes --show-rows -f -`
	const protected = "(product:900) will stay, because"
	w.fill("product:%d", product)
	w.set("product:900", "null")
	w.want(fmt.Sprintf(apply, "adopt: ['product:{id}']"), 0, protected)

	must(t, services.GoRedis(w.redis).Del(t.Context(), keysOf("product:%d", 1, rows)...).Err())
	const both = "adopt: ['product:{id}', 'products:all']"
	w.want(fmt.Sprintf(apply, both), 0, protected, "!compare:", "!any type")
	w.want(fmt.Sprintf(apply, both+", on_wrong_type: ignore"), 0, protected, "!compare:", "from dead to ignore")
	w.want(fmt.Sprintf(apply, both+", keep: ['product:session:{token}']"), 64, "write product:session:*")
	w.want("quiesce cache add products --keep product:7,product:8 && quiesce mapping show products", 0, "- product:7\n", "- product:8\n")
}

// G10. The join table has adopted the keys of its users, which keep their own rows.
func TestOrphans_MissedDeletionInvalidatesKeysThatAnotherCacheShares(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(accountsTable + "; CREATE TABLE user_roles (user_id INT, role INT, PRIMARY KEY (user_id, role)); INSERT INTO user_roles SELECT id, 1 FROM users")
	for id := 1; id <= rows; id++ {
		w.redis.Do("SET", fmt.Sprint("user:", id), pickle(id))
	}
	w.redis.Do("SET", "user:900", "a counter")
	w.want("quiesce cache adopt users --target cache --key 'user:{id}'", 0)
	w.want("quiesce cache adopt user_roles --target cache --key 'user:{user_id}'", 0)
	w.awaitBarrier("user_roles", nil)

	w.exec("TRUNCATE shop.user_roles")
	w.answerKeep(w.awaitQuestion("user_roles", "1 key without a row (user:900)"))
	w.awaitBarrier("user_roles", nil)
	w.wantGone(keysOf("user:%d", 1, rows)...)
	w.wantKept("user:900")
}

// G10 and G12. A migration that keeps all rows spares the keys without a row, but not a key that another cache proves to be a cached row.
func TestOrphans_MigrationInvalidatesKeysThatAnotherCacheShares(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(accountsTable + "; CREATE TABLE user_roles (user_id INT, role INT, weight DECIMAL(5, 2), PRIMARY KEY (user_id, role));" +
		"INSERT INTO user_roles SELECT id, 1, 1.25 FROM users WHERE id > 1")
	for id := 1; id <= rows; id++ {
		w.redis.Do("SET", fmt.Sprint("user:", id), pickle(id))
	}
	w.redis.Do("SET", "user:900", "a counter")
	w.want("quiesce cache adopt users --target cache --key 'user:{id}'", 0)
	w.want("quiesce cache adopt user_roles --target cache --key 'user:{user_id}'", 0)
	w.awaitBarrier("user_roles", nil)

	w.exec("ALTER TABLE shop.user_roles MODIFY weight DECIMAL(5, 0)")
	w.awaitBarrier("user_roles", nil)
	w.wantGone(keysOf("user:%d", 1, rows)...)
	w.wantKept("user:900")
}
