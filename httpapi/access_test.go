package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

// as returns the same edge for a caller with the token of this name. If the token does not exist, it is created with
// these rights.
func (e *edge) as(name string, rights ...string) *edge {
	e.t.Helper()
	out := *e
	t := token.Token{ID: fsm.TokenIDMin, Secret: [32]byte{1}}
	for _, c := range name {
		t.ID = t.ID*31 + uint64(c)
	}
	hash := t.Hash()
	if r := e.rep.Do(fsm.NewToken{ID: t.ID, Name: name, Rights: rights, Hash: hash[:]}); r.Refused() && r.Code != fsm.CodeTokenExists {
		e.t.Fatalf("%+v", r)
	}
	out.authorization = t.Header()
	return &out
}

func closedEdge(t *testing.T) *edge {
	t.Helper()
	e := newEdge(t)
	e.cfg.Access.Open = false
	return e
}

// aboutNothing contains the operations that concern no name. A caller needs only their level.
var aboutNothing = []string{
	"POST /v1/sessions", "POST /v1/sessions/keepalive", "POST /v1/batch", "GET /v1/cluster", "GET /", "POST /v1/outbox/nudge",
	"POST /v1/outbox/prepared/:id/submit", "POST /v1/outbox/prepared/:id/cancel", // if these events have already ended, any caller gets the answer
	"GET /v1/outbox/stats", // only totals
	"GET /v1/watermarks",   // only the id of the cluster, which GET /v1/cluster has too
}

// Each request of the story succeeds for an administrator. Before that, it is sent with two other tokens: one has the
// required level only for another name, the other has all names but only the level below. These requests must change
// nothing and return no rows.
func TestAccess_NoRequestPassesWithoutItsRight(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("testdata/story.txt")
	if err != nil {
		t.Fatal(err)
	}
	f := newFake()
	f.Do(fsm.PutNode{Node: fsm.Node{ID: "n1", Incarnation: "i", HTTPAddr: "127.0.0.1:1", PeerAddr: "127.0.0.1:2",
		Sources: []fsm.NodeServer{{Name: "shop", Identity: "aa"}}, Targets: []fsm.NodeServer{{Name: "main", Identity: "bb"}}}})
	e := newEdgeOver(t, f)
	e.cfg.Backups, e.cfg.Transactions, e.cfg.Access.Open = &keeper{}, longTransaction{}, false
	admin := e.as("admin", "admin:*")
	below := map[access.Level]*edge{access.Use: e.as("reader", "read:*"), access.Operate: e.as("user", "use:*"), access.Admin: e.as("operator", "operate:*")}
	foreign := e.as("foreign", "operate:elsewhere")
	tried := map[string]bool{}
	s := &story{e: admin, examples: map[string]example{}, follows: true}
	s.before = func(method, path, body string, header []string) {
		level, known := e.levelOf(method, path)
		if !known || level == access.None {
			return
		}
		route := method + " " + routeOf(e, method, path)
		tried[route] = true
		refused := func(who string, by *edge) {
			before := digestOf(f)
			r := by.do(method, path, body, header...)
			switch {
			case method != get && digestOf(f) != before: // a read may add an audit entry
				t.Errorf("%s %s %s changes the state for %s", method, path, body, who)
			case method == get && r.status == 200 && showsNothing(r.body):
			case r.status/100 == 2:
				t.Errorf("%s %s %s is answered for %s with %d: %s", method, path, body, who, r.status, r.body)
			}
		}
		if by := below[level]; by != nil && route != "POST /v1/batch" {
			refused("the level below", by)
		}
		if level != access.Admin && !slices.Contains(aboutNothing, route) {
			refused("another name", foreign)
		}
	}
	polls := regexp.MustCompile(`(?m)^> GET .*index=.*\n`) // these would wait, because the creation of the tokens has changed the index
	s.play(polls.ReplaceAllString(string(script), ""))
	for route, rule := range e.rules {
		level := rule.level
		if level == access.Admin {
			method, pattern, _ := strings.Cut(route, " ")
			if r := below[access.Admin].do(method, regexp.MustCompile(`:\w+`).ReplaceAllString(pattern, "x"), ""); r.status != 403 {
				t.Errorf("%s answers an operator with %d", route, r.status)
			}
			continue
		}
		if level != access.None && !tried[route] && !strings.Contains(route, "observe") && !strings.Contains(route, "/v1/events") && !strings.Contains(route, "metrics") {
			t.Errorf("the story has no request for %s", route)
		}
	}
}

