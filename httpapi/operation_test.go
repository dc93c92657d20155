package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

func TestIdempotency_OneHundredParallelRequestsOpenOneSession(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	const n = 100
	ids := make([]string, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			var s api.Session
			if err := json.Unmarshal(e.do(post, "/v1/sessions", `{"ttl_ms":5000}`, api.HeaderIdempotencyKey, "c/7").body, &s); err == nil {
				ids[i] = s.ID
			}
		})
	}
	all.Wait()
	for _, id := range ids {
		if id == "" || id != ids[0] {
			t.Fatalf("sessions %v", ids)
		}
	}
	var sessions int
	e.view(func(v view) { sessions = v.Rows("sessions") })
	if sessions != 1 {
		t.Fatalf("%d sessions", sessions)
	}
}

func TestIdempotency_AnotherRequestUnderTheSameKeyIsRefused(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	for _, key := range []string{"c/1", "free form"[:4]} {
		first := into[api.Session](t, e.do(post, "/v1/sessions", `{"ttl_ms":5000}`, api.HeaderIdempotencyKey, key))
		for what, r := range map[string]reply{
			"body": e.do(post, "/v1/sessions", `{"ttl_ms":6000}`, api.HeaderIdempotencyKey, key),
			"path": e.do(remove, "/v1/sessions/"+first.ID, "", api.HeaderIdempotencyKey, key),
		} {
			if p := r.problem(t); p.Code != api.CodeKeyReused {
				t.Errorf("%s, other %s: %+v", key, what, p)
			}
		}
		if again := into[api.Session](t, e.do(post, "/v1/sessions", `{"ttl_ms":5000}`, api.HeaderIdempotencyKey, key)); again != first {
			t.Errorf("%+v, then %+v", first, again)
		}
	}
}

func TestIdempotency_RefusalsAreRememberedToo(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	holder, other := e.session(), e.session()
	token := into[api.Acquired](t, e.do(post, "/v1/locks/acquire", e.acquireBody(holder, "l", 0))).Grants[0].Token
	body := e.acquireBody(other, "l", 0)
	for range 2 {
		if p := e.do(post, "/v1/locks/acquire", body, api.HeaderIdempotencyKey, "c/1").problem(t); p.Code != api.CodeLockHeld {
			t.Fatalf("%+v", p)
		}
		e.do(post, "/v1/locks/release", fmt.Sprintf(`{"session":%q,"locks":[{"name":"l","token":%d}]}`, holder, token))
	}
}

func TestIdempotency_AcknowledgedResultsAreForgotten(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	send := func(seq, acked int) reply {
		return e.do(post, "/v1/sessions", `{"ttl_ms":5000}`, api.HeaderIdempotencyKey, fmt.Sprintf("c/%d", seq), api.HeaderIdempotencyAcked, fmt.Sprint(acked))
	}
	for seq := range 200 {
		into[api.Session](t, send(seq, seq))
	}
	var window int
	e.view(func(v view) { window = v.KeyWindow().Count })
	if window > 20 { // acknowledged results are removed in steps
		t.Fatalf("%d results are kept, all but the last are acknowledged", window)
	}
	if p := send(3, 4).problem(t); p.Code != api.CodeInvalid {
		t.Fatalf("%+v", p)
	}
	if p := e.do(post, "/v1/sessions", `{"ttl_ms":5000}`, api.HeaderIdempotencyKey, "free", api.HeaderIdempotencyAcked, "1").problem(t); p.Code != api.CodeInvalid {
		t.Fatalf("%+v", p)
	}
}

func TestIdempotency_KeysOfOneNumberAreOneKey(t *testing.T) {
	t.Parallel()
	for key, want := range map[string]struct {
		client string
		seq    uint64
		ok     bool
	}{
		"c/1": {"c", 1, true}, "a/b/2": {"a/b", 2, true}, "c/0": {"c", 0, true}, "c/01": {}, "c/+1": {}, "c/-1": {}, "/1": {}, "c/": {}, "c": {},
		"c/18446744073709551615": {"c", 18446744073709551615, true}, "c/18446744073709551616": {},
	} {
		client, seq, ok := countedKey(key)
		if client != want.client || seq != want.seq || ok != want.ok {
			t.Errorf("%s: %q %d %v", key, client, seq, ok)
		}
	}
}

