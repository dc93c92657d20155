package ordinary

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/bystanders"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	ownsql "github.com/quiescehq/quiesce/internal/backend/mysql"
)

// size has what differs between the whole suite and its short form.
type size struct {
	nodes, products, drafts, shards int

	every  time.Duration // between two writes of one cache
	linger time.Duration // for which the consequences of an event are awaited
	quiet  time.Duration // without events, for comparison

	missLasts time.Duration // for which readers cache that a row does not exist

	triggers          bool // the source also has an outbox account
	withoutSpotChecks bool
}

var (
	wholeDay = size{nodes: 3, products: 200_000, drafts: 20_000, shards: 300, every: 200 * time.Millisecond, linger: 15 * time.Second, quiet: time.Minute,
		missLasts: 30 * time.Second}
	shortDay = size{nodes: 3, products: 2_000, drafts: 100, shards: 4, every: 400 * time.Millisecond, missLasts: 5 * time.Second}
)

const (
	distance = 2 * time.Millisecond

	// Only the hot rows change all the time. The cold rows follow them, and never change.
	hotRows  = 10
	coldRows = 40

	// Rows from here on are for the events and for the shards' steady updates.
	firstSpareRow = 1_000

	unreadable = "\x00" // begins the values that Quiesce cannot compare

	columns = "id INT NOT NULL AUTO_INCREMENT PRIMARY KEY, n BIGINT NOT NULL DEFAULT 0, stock INT DEFAULT 1, price DECIMAL(9,2) DEFAULT 1.25, " +
		"title VARCHAR(40) CHARACTER SET utf8mb4 DEFAULT 'lamp', state ENUM('new','old') DEFAULT 'new'"
)

type kind int

const (
	writeThrough kind = iota
	adopted
	typed
	strict
)

// cache has the keys NAME:ID.
type cache struct {
	name, team string
	kind       kind
}

var caches = []cache{
	{"orders", "shop", writeThrough}, {"products", "shop", adopted}, {"visits", "shop", adopted}, {"articles", "shop", typed},
	{"accounts", "shop", strict}, {"comments", "blog", writeThrough}, {"posts", "blog", adopted},
}

func (c cache) key(id int) string { return fmt.Sprint(c.name, ":", id) }

var files = map[string]string{
	"shop.yaml": `name: shop
caches:
  orders: {key: "orders:{id}", columns: [id, n, stock, title, state]}
  products: {adopt: ["products:{id}"]}
  visits: {table: "visits_{n}", adopt: ["visits:{id}"]}
  articles: {adopt: ["articles:{id}", "any:articles"]}
  accounts: {adopt: ["accounts:{id}"]}
  settings: {adopt: ["setting_{name}_{uid}"]}
  prefs: {adopt: ["prefs:{user_id}"], compare: ["prefs:{user_id}"], encoding: json, columns: [user_id, theme]}
`,
	"blog.yaml": `name: blog
caches:
  comments: {key: "comments:{id}", columns: [id, n]}
  posts: {adopt: ["posts:{id}"]}
  tags: {adopt: ["tags:{id}"]}
  members: {adopt: ["members:{id}", "member:{name}"]}
  notices: {key: "notices:{id}", columns: [id, n]}
`,
}

// world has the servers that the two teams share.
type world struct {
	*testing.T
	size

	pair     *services.Instance
	db       *sql.DB
	redis    *services.RedisServer
	cluster  *harness.Cluster
	client   *client.Client
	operator harness.Shell

	bystanders *bystanders.Keys
}

// newWorld starts the servers, without any table.
func newWorld(t *testing.T, s size) *world {
	w := &world{T: t, size: s, pair: services.Own(t), redis: services.OwnRedis(t)}
	w.db = services.Open(t, w.pair.MySQLDSN)
	w.db.SetMaxIdleConns(16)

	source, err := mysql.ParseDSN(w.pair.MySQLDSN)
	w.must(err)
	source.Addr = harness.Distant(t, source.Addr, distance)
	options := harness.Options{Nodes: s.nodes, MySQL: source.FormatDSN(), Binlog: source.FormatDSN(), Redis: w.redis.Addr, Binary: *nodeProgram}
	if *nodesOf != "" {
		options.Binary = harness.Build(t, harness.Checkout(t, *nodesOf), "cmd/node")
	}
	if s.triggers {
		services.ExecAll(t, w.db, ownsql.OutboxTables...)
		options.Outbox = options.MySQL
	}
	if s.withoutSpotChecks {
		options.Settings = map[string]string{"reconcile": "{spot_checks_per_second: 0}"}
	}
	w.cluster = harness.Start(t, options)
	w.operator = w.cluster.Shell().With("QUIESCE_MYSQL_DSN=" + w.pair.MySQLDSN)

	w.client, err = client.New(w.cluster.Config())
	w.must(err)
	t.Cleanup(w.client.Close)
	return w
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) exec(format string, arguments ...any) {
	w.Helper()
	services.Exec(w, w.db, fmt.Sprintf(format, arguments...))
}

