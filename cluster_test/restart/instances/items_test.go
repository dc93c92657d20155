package instances

import (
	"net/http"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const (
	longSession = 10 * time.Minute
	settleMax   = 90 * time.Second
	mappingJSON = "items-json"
)

// cacheItems creates the table items, and a mapping whose keys are the prefix and the id.
func cacheItems(t *testing.T, c *harness.Cluster, pair services.Services) {
	t.Helper()
	services.Exec(t, services.Open(t, pair.MySQLDSN), services.ItemsTable)
	c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/mappings/" + mappingJSON, Body: map[string]any{
		"source": "main", "target": "cache", "table": "items", "primary_key": []string{"id"}, "mode": "write_through", "encoding": "json",
		"key": pair.Prefix + "{id}", "columns": []map[string]any{{"name": "id"}, {"name": "name"}, {"name": "n"}},
	}}, nil)
}