// Ids of prepared events can be guessed. Another token may only end them if it may operate their mapping.
func TestAccess_PreparedEventsBelongToTheTokenThatPreparedThem(t *testing.T) {
	t.Parallel()
	e := closedEdge(t)
	e.rep.Do(fsm.PutNode{Node: fsm.Node{ID: "n1", Sources: []fsm.NodeServer{{Name: "shop", Identity: "aa"}}}})
	e.rep.Do(fsm.PutMapping{Name: "orders", Source: "shop"})
	owner := e.as("owner", "use:orders")
	for _, end := range []string{"submit", "cancel"} {
		for _, c := range []struct {
			by   *edge
			want int
		}{
			{e.as("same", "use:orders"), 403}, {e.as("foreign", "operate:elsewhere"), 403},
			{e.as("operator", "operate:orders"), 200}, {owner, 200},
		} {
			p := into[api.Prepared](t, owner.do(post, "/v1/outbox/prepare", `{"events":[{"mapping":"orders","pk":[1]}]}`))
			if r := c.by.do(post, fmt.Sprintf("/v1/outbox/prepared/%s/%s", p.ID, end), ""); r.status != c.want {
				t.Errorf("%s: status %d, want %d: %s", end, r.status, c.want, r.body)
			}
		}
	}
}

func digestOf(f *fake) (d fsm.Digest) {
	f.View(func(st *fsm.State) { d = st.Digest() })
	return d
}

func routeOf(e *edge, method, path string) string {
	path, _, _ = strings.Cut(path, "?")
	best := ""
	fits := func(pattern, segment string) bool {
		return pattern == segment || strings.HasPrefix(pattern, ":") && segment != ""
	}
	for route := range e.rules {
		of, pattern, _ := strings.Cut(route, " ")
		if of == method && slices.EqualFunc(strings.Split(pattern, "/"), strings.Split(path, "/"), fits) && (best == "" || !strings.Contains(pattern, ":")) {
			best = pattern
		}
	}
	return best
}

var emptyList = regexp.MustCompile(`^\{("index":\d+,?|"cursor":"[^"]*",?|"read_only":true,?|"\w+":(\[\]|0|false),?)*\}$`)

// showsNothing reports whether an answer is a list without rows.
func showsNothing(body []byte) bool { return emptyList.Match([]byte(strings.TrimSpace(string(body)))) }

// Each operation in a batch needs the same right as it needs alone.
func TestAccess_BatchesAreNoWayAround(t *testing.T) {
	t.Parallel()
	e := closedEdge(t)
	shop := e.as("shop", "use:shop")
	session := shop.session()
	for _, key := range [][]string{nil, {api.HeaderIdempotencyKey, "c/1"}} {
		body := fmt.Sprintf(`{"ops":[{"op":"locks.acquire","body":{"session":%q,"locks":[{"name":"pay"}]}},{"op":"locks.acquire","body":{"session":%q,"locks":[{"name":"shop/%d"}]}},
			{"op":"locks.force-release","body":{"name":"shop","reason":"x"}}]}`, session, session, len(key))
		answer := into[api.BatchAnswer](t, shop.do(post, "/v1/batch", body, key...))
		if a := answer.Results; a[0].Status != 403 || a[1].Status != 200 || a[2].Status != 403 {
			t.Errorf("%+v", a)
		}
	}
}

