package frameworks

import (
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	rows = 50

	// The nodes have the privileges that quiesce-node init gives them.
	schema = `CREATE DATABASE shop;
		CREATE TABLE shop.categories (id INT PRIMARY KEY);
		INSERT INTO shop.categories VALUES (1), (2), (3), (4), (5);
		CREATE TABLE shop.products (id INT PRIMARY KEY, slug VARCHAR(50) NOT NULL UNIQUE, name VARCHAR(100) NOT NULL, version INT NOT NULL,
			category_id INT, FOREIGN KEY (category_id) REFERENCES shop.categories (id) ON DELETE CASCADE);
		CREATE USER app@'%' IDENTIFIED BY 'app';
		GRANT SELECT, INSERT, UPDATE, DELETE ON shop.* TO app@'%';
		CREATE USER node@'%' IDENTIFIED BY 'node';
		GRANT SELECT, REFERENCES ON shop.* TO node@'%';
		CREATE TABLE shop.quiesce_marker (reader INT UNSIGNED NOT NULL PRIMARY KEY, commits BIGINT UNSIGNED NOT NULL);
		GRANT SELECT, INSERT, UPDATE ON shop.quiesce_marker TO node@'%';
		GRANT PROCESS, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO node@'%'`
)

// world has a cluster, a MySQL with the table shop.products, and a Redis. The target cache is its database 0, and the target
// laravel its database 1.
type world struct {
	harness.Shell
	t       harness.T
	cluster *harness.Cluster
	redis   *services.RedisServer

	primary, replica server // replica is zero unless it was asked for
}

// server is a MySQL with its administrator's connections.
type server struct {
	*sql.DB
	addr string
}

func (s server) port() string {
	_, port, _ := net.SplitHostPort(s.addr)
	return port
}

// newWorld starts the servers and the nodes. Each option prepares MySQL, and returns further settings of the source.
func newWorld(t harness.T, nodes int, withReplica bool, options ...func(*world) string) *world {
	w := &world{t: t, redis: services.OwnRedis(t), primary: newServer(t)}
	replicas := "[]"
	if withReplica {
		w.replica = newServer(t)
		w.replicate()
		replicas = fmt.Sprintf("[%q]", w.replica.addr)
	}
	w.exec(schema)
	for id := 1; id <= rows; id++ {
		w.exec(fmt.Sprintf("INSERT INTO shop.products VALUES (%d, 'Lamp-%[1]d', 'Product number %[1]d.', 1, %d)", id, 1+id%4))
	}
	dsn := "node:node@tcp(" + w.primary.addr + ")/shop"
	settings := "replicas: " + replicas
	for _, option := range options {
		settings += ", " + option(w)
	}
	w.cluster = harness.Start(t, harness.Options{Nodes: nodes, Prompt: true, Binary: nodeBinary(t), Settings: map[string]string{
		"sources":   fmt.Sprintf("{main: {dsn: %q, binlog: {dsn: %[1]q}, %s}}", dsn, settings),
		"targets":   fmt.Sprintf("{cache: {addr: %q}, laravel: {addr: %[1]q, db: 1}}", w.redis.Addr),
		"reconcile": "{threads_running_max: 10000, target_latency_max: 1m}", // the machine may be busy
	}})
	w.Shell = w.cluster.Shell().With("DSN="+dsn, "REDIS="+w.redis.Addr)
	return w
}

var nodesOf = flag.String("nodes-of", "", "the commit whose nodes the tests use")

// nodeBinary returns "" for the nodes of the present sources.
func nodeBinary(t harness.T) string {
	if *nodesOf == "" {
		return ""
	}
	return harness.Build(t, harness.Checkout(t, *nodesOf), "cmd/node")
}

func newServer(t harness.T) server {
	account, err := mysql.ParseDSN(services.Own(t).MySQLAdminDSN)
	must(t, err)
	account.MultiStatements = true
	db := services.Open(t, account.FormatDSN())
	return server{db, account.Addr}
}

// replicate makes the replica follow the primary from now on.
func (w *world) replicate() {
	var file, position string
	w.exec("CREATE USER copy@'%' IDENTIFIED BY 'copy'; GRANT REPLICATION SLAVE ON *.* TO copy@'%'")
	status := "SHOW BINARY LOG STATUS"
	change := "CHANGE REPLICATION SOURCE TO GET_SOURCE_PUBLIC_KEY = 1, SOURCE_HOST = '127.0.0.1', SOURCE_PORT = %s, SOURCE_USER = 'copy', " +
		"SOURCE_PASSWORD = 'copy', SOURCE_LOG_FILE = '%s', SOURCE_LOG_POS = %s"
	found, err := w.primary.Query(w.inDialect(status))
	must(w.t, err)
	defer found.Close()
	columns, err := found.Columns()
	must(w.t, err)
	cells := []any{&file, &position}
	for range columns[len(cells):] {
		cells = append(cells, new(any))
	}
	found.Next()
	must(w.t, found.Scan(cells...))
	w.copyGTIDs()
	_, err = w.replica.Exec("SET GLOBAL server_id = 4242; " + fmt.Sprintf(w.inDialect(change), w.primary.port(), file, position) + "; START REPLICA")
	must(w.t, err)
}

