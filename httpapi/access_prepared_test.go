package httpapi

import (
	"net/http"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

// The prepare of one token is on its way to the log when another token asks to end the next id.
func TestAccess_NextPreparedIDCannotBeEndedInAdvance(t *testing.T) {
	t.Parallel()
	for _, end := range []string{"/submit", "/cancel"} {
		e := closedEdge(t)
		e.rep.Do(fsm.PutMapping{Name: "orders", Source: "shop"})
		other := e.as("other", "use:b")
		var next uint64
		e.rep.View(func(st *fsm.State) { next = st.Token() + 1 })
		e.rep.Intercept(func(ops []fsm.Op, apply solo.Apply) ([]fsm.Result, error) {
			apply(fsm.Op{Command: fsm.PrepareEvents{Source: "shop", TTLMs: 1000, Events: []fsm.RowRef{{Mapping: "orders", PK: "1"}}}})
			return apply(ops[0].For(0)), nil // as while a member is older
		})
		if r := other.do(post, "/v1/outbox/prepared/"+preparedID(next)+end, ""); r.status != http.StatusNotFound {
			t.Errorf("%s: got %d %s, want 404", end, r.status, r.body)
		}
	}
}

func TestAccess_StateIsAskedToCheckOwnerAndShare(t *testing.T) {
	t.Parallel()
	e := closedEdge(t).as("owner", "use:orders")
	e.rep.Do(fsm.PutMapping{Name: "orders", Source: "shop"})
	p := into[api.Prepared](t, e.do(post, "/v1/outbox/prepare", `{"events":[{"mapping":"orders","pk":[1]}]}`))
	e.rep.Intercept(func(ops []fsm.Op, apply solo.Apply) ([]fsm.Result, error) {
		if !ops[0].By.Shares || !ops[0].Command.(fsm.CancelPrepared).OwnOnly {
			t.Errorf("got %+v, want Shares and OwnOnly to be set", ops[0])
		}
		return apply(ops...), nil
	})
	for _, want := range []string{api.PreparedCanceled, api.PreparedOver} {
		if got := into[api.PreparedEnd](t, e.do(post, "/v1/outbox/prepared/"+p.ID+"/cancel", "")); got.State != want {
			t.Errorf("%s, want %s", got.State, want)
		}
	}
}