// If a token's rights change after a request was admitted, the request is checked again with the new rights. The client
// does not notice.
func TestAccess_ChangedRightsAreDecidedAnew(t *testing.T) {
	t.Parallel()
	e := closedEdge(t)
	shop := e.as("shop", "use:shop")
	session := shop.session()
	acquire := func(name string) reply { return shop.do(post, "/v1/locks/acquire", e.acquireBody(session, name, 0)) }
	for _, c := range []struct {
		rights string
		status int
	}{{"use:*", 200}, {"read:*", 403}} {
		e.rep.Intercept(func(ops []fsm.Op, apply solo.Apply) ([]fsm.Result, error) {
			e.rep.Intercept(nil)
			e.rep.Do(fsm.SetTokenRights{Name: "shop", Rights: []string{c.rights}})
			return apply(ops...), nil
		})
		if r := acquire("shop/" + c.rights[:3]); r.status != c.status {
			t.Errorf("with %s meanwhile: %d %s", c.rights, r.status, r.body)
		}
	}
}

func TestAccess_RefusalsSayWhichRightIsMissing(t *testing.T) {
	t.Parallel()
	e := closedEdge(t)
	ci := e.as("ci", "operate:shop*", "use:build")
	for _, c := range []struct{ body, want string }{
		{`{"name":"pay/7","reason":"r"}`, `token "ci" has operate:shop*, use:build; this needs operate:pay/7: quiesce token allow ci operate:pay/7`},
		{`{"name":"it's","reason":"r"}`, `quiesce token allow ci 'operate:it'\''s'`},
	} {
		if p := ci.do(post, "/v1/locks/force-release", c.body).problem(t); p.Code != api.CodeForbidden || !strings.Contains(p.Detail, c.want) {
			t.Errorf("%s: %s", p.Code, p.Detail)
		}
	}
	reader := e.as("reader", "read:*") // it has this level for no name: the hint must not suggest the right for all names
	if p := reader.do(post, "/v1/locks/force-release", `{"name":"pay/7","reason":"r"}`).problem(t); !strings.Contains(p.Detail, "needs the level operate for the lock") {
		t.Errorf("%s: %s", p.Code, p.Detail)
	}
	if p := e.do(get, "/v1/locks", "").problem(t); p.Code != api.CodeTokenNeeded || !strings.Contains(p.Detail, "QUIESCE_TOKEN") {
		t.Errorf("%s: %s", p.Code, p.Detail)
	}
	e.as("anonymous", "read:*")
	if r := e.do(get, "/v1/locks", ""); r.status != 200 {
		t.Errorf("the token anonymous has no effect: %s", r.body)
	}
}

