package httpapi

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

func newLegacyEdge(t *testing.T) *edge {
	e := newEdge(t)
	e.documentedOnly = false
	return e
}

// expect sends a request, and checks that its answer has some texts, and lacks those that begin with !.
func (e *edge) expect(method, path, body string, wants ...string) reply {
	e.t.Helper()
	r := e.do(method, path, body)
	for _, want := range wants {
		if text, not := strings.CutPrefix(want, "!"); strings.Contains(string(r.body), text) == not {
			e.t.Errorf("%s %s: want %s in %s", method, path, want, r.body)
		}
	}
	return r
}

func TestLegacy_PlansAreRollouts(t *testing.T) {
	t.Parallel()
	e := newLegacyEdge(t)
	e.expect(put, "/v1/services/web", `{"settle_ms":0}`, `"version":1`)
	type registered struct {
		ID          string
		Incarnation uint64
	}
	w1 := into[registered](t, e.do(post, "/v1/instances", `{"service":"web","name":"w1","lease_ttl_ms":10000,"labels":{"rollout":"x"}}`))
	e.do(post, "/v1/instances/"+w1.ID+"/ready", fmt.Sprintf(`{"incarnation":%d}`, w1.Incarnation))
	e.expect(get, "/v1/instances", "", `"available":true,"settled":true`, `"labels":{"rollout":"x"}`)

	const rules = `{"services":["web"],"intent":"restart"`
	e.expect(post, "/v1/plans", rules+`,"dry_run":true}`, `"plan":{`, `!"rollout"`)
	first := into[api.RolloutStatus](t, e.do(post, "/v1/plans", rules+`}`)).ID
	second := into[api.RolloutStatus](t, e.do(post, "/v1/plans", rules+`}`)).ID
	path := fmt.Sprint("/v1/plans/", first)
	for _, step := range [][2]string{{"start", "running"}, {"pause", "paused"}, {"resume", "running"}, {"cancel", "cancelled"}} {
		e.expect(post, path+"/"+step[0], `{}`, `"state":"`+step[1])
	}
	e.expect(get, path, "", `"state":"cancelled"`)
	e.expect(post, path+"/start", `{}`, `"code":"plan_state"`, `problem:plan_state"`)
	e.expect(get, "/v1/plans/999", "", `"code":"plan_not_found"`)
	e.expect(get, "/v1/rollouts/999", "", `"code":"rollout_not_found"`)

	page := into[api.Page](t, e.expect(get, "/v1/plans?limit=1", "", fmt.Sprintf(`"plans":[{"id":%d,`, first)))
	e.expect(get, "/v1/plans?limit=1&cursor="+page.Cursor, "", fmt.Sprintf(`"plans":[{"id":%d,`, second), `!"cursor"`)
	e.expect(get, "/v1/rollouts", "", fmt.Sprintf(`"rollouts":[{"id":%d,`, second), `!"plans"`)
	e.expect(get, "/v1/audit", "", `"entries":[{`, `"acts":[{`)
}

