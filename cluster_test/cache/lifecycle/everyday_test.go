package lifecycle

import (
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// G9. The wrong value is as long as the right one, and nobody runs a command.
func TestSpotCheck_RepairsAWrongKey(t *testing.T) {
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "orders")
	s.exec("CREATE TABLE @ (id INT PRIMARY KEY, price INT)", "INSERT INTO @ VALUES (1, 10), (2, 20)")
	s.quiesce("cache add @", 0, "2 of 2")
	s.redis.Do("SET", "orders:2", `{"id":2,"price":99}`)
	harness.Until(t, "the key to be repaired", func() bool { return s.get("@:2") == `{"id":2,"price":20}` })
	s.eventually("the cache to be in step", func() bool { return s.status().State == api.CacheInStep })
}

func TestClaims_SecondClusterWritesOnlyAfterItHasTakenTheKeysOver(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	stagingCluster(newScene(t, newWorld(t, api.WayBinlog, 1), "orders"))
}
