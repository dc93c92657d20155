package cluster_test

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// startParentWorld returns a world with a cache of cities, which refer to their countries by a text in latin1.
func startParentWorld(t *testing.T) *barrierWorld {
	w := startBarrierWorld(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	w.exec("CREATE TABLE countries (code VARCHAR(8) PRIMARY KEY, name VARCHAR(40)) CHARSET latin1")
	w.exec("CREATE TABLE cities (id INT PRIMARY KEY, code VARCHAR(8), CONSTRAINT lies_in FOREIGN KEY (code) REFERENCES countries (code)) CHARSET latin1")
	w.exec("INSERT INTO countries VALUES ('ö', 'old')")
	w.exec("INSERT INTO cities VALUES (1, 'ö'), (2, 'ö ')")
	w.run("cache add cities --parent countries")
	return w
}

// The default collation of MySQL 8 also tells 'ö' from 'ö ', so the second city loses its country there.
func TestParent_CacheGoesOnWhenBothTablesAreConverted(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startParentWorld(t)
	w.exec("ALTER TABLE cities DROP FOREIGN KEY lies_in")
	w.exec("ALTER TABLE countries CONVERT TO CHARACTER SET utf8mb4")
	harness.Until(t, "the cache stops", func() bool { return strings.Contains(w.run("cache status"), "collation") })
	w.exec("ALTER TABLE cities CONVERT TO CHARACTER SET utf8mb4")
	harness.Until(t, "the cache goes on", func() bool { return w.app.Barrier(t.Context()) == nil })
	w.exec("UPDATE countries SET name = 'new'")
	w.run("cache wait cities")
	if got := w.value("cities:1"); !strings.Contains(got, "new") {
		t.Errorf("the first city is %s", got)
	}
	if got := w.value("cities:2"); strings.Contains(got, "old") {
		t.Errorf("the second city is %s", got)
	}
}
