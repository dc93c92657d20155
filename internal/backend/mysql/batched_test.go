package mysql

import (
	"fmt"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/util/coalesce"
)

func TestDescribe_TablesTogetherAreAsEachAlone(t *testing.T) {
	t.Parallel()
	dsn := services.Require(t).MySQLDSN
	services.ExecAll(t, services.Open(t, dsn),
		"CREATE TABLE items (z INT, a VARCHAR(9), doc JSON, c4 INT, c5 INT, c6 INT, c7 INT, c8 INT, c9 INT, c10 INT, PRIMARY KEY (a, z DESC))",
		"CREATE TABLE `itéms` (id INT NOT NULL UNIQUE, body LONGTEXT, kind ENUM('a ORDER BY b', '?'))",
		"CREATE TABLE `it'ems?` (a VARCHAR(9), z INT, id INT, FOREIGN KEY (a, z) REFERENCES items (a, z), FOREIGN KEY (id) REFERENCES `itéms` (id))",
		"CREATE VIEW shown AS SELECT a FROM items")
	describe := func(source *Source, table string) string {
		ctx := t.Context()
		return fmt.Sprintln(source.Columns(ctx, table)) + fmt.Sprintln(source.References(ctx, table)) +
			fmt.Sprintln(source.UniqueKeys(ctx, table)) + fmt.Sprintln(source.IsView(ctx, table))
	}

	near, far := openAtDistance(t, dsn, 0), openAtDistance(t, dsn, 20*time.Millisecond)
	var tables []string
	want := map[string]string{}
	for _, table := range []string{"items", "ITEMS", "itéms", "it'ems?", "shown", "absent"} {
		want[table] = describe(near, table)
		tables = append(tables, table, table, table, table)
	}

	// A caller that falls back to its own query would hide a shared statement that the server refuses, so none may.
	for range describedAloneMax {
		far.batches.alone <- struct{}{}
	}
	watchdog := time.AfterFunc(time.Minute, func() {
		t.Error("a shared statement has failed")
		<-far.batches.alone
	})
	defer watchdog.Stop()

	coalesce.ForEach(tables, len(tables), func(table string) {
		if got := describe(far, table); got != want[table] {
			t.Errorf("%s is described as\n%swant\n%s", table, got, want[table])
		}
	})
}

func TestDescribe_FailureForOneTableLeavesTheOthersAlone(t *testing.T) {
	t.Parallel()
	source := openAtDistance(t, services.Require(t).MySQLDSN, 20*time.Millisecond)
	const query = "SELECT (SELECT 1 FROM information_schema.ENGINES LIMIT ?) AS one" // it fails for more than one row

	coalesce.ForEach([]int{1, 1, 1, 2, 1, 1, 1}, coalesce.BatchMax, func(limit int) {
		got := ""
		err := source.describeTable(t.Context(), query, []any{limit}, func(cell map[string]string) { got += cell["one"] })
		if succeeded := err == nil && got == "1"; succeeded != (limit == 1) {
			t.Errorf("with the limit %d, got %q, %v", limit, got, err)
		}
	})
}

func openAtDistance(t *testing.T, dsn string, roundTrip time.Duration) *Source {
	t.Helper()
	config, err := mysql.ParseDSN(dsn)
	if err != nil {
		t.Fatal(err)
	}
	config.Addr = harness.Distant(t, config.Addr, roundTrip)
	source, err := Open(Config{Name: "main", DSN: config.FormatDSN(), QueryTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = source.Close() })
	return source
}