// An answer without content has no Content-Type.
func TestEndpoint_WithoutAnAnswerSendsItsIndexOnly(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	r := e.do(remove, "/v1/sessions/"+e.session(), "")
	if r.status != 204 || r.header.Get("Content-Type") != "" || r.header.Get(api.HeaderIndex) == "" || len(r.body) > 0 {
		t.Errorf("%d %v %s", r.status, r.header, r.body)
	}
}

// A request whose fields are all optional needs no body. A request that declares something needs one.
func TestEndpoint_ABodyMayBeAbsentWhereAllOfItIsOptional(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	for path, want := range map[string]int{"/v1/rollouts/7/start": 404, "/v1/instances/x/undo": 404, "/v1/reconciliations/7/approve": 404, "/v1/sessions": 400} {
		if r := e.do(post, path, ""); r.status != want {
			t.Errorf("%s: %d %s, want %d", path, r.status, r.body, want)
		}
	}
	if r := e.do(put, "/v1/services/orders", ""); r.status != 400 {
		t.Errorf("a service declared by nothing: %d %s", r.status, r.body)
	}
	if r := e.do(put, "/v1/mappings/m", ""); r.status != 400 {
		t.Errorf("a mapping declared by nothing: %d %s", r.status, r.body)
	}
}

func TestConditions_ArePutOnTheVersion(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	none, match := api.HeaderIfNoneMatch, api.HeaderIfMatch
	for path, bodies := range map[string][2]string{"/v1/services/a": {`{"replicas":1}`, `{"replicas":2}`}, "/v1/mappings/a": {`{"table":"t"}`, `{"table":"u"}`},
		"/v1/mappings/b/schedule": {`{"cron":"@daily"}`, `{"cron":"@hourly"}`}} {
		if path == "/v1/mappings/b/schedule" {
			e.do(put, "/v1/mappings/b", `{"table":"t"}`)
		}
		if r := e.do(put, path, bodies[0], match, "*"); r.status != 412 {
			t.Errorf("%s: changed though there is none: %d %s", path, r.status, r.body)
		}
		created := e.do(put, path, bodies[0], none, "*")
		tag := created.header.Get("ETag")
		if created.status != 200 || tag == "" || tag != e.do(get, path, "").header.Get("ETag") {
			t.Errorf("%s: created: %d %s %v", path, created.status, created.body, created.header)
		}
		if r := e.do(put, path, bodies[1], none, "*"); r.status != 412 {
			t.Errorf("%s: created twice: %d %s", path, r.status, r.body)
		}
		if r := e.do(get, path, "", none, tag); r.status != 304 || len(r.body) > 0 {
			t.Errorf("%s: the same version: %d %s", path, r.status, r.body)
		}
		if r := e.do(put, path, bodies[1], match, "*"); r.status != 200 || r.header.Get("ETag") == tag {
			t.Errorf("%s: changed: %d %s", path, r.status, r.body)
		}
		if r := e.do(put, path, bodies[0], match, tag); r.status != 412 {
			t.Errorf("%s: an old version: %d %s", path, r.status, r.body)
		}
		if r := e.do(get, path, "", none, tag); r.status != 200 {
			t.Errorf("%s: a new version: %d %s", path, r.status, r.body)
		}
		if r := e.do(put, path, bodies[0], none, tag); r.status != 422 {
			t.Errorf("%s: a condition that nobody knows: %d %s", path, r.status, r.body)
		}
	}
}