// copyGTIDs marks the primary's commits as applied on the replica, as restoring a dump would.
func (w *world) copyGTIDs() {
	var executed, lacking string
	if err := w.primary.QueryRow("SELECT @@global.gtid_executed").Scan(&executed); err != nil || executed == "" {
		return // MariaDB, or MySQL without GTIDs
	}
	must(w.t, w.replica.QueryRow("SELECT GTID_SUBTRACT(?, @@gtid_executed)", executed).Scan(&lacking))
	_, err := w.replica.Exec("SET GLOBAL gtid_purged = '+" + lacking + "'")
	must(w.t, err)
}

// lag makes the replica apply each change some seconds late.
func (w *world) lag(seconds int) {
	_, err := w.replica.Exec(w.inDialect(fmt.Sprintf("STOP REPLICA SQL_THREAD; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = %d; "+
		"START REPLICA SQL_THREAD", seconds)))
	must(w.t, err)
}

// inDialect translates a statement about replication if the server is MariaDB or MySQL 8.0.
func (w *world) inDialect(statement string) string {
	var version string
	must(w.t, w.primary.QueryRow("SELECT VERSION()").Scan(&version))
	if strings.HasPrefix(version, "8.0.") {
		return strings.ReplaceAll(statement, "BINARY LOG", "MASTER")
	}
	if !strings.Contains(version, "MariaDB") {
		return statement
	}
	return strings.NewReplacer("BINARY LOG", "MASTER", "REPLICATION SOURCE", "MASTER", "GET_SOURCE_PUBLIC_KEY = 1,", "",
		"SOURCE_", "MASTER_").Replace(statement)
}

func (w *world) exec(statements string) {
	w.t.Helper()
	services.Exec(w.t, w.primary, statements)
}

func (w *world) versionOf(id int) int {
	return services.Value[int](w.t, w.primary.DB, "SELECT version FROM shop.products WHERE id = ?", id)
}

// awaitSettled waits until the status of a cache says that no reader can still store a row from before a moment.
func (w *world) awaitSettled(name string, moment time.Time) {
	w.awaitAge(name, "settled", moment, func(c api.Cache) *uint64 { return c.SettledAgeMs })
}

// awaitAge waits until one of the times in the status of a cache has reached a moment.
func (w *world) awaitAge(name, what string, moment time.Time, ageMs func(api.Cache) *uint64) {
	harness.Eventually(w.t, settleWithin, "the cache "+name+" is "+what, func() error {
		_ = pause.For(w.t.Context(), 200*time.Millisecond)
		asked := time.Now()
		out, _ := w.Try(w.t, "quiesce cache status -o json "+name)
		var cache api.Cache
		if json.Unmarshal([]byte(out), &cache) != nil || ageMs(cache) == nil ||
			asked.Add(-time.Duration(*ageMs(cache))*time.Millisecond).Before(moment) {
			return errors.New(out)
		}
		return nil
	})
}

func (w *world) want(script string, code int, parts ...string) {
	w.t.Helper()
	w.t.Logf("$ %s\n%s", script, w.Run(w.t, script).Want(w.t, code, parts...))
}

func (w *world) await(script string, code int, parts ...string) {
	w.t.Helper()
	harness.Eventually(w.t, harness.ReadyWithin, "the answer", func() error { return w.Run(w.t, script).Check(code, parts...) })
}

// awaitFollowing waits until nothing speaks against a cache, or for "" any cache, except its keys from before the adoption.
func (w *world) awaitFollowing(name string, parts ...string) {
	w.t.Helper()
	harness.Eventually(w.t, harness.ReadyWithin, "the caches to follow their tables", func() error {
		out, _ := w.Try(w.t, "quiesce cache status -o json")
		var all api.Caches
		if err := json.Unmarshal([]byte(out), &all); err != nil || len(all.Caches) == 0 {
			return errors.New(out)
		}

		for _, cache := range all.Caches {
			isFollowing := cache.State == api.CacheInStep || cache.Reason == api.CacheOldKeys
			if !isFollowing && (name == "" || name == cache.Name) {
				return fmt.Errorf("the status is %+v", cache)
			}
		}
		return w.Run(w.t, "quiesce cache status "+name).Check(0, parts...)
	})
}

func must(t harness.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
