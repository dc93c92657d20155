package lifecycle

import (
	"database/sql"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const (
	database = "shop"
	password = "Pass-of-2-words"
)

// world is a cluster with its servers, behind addresses that can be moved.
type world struct {
	t        harness.T
	way      string
	operator harness.Shell
	cluster  *harness.Cluster
	options  harness.Options // of the cluster

	pair           *services.Instance // its MySQL is the primary
	redis          *services.RedisServer
	source, target *services.Address
	unfill         func() // see fillRedis; nil if Redis has room
}

func newWorld(t harness.T, way string, nodes int, changes ...func(*harness.Options)) *world {
	w := &world{t: t, way: way, operator: harness.CommandLine(t), pair: services.Own(t), redis: services.OwnRedis(t)}
	w.prepare(t, w.pair)
	w.source, w.target = services.NewAddress(t, configOf(t, w.pair.MySQLAdminDSN).Addr), services.NewAddress(t, w.redis.Addr)
	options := harness.Options{Nodes: nodes, MySQL: w.dsn("quiesce_read"), Outbox: w.dsn("quiesce_outbox"), Redis: w.target.Addr,
		Settings: map[string]string{"reconcile": "{threads_running_max: 10000, target_latency_max: 1m}"}} // the machine may be busy
	if way == api.WayBinlog {
		options.Binlog = w.dsn("quiesce_binlog")
	}
	for _, change := range changes {
		change(&options)
	}
	w.cluster, w.options = harness.Start(t, options), options
	return w
}

func configOf(t harness.T, dsn string) *mysql.Config {
	cfg, err := mysql.ParseDSN(dsn)
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func (w *world) dsn(user string) string {
	return user + ":" + password + "@tcp(" + w.source.Addr + ")/" + database
}

// prepare follows "Add the servers by hand" of docs/configuration.md on a server, twice.
func (w *world) prepare(t harness.T, pair *services.Instance) {
	script := w.operator.Must(t, "quiesce source tables --app app --database "+database)
	text := strings.ReplaceAll(script, "<password>", "'"+password+"'")
	for _, input := range []string{"CREATE DATABASE shop; CREATE USER app IDENTIFIED BY '" + password + "'; GRANT SELECT, INSERT, UPDATE, DELETE ON shop.* TO app;", text, text} {
		services.RunTool(t, pair.MySQLAdminDSN, input, services.Client(t))
	}
}

// open returns connections that last for one statement, so that each finds the present server.
func open(t harness.T, dsn string) *sql.DB {
	db := services.Open(t, dsn)
	db.SetMaxIdleConns(0)
	return db
}

func admin(t harness.T, pair *services.Instance) *sql.DB {
	cfg := configOf(t, pair.MySQLAdminDSN)
	cfg.DBName = database
	return open(t, cfg.FormatDSN())
}

// run runs a line as an operator would.
func (w *world) run(t harness.T, line string) harness.Result {
	operator := w.operator.With(w.cluster.Env()...)
	if w.way == api.WayTrigger {
		operator = operator.With("QUIESCE_MYSQL_DSN=" + w.dsn("quiesce_triggers"))
	}
	return operator.Run(t, line)
}

// shell is run for a caller that needs only the output and the exit code.
func (w *world) shell(t harness.T, line string) (out string, code int) {
	result := w.run(t, line)
	return result.Output, result.Code
}