func TestLegacy_PassesAreReconciliations(t *testing.T) {
	t.Parallel()
	e := newLegacyEdge(t)
	e.do(put, "/v1/mappings/owner", `{"table":"t"}`)
	const start = `{"mapping":"owner","mode":"rewrite","extras":true}`
	id := into[api.ReconciliationStarted](t, e.do(post, "/v1/passes", start)).ID
	path := fmt.Sprint("/v1/passes/", id)
	e.expect(post, "/v1/passes", start, `"code":"pass_running"`)
	e.do(post, path+"/pause", "")
	e.expect(get, path, "", `"state":"paused"`)
	e.do(post, path+"/resume", "")
	e.expect(get, path, "", `"state":"running"`)
	e.expect(post, path+"/approve", `{}`, `"code":"pass_not_held"`)
	e.must(fsm.CheckpointReconciliation{ID: id, Cursor: `["1"]`, Counts: fsm.ReconciliationCounts{Rows: 3, InFlight: 3},
		Samples: []fsm.Difference{{PK: `["1"]`, Class: api.ClassOrphan, Actual: "orphan"}}})
	e.must(fsm.CheckpointKeys{ID: id})
	e.must(fsm.AskForApproval{ID: id, ApprovalFor: fsm.ApproveOrphans, Reason: "one"})
	e.expect(get, path, "", `"state":"held"`, `"hold":"extras"`, `"extras":true`, `"hot":3`, `"extra":0`, `!in_flight`)
	e.expect(get, path+"/differences", "", `"class":"extra"`, `"actual":"orphan"`)
	e.expect(get, "/v1/passes?state=held", "", `"passes":[{`)
	e.expect(get, "/v1/reconciliations", "", `"state":"awaiting_approval"`, `!"hot"`)
	e.expect(get, "/metrics", "", `quiesce_passes{state="held"} 1`, `quiesce_reconciliations{state="awaiting_approval"} 1`)
	e.do(post, path+"/approve", `{"limit":1}`)
	e.expect(get, path, "", `"state":"running"`)
	e.do(post, path+"/cancel", "")
	e.expect(get, path, "", `"state":"cancelled"`)
	e.expect(post, "/v1/batch", fmt.Sprintf(`{"ops":[{"op":"passes.pause","id":"%d"}]}`, id), `"code":"pass_ended"`)
}

func TestLegacy_RoutesThatKeptTheirPathHaveBothNames(t *testing.T) {
	t.Parallel()
	e := newLegacyEdge(t)
	e.do(put, "/v1/services/web", `{"settle_ms":1,"restart_hold_ms":2,"lost_hold_ms":3}`)
	e.expect(get, "/v1/services/web", "", `"min_ready_ms":1,"settle_ms":1`, `"restart_hold_ms":2`, `"lost_wait_ms":3`, `"overdrafts":0`)
	e.expect(put, "/v1/services/web", `{"settle_ms":1,"min_ready_ms":2}`, "settle_ms is the former name of min_ready_ms")
	e.do(put, "/v1/mappings/owner", `{"table":"t"}`)
	e.do(put, "/v1/mappings/owner/schedule", `{"cron":"0 3 * * *","extras":true}`)
	e.expect(get, "/v1/schedules", "", `"orphans":true,"extras":true`)
	e.expect(get, "/openapi.json", "", "!/v1/plans", "!settle_ms", `!"acked"`)
}

func TestLegacy_OperationsOfABatchHaveKeysOfTheirOwn(t *testing.T) {
	t.Parallel()
	e := newLegacyEdge(t)
	op := func(seq, acked int) string {
		return fmt.Sprintf(`{"op":%q,"key":"c/%d","acked":%d,"body":{"ttl_ms":10000}}`, api.OpOpenSession, seq, acked)
	}
	batch := func(ops ...string) string { return `{"ops":[` + strings.Join(ops, ",") + `]}` }
	first := into[api.BatchAnswer](t, e.do(post, "/v1/batch", batch(op(1, 1), op(2, 1)))).Results
	again := into[api.BatchAnswer](t, e.do(post, "/v1/batch", batch(op(2, 2), op(3, 2)))).Results
	if first[1].Problem != nil || string(again[0].Body) != string(first[1].Body) || string(again[1].Body) == string(first[1].Body) {
		t.Errorf("first %s, then %s", raw(first), raw(again))
	}
	e.expect(post, "/v1/batch", batch(op(100, 100), op(1, 1)), string(api.CodeKeyAcknowledged))
	both := into[api.BatchAnswer](t, e.do(post, "/v1/batch", batch(op(101, 100)), api.HeaderIdempotencyKey, "k")).Results
	if both[0].Status != http.StatusUnprocessableEntity {
		t.Errorf("with two keys: %s", raw(both))
	}
}

func TestLegacy_RoutesNeedAToken(t *testing.T) {
	t.Parallel()
	e := newLegacyEdge(t)
	e.cfg.Access.Open = false
	e.expect(get, "/v1/plans", "", string(api.CodeTokenNeeded))
	e.expect(post, "/v1/passes/1/cancel", "", string(api.CodeTokenNeeded))
}
