package node

import (
	"testing"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

func TestCheck_WarnsOfARedisClusterThatIsKnownByOnePrimary(t *testing.T) {
	t.Parallel()
	id := rediscache.Identity{Servers: []rediscache.Server{{Addr: "10.0.0.1:6379"}, {Addr: "10.0.0.2:6379"}}}
	for name, c := range map[string]struct {
		addrs []string
		want  bool
	}{
		"one primary":     {[]string{"10.0.0.1:6379"}, true},
		"two primaries":   {[]string{"10.0.0.1:6379", "10.0.0.2:6379"}, false},
		"a load balancer": {[]string{"10.0.0.9:6379"}, false},
	} {
		if got := hasSingleSeed(t.Context(), rediscache.Config{Kind: rediscache.Cluster, Addrs: c.addrs}, id); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
