package monitoring

import (
	"encoding/json"
	"regexp"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	page      = "docs/monitoring.md"
	reference = "deploy/monitoring/metrics.md"
	rules     = "deploy/monitoring/alerts.yaml"
)

var (
	metricName   = regexp.MustCompile(`\bquiesce_[a-z_]+`)
	referenceRow = regexp.MustCompile("(?m)^\\| `(quiesce_\\w+)` \\| (\\w+) \\|")
)

// dashboardQueries returns the queries of all panels.
func dashboardQueries(t harness.T) (queries []string) {
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal([]byte(checks.Source(t, "deploy/monitoring/dashboard.json")), &dashboard); err != nil {
		t.Fatal(err)
	}
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, target.Expr)
		}
	}
	if len(queries) == 0 {
		t.Fatal("the dashboard has no queries")
	}
	return queries
}

// listedTypes returns the type of each metric in the reference.
func listedTypes(t harness.T) map[string]string {
	types := map[string]string{}
	for _, row := range referenceRow.FindAllStringSubmatch(checks.Source(t, reference), -1) {
		types[row[1]] = row[2]
	}
	return types
}
