package monitoring

import (
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
)

func TestAlerts_EachHasASeverityATestAndARunbookEntry(t *testing.T) {
	t.Parallel()
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert               string
				Labels, Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal([]byte(checks.Source(t, rules)), &file); err != nil || len(file.Groups) != 1 || len(file.Groups[0].Rules) == 0 {
		t.Fatalf("got %+v, %v; want one group with rules", file, err)
	}
	runbook, tests := checks.Source(t, page), checks.Source(t, "deploy/monitoring/alerts_test.yaml")
	for _, r := range file.Groups[0].Rules {
		if s := r.Labels["severity"]; s != "warning" && s != "critical" {
			t.Errorf("%s has the severity %q", r.Alert, s)
		}
		if !strings.Contains(runbook, "\n### "+r.Alert+"\n") || !strings.HasSuffix(r.Annotations["runbook_url"], page+"#"+strings.ToLower(r.Alert)) {
			t.Errorf("%s needs a heading in %s, and a link to it", r.Alert, page)
		}
		if !strings.Contains(tests, "alertname: "+r.Alert+"}") || !strings.Contains(tests, "alertname: "+r.Alert+"\n") {
			t.Errorf("%s needs a test in which it is silent, and one in which it fires", r.Alert)
		}
	}
}

func TestQueries_NameOnlyMetricsThatExist(t *testing.T) {
	t.Parallel()
	listed := listedTypes(t)
	text := strings.Join(append(dashboardQueries(t), checks.Source(t, rules), checks.Source(t, page)), "\n")
	for _, name := range metricName.FindAllString(text, -1) {
		if listed[strings.TrimSuffix(name, "_bucket")] == "" {
			t.Errorf("%s is not in %s", name, reference)
		}
	}
}
