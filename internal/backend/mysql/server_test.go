package mysql_test

import (
	"database/sql"
	"errors"
	"runtime"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// asAccount creates an account on the fixture's own server, and returns its settings.
func (f fixture) asAccount(privileges string) *driver.Config {
	f.Helper()
	cfg, err := driver.ParseDSN(f.dsn)
	if err != nil {
		f.Fatal(err)
	}
	f.exec("CREATE USER node@'%' IDENTIFIED BY 'pw'", "GRANT "+privileges+" ON *.* TO node@'%'")
	cfg.User, cfg.Passwd = "node", "pw"
	return cfg
}

func TestSwitch_SourceLeavesTheFormerPrimaryAndDoubtsTheNewOne(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	former, next := fixtureOn(t, services.Own(t).MySQLDSN), fixtureOn(t, services.Own(t).MySQLDSN)
	cfg, to := former.asAccount("SELECT"), next.asAccount("SELECT")
	next.exec("CREATE DATABASE IF NOT EXISTS " + cfg.DBName)
	for _, f := range []fixture{former, next} {
		f.exec("CREATE TABLE "+cfg.DBName+".t (id INT PRIMARY KEY, v INT)", "INSERT INTO "+cfg.DBName+".t VALUES (1, 10)")
	}
	former.exec("UPDATE t SET v = 97", "UPDATE t SET v = 98", "UPDATE t SET v = 99")
	address := services.NewAddress(t, cfg.Addr)
	cfg.Addr = address.Addr
	source, m := open(t, mysql.Config{Name: "shop", DSN: cfg.FormatDSN(), QueryTimeout: time.Minute}), former.compile("t", []string{"id"}, "v")
	var pooled []*sql.Conn
	for range 4 {
		conn, err := source.Pool().Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		pooled = append(pooled, conn)
	}
	for _, conn := range pooled {
		_ = conn.Close()
	}
	earlier, err := source.Position(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	former.exec("SET GLOBAL read_only = 1")
	address.Move(to.Addr)
	if _, err := source.ReadRow(t.Context(), m, []string{"1"}); !errors.Is(err, mysql.ErrNotPrimary) {
		t.Fatalf("the first read after the switch: %v", err)
	}
	if row, err := source.ReadRow(t.Context(), m, []string{"1"}); err != nil || string(row.Values[0].Bytes) != "10" {
		t.Fatalf("the second read after the switch: %v, %v", row, err)
	}
	now, err := source.Position(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if holds, known, err := source.Holds(t.Context(), now, earlier); err != nil || holds || !known && now.Life == earlier.Life {
		t.Errorf("%+v passes for %+v: %v", now, earlier, err)
	}
}

func TestServer_UnusualSettingsAreUnderstood(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	own := services.Own(t)
	f := fixtureOn(t, own.MySQLDSN)
	f.exec("CREATE TABLE t (id INT PRIMARY KEY)", "INSERT INTO t VALUES (1), (2), (3)", "SET GLOBAL sql_select_limit = 2, GLOBAL completion_type = 'CHAIN'")
	m, isMySQL := f.compile("t", []string{"id"}, "id"), f.isMySQL()
	if rows, err := f.source.ReadRows(t.Context(), m, [][]string{{"1"}, {"2"}, {"3"}}); err != nil || len(rows) != 3 {
		t.Errorf("%d of 3 rows with sql_select_limit: %v", len(rows), err)
	}
	var completion string
	if err := f.source.Pool().QueryRowContext(t.Context(), "SELECT @@completion_type").Scan(&completion); err != nil || completion != "NO_CHAIN" {
		t.Errorf("completion_type %s: %v", completion, err)
	}

	privileges, options := "PROCESS, CONNECTION_ADMIN, SYSTEM_USER", []string{"--innodb-read-only"}
	if !isMySQL { // MySQL takes lower_case_table_names only for a new data folder
		privileges, options = "PROCESS, CONNECTION ADMIN", append(options, "--lower-case-table-names=1")
	}
	reader, err := mysql.OpenTransactions(mysql.Config{Name: "shop", DSN: f.asAccount(privileges).FormatDSN()})
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	if _, err := reader.Read(t.Context(), time.Hour); err != nil {
		t.Fatal(err)
	}
	if may, _, err := reader.MayKill(t.Context()); err != nil || !may {
		t.Errorf("%s may not kill: %v", privileges, err)
	}
	if f.source.SameTable(t.Context(), "t", "T") && runtime.GOOS == "linux" {
		t.Error("t and T are one table by default")
	}

	own.StopMySQL()
	own.StartMySQLWith(options...)
	if id, err := f.source.Identity(t.Context()); err != nil || !id.ReadOnly {
		t.Errorf("with innodb_read_only: %+v, %v", id, err)
	}
	_, byKey := f.source.ReadRow(t.Context(), m, []string{"1"})
	_, first := f.source.ReadChunk(t.Context(), m, nil, 10)
	_, empty := f.source.ReadChunk(t.Context(), m, []string{"3"}, 10)
	for i, err := range []error{byKey, first, empty} {
		if !errors.Is(err, mysql.ErrNotPrimary) {
			t.Errorf("read %d with innodb_read_only: %v", i, err)
		}
	}
	if !isMySQL && !f.source.SameTable(t.Context(), "t", "T") {
		t.Error("t and T are two tables with lower_case_table_names")
	}
}
