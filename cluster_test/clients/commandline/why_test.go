package commandline

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestWhy_LocksCachesAndAClusterWithoutALeader(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	place := ownPlace(t)
	w := newTable(t, place)
	w.exec("INSERT INTO items VALUES (1, 'one', 0)")
	c := harness.Start(t, harness.Options{MySQL: place.MySQLDSN, Outbox: place.MySQLDSN, Redis: place.RedisAddr})
	q := newCLI(t, c)
	post := func(path string, body, answer any) {
		c.Must(harness.Request{Method: http.MethodPost, Path: path, Body: body}, answer)
	}

	var first, second api.Session
	post("/v1/sessions", api.OpenSession{Name: "first", TTLMs: 600_000}, &first)
	post("/v1/sessions", api.OpenSession{Name: "second", TTLMs: 600_000}, &second)
	for _, step := range [][2]string{{first.ID, "closed"}, {first.ID, "open"}, {second.ID, "secret"}, {first.ID, "secret"}, {second.ID, "open"}} {
		post("/v1/batch", map[string]any{"ops": []any{map[string]any{"op": api.OpAcquire,
			"body": api.AcquireLocks{Session: step[0], WaitMs: 600_000, Locks: []api.LockWanted{{Name: step[1]}}}}}}, nil)
	}
	out := q.must(t, 0, "why", "lock/open")
	for _, part := range []string{"open has 1 waiter and is held by first", "This is a deadlock", "quiesce lock cancel", "That holder is waiting for secret"} {
		checks.WantPart(t, out, part)
	}

	line, _, _ := strings.Cut(q.must(t, 0, "token", "new", "viewer", "read:open"), "\n")
	made, err := token.Parse(line)
	if err != nil {
		t.Fatal(err)
	}
	q.must(t, 0, "--timeout", "1m", "cache", "add", "items", "--columns", "id,n", "--mysql", place.MySQLDSN)
	var all api.Reconciliations
	c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/reconciliations"}, &all)
	filled := fmt.Sprint("reconciliation/", all.Reconciliations[0].ID)
	for about, status := range map[string]int{"lock/open": 200, "cluster": 200, "lock/secret": 403, "cache/items": 403, filled: 403} {
		answer, err := c.By(token.Fixed(made)).Send(t.Context(), c.Leader(), harness.Request{Method: http.MethodGet, Path: "/v1/why?about=" + about})
		if err != nil || answer.Status != status || status == 200 && strings.Contains(string(answer.Body), "secret") {
			t.Errorf("a viewer of one lock asks about %s: %d %s, %v", about, answer.Status, answer.Body, err)
		}
	}

	var listed api.Locks // the list must go on after the hidden name that comes first
	c.By(token.Fixed(made)).Must(harness.Request{Method: http.MethodGet, Path: "/v1/locks"}, &listed)
	if len(listed.Locks) != 1 || listed.Locks[0].Name != "open" {
		t.Errorf("a viewer of one lock is shown %+v", listed.Locks)
	}

	checks.WantPart(t, q.must(t, 0, "why", filled), "of items is done: 1 row")
	q.must(t, 0, "outbox", "pause", "--mapping", "items", "--reason", "test")
	w.exec("UPDATE items SET n = 1")
	c.Await("the cache to be behind", func() error { return checks.LacksPart(q.must(t, 0, "why", "cache/items"), "quiesce outbox resume") })

	post("/v1/instances", api.RegisterInstance{Service: "lock", Name: "open", LeaseTTLMs: 600_000}, nil)
	checks.WantPart(t, q.must(t, 0, "why", "lock/open"), "lock/open has started")

	checks.WantPart(t, q.must(t, 0, "why", "cluster"), "is the leader: 3 of 3 nodes answer, and a quorum needs 2.")
	survivor := c.Follower()
	for _, n := range c.Others(survivor) {
		n.Kill()
	}
	const short = "No leader: 1 of 3 nodes answers, and a quorum needs 2"
	c.Await("the survivor to miss its leader", func() error { return checks.LacksPart(q.must(t, 0, "why", "cluster"), short+" (for ") })
	run := q.start(t, "--timeout", "2s", "lock", "ls")
	run.wantCode(t, 69)
	checks.WantPart(t, run.err.String(), short+". "+c.Others(survivor)[0].ID+" does not answer")
}
