package browser

import (
	"database/sql"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// exec runs statements in the application's database.
func (w *world) exec(t harness.T, statements ...string) {
	db, err := sql.Open("mysql", w.servers.MySQLDSN)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	services.ExecAll(t, db, statements...)
}

const markup = "<img/src=x/onerror=console.error(1)>"

// createTables creates those that the page will cache. It must run before the leader begins to read the binary log, which
// could otherwise deliver their rows before the first fill does, or remove the keys that an adoption has found.
func (w *world) createTables(t harness.T) {
	rows := make([]string, 299)
	for i := range rows {
		rows[i] = fmt.Sprintf("(%d, 'Ada Lovelace', '%s', '%s')", i+1, markup, masked)
	}
	w.exec(t, "CREATE TABLE Customers (id INT PRIMARY KEY, name VARCHAR(40), note TEXT, password VARCHAR(40))",
		"INSERT INTO Customers VALUES "+strings.Join(rows, ","),
		"CREATE TABLE `"+markup+"` (line TEXT)", "CREATE TABLE orders (id INT PRIMARY KEY, total DECIMAL(8,2))",
		"CREATE TABLE `订单` (id INT PRIMARY KEY)",
		"CREATE TABLE articles (id INT PRIMARY KEY, name TEXT)", "INSERT INTO articles VALUES (1, 'a lamp'), (2, 'a desk')")
}

func (w *world) addCache(t harness.T) {
	w.open(t, "caches")
	w.press(t, "Add a cache", enter)
	w.await(t, "Choose a table", markup)
	w.shoot(t, "add-tables")
	w.press(t, "Customers", enter)
	w.await(t, "customers:1", "Ada Lovelace", markup, "password is left out, because it looks secret")
	w.shoot(t, "add-plan")
	if n := must(t, w.tab, chromedp.Evaluate[int](`document.querySelectorAll("main img").length`)); n > 0 {
		t.Error("a value has become an image")
	}
	w.press(t, "Keys expire after", "3d"+enter)
	w.await(t, "After 3 days")
	w.press(t, "Keys expire after", "7d")
	w.press(t, "Add the cache", enter)
	w.await(t, "This is the new plan", "After 7 days") // the plan that was shown had another expiry
	w.press(t, "Add the cache", enter)
	w.await(t, "The cache was added.", "customers is in step", "first fill: 299 written", "customers:{id}")
	w.shoot(t, "add-done")

	cache := redis.NewClient(&redis.Options{Addr: w.servers.RedisAddr})
	defer cache.Close()
	if got := cache.Get(t.Context(), "customers:299").Val(); !strings.Contains(got, "Ada Lovelace") || strings.Contains(got, masked) {
		t.Errorf("Redis has %q", got)
	}
	w.press(t, "See whether MySQL and Redis respond", enter)
	w.await(t, "Reached by", "n1, n2, n3")
	w.shoot(t, "servers")
}

func (w *world) failingRows(t harness.T) {
	cache := redis.NewClient(&redis.Options{Addr: w.servers.RedisAddr})
	defer cache.Close()
	if err := cache.LPush(t.Context(), "customers:4711", "another program's").Err(); err != nil {
		t.Fatal(err)
	}
	w.open(t, "cache?name=customers")
	w.exec(t, "INSERT INTO Customers (id, name) VALUES (4711, 'Grace Hopper')")
	w.await(t, "Rows that could not be written", "Why it failed", "4711")
	w.press(t, "Pause deliveries", enter)
	w.await(t, "stop reaching Redis")
	w.press(t, "Reason", strings.Repeat("移", 100)+enter)
	if must(t, w.tab, chromedp.Evaluate[bool](`document.querySelector("[name=reason]").validity.valid`)) {
		t.Error("the field takes a reason of 300 bytes, which the cluster would refuse")
	}
	w.open(t, "confirm?do=pause-cache&on=customers")
	w.press(t, "Reason", "moving Redis"+enter)
	w.await(t, "The pause was made by", "moving Redis")
	w.shoot(t, "cache-failing")
	w.Must(t, "quiesce outbox pause --target cache --reason 'a new Redis'")
	w.press(t, "Resume deliveries", enter)
	w.await(t, "The pause of this cache has ended.", "All deliveries to cache are paused")
	w.Must(t, "quiesce outbox resume --target cache")
	w.open(t, "activity?prefix=customers")
	w.await(t, "Paused deliveries", "Resumed deliveries")
	w.open(t, "cache?name=customers")
	w.press(t, "4711", enter)
	w.await(t, "Its last change is a dead letter", "Grace Hopper", "a value of another type")
	w.lacks(t, "Fix it")
	w.shoot(t, "row-dead")
}

func (w *world) adoptCache(t harness.T) {
	cache := redis.NewClient(&redis.Options{Addr: w.servers.RedisAddr})
	defer cache.Close()
	for _, prefix := range []string{":1:article:", ":1:lock:article:", "articles/query-5d41402abc4b2a76b9719d911017c59"} {
		for id, value := range map[string]string{"1": "a lamp", "2": "a desk"} {
			if err := cache.Set(t.Context(), prefix+id, value, time.Hour).Err(); err != nil {
				t.Fatal(err)
			}
		}
	}
	w.open(t, "tables")
	w.press(t, "look for the keys of all tables", enter)
	w.await(t, "All of it as a file for quiesce apply", ":1:article:{id}", "articles/query-")
	w.shoot(t, "adopt-all-tables")
	w.press(t, "Show the plan for articles", enter)
	w.await(t, ":1:article:{id} in the Redis server cache", "no key is invalidated now")

	w.open(t, "tables")
	w.press(t, "Adopt the keys of 订单", enter)
	w.await(t, "Give the cache a name")
	w.press(t, "Name of the cache", "purchases"+enter)
	w.await(t, "Another template")

	w.open(t, "adopt?source=main&table=articles")
	w.await(t, "seem to cache the table articles", "only in Redis", "cannot be derived from a row")
	w.shoot(t, "adopt-survey")
	w.press(t, " :1:article:{id}", " ")
	w.press(t, "Show the plan", enter)
	w.await(t, "no key is invalidated now")
	w.shoot(t, "adopt-plan")
	w.press(t, "Adopt the cache", enter)
	w.await(t, "The cache was added.", "keys from before the adoption may be stale", "Repair all rows")
}

func (w *world) obstaclesAndTriggers(t harness.T) {
	w.open(t, "tables")
	w.press(t, "<img", enter)
	w.await(t, "The cache cannot be added yet", "has no primary key")
	w.shoot(t, "add-obstacle")
	w.open(t, "plan?source=main&table=orders&way=trigger")
	w.await(t, "this page cannot create them", "quiesce cache add orders", "TRIGGER")
	w.shoot(t, "add-triggers")
	w.press(t, "Add the cache without its triggers", enter)
	w.await(t, "only after this command has created its triggers")
	w.shoot(t, "add-triggers-done")
	w.Must(t, `quiesce cache add orders --mysql "$1"`, w.servers.MySQLDSN)
	w.await(t, "orders is in step")
}

func (w *world) changesAndRemovesCache(t harness.T) {
	w.exec(t, "CREATE TABLE notes (id INT PRIMARY KEY, body TEXT, token TEXT)")
	w.exec(t, "INSERT INTO notes VALUES (1, 'hello', 'x')")
	w.Must(t, "echo '{name: shop, caches: {notes: {exclude: [token], owns_prefix: true}}}' | quiesce apply -f - --yes")
	w.exec(t, "ALTER TABLE notes ADD mood INT")
	w.open(t, "cache?name=notes")
	w.await(t, "declares this cache", "Changes", "Delay, at most")
	w.shoot(t, "cache-declared")
	w.press(t, "Change the cache", enter)
	w.await(t, "The plan")
	if !must(t, w.tab, chromedp.Evaluate[bool](`document.querySelector("[name=owns_prefix]").checked`)) {
		t.Error("the cache owns its keys, and the box is not ticked")
	}
	if got := must(t, w.tab, chromedp.Evaluate[string](`[...document.querySelectorAll("[name=exclude]:checked")].map(box => box.value).join()`)); got != "token" {
		t.Errorf("the form leaves out %q, want only the column that is excluded", got)
	}
	w.press(t, "Keys expire after", "1h")
	w.press(t, "Change the cache", enter)
	w.await(t, "This is the new plan", "ttl_ms: from none to 3600000", "its next apply undoes")
	w.shoot(t, "change")
	w.press(t, "Change the cache", enter)
	w.await(t, "The cache was changed.", "notes is in step")

	cache := redis.NewClient(&redis.Options{Addr: w.servers.RedisAddr})
	defer cache.Close()
	if got := cache.Get(t.Context(), "notes:1").Val(); got != `{"id":1,"body":"hello"}` {
		t.Errorf("Redis has %q", got)
	}
	w.press(t, "Remove the cache", enter)
	w.await(t, "Also remove its keys")
	w.shoot(t, "remove")
	w.press(t, "Remove the cache", enter)
	w.await(t, "The cache notes was removed.")
	if cache.Exists(t.Context(), "notes:1").Val() != 0 {
		t.Error("its key is left")
	}
	w.Must(t, "quiesce cache add notes --exclude token --yes")
	w.open(t, "caches?done=remove&name=notes")
	w.await(t, "notes")
	w.lacks(t, "was removed")
}

func (w *world) approval(t harness.T) {
	cache := redis.NewClient(&redis.Options{Addr: w.servers.RedisAddr})
	defer cache.Close()
	if err := cache.Set(t.Context(), "product:7", "{}", redis.KeepTTL).Err(); err != nil {
		t.Fatal(err)
	}
	options := api.ReconciliationOptions{Mode: api.ReconciliationRewrite, Cap: new(uint64), ConfirmDelayMs: 1}
	w.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/reconciliations", Body: api.StartReconciliation{Mapping: "products", ReconciliationOptions: options}}, nil)

	w.open(t, "")
	w.await(t, "which is the limit without an approval")
	const card = `[...document.querySelectorAll(".concern")].find(c => c.innerText.includes("without an approval")).lastChild.getAttribute("href")`
	w.open(t, must(t, w.tab, chromedp.Evaluate[string](card)))
	w.await(t, "Look at the differences first", "Approve…")
	w.open(t, "cache?name=products")
	w.await(t, "awaits approval.", "Look at the differences first")
	w.lacks(t, "Repair all rows")
	w.shoot(t, "approval")
	w.press(t, "Approve", enter)
	w.await(t, "may repair as many keys again")
	w.press(t, "Approve", enter)
	w.await(t, "is done")
}

func (w *world) deletion(t harness.T) {
	w.exec(t, "CREATE TABLE carts (id INT PRIMARY KEY)")
	w.Must(t, "quiesce cache add carts --owns-prefix --yes")
	cache := redis.NewClient(&redis.Options{Addr: w.servers.RedisAddr})
	defer cache.Close()
	plant := func(id int) {
		if err := cache.Set(t.Context(), fmt.Sprint("carts:", id), fmt.Sprintf(`{"id":%d}`, id), 0).Err(); err != nil {
			t.Fatal(err)
		}
	}
	for id := range 301 {
		plant(id)
	}

	w.open(t, "cache?name=carts")
	w.press(t, "Repair all rows", enter)
	w.await(t, "Every row of carts")
	w.press(t, "Repair all rows", enter)
	w.await(t, "Look at the keys, and decide")
	plant(4711) // the question is not about this key
	w.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/cluster/transfer"}, nil)
	w.cluster.AwaitReady()

	w.press(t, "Look at the keys, and decide", enter)
	w.await(t, "Page 1", "Cancel the reconciliation")
	w.shoot(t, "deletion")
	if keys := w.listedKeys(t); len(keys) != 301 || slices.Contains(keys, "carts:4711") {
		t.Errorf("the pages list %d keys, want the 301 of the question", len(keys))
	}

	w.deleteKeys(t, "All keys that reconciliation", "Delete the keys")
	w.await(t, "Keys deleted", "301", "Look at the keys, and decide")
	w.press(t, "Look at the keys, and decide", enter)
	w.await(t, "carts:4711")
	w.lacks(t, "carts:300")
	w.deleteKeys(t, "All keys that reconciliation", "Delete the keys")
	w.await(t, "is done", "it has deleted")
	w.lacks(t, "enqueued repairs")

	// The log has no room for the keys of a question as large as this one.
	_, err := cache.Pipelined(t.Context(), func(all redis.Pipeliner) error {
		for id := range 12_000 {
			all.Set(t.Context(), fmt.Sprint("carts:", id), fmt.Sprintf(`{"id":%d}`, id), 0)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	w.open(t, "cache?name=carts")
	w.press(t, "Repair all rows", enter)
	w.await(t, "Every row of carts")
	w.press(t, "Repair all rows", enter)
	w.await(t, "Look at the keys, and decide")
	w.press(t, "Look at the keys, and decide", enter)
	w.await(t, "Page 1")
	w.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/cluster/transfer"}, nil)
	w.cluster.AwaitReady()

	w.deleteKeys(t, "asks once more", "Delete the known keys")
	w.await(t, "Keys deleted", "Look at the keys, and decide")
	w.press(t, "Look at the keys, and decide", enter)
	w.await(t, "Page 1")
	w.deleteKeys(t, "All keys that reconciliation", "Delete the keys")
	w.await(t, "is done")
	if left := cache.Keys(t.Context(), "carts:*").Val(); len(left) > 0 {
		t.Errorf("%d keys are left, want none", len(left))
	}
	w.Must(t, "quiesce cache rm carts --yes")
}

// listedKeys goes through all pages of a question, and returns each key once.
func (w *world) listedKeys(t harness.T) (keys []string) {
	for page := 2; ; page++ {
		shown := must(t, w.tab, chromedp.Evaluate[[]string](`[...document.querySelectorAll("tbody th")].map(cell => cell.textContent)`))
		if len(shown) > 100 {
			t.Errorf("a page has %d keys, want at most 100", len(shown))
		}
		keys = append(keys, shown...)

		if !must(t, w.tab, chromedp.Evaluate[bool](`document.querySelector("a[rel=next]") !== null`)) {
			slices.Sort(keys)
			return slices.Compact(keys)
		}
		w.press(t, "Next page", enter)
		w.await(t, fmt.Sprint("Page ", page))
	}
}

// deleteKeys presses the button below a question, and confirms the warning that follows.
func (w *world) deleteKeys(t harness.T, warning, confirmation string) {
	w.press(t, "Delete the keys", enter)
	w.await(t, warning)
	w.press(t, confirmation, enter)
}

func (w *world) chartsOfCache(t harness.T) {
	w.open(t, "cache?name=customers")
	w.await(t, "Delay, at most", "peak")
	w.shoot(t, "cache-charts")
}
