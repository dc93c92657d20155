package rediscache

import (
	"errors"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestTarget_ClusterThatIsConfiguredAsOneServerIsNamed(t *testing.T) {
	t.Parallel()
	s := services.OwnRedis(t, "--cluster-enabled", "yes", "--cluster-port", portOf(harness.FreeAddr(t)))
	s.Do("CLUSTER", "ADDSLOTSRANGE", 0, slotCount-1)
	harness.Until(t, "the cluster serves", func() bool { return s.Serves("a") })
	w := &world{config: Config{Name: "cache", Addr: s.Addr}}
	target := w.open(t, nil)
	says := func(err error, want string) {
		t.Helper()
		failure := address.FailureOf(err)
		if failure == nil || !failure.Lasting || !strings.Contains(failure.Text, want) || !strings.Contains(failure.Text, "redis+cluster://") {
			t.Errorf("%v, want %q", err, want)
		}
	}

	err := target.Check(t.Context())
	says(err, "the Redis in targets.cache is a cluster")
	if !errors.Is(err, ErrKind) || !errors.Is(err, ErrConfig) {
		t.Errorf("%v lacks its class", err)
	}
	_, err = target.Read(t.Context(), []KeyRequest{{Key: "a", Type: mapping.TypeString}, {Key: "b", Type: mapping.TypeString}})
	says(err, "CROSSSLOT")
	_, err = begin(t, target).Apply(t.Context(), []Guarded{set("a", 1, "v"), set("b", 1, "v")})
	says(err, "CROSSSLOT")
}
