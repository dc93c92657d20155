package main

import (
	"bytes"
	"database/sql"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/services"
)

const (
	database = "shop"
	password = "Pass-of-2-words"
)

// world is a cluster with its servers, behind addresses that can be moved.
type world struct {
	t       harness.T
	way     string
	program string // the command line
	cluster *harness.Cluster
	options harness.Options // of the cluster

	pair           *services.Instance // its MySQL is the primary
	redis          *services.RedisServer
	source, target *services.Address
}

func newWorld(t harness.T, way string, nodes int, changes ...func(*harness.Options)) *world {
	w := &world{t: t, way: way, program: filepath.Join(t.TempDir(), "quiesce"), pair: services.Own(t), redis: services.OwnRedis(t)}
	if err := os.Symlink(harness.Build(t, "", "cmd/quiesce"), w.program); err != nil {
		t.Fatal(err)
	}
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

// prepare follows the first step of docs/sync.md on a server, twice.
func (w *world) prepare(t harness.T, pair *services.Instance) {
	script, err := exec.CommandContext(t.Context(), w.program, "source", "tables", "--database", database, "--app", "app").Output()
	if err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(string(script), "<password>", "'"+password+"'")
	for _, input := range []string{"CREATE DATABASE shop; CREATE USER app IDENTIFIED BY '" + password + "'; GRANT SELECT, INSERT, UPDATE, DELETE ON shop.* TO app;", text, text} {
		runTool(t, pair, input, services.Client(t))
	}
}

// runTool runs a client program of MySQL as an administrator, and returns what it prints.
func runTool(t harness.T, pair *services.Instance, input, program string, arguments ...string) string {
	cfg := configOf(t, pair.MySQLAdminDSN)
	host, port, _ := strings.Cut(cfg.Addr, ":")
	arguments = append([]string{"--no-defaults", "--protocol=tcp", "-h", host, "-P", port, "-u", cfg.User}, arguments...)
	tool := exec.CommandContext(t.Context(), program, arguments...)
	var complaints bytes.Buffer
	tool.Env, tool.Stdin, tool.Stderr = append(os.Environ(), "MYSQL_PWD="+cfg.Passwd), strings.NewReader(input), &complaints
	out, err := tool.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s", program, err, &complaints)
	}
	return string(out)
}

// open returns connections that last for one statement, so that each finds the present server.
func open(t harness.T, dsn string) *sql.DB {
	db, err := sql.Open("mysql", dsn)
	if err != nil {
		t.Fatal(err)
	}
	db.SetMaxIdleConns(0)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func admin(t harness.T, pair *services.Instance) *sql.DB {
	cfg := configOf(t, pair.MySQLAdminDSN)
	cfg.DBName = database
	return open(t, cfg.FormatDSN())
}

// shell runs a line as an operator would, and returns all that it prints and its exit code.
func (w *world) shell(t harness.T, line string) (out string, code int) {
	ctx, cancel := harness.Within(t, caseMax)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", "exec "+line)
	cmd.Env = append(append(os.Environ(), w.cluster.Env()...), "PATH="+filepath.Dir(w.program)+":"+os.Getenv("PATH"))
	if w.way == api.WayTrigger {
		cmd.Env = append(cmd.Env, "QUIESCE_MYSQL_DSN="+w.dsn("quiesce_triggers"))
	}
	var printed bytes.Buffer
	cmd.Stdout, cmd.Stderr = &printed, &printed
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return printed.String(), cmd.ProcessState.ExitCode()
}
