package httpapi

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/explain"
)

func TestWhy_ClusterNamesALimitThatIsNearOrReached(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	services := 0
	for _, step := range []struct {
		services int
		want     string
	}{
		{fsm.ServicesMax / 4, ""},
		{fsm.ServicesMax / 2, "The state is at least half full: it has 500 of 1000 services."},
		{fsm.ServicesMax * 9 / 10, "The state is nearly full: it has 900 of 1000 services."},
		{fsm.ServicesMax, "The state is full: it has 1000 of 1000 services."},
	} {
		for ; services < step.services; services++ {
			e.rep.Must(t, fsm.PutService{Name: fmt.Sprint("s", services), MaxUnavailable: 1})
		}
		causes := into[api.Why](t, e.do(get, "/v1/why?about=cluster", "")).Children
		if step.want == "" && len(causes) == 0 {
			continue
		}
		if step.want == "" || len(causes) != 1 || !strings.HasPrefix(causes[0].Text, step.want) || !strings.Contains(causes[0].Next, "quiesce service rm") {
			t.Errorf("with %d services the causes are %+v, want %q", services, causes, step.want)
		}
	}
}

func TestWhy_ClusterHasAdviceForEveryLimit(t *testing.T) {
	t.Parallel()
	for _, limit := range newEdge(t).stateLimits() {
		limit.Used = limit.Max
		if causes := explain.Limits([]explain.Limit{limit}); len(causes) != 1 || causes[0].Next == "" {
			t.Errorf("the limit on %s is explained as %+v", limit.Name, causes)
		} else if limit.Name == explain.LimitBytes && !strings.Contains(causes[0].Text, "512 of 512 MiB") {
			t.Errorf("the size is explained as %q", causes[0].Text)
		}
	}
}
