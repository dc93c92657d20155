package httpapi

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

func TestFastKeepalive_AnswersAsTheGeneralWayDoes(t *testing.T) {
	t.Parallel()
	fast, general := newEdge(t), generalOnly(t)
	a, b := fast.member("a"), general.member("a")
	own := fmt.Sprintf(`{"incarnation":%d`, a.Incarnation)
	for _, body := range []string{
		own + `}`, own + `,"after":1,"wait_ms":5000}`, own + `,"counters":{"requests":3}}`, own + `,"connections":[{"source":"main","ids":[2,1]}]}`,
		`{"incarnation":99999}`, own + `,"wait_ms":-1}`, own + `,"wait_ms":9999999}`, own + `,"colour":1}`, own + `,"After":1}`, own, `{}`, `[]`, ``,
	} {
		x, y := fast.do(post, "/v1/instances/"+a.ID+"/keepalive", body), general.do(post, "/v1/instances/"+b.ID+"/keepalive", body)
		for _, header := range []string{"Content-Type", api.HeaderIndex} {
			if x.header.Get(header) != y.header.Get(header) {
				t.Errorf("%s: %s is %q, the general way %q", body, header, x.header.Get(header), y.header.Get(header))
			}
		}
		if x.status != y.status || string(x.body) != string(y.body) {
			t.Errorf("%s: %d %s, the general way %d %s", body, x.status, x.body, y.status, y.body)
		}
	}
}

// panicking is a replica with a bug.
type panicking struct{ Replica }

func (panicking) Keepalive(context.Context, []string) ([]replica.Lease, error) { panic("a bug") }

func TestFastKeepalive_PanicOnAnotherGoroutineIsAnsweredLikeAnyOther(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	m := e.member("a")
	e.Server.rep = panicking{e.rep}
	r := e.do(post, "/v1/instances/"+m.ID+"/keepalive", m.body(0, 0))
	if r.status != 500 || strings.Contains(string(r.body), "a bug") {
		t.Errorf(`got %d %s, want 500 without the text "a bug"`, r.status, r.body)
	}
}

func TestKeepalive_RefusesCountsThatContradictEachOther(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	m := e.member("a")
	for counts, want := range map[string]int{
		`"requests":[3,0],"errors":[3,0]`: 200, `"requests":[],"errors":[]`: 200,
		`"requests":[3,0],"errors":[3]`: 422, `"requests":[3],"errors":[4]`: 422, `"requests":[-1],"errors":[0]`: 422,
		`"requests":[3],"errors":[2],"one_connection":{"requests":[2],"errors":[2]}`:                   200,
		`"requests":[3],"errors":[2],"one_connection":{"requests":[],"errors":[]}`:                     422,
		`"requests":[3],"errors":[0],"hung":[9],"routes":[{"name":"GET","requests":[1],"errors":[1]}]`: 200,
		`"requests":[3],"errors":[0],"routes":[{"name":"GET","requests":[1],"errors":[]}]`:             422,
		`"requests":[3],"errors":[0],"hung":[9,9]`:                                                     422,
	} {
		r := e.do(post, "/v1/instances/"+m.ID+"/keepalive", fmt.Sprintf(`{"incarnation":%d,"answered":{"last":1,%s}}`, m.Incarnation, counts))
		if r.status != want {
			t.Errorf("%s gets %d %s, want %d", counts, r.status, r.body, want)
		}
	}
}
