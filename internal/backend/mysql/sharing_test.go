package mysql_test

import (
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// tenants creates databases with a table t whose only row has the database's number, and returns their names.
func (f fixture) tenants(n int) (names []string) {
	for i := range n {
		name := fmt.Sprintf("%s_%d`.", f.source.Database(), i) + "x"
		quoted := "`" + strings.ReplaceAll(name, "`", "``") + "`"
		f.exec("CREATE DATABASE "+quoted, "CREATE TABLE "+quoted+".t (id INT PRIMARY KEY, v INT)", fmt.Sprintf("INSERT INTO %s.t VALUES (1, %d)", quoted, i))
		f.Cleanup(func() { _, _ = f.db.Exec("DROP DATABASE " + quoted) })
		names = append(names, name)
	}
	return names
}

func (f fixture) compileIn(database string) *mapping.Mapping {
	spec := specOf("t", []string{"id"}, "v")
	spec.Database = database
	columns, err := f.source.ColumnsOf(f.Context(), spec)
	if err != nil {
		f.Fatal(err)
	}
	m, err := mapping.Compile(spec, 1, columns)
	if err != nil {
		f.Fatal(err)
	}
	return m
}

// readOften reads the row of a tenant, and requires that it is the right one.
func readOften(t *testing.T, source *mysql.Source, m *mapping.Mapping, tenant int) {
	for range 20 {
		row, err := source.ReadRow(t.Context(), m, []string{"1"})
		if err != nil || row == nil || string(row.Values[0].Bytes) != fmt.Sprint(tenant) {
			t.Errorf("tenant %d has read %+v: %v", tenant, row, err)
			return
		}
	}
}

func TestSource_ReadsEachTableInItsOwnDatabase(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.exec("CREATE TABLE t (id INT PRIMARY KEY, v INT)", "INSERT INTO t VALUES (1, 4)")
	var readers sync.WaitGroup
	for i, database := range append(f.tenants(4), "") {
		m := f.compileIn(database)
		readers.Go(func() { readOften(t, f.source, m, i) })
	}
	readers.Wait()
}

func TestSharing_SourcesOfOneServerStayWithinTheirShareOfConnections(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	server := services.OwnNew(t)
	f := fixtureOn(t, server.MySQLDSN)
	f.exec("SET GLOBAL max_connections = 40")
	_, address, _ := strings.Cut(server.MySQLAdminDSN, "@")
	sharing := &mysql.Sharing{}
	var sources []*mysql.Source
	for i := range 32 { // each with an account of its own, so that no two can use the same connection
		name := fmt.Sprint("shop", i)
		f.exec("CREATE DATABASE "+name, "CREATE TABLE "+name+".t (id INT PRIMARY KEY, v INT)", fmt.Sprintf("INSERT INTO %s.t VALUES (1, %d)", name, i),
			"CREATE USER "+name+" IDENTIFIED BY 'secret'", "GRANT SELECT ON "+name+".* TO "+name)
		sources = append(sources, open(t, mysql.Config{Name: name, DSN: name + ":secret@" + address + name, Sharing: sharing, Pool: "one", QueryTimeout: 20 * time.Second}))
	}
	var readers sync.WaitGroup
	for i, source := range sources {
		m := f.compileIn(source.Database())
		for range 3 {
			readers.Go(func() { readOften(t, source, m, i) })
		}
	}
	readers.Wait()
	var refused, name string
	if err := f.db.QueryRow("SHOW GLOBAL STATUS LIKE 'Connection_errors_max_connections'").Scan(&name, &refused); err != nil || refused != "0" {
		t.Errorf("the server has refused %s connections: %v", refused, err)
	}
}

func TestSharedReader_CallersGetFreshReadingsHoweverManyTheyAre(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	f := fixtureOn(t, services.Own(t).MySQLDSN)
	f.exec("CREATE TABLE t (id INT PRIMARY KEY)")
	reader, err := mysql.OpenTransactions(mysql.Config{Name: "shop", DSN: f.dsn})
	if err != nil {
		t.Fatal(err)
	}
	shared := reader.Share()
	defer shared.Close()
	held := begin(t, f.db, "INSERT INTO t VALUES (1)")
	defer func() { _ = held.Rollback() }()
	var callers sync.WaitGroup
	for range 32 {
		callers.Go(func() {
			for range 3 {
				began := false
				reading, err := shared.ReadFresh(t.Context(), func() { began = true })
				if err != nil || !began || len(reading.Transactions) != 1 {
					t.Errorf("began %v, with %d transactions: %v", began, len(reading.Transactions), err)
				}
			}
		})
	}
	callers.Wait()
}

func begin(t *testing.T, db *sql.DB, statement string) *sql.Tx {
	tx, err := db.BeginTx(t.Context(), nil)
	if err == nil {
		_, err = tx.Exec(statement)
	}
	if err != nil {
		t.Fatal(err)
	}
	return tx
}

// The server would let a read wait for a second, so the test can tell the two kinds of read apart by the server's own error.
func TestRead_OfATableThatWasLockedAsksBeforeItWaits(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.exec("CREATE TABLE t (id INT PRIMARY KEY, v INT)", "INSERT INTO t VALUES (1, 0)")
	m := f.compileIn("")
	holder, err := f.db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer holder.Close()
	if _, err := holder.ExecContext(t.Context(), "LOCK TABLES t WRITE"); err != nil {
		t.Fatal(err)
	}
	for _, waits := range []bool{true, false} {
		_, err := f.source.ReadRow(t.Context(), m, []string{"1"})
		if !errors.Is(err, mysql.ErrLocked) || strings.Contains(err.Error(), "1205") != waits {
			t.Errorf("the read should have waited: %v; its error is %v", waits, err)
		}
	}
	if _, err := holder.ExecContext(t.Context(), "UNLOCK TABLES"); err != nil {
		t.Fatal(err)
	}
	readOften(t, f.source, m, 0)
}