func (w *world) quiesce(arguments string) string {
	w.Helper()
	return w.operator.Must(w, "quiesce "+arguments)
}

func (w *world) isMariaDB() bool {
	return strings.Contains(services.Value[string](w, w.db, "SELECT VERSION()"), "MariaDB")
}

// createTable creates a table with the ids from 1 on.
func (w *world) createTable(name string, rows int, options string) {
	w.exec("CREATE TABLE %s (%s) %s", name, columns, options)
	w.exec("INSERT INTO %s (id) VALUES (1)", name)
	for have := 1; have < rows; have *= 2 {
		w.exec("INSERT INTO %s (id) SELECT id + %d FROM %[1]s WHERE id <= %[3]d", name, have, rows-have)
	}
	w.exec("ANALYZE TABLE %s", name)
}

// tableOf returns the table that has a row of a cache.
func (w *world) tableOf(name string, id int) string {
	if name == "visits" {
		return fmt.Sprint("visits_", id%w.shards)
	}
	return name
}

// moveIn creates the tables and the caches of both teams.
func (w *world) moveIn() {
	for _, name := range []string{"orders", "articles", "accounts", "comments", "posts", "tags"} {
		w.createTable(name, 2*(hotRows+coldRows), "")
	}
	w.createTable("products", w.products, "PARTITION BY RANGE (id) (PARTITION p0 VALUES LESS THAN (1000000))")
	w.createTable("drafts", w.drafts, "")
	w.createShards()

	w.exec("CREATE TABLE settings (name VARCHAR(255) COLLATE utf8mb4_bin, uid INT, n INT DEFAULT 0, PRIMARY KEY (name, uid))")
	w.exec("INSERT INTO settings (name, uid) VALUES ('theme', 1)")
	w.exec("CREATE TABLE prefs (user_id INT PRIMARY KEY, theme VARCHAR(9))")
	w.exec("INSERT INTO prefs VALUES (1, 'dark')")
	w.exec("CREATE TABLE members (id INT PRIMARY KEY, name VARCHAR(40) UNIQUE, n INT DEFAULT 0) CHARACTER SET utf8mb3")
	w.exec("INSERT INTO members (id, name) VALUES (1, 'ann')")
	w.createTable("notices", 1, "PARTITION BY RANGE (id) (PARTITION p0 VALUES LESS THAN (1000))")

	w.storeColdKeys()
	for name, text := range files {
		w.operator.Write(w, name, text)
		w.quiesce("apply --yes -f " + name)
	}
	w.plantBystanders()
}

func (w *world) createShards() {
	for shard := range w.shards {
		w.exec("CREATE TABLE visits_%d (%s)", shard, columns)
	}
	for id := 1; id < firstSpareRow+w.shards; id++ {
		if id <= hotRows+coldRows || id >= firstSpareRow {
			w.exec("INSERT INTO %s (id) VALUES (%d)", w.tableOf("visits", id), id)
		}
	}
}

func (w *world) store(keys ...string) {
	for _, key := range keys {
		w.redis.Do("SET", key, unreadable, "EX", 86_400)
	}
}

// storeColdKeys caches the cold rows of the adopted caches, and returns the keys that were missing in any cache. Nobody reads these keys,
// so one that was deleted stays away.
func (w *world) storeColdKeys() (missing []string) {
	for _, c := range caches {
		for id := hotRows + 1; id <= hotRows+coldRows; id++ {
			if w.redis.Do("EXISTS", c.key(id)) == int64(1) {
				continue
			}
			missing = append(missing, c.key(id))
			if c.kind != writeThrough {
				w.store(c.key(id))
			}
		}
	}

	w.store("setting_theme_1", "tags:1", "members:1", "member:ann")
	w.redis.Do("SET", "prefs:1", `{"user_id":1,"theme":"dark"}`, "EX", 86_400)
	return missing
}

// plantBystanders stores drafts, carts and counters among the keys of the teams' adopted caches.
func (w *world) plantBystanders() {
	w.bystanders = &bystanders.Keys{Client: services.GoRedis(w.redis)}
	const row = unreadable + "0"
	templates := []bystanders.Template{{Text: "member:{name}", Row: row}, {Text: "posts:{name}"}, {Text: "session:{name}"}}
	for _, name := range []string{"products", "visits", "articles", "accounts", "posts", "tags", "members"} {
		templates = append(templates, bystanders.Template{Text: name + ":{id}", Numeric: true, Row: row})
	}

	for _, template := range templates {
		w.must(w.bystanders.Plant(w.Context(), template))
	}
}
