package operating

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/counting"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestStatus_ShowsNoSecretAsItsExample(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const token = "k3j9x0q7m2v8b5n1c4z6"
	w := counting.Start(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	w.Exec("CREATE TABLE logins (id VARCHAR(40) PRIMARY KEY, n INT)")
	w.Exec("INSERT INTO logins VALUES ('first', 0)")
	w.Redis.Do("SET", "login:first", `{"id":"first","n":0}`)
	w.Run("cache add logins --key login:{id} --owns-prefix=false --yes")
	w.Redis.Do("SET", "login:"+token, `{"id":"`+token+`","n":0}`)
	harness.Until(t, "the status has an example", func() bool { return strings.Contains(w.Run("cache status"), "for example") })
	for _, command := range []string{"cache status", "cache status -o json", "why cache/logins"} {
		if shown := w.Run(command); strings.Contains(shown, token) || !strings.Contains(shown, "login:{id}") {
			t.Errorf("%s shows:\n%s", command, shown)
		}
	}
}