// A body can be read in one way only, so that the values that are checked are those that are used: a field name has one
// spelling, and null is not a list.
func TestBodies_AreReadInOneWay(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	for _, c := range []struct {
		path, body, field string
	}{
		{"/v1/outbox/prepare", `{"events":null}`, "body.events"},
		{"/v1/sessions/keepalive", `{"ids":null}`, "body.ids"},
		{"/v1/batch", `{"ops":null}`, "body.ops"},
		{"/v1/sessions", `{"TTL_MS":5000}`, "body"},
		{"/v1/sessions", `{"ttl_ms":5000,"Name":"x"}`, "body.Name"},
		{"/v1/sessions", `{"ttl_ms":6e4}`, "body.ttl_ms"},
		{"/v1/instances/1/keepalive", `{"incarnation":1,"counters":{"404":1.0}}`, "body.counters.404"},
		{"/v1/instances/1/keepalive", `{"incarnation":1,"counters":{"http.200":1.0}}`, "body.counters"},
		{"/v1/instances/1/keepalive", `{"incarnation":1,"counters":{"GET /orders":1.0}}`, "body.counters"},
	} {
		p := e.do(post, c.path, c.body).problem(t)
		if p.Status != 422 || len(p.Faults) == 0 || p.Faults[0].Field != c.field || strings.Contains(p.Detail, "Go ") {
			t.Errorf("%s %s: %+v", c.path, c.body, p)
		}
	}
	batch := into[api.BatchAnswer](t, e.do(post, "/v1/batch", `{"ops":[{"op":"outbox.prepare","body":{"events":null}},{"op":"sessions.open","body":{"ttl_ms":5000}}]}`))
	if batch.Results[0].Status != 422 || batch.Results[1].Status != 200 {
		t.Errorf("one malformed operation of a batch: %+v", batch)
	}
}

func TestHead_IsGetWithoutTheBody(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	srv := httptest.NewServer(e.Handler())
	defer srv.Close()
	for path, want := range map[string]int{"/healthz": 200, "/metrics": 200, "/v1/locks": 200, "/v1/services/none": 404, backupPath: 405, observePath + "?name=a": 405} {
		r, err := srv.Client().Head(srv.URL + path)
		if err != nil {
			t.Fatal(err)
		}
		_ = r.Body.Close()
		if r.StatusCode != want {
			t.Errorf("%s: %s", path, r.Status)
		}
	}
}

// Two tools may write the same specification with different white space.
func TestPutMapping_AnotherSpellingIsTheSameMapping(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	first := into[api.MappingVersion](t, e.do(put, "/v1/mappings/m", `{"source":"shop","table":"t"}`))
	if again := into[api.MappingVersion](t, e.do(put, "/v1/mappings/m", "{\n  \"source\": \"shop\",\n  \"table\": \"t\"\n}")); again != first {
		t.Errorf("%+v, then %+v", first, again)
	}
}

// Defaults also apply in a batch.
func TestPrepare_WithoutATimeHasTheDefault(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	e.do(put, "/v1/mappings/m", `{"source":"shop","table":"t"}`)
	const body = `{"events":[{"mapping":"m","pk":[1]}]}`
	alone := into[api.Prepared](t, e.do(post, "/v1/outbox/prepare", body))
	batch := into[api.BatchAnswer](t, e.do(post, "/v1/batch", `{"ops":[{"op":"outbox.prepare","body":`+body+`}]}`))
	var inBatch api.Prepared
	if err := json.Unmarshal(batch.Results[0].Body, &inBatch); err != nil {
		t.Fatalf("%v: %+v", err, batch.Results[0])
	}
	if alone.ExpiresInMs != api.PreparedDefaultMs || inBatch.ExpiresInMs != api.PreparedDefaultMs {
		t.Errorf("%d ms, in a batch %d", alone.ExpiresInMs, inBatch.ExpiresInMs)
	}
}

