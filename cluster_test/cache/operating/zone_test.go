package operating

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/counting"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestPlan_SaysThatTheZoneDoesNotApplyToATimestamp(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := counting.Start(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	w.Exec("CREATE TABLE visits (id INT PRIMARY KEY, seen TIMESTAMP NULL)")
	shown := w.Run("cache add visits --typed --zone Asia/Shanghai")
	if !strings.Contains(shown, "does not apply to TIMESTAMP") || strings.Contains(shown, "--typed gives") {
		t.Errorf("the plan is:\n%s", shown)
	}
}
