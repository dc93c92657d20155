// Package counting starts a cluster whose caches hold tables of counters, with servers of its own.
package counting

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// World is a cluster with all accounts, and an application with an ordinary token.
type World struct {
	T       *testing.T
	Cluster *harness.Cluster
	App     *client.Client

	DSN   string
	DB    *sql.DB
	Redis *services.RedisServer
}

// Start lets prepare change the nodes before they start.
func Start(t *testing.T, o harness.Options, prepare func(*harness.Cluster)) *World {
	t.Helper()
	return StartOn(t, services.Own(t).MySQLDSN, o, prepare)
}

// StartOn is [Start] with a given database as the source.
func StartOn(t *testing.T, dsn string, o harness.Options, prepare func(*harness.Cluster)) *World {
	t.Helper()
	w := &World{T: t, DSN: dsn, DB: services.Open(t, dsn), Redis: services.OwnRedis(t)}
	w.Exec(services.MarkerTable)

	o.MySQL, o.Outbox, o.Binlog, o.Redis = dsn, dsn, dsn, w.Redis.Addr
	w.Cluster = harness.New(t, o)
	prepare(w.Cluster)
	for _, n := range w.Cluster.Nodes {
		n.Start()
	}
	w.Cluster.AwaitReady()

	w.App = w.ClientWith("shop")
	return w
}

// ClientWith returns a client with the token that quiesce token new prints for some arguments.
func (w *World) ClientWith(arguments ...string) *client.Client {
	w.T.Helper()
	printed := w.Cluster.Command(w.T, 0, append([]string{"token", "new"}, arguments...)...)
	c, err := client.New(client.Config{Addrs: w.Cluster.Addrs(), Token: strings.TrimSpace(printed)})
	w.Check(err)
	w.T.Cleanup(c.Close)
	return c
}

// Check ends the test on an error.
func (w *World) Check(err error) {
	w.T.Helper()
	if err != nil {
		w.T.Fatal(err)
	}
}

// Exec runs a statement that must succeed.
func (w *World) Exec(statement string, arguments ...any) {
	w.T.Helper()
	services.Exec(w.T, w.DB, statement, arguments...)
}

// Counters creates tables with the columns id and n, and with the row (1, 0).
func (w *World) Counters(tables ...string) {
	for _, name := range tables {
		w.Exec("CREATE TABLE " + name + " (id INT PRIMARY KEY, n INT NOT NULL)")
		w.Exec("INSERT INTO " + name + " VALUES (1, 0)")
	}
}

// Run runs the command line with the words of a command that must succeed, and returns its standard output.
func (w *World) Run(command string) string {
	w.T.Helper()
	return w.Cluster.Command(w.T, 0, strings.Fields("--timeout 1m "+command)...)
}

// Value returns the value of a key, or "".
func (w *World) Value(key string) string { return w.Redis.Get(key) }
