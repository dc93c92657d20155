package httpapi

import (
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

func TestMetrics_TellWhetherTheClusterCanWork(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	e.session()
	e.rep.status.FailureTolerance = 2
	text := string(e.do(get, "/metrics", "").body)
	for _, want := range []string{"quiesce_has_leader 1\n", "quiesce_failure_tolerance 2\n", `quiesce_limit_used_ratio{limit="sessions"} 1e-05`, "quiesce_build_info{"} {
		if !strings.Contains(text, "\n"+want) {
			t.Errorf("no %s", want)
		}
	}
	e.rep.leader.Store(&replica.Leader{})
	text = string(e.do(get, "/metrics", "").body)
	if !strings.Contains(text, "\nquiesce_has_leader 0\n") || strings.Contains(text, "quiesce_failure_tolerance") {
		t.Errorf("without a leader:\n%s", text)
	}
	for table := range rowLimits {
		if !slices.Contains(countedTables[:], table) {
			t.Errorf("%s is no table, so its use would always be 0", table)
		}
	}
}

func TestMetrics_InstancesThatAnAutoscalerRemovedAreNotMissing(t *testing.T) {
	t.Parallel()
	o := fsm.Occupancy{Expected: 10, Available: 3, Unavailable: 7}
	for _, c := range []struct {
		service fsm.Service
		want    int
	}{{fsm.Service{MaxUnavailable: 1}, 7}, {fsm.Service{MinAvailable: 2}, 0}, {fsm.Service{MinAvailable: 4}, 1}, {fsm.Service{MinAvailable: 2, Replicas: 10}, 7}} {
		if got := missing(c.service, o); got != c.want {
			t.Errorf("%+v: %d are missing, want %d", c.service, got, c.want)
		}
	}
}