func TestBatch_IsOneEntryWithAResultOfItsOwnForEach(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	session := e.session()
	e.do(put, "/v1/mappings/m", `{"table":"t"}`)
	before := e.rep.entries.Load()
	body := fmt.Sprintf(`{"ops":[
		{"op":"locks.acquire","body":{"session":%[1]q,"locks":[{"name":"a"}]}},
		{"op":"locks.acquire","body":{"session":%[1]q,"locks":[{"name":"a"}]}},
		{"op":"locks.acquire","body":{"session":%[1]q,"locks":[{"name":"b","mode":"both"}]}},
		{"op":"outbox.events","body":{"events":[{"mapping":"m","pk":[1]},{"mapping":"m","pk":["x"]}]}},
		{"op":"outbox.events","body":{"events":[{"mapping":"m","pk":[1]}]}},
		{"op":"services.put","id":"orders","body":{"max_unavailable":2}},
		{"op":"services.put","id":"orders","if_match":9,"body":{"max_unavailable":3}},
		{"op":"services.put","id":"Orders","body":{"max_unavailable":2}},
		{"op":"sessions.open","body":{"ttl_ms":1,"color":2}},
		{"op":"sessions.open","id":"x","body":{"ttl_ms":1000}},
		{"op":"sessions.close","id":"nobody"},
		{"op":"sessions.close"},
		{"op":"services.delete","id":"orders","body":{"force":true}},
		{"op":"locks.acquire","body":{"ticket":3}},
		{"op":"fly"},
		{"op":"mappings.put","id":"n","body":{"table":"t"}}
	]}`, session)
	key := []string{api.HeaderIdempotencyKey, "c/1"}
	first := e.do(post, "/v1/batch", body, key...)
	a := into[api.BatchAnswer](t, first)
	want := []int{200, 409, 422, 422, 200, 200, 412, 422, 422, 422, 410, 422, 422, 422, 422, 200}
	for i, r := range a.Results {
		if r.Status != want[i] || (r.Status >= 400) != (r.Problem != nil) {
			t.Errorf("op %d: %+v, want %d", i, r, want[i])
		}
	}
	if n := e.rep.entries.Load() - before; n != 1 {
		t.Errorf("%d entries", n)
	}
	if again := e.do(post, "/v1/batch", body, key...); string(again.body) != string(first.body) {
		t.Errorf("under the same key: %s, then %s", first.body, again.body)
	}
	other := into[api.BatchAnswer](t, e.do(post, "/v1/batch", `{"ops":[{"op":"sessions.open","body":{"ttl_ms":1000}}]}`, key...))
	if p := other.Results[0].Problem; p == nil || p.Code != api.CodeKeyReused {
		t.Errorf("another batch under the same key: %+v", other)
	}
	e.rep.fail(replica.ErrNotApplied)
	if p := e.do(post, "/v1/batch", `{"ops":[{"op":"sessions.open","body":{"ttl_ms":1000}}]}`).problem(t); p.Code != api.CodeNotApplied {
		t.Errorf("%+v", p)
	}
}

// A mapping may be created or deleted between two attempts. The second one returns the first results, and does not
// apply what was refused at first.
func TestBatch_ARetryIsAnsweredAsTheFirstAttemptWas(t *testing.T) {
	t.Parallel()
	for name, e := range map[string]*edge{"fast": newEdge(t), "general": generalOnly(t)} {
		session := e.session()
		e.do(put, "/v1/mappings/old", `{"table":"t"}`)
		body := fmt.Sprintf(`{"ops":[
			{"op":"outbox.events","body":{"events":[{"mapping":"new","pk":[1]}]}},
			{"op":"locks.acquire","body":{"session":%q,"locks":[{"name":"a"}]}},
			{"op":"outbox.events","body":{"events":[{"mapping":"old","pk":[1]}]}}]}`, session)
		send := func() api.BatchAnswer {
			return into[api.BatchAnswer](t, e.do(post, "/v1/batch", body, api.HeaderIdempotencyKey, "c/1"))
		}
		first := send()
		if r := first.Results; r[0].Problem == nil || r[0].Problem.Code != api.CodeMappingNotFound || r[1].Status != 200 || r[2].Status != 200 {
			t.Fatalf("%s: %+v", name, r)
		}

		e.do(put, "/v1/mappings/new", `{"table":"t"}`)
		var delivered fsm.Settlement
		e.rep.View(func(st *fsm.State) {
			m, _ := st.Mapping("old")
			st.Events(fsm.RowRef{}, func(event fsm.Event) bool {
				delivered = fsm.Settlement{Row: fsm.RowRef{Mapping: event.Mapping, PK: event.PK}, Revision: m.Revision, Token: event.Token}
				return false
			})
		})
		e.must(fsm.SettleEvents{Events: []fsm.Settlement{delivered}})
		e.must(fsm.DeleteMapping{Name: "old"})
		again := send()
		if p := again.Results[0].Problem; p == nil || p.Code != api.CodeNotApplied {
			t.Errorf("%s: what was refused first is %+v", name, again.Results[0])
		}
		for i := 1; i < 3; i++ {
			if !reflect.DeepEqual(again.Results[i], first.Results[i]) {
				t.Errorf("%s: operation %d: %+v, then %+v", name, i, first.Results[i], again.Results[i])
			}
		}
	}
}
