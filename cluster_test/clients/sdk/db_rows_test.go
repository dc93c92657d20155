package sdk_test

import (
	"database/sql"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// It is not parallel, because the allocations of all goroutines count.
func TestDB_ReadsRowsWithAsFewAllocationsAsThePlainPool(t *testing.T) {
	const (
		query = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) SELECT i + 1000, CONCAT('name ', i) FROM n"
		slack = 100 // for the query itself, and far less than one for each row
	)
	dsn := services.Require(t).MySQLDSN
	plain := sql.OpenDB(mysqlConnector(t, dsn))
	defer plain.Close()
	watched, err := join(t, start(t)).OpenDSN("mysql", dsn, "main")
	must(t, err)
	defer watched.Close()

	allocations := func(db *sql.DB) float64 {
		return testing.AllocsPerRun(20, func() {
			rows, err := db.QueryContext(t.Context(), query)
			must(t, err)
			defer rows.Close()

			var id int64
			var name string
			for rows.Next() {
				must(t, rows.Scan(&id, &name))
			}
			if rows.Err() != nil || id != 2000 || name != "name 1000" {
				t.Fatalf("the last row is %d, %q, want 2000, \"name 1000\"; error: %v", id, name, rows.Err())
			}
		})
	}

	want, got := allocations(plain), allocations(watched.DB)
	t.Logf("1,000 rows take %.0f allocations, and %.0f with the plain pool", got, want)
	if got > want+slack {
		t.Errorf("want at most %d more than with the plain pool", slack)
	}
}