// A token cannot use the sessions, waits and instances of another token, even with their IDs.
func TestAccess_OwnSessionsWaitsAndInstances(t *testing.T) {
	t.Parallel()
	e := closedEdge(t)
	owner, thief := e.as("owner", "use:*"), e.as("thief", "use:*")
	session := owner.session()
	held := into[api.Acquired](t, owner.do(post, "/v1/locks/acquire", e.acquireBody(session, "l", 0)))
	other := owner.session()
	waits := into[api.BatchAnswer](t, owner.do(post, "/v1/batch", fmt.Sprintf(`{"ops":[{"op":"locks.acquire","body":%s}]}`, e.acquireBody(other, "l", 60_000))))
	var waiting api.Acquired
	if err := json.Unmarshal(waits.Results[0].Body, &waiting); err != nil {
		t.Fatal(err)
	}
	instance := into[api.Registered](t, owner.do(post, "/v1/instances", `{"service":"web","name":"a","lease_ttl_ms":60000}`))
	for what, r := range map[string]reply{
		"release":   thief.do(post, "/v1/locks/release", fmt.Sprintf(`{"session":%q,"locks":[{"name":"l","token":%d}]}`, session, held.Grants[0].Token)),
		"close":     thief.do(remove, "/v1/sessions/"+session, ""),
		"cancel":    thief.do(post, "/v1/locks/cancel", fmt.Sprintf(`{"ticket":%d}`, waiting.Ticket)),
		"take over": thief.do(post, "/v1/locks/acquire", fmt.Sprintf(`{"ticket":%d,"wait_ms":1}`, waiting.Ticket)),
		"drain":     thief.do(post, "/v1/instances/"+instance.ID+"/drain", fmt.Sprintf(`{"incarnation":%d,"intent":"restart"}`, instance.Incarnation)),
		"keepalive": thief.do(post, "/v1/instances/"+instance.ID+"/keepalive", fmt.Sprintf(`{"incarnation":%d}`, instance.Incarnation)),
	} {
		if r.status/100 == 2 {
			t.Errorf("%s: %d %s", what, r.status, r.body)
		}
	}
	leases := into[api.SessionLeases](t, thief.do(post, "/v1/sessions/keepalive", fmt.Sprintf(`{"ids":[%q]}`, session)))
	if !leases.Sessions[0].Gone || leases.Sessions[0].ID != session {
		t.Errorf("a stranger keeps a session alive: %+v", leases.Sessions)
	}
	if r := owner.do(post, "/v1/instances/"+instance.ID+"/drain", fmt.Sprintf(`{"incarnation":%d,"intent":"restart"}`, instance.Incarnation)); r.status != 200 {
		t.Errorf("the owner cannot drain its instance: %s", r.body)
	}
}

// A client repeats a request if its answer is lost. The first attempt may have ended the session, but the second needs
// no other right.
func TestAccess_RepeatedRequestsNeedNoMoreThanTheFirst(t *testing.T) {
	t.Parallel()
	e := closedEdge(t)
	owner := e.as("owner", "use:*")
	session, other := owner.session(), owner.session()
	owner.do(post, "/v1/locks/acquire", e.acquireBody(session, "l", 0))
	waits := into[api.BatchAnswer](t, owner.do(post, "/v1/batch", fmt.Sprintf(`{"ops":[{"op":"locks.acquire","body":%s}]}`, e.acquireBody(other, "l", 60_000))))
	var waiting api.Acquired
	if err := json.Unmarshal(waits.Results[0].Body, &waiting); err != nil {
		t.Fatal(err)
	}
	instance := into[api.Registered](t, owner.do(post, "/v1/instances", `{"service":"web","name":"a","lease_ttl_ms":60000}`))
	requests := []struct{ method, path, body string }{
		{post, "/v1/locks/cancel", fmt.Sprintf(`{"ticket":%d}`, waiting.Ticket)},
		{remove, "/v1/sessions/" + session, ""},
		{remove, "/v1/sessions/" + other, ""},
		{post, "/v1/instances/" + instance.ID + "/left", fmt.Sprintf(`{"incarnation":%d}`, instance.Incarnation)},
	}
	for range 2 {
		for i, r := range requests {
			if got := owner.do(r.method, r.path, r.body, api.HeaderIdempotencyKey, fmt.Sprintf("c/%d", i+1), api.HeaderIdempotencyAcked, "1"); got.status/100 != 2 {
				t.Errorf("%s %s: %d %s", r.method, r.path, got.status, got.body)
			}
		}
	}
	for _, r := range requests { // a new request may fail, but not because of missing rights
		if got := owner.do(r.method, r.path, r.body); got.status == 403 {
			t.Errorf("%s %s: %s", r.method, r.path, got.body)
		}
	}
	for path, body := range map[string]string{"/v1/locks/cancel": `{"ticket":999}`, "/v1/rollouts/999/pause": "", "/v1/cleanups/999/cancel": "", "/v1/instances/nobody/left": `{"incarnation":1}`,
		"/v1/reconciliations/999/cancel": ""} {
		if got := e.as("operator"+fmt.Sprint(len(path)), "operate:web").do(post, path, body); got.status != 404 {
			t.Errorf("%s of nothing: %d %s", path, got.status, got.body)
		}
	}
}

