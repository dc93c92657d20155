package cluster_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const secret = "4111-1111"

// On every node, the check of a key shows the row, the expected value and the actual value, but never a value that the
// mapping masks.
func TestKey_CheckShowsBothSidesAndHidesWhatIsMasked(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	servers := services.Require(t)
	w := newTable(t, servers.MySQLDSN, servers.RedisAddr, servers.Prefix)
	w.c = harness.Start(t, harness.Options{MySQL: servers.MySQLDSN, Redis: servers.RedisAddr})
	mapping := map[string]any{"source": "main", "target": "cache", "table": "items", "primary_key": []string{"id"}, "mode": "write_through", "encoding": "json",
		"key": w.prefix + "shown:{id}", "columns": []map[string]any{{"name": "id"}, {"name": "name", "mask": true}, {"name": "n"}}}
	w.c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/mappings/shown", Body: mapping}, nil)
	w.exec("INSERT INTO items VALUES (7, ?, 41)", secret)
	w.redisDo("SET", w.prefix+"shown:7", `{"id":7,"name":"`+secret+`","n":40}`)
	for _, node := range w.c.Nodes {
		answer, err := w.c.Caller(node).Do(t.Context(), harness.Request{Method: http.MethodPost, Path: "/v1/keys/check", Body: map[string]any{"mapping": "shown", "pk": []int{7}}})
		if err != nil {
			t.Fatal(err)
		}
		var check api.KeyCheck
		if err := answer.Into(&check); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(answer.Body), secret) {
			t.Errorf("the masked value is shown: %s", answer.Body)
		}
		if len(check.Keys) != 1 || check.Keys[0].Verdict != "stale" || !strings.Contains(check.Keys[0].Want, "41") || !strings.Contains(check.Keys[0].Have, "40") || check.Row == nil {
			t.Errorf("%s", answer.Body)
		}
	}

	// A second mapping that could render the same key is refused, because each of them would report the other's values
	// as stale.
	mapping["key"] = w.prefix + "shown:{n}"
	mapping["key_columns"] = []string{"n"}
	answer, err := w.c.Caller(w.c.Nodes[0]).Do(t.Context(), harness.Request{Method: http.MethodPut, Path: "/v1/mappings/other", Body: mapping})
	if err != nil {
		t.Fatal(err)
	}
	if problem := answer.Problem(); answer.Status/100 != 4 || !strings.Contains(problem.Detail+string(answer.Body), "shown") {
		t.Errorf("a mapping whose keys overlap with another's: %d %s", answer.Status, answer.Body)
	}
}
