package services

import (
	"context"
	"database/sql"
	"os/exec"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// Executor is a *sql.DB, a *sql.Conn or a *sql.Tx.
type Executor interface {
	ExecContext(ctx context.Context, statement string, args ...any) (sql.Result, error)
}

// Open returns a pool of connections, which the cleanup of t closes.
func Open(t harness.T, dsn string) *sql.DB {
	t.Helper()
	db, err := sql.Open("mysql", dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() }) // the test may have stopped the server
	return db
}

// Exec runs a statement, and ends the test if the statement fails. It also works in a cleanup.
func Exec(t harness.T, on Executor, statement string, args ...any) {
	t.Helper()
	if _, err := on.ExecContext(harness.Context(t), statement, args...); err != nil {
		t.Fatalf("%.200s failed: %v", statement, err)
	}
}

// ExecAll calls [Exec] for each statement.
func ExecAll(t harness.T, on Executor, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		Exec(t, on, statement)
	}
}

// Value returns the only column of the first row of a query, and ends the test if there is no row.
func Value[V any](t harness.T, db *sql.DB, query string, args ...any) V {
	t.Helper()
	var value V
	if err := db.QueryRowContext(harness.Context(t), query, args...).Scan(&value); err != nil {
		t.Fatalf("%.200s failed: %v", query, err)
	}
	return value
}

// RunTool runs a client program of MySQL with the account of a DSN and with a text as its input, and returns what it prints.
func RunTool(t harness.T, dsn, input, program string, arguments ...string) string {
	t.Helper()
	account, err := mysql.ParseDSN(dsn)
	if err != nil {
		t.Fatal(err)
	}
	host, port, _ := strings.Cut(account.Addr, ":")
	login := []string{"--no-defaults", "--protocol=tcp", "-h", host, "-P", port, "-u", account.User}
	tool := exec.CommandContext(t.Context(), program, append(login, arguments...)...)
	tool.Env = append(tool.Environ(), "MYSQL_PWD="+account.Passwd)
	tool.Stdin = strings.NewReader(input)
	return harness.Stdout(t, tool)
}

// ItemsTable creates a small table for tests that need any table to cache.
const ItemsTable = "CREATE TABLE items (id BIGINT PRIMARY KEY, name VARCHAR(64) NOT NULL, n INT NOT NULL) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4"