// A leader that was stopped may have a successor, and may lack the tokens that the successor has created. Clients treat
// "unknown token" as final, so a leader must prove that it leads before it gives this answer.
func TestAccess_FormerLeaderRefusesNoTokenForGood(t *testing.T) {
	t.Parallel()
	e := closedEdge(t)
	e.authorization = token.Token{ID: fsm.TokenIDMin + 7}.Header()
	if r := e.do(post, "/v1/sessions", `{"ttl_ms":5000}`); r.problem(t).Code != api.CodeTokenInvalid {
		t.Errorf("%d %s", r.status, r.body)
	}
	e.rep.fail(replica.ErrNotApplied)
	if r := e.do(post, "/v1/sessions", `{"ttl_ms":5000}`); r.problem(t).Code != api.CodeNotApplied {
		t.Errorf("%d %s", r.status, r.body)
	}
}

func TestAccess_LeaderThatStepsDownDuringARequestRefusesNoTokenForGood(t *testing.T) {
	t.Parallel()
	for calls := range int64(4) {
		e := closedEdge(t)
		e.authorization = token.Token{ID: fsm.TokenIDMin + 7}.Header()
		e.rep.fail(replica.ErrNotApplied)
		e.rep.leadsFor.Store(calls + 1)
		if r := e.do(post, "/v1/sessions", `{"ttl_ms":5000}`); r.status != 503 {
			t.Errorf("after %d calls: %d %s", calls+1, r.status, r.body)
		}
	}
}

func TestAccess_FollowerLeavesAnUnknownTokenToTheLeader(t *testing.T) {
	t.Parallel()
	leader, follower := closedEdge(t), closedEdge(t)
	server := httptest.NewServer(leader.engine)
	defer server.Close()
	follower.rep.leader.Store(&replica.Leader{ID: "other", HTTPAddr: server.Listener.Addr().String()})
	follower.rep.fail(replica.ErrNotApplied)
	follower.authorization = token.Token{ID: fsm.TokenIDMin + 7}.Header()
	if r := follower.do(get, "/v1/locks?consistency=stale", ""); r.problem(t).Code != api.CodeTokenInvalid {
		t.Errorf("%d %s", r.status, r.body)
	}
}

func TestAccess_ListOfCachesSaysWhetherTheCallerMayOnlyRead(t *testing.T) {
	t.Parallel()
	e := closedEdge(t)
	for i, c := range []struct {
		right string
		want  bool
	}{{"read:*", true}, {"use:*", true}, {"operate:users", false}, {"admin:*", false}} {
		r := e.as(fmt.Sprint("caller", i), c.right).do(get, "/v1/caches", "")
		if got := strings.Contains(string(r.body), `"read_only":true`); r.status != 200 || got != c.want {
			t.Errorf("%s: got %d %s, want read_only to be %t", c.right, r.status, r.body, c.want)
		}
	}
}

func TestAccess_OnlyOperatorsSeeTheKeyThatASpotCheckHasFound(t *testing.T) {
	t.Parallel()
	const key = "user:ann@example.com"
	e := closedEdge(t)
	e.must(fsm.PutMapping{Name: "users", Spec: []byte("{}")})
	e.must(fsm.ObserveTable{Mapping: "users", Spotted: &fsm.Spotted{Key: key, Class: "stale"}})
	reader, operator := e.as("reader", "read:*"), e.as("operator", "operate:*")
	for _, path := range []string{"/v1/caches", "/v1/caches/users", "/v1/why?about=cache/users", "/v1/outbox/stats"} {
		if r := reader.do(get, path, ""); r.status != 200 || strings.Contains(string(r.body), key) {
			t.Errorf("%s answers a reader with %d: %s", path, r.status, r.body)
		}
	}
	if r := operator.do(get, "/v1/caches/users", ""); !strings.Contains(string(r.body), key) {
		t.Errorf("an operator gets %s", r.body)
	}
}
