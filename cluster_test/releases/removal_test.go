package releases

import (
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/services"
	"github.com/quiescehq/quiesce/cluster_test/tier"
)

func TestUpgrade_CachesAreRemovedAtEachStage(t *testing.T) {
	tier.Extra(t)
	t.Parallel()
	sources, pair, cache := harness.Checkout(t, "70544487"), services.Own(t), services.OwnRedis(t)
	former, present := harness.Build(t, sources, "cmd/node"), harness.Build(t, "", "cmd/node")
	db := services.Open(t, pair.MySQLDSN)
	services.Exec(t, db, services.MarkerTable)
	c := harness.Start(t, harness.Options{Nodes: 1, Binary: former, MySQL: pair.MySQLDSN, Binlog: pair.MySQLDSN, Redis: cache.Addr})
	old := &oldClient{t: t, c: c, sources: sources}
	for _, name := range []string{"rm_before", "rm_during", "rm_after", "kept"} {
		services.ExecAll(t, db, "CREATE TABLE "+name+" (id INT PRIMARY KEY, n INT)", "INSERT INTO "+name+" VALUES (1, 0)")
		old.quiesce("cache add "+name, "")
	}

	today(t, c, "cache rm rm_before --keys", 0, "rm_before is removed")

	become(t, c, c.Nodes[0], present)
	today(t, c, "cache rm rm_during --keys", 0, "rm_during is removed")
	today(t, c, "cache rm kept", 0, "kept is removed")
	if got := c.AwaitWhole().WayBack; got != api.WayBackOpen {
		t.Fatalf("got the way back %q, want %q", got, api.WayBackOpen)
	}
	become(t, c, c.Nodes[0], former)

	become(t, c, c.Nodes[0], present)
	today(t, c, "upgrade finish", 0, "")
	old.quiesce("cache rm rm_after --keys", "rm_after is removed")

	if left := cache.Client.Keys(t.Context(), "rm_*").Val(); len(left) > 0 {
		t.Errorf("got the keys %q, want none", left)
	}
}
