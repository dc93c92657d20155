package httpapi

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
)

func TestAdvice_QuotesNames(t *testing.T) {
	t.Parallel()
	e := closedEdge(t).as("b", "use:b")
	if p := e.do(post, "/v1/locks/acquire", e.acquireBody(e.session(), "x;id", 0)).problem(t); !strings.HasSuffix(p.Detail, "quiesce token allow b 'use:x;id'") {
		t.Errorf("got %q, want advice that quotes 'use:x;id'", p.Detail)
	}
	for _, state := range []fsm.InstanceState{fsm.InstancePaused, fsm.InstanceDraining} {
		if why := fsm.New().WhyInstance(fsm.Instance{Service: "a", Name: "w1 $(id)", State: state}); !strings.Contains(why.Next, " 'a/w1 $(id)'") {
			t.Errorf("got %q, want advice that quotes 'a/w1 $(id)'", why.Next)
		}
	}
}
