package lifecycle

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestDocuments_FollowTheirTablesByEachWay(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, way := range []string{api.WayTrigger, api.WayBinlog} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			s := newScene(t, newWorld(t, way, 1), "orders")
			s.exec("CREATE TABLE orders (id INT PRIMARY KEY, user_id INT, KEY (user_id))", "INSERT INTO orders VALUES (1, 7), (2, 7), (3, 8)",
				"CREATE TABLE order_items (id INT PRIMARY KEY, order_id INT, cost INT, FOREIGN KEY (order_id) REFERENCES orders (id) ON DELETE CASCADE)",
				"INSERT INTO order_items VALUES (10, 1, 0), (11, 1, 0)")
			documents(s)
			groups(s)
		})
	}
}

// holds waits for a cache, and requires the answer of Redis to a command.
func (s *scene) holds(cache, want string, command ...any) {
	s.t.Helper()
	s.quiesce("cache wait "+cache, 0)
	if got := fmt.Sprint(services.GoRedis(s.redis).Do(s.t.Context(), command...).Val()); got != want {
		s.t.Errorf("%v is %s, want %s", command, got, want)
	}
}

func documents(s *scene) {
	s.quiesce("cache add order_items --embed orders", 64, "0 foreign keys", "--embed orders:COLUMN")
	s.quiesce("cache add orders --embed order_items --exclude user_id,order_items.cost,order_items.order_id", 0, "3 of 3", "the rows of order_items, by order_id")
	s.holds("orders", `{"id":1,"order_items":[{"id":10},{"id":11}]}`, "GET", "orders:1")
	s.exec("UPDATE order_items SET order_id = 2 WHERE id = 10")
	s.holds("orders", `{"id":1,"order_items":[{"id":11}]}`, "GET", "orders:1")
	s.holds("orders", `{"id":2,"order_items":[{"id":10}]}`, "GET", "orders:2")
	compared := s.status().Compared.Reconciliation
	s.exec("DELETE FROM orders WHERE id = 1")
	if s.holds("orders", "0", "EXISTS", "orders:1"); s.status().Compared.Reconciliation != compared {
		s.t.Error("the cascade from the parent caused a reconciliation")
	}

	s.redis.Do("SET", "orders:2", `{"id":2,"order_items":[]}`)
	s.quiesce("key check orders 2", 1, "stale", `[{"id":10}]`)
	s.quiesce("reconciliation run orders --repair", 65, "1 stale", "order_items")
	s.holds("orders", `{"id":2,"order_items":[{"id":10}]}`, "GET", "orders:2")
	s.exec("TRUNCATE order_items")
	s.holds("orders", `{"id":2,"order_items":[]}`, "GET", "orders:2")
	s.exec("ALTER TABLE order_items MODIFY id VARCHAR(9)")
	s.quiesce("cache wait orders --within 5s", 75, "order_items.id is now varchar(9)")
	s.quiesce("mapping grants orders", 0, "ON `shop`.`order_items`")
	s.added = true
	s.remove()
}

func groups(s *scene) {
	fileOf := func(name, fields string) string {
		file := filepath.Join(s.t.TempDir(), "mapping.yaml")
		text := "{source: main, target: cache, table: orders, primary_key: [id], key_columns: [user_id], key: '" + name + ":{user_id}', mode: write_through, owns_prefix: true, columns: [{name: id}], " + fields + "}"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			s.t.Fatal(err)
		}
		return "'" + file + "'"
	}
	add := func(name, fields string) { s.quiesce("cache add "+name+" -f "+fileOf(name, fields), 0, "2 of 2") }
	add("latest", "encoding: json, group: {order_by: [id desc], limit: 2}")
	add("ranked", "encoding: zset, group: {score: id}")
	add("few", "encoding: set, group: {max: 3}")
	s.exec("INSERT INTO orders VALUES (4, 7)", "UPDATE orders SET user_id = 7 WHERE id = 3")
	s.holds("latest", `[{"id":4},{"id":3}]`, "GET", "latest:7")
	s.holds("ranked", "[2 3 4]", "ZRANGE", "ranked:7", 0, -1)
	s.holds("few", "[2 3 4]", "SORT", "few:7")
	s.holds("few", "0", "EXISTS", "latest:8", "ranked:8", "few:8")

	s.redis.Do("ZADD", "ranked:7", 9, "2")
	s.redis.Do("ZADD", "ranked:9", 1, "1")
	s.quiesce("key check ranked 7", 1, "stale")
	s.quiesce("reconciliation run ranked --repair --orphans", 65, "1 stale", "awaits approval")
	s.table = "ranked"
	if out, code := s.shell(s.t, s.status().Next); code != 0 && code != 65 {
		s.t.Fatalf("the advised command exited with %d, want 0 or 65:\n%s", code, out)
	}
	harness.Until(s.t, "the orphan is removed", func() bool { return s.redis.Do("EXISTS", "ranked:9") == int64(0) })
	s.holds("ranked", "[2 3 4]", "ZRANGE", "ranked:7", 0, -1)
	s.quiesce("reconciliation run few", 0)

	s.exec("INSERT INTO orders VALUES (5, 7)")

	// The oversized group is invalidated, and so reads as empty. That holds up no other cache.
	s.awaitText("the status", s.printing("cache status few"), "1 row could not be written", "more than 3 rows of orders", "raise group.max", "outbox dead ls")
	s.quiesce("cache status few --check", 65, "more than 3 rows of orders")
	s.quiesce("outbox dead ls", 0, "more than 3 rows of orders")
	s.holds("latest", "0", "EXISTS", "few:7")

	var barrier api.BarrierResult
	s.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/barrier", Body: api.Barrier{Caches: []string{"few"}, WaitMs: 1000}}, &barrier)
	if barrier.Current {
		s.t.Error("a barrier is true although a group of four rows has no key")
	}

	s.quiesce("cache add few -f "+fileOf("few", "encoding: set, group: {max: 4}"), 0)
	s.holds("few", "[2 3 4 5]", "SORT", "few:7")
}
