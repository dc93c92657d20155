package cluster_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/counting"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// startTwoPrimaries returns a world whose source is one of two primaries, and the other primary. MariaDB uses Galera, and MySQL uses
// Group Replication.
func startTwoPrimaries(t *testing.T) (w *counting.World, other *sql.DB) {
	first := services.Own(t)
	second := services.Own(t)
	version := services.Value[string](t, services.Open(t, first.MySQLDSN), "SELECT @@version")
	if strings.Contains(version, "MariaDB") {
		first.StartAsGaleraWith(second)
	} else {
		first.StartAsGroupWith(second)
	}
	w = counting.StartOn(t, first.MySQLDSN, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	return w, services.Open(t, second.MySQLDSN)
}

// G10. Each commit also changes many other rows, so the source needs a while to apply it.
func TestBarrier_WaitsForTheCommitOfAnotherPrimary(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, other := startTwoPrimaries(t)
	ctx := t.Context()
	w.Counters("logged", "triggered", "reported", "ballast")
	for rows := 1; rows < 20_000; rows *= 2 {
		w.Exec(fmt.Sprintf("INSERT INTO ballast SELECT id + %d, 0 FROM ballast", rows))
	}
	w.Run("cache add logged")
	w.Run("cache add triggered --way trigger --mysql " + w.DSN)
	w.Run("cache add reported --way outbox")
	w.Exec("CREATE TABLE ready (id INT PRIMARY KEY)")
	harness.Eventually(t, time.Minute, "the other primary has all tables", func() error {
		_, err := other.ExecContext(ctx, "DELETE FROM ready")
		return err
	})

	n := 0
	for _, cache := range []string{"logged", "triggered", "reported"} {
		for name, wait := range map[string]func(){
			"a barrier": func() { // on a busy machine, the ballast can stall the source for longer than the limit of a statement
				harness.Eventually(t, time.Minute, "a true barrier", func() error { return w.App.Barrier(ctx, cache) })
			},
			"cache wait": func() { w.Run("cache wait " + cache) },
		} {
			for range 3 {
				n++
				tx, err := other.BeginTx(ctx, nil)
				w.Check(err)
				services.Exec(t, tx, "UPDATE ballast SET n = ?", n)
				services.Exec(t, tx, "UPDATE "+cache+" SET n = ?", n)
				if cache == "reported" {
					services.Exec(t, tx, `INSERT INTO quiesce_outbox (mapping, pk) VALUES ('reported', '[1]')`)
				}
				w.Check(tx.Commit())
				wait()
				if got := w.Value(cache + ":1"); got != fmt.Sprintf(`{"id":1,"n":%d}`, n) {
					t.Errorf("after write %d and %s, %s:1 holds %q", n, name, cache, got)
				}
			}
		}
	}

	backup, err := w.DB.Conn(ctx)
	w.Check(err)
	defer backup.Close()
	services.Exec(t, backup, "FLUSH TABLES WITH READ LOCK")
	services.Exec(t, other, "UPDATE logged SET n = 0")
	short, cancel := context.WithTimeout(ctx, 8*time.Second) // longer than the limit of a statement
	defer cancel()
	if w.App.Barrier(short, "logged") == nil {
		t.Error("a barrier has passed a commit that the source cannot apply")
	}
	services.Exec(t, backup, "UNLOCK TABLES")
	harness.Eventually(t, time.Minute, "a barrier passes again", func() error { return w.App.Barrier(ctx, "logged") })
	if got := w.Value("logged:1"); got != `{"id":1,"n":0}` {
		t.Errorf("after the lock and a barrier, logged:1 holds %q", got)
	}
}
