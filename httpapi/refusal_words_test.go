package httpapi

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

func TestRefusal_NamesTheUnfinishedReconciliation(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	id := e.startReconciliation("orders", "")
	e.expect(post, "/v1/reconciliations", `{"mapping":"orders"}`, fmt.Sprintf("reconciliation %d of orders is still running", id))
}

func TestRefusal_NamesTheRolloutInTheWay(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	create := func(service string, start bool) uint64 {
		e.ready(e.enlist(service, fmt.Sprint("instance-", start)))
		body := fmt.Sprintf(`{"intent":"restart","services":[%q],"start":%t}`, service, start)
		return into[api.Rollout](t, e.do(post, "/v1/rollouts", body)).ID
	}
	create("other", true)
	draft, running := create("web", false), create("web", true)

	want := fmt.Sprintf("rollout %d of web is still running", running)
	e.expect(post, "/v1/rollouts", `{"intent":"restart","services":["web"],"start":true}`, want)
	e.expect(post, fmt.Sprintf("/v1/rollouts/%d/start", draft), "{}", want)
}

func TestRefusal_NamesTheLimitThatALockRequestExceeds(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	owner := strings.Repeat("é", fsm.NameBytesMax) // the schema counts characters, and the state machine bytes
	body := raw(api.AcquireLocks{Session: e.session(), Owner: owner, Locks: []api.LockWanted{{Name: "report"}}})
	e.expect(post, "/v1/locks/acquire", string(body), "body.owner: must have 1 to 256 bytes")
}
