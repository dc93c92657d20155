package operating

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/counting"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// startParentWorld returns a world with a cache of cities, which refer to their countries by a text in latin1.
func startParentWorld(t *testing.T) *counting.World {
	w := counting.Start(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	w.Exec("CREATE TABLE countries (code VARCHAR(8) PRIMARY KEY, name VARCHAR(40)) CHARSET latin1")
	w.Exec("CREATE TABLE cities (id INT PRIMARY KEY, code VARCHAR(8), CONSTRAINT lies_in FOREIGN KEY (code) REFERENCES countries (code)) CHARSET latin1")
	w.Exec("INSERT INTO countries VALUES ('ö', 'old')")
	w.Exec("INSERT INTO cities VALUES (1, 'ö'), (2, 'ö ')")
	w.Run("cache add cities --parent countries")
	return w
}

// The default collation of MySQL 8 also tells 'ö' from 'ö ', so the second city loses its country there.
func TestParent_CacheGoesOnWhenBothTablesAreConverted(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startParentWorld(t)
	w.Exec("ALTER TABLE cities DROP FOREIGN KEY lies_in")
	w.Exec("ALTER TABLE countries CONVERT TO CHARACTER SET utf8mb4")
	harness.Until(t, "the cache stops", func() bool { return strings.Contains(w.Run("cache status"), "collation") })
	w.Exec("ALTER TABLE cities CONVERT TO CHARACTER SET utf8mb4")
	harness.Until(t, "the cache goes on", func() bool { return w.App.Barrier(t.Context()) == nil })
	w.Exec("UPDATE countries SET name = 'new'")
	w.Run("cache wait cities")
	if got := w.Value("cities:1"); !strings.Contains(got, "new") {
		t.Errorf("the first city is %s", got)
	}
	if got := w.Value("cities:2"); strings.Contains(got, "old") {
		t.Errorf("the second city is %s", got)
	}
}
