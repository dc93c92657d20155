package operating

import (
	"net/http"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/counting"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func TestPutCache_SaysThatTheCacheDoesNotOwnItsPrefix(t *testing.T) {
	t.Parallel()
	w := counting.Start(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	w.Counters("carts")
	put := func(request api.CacheRequest) (version api.MappingVersion) {
		w.Cluster.Must(harness.Request{Method: http.MethodPut, Path: "/v1/caches/carts", Body: request}, &version)
		return version
	}

	// A scan that is refused proves as little as one that ends among millions of keys.
	w.Redis.Do("ACL", "SETUSER", "default", "-scan")
	if got := put(api.CacheRequest{}); !got.PrefixUnowned || !strings.Contains(got.Note, "owns_prefix") {
		t.Errorf("got %+v, want an unowned prefix and a note that names owns_prefix", got)
	}

	w.Redis.Do("ACL", "SETUSER", "default", "+scan")
	if got := put(api.CacheRequest{OwnsPrefix: new(true)}); got.PrefixUnowned || got.Note != "" {
		t.Errorf("got %+v after following the note, want an owned prefix", got)
	}
}
