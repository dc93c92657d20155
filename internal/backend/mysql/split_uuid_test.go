package mysql

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestSplit_DividesATableWithUUIDsOfEachVersion(t *testing.T) {
	t.Parallel()
	const random = "LOWER(CONCAT(LEFT(MD5(seq), 8), '-', MID(MD5(seq), 9, 4), '-%', MID(MD5(seq), 13, 3), '-9', MID(MD5(seq), 16, 3), '-', RIGHT(MD5(seq), 12)))"
	// These are as from UUID() with even pauses; that function would leave a gap whenever the server is held up.
	// The low group of the time overflows in the middle, so the order of the texts is not that of the server.
	const clock = "(0x04ecffff0000 + seq * 128)"
	const timed = "LOWER(CONCAT(LPAD(HEX(" + clock + " & 0xffffffff), 8, '0'), '-', LPAD(HEX(" + clock + " >> 32), 4, '0'), '-11f2-83e3-02fc00000001'))"
	for name, id := range map[string]string{"1": timed, "4": strings.Replace(random, "%", "4", 1), "7": strings.Replace(random, "%", "7", 1)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			dsn := services.Require(t).MySQLDSN
			db, err := sql.Open("mysql", dsn)
			check(err)
			defer db.Close()
			if _, err := db.Exec("CREATE TABLE items (id UUID PRIMARY KEY)"); serverError(err) == errorSyntax {
				t.Skip("only MariaDB has this type")
			}
			_, err = db.Exec("INSERT INTO items SELECT " + id + " FROM seq_1_to_1000")
			check(err)
			source, err := Open(Config{Name: "main", DSN: dsn})
			check(err)
			defer source.Close()
			found, err := source.Inspect(t.Context(), mapping.Spec{Source: "main", Target: "cache", Table: "items", PrimaryKey: []string{"id"},
				Key: "i:{id}", Mode: mapping.WriteThrough, Encoding: mapping.JSON, Columns: []mapping.ColumnSpec{{Name: "id"}}})
			check(err)
			check(found.Fault())
			at, err := source.Split(t.Context(), found.Mapping, Part{})
			check(err)
			before := 0
			if at != nil {
				check(db.QueryRow("SELECT COUNT(*) FROM items WHERE id < ?", at[0]).Scan(&before))
			}
			if before < 50 || before > 950 {
				t.Errorf("%d of 1,000 rows lie before %q", before, at)
			}
		})
	}
}
