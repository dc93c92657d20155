package cluster_test

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestStatus_ShowsNoSecretAsItsExample(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const token = "k3j9x0q7m2v8b5n1c4z6"
	w := startBarrierWorld(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	w.exec("CREATE TABLE logins (id VARCHAR(40) PRIMARY KEY, n INT)")
	w.exec("INSERT INTO logins VALUES ('first', 0)")
	w.check(w.cache.Set(t.Context(), "login:first", `{"id":"first","n":0}`, 0).Err())
	w.run("cache add logins --key login:{id} --owns-prefix=false --yes")
	w.check(w.cache.Set(t.Context(), "login:"+token, `{"id":"`+token+`","n":0}`, 0).Err())
	harness.Until(t, "the status has an example", func() bool { return strings.Contains(w.run("cache status"), "for example") })
	for _, command := range []string{"cache status", "cache status -o json", "why cache/logins"} {
		if shown := w.run(command); strings.Contains(shown, token) || !strings.Contains(shown, "login:{id}") {
			t.Errorf("%s shows:\n%s", command, shown)
		}
	}
}
