package explain

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
)

// flat returns a tree in one line, with its times and next steps.
func flat(w api.Why) string {
	out := w.Text
	if w.SinceMs > 0 {
		out += fmt.Sprintf(" @%d", w.SinceMs)
	}
	if w.EndsInMs > 0 {
		out += fmt.Sprintf(" +%d", w.EndsInMs)
	}
	if w.Next != "" {
		out += " > " + w.Next
	}
	for _, cause := range w.Children {
		out += " [" + flat(cause) + "]"
	}
	return out
}

func voters(states ...string) (nodes []api.Node) {
	for i, s := range states {
		nodes = append(nodes, api.Node{ID: fmt.Sprint("n", i+1), Status: s, Suffrage: "voter", PeerAddr: fmt.Sprint("h", i+1, ":1")})
	}
	return nodes
}

func idle(api.Holder) []api.Why { return nil }

func TestExplain_SaysWhatSinceWhenAndTheNextStep(t *testing.T) {
	held := api.Lock{Name: "a b", HoldersTotal: 1, Holders: []api.Holder{{SessionName: "web", Token: 7, HeldMs: 900}}}
	awaited, revoked := held, held
	awaited.Waiting, revoked.Waiting = 2, 1
	revoked.Holders = []api.Holder{{Session: "s1", HeldMs: 900, RevokedInMs: 30, RevokeReason: "deploy"}}
	cycle := []api.WaitFor{{Ticket: 9, SessionName: "job", Name: "a b", BlockedByName: "web"}, {SessionName: "web", Name: "c", BlockedByName: "job"}}
	running := func(g api.ReconciliationProgress) api.Reconciliation {
		return api.Reconciliation{ID: 4, Mapping: "-m", State: api.ReconciliationRunning, Percent: 50, AgeMs: 70, Counts: api.ReconciliationCounts{Rows: 10, Differences: 1}, Progress: &g}
	}
	in := func(state, reason string) api.Reconciliation {
		p := running(api.ReconciliationProgress{})
		p.State, p.Reason, p.TookMs, p.Progress = state, reason, 50, nil
		return p
	}
	const half = "Reconciliation 4 of -m is 50 % done: 10 rows, 1 difference so far. @70"
	for _, c := range []struct {
		got  api.Why
		want string
	}{
		{Cluster(api.Cluster{Leader: "n2", Nodes: voters("alive", "alive", "alive")}), "n2 is the leader: 3 of 3 nodes answer, and a quorum needs 2."},
		{Cluster(api.Cluster{Leader: "n1", Nodes: append(voters("alive"), api.Node{ID: "n2", Status: "left"})}),
			"n1 is the leader: 1 of 1 voting node answers, and a quorum needs 1; 1 more node has no vote at present. " +
				"[n2 has left the cluster. > Start it again, and it will rejoin by itself.]"},
		{Cluster(api.Cluster{LeaderlessMs: 5, Nodes: voters("alive", "failed")}), "No leader: 1 of 2 nodes answers, and a quorum needs 2. @5 > Bring back n2. " +
			"If that is impossible, read: quiesce-node recover -h [n2 does not answer at h2:1. > Start it, or check its log and the network.]"},
		{Cluster(api.Cluster{Nodes: voters("alive", "leaving")}),
			"No leader: 2 of 2 nodes answer, and a quorum needs 2. > An election takes about a second. If it takes longer, look at the logs of the nodes. [n2 is stopping.]"},

		{Lock(api.Lock{Name: "a"}, nil, idle), "a is free."},
		{Lock(held, nil, idle), "a b has no waiters and is held by web. @900 [web holds it with fencing token 7. @900]"},
		{Lock(awaited, nil, func(api.Holder) []api.Why { return []api.Why{Waits([]string{"c"}, 5), Waits(nil, 0)} }),
			"a b has 2 waiters and is held by web. @900 > To ask for it back: quiesce lock revoke --reason TEXT 'a b' " +
				"[web holds it with fencing token 7. @900 [That holder is waiting for c. +5 > quiesce why lock/c] [That holder is waiting for another lock.]]"},
		{Lock(awaited, cycle, idle), "a b has 2 waiters and is held by web. @900 [This is a deadlock: job waits for a b behind web, and web waits for c behind job. " +
			"> End one of the waits: quiesce lock cancel 9] [web holds it with fencing token 7. @900]"},
		{Lock(revoked, nil, idle), "a b has 1 waiter and is held by s1. @900 [s1 has been asked to release it: deploy. +30]"},
		{Lock(api.Lock{Name: "a", DelayRemainingMs: 8}, nil, idle), "a has no waiters and is given to nobody yet, because its last holder was lost and may still be running. +8 " +
			"> If you know that it has stopped: quiesce lock release --force --reason TEXT a"},
		{Lock(api.Lock{Name: "a", DelayRemainingMs: 8, HeldOn: true}, nil, idle),
			"a has no waiters and stays locked for the minimum time that its last holder asked for. +8 > To end that now: quiesce lock release --force --reason TEXT a"},
		{Lock(api.Lock{Name: "a", Waiting: 1, Queue: []api.Wait{{SessionName: "job", Names: []string{"a", "b"}, RemainingMs: 3}}}, nil, idle),
			"a has 1 waiter, but nobody holds it. [job is first in the queue, and needs 2 locks at once. +3 > quiesce lock show a]"},

		{Cache(api.Cache{Name: "m", State: api.CacheInStep, Compared: &api.Comparison{Reconciliation: 2, Rows: 5, AgeMs: 60}}, nil),
			"m is in step with its table. [Its last comparison is reconciliation 2: 5 rows, 0 differences. @60]"},
		{Cache(api.Cache{Name: "m", State: api.CacheBehind, CurrentAgeMs: new(uint64(40)), Why: "deliveries are paused", Next: "quiesce outbox resume"}, nil),
			"m is behind its table: deliveries are paused. @40 > quiesce outbox resume"},
		{Cache(api.Cache{Name: "m", State: api.CacheRepairing, Why: "Redis lost its data"}, []api.Reconciliation{running(api.ReconciliationProgress{})}),
			"m is being repaired: Redis lost its data. [" + half + "]"},

		{Reconciliation(running(api.ReconciliationProgress{Throttled: "threads_running 31 > 25"})), half + " [It is throttled because MySQL runs more threads than reconcile.threads_running_max allows: threads_running 31 > 25.]"},
		{Reconciliation(running(api.ReconciliationProgress{Waiting: "source_denied"})), half + " [MySQL refuses its account. > quiesce mapping grants -- -m]"},
		{Reconciliation(running(api.ReconciliationProgress{Waiting: "unexpected_error"})), half + " [It is waiting: unexpected error. > Look at the leader's log.]"},
		{Reconciliation(in(api.ReconciliationPaused, "")), half + " [It is paused. > quiesce reconciliation resume 4]"},
		{Reconciliation(in("awaiting_approval", "too many")), half + " [It is waiting for approval: too many. > quiesce reconciliation differences 4]"},
		{Reconciliation(in(api.ReconciliationDone, "")), "Reconciliation 4 of -m is done: 10 rows, 1 difference. @20 > quiesce reconciliation show 4"},
		{Reconciliation(in(api.ReconciliationFailed, "no table")), "Reconciliation 4 of -m has failed: no table. @20 > Remove the cause, then: quiesce cache repair --dry-run -- -m"},
	} {
		if got := flat(c.got); got != c.want {
			t.Errorf("\n got %s\nwant %s", got, c.want)
		}
	}
}

func TestLock_ListsTenHoldersAndCountsTheRest(t *testing.T) {
	w := Lock(api.Lock{Name: "a", HoldersTotal: 500, Holders: make([]api.Holder, 100), Limit: 900, InUse: 600}, nil, idle)
	if got := flat(w); len(w.Children) != 11 || !strings.HasSuffix(got, "[And 490 more.]") || !strings.HasPrefix(got, "a has no waiters and is held by 500 holders with 600 of 900 permits.") {
		t.Errorf("got %q, want 500 holders with 600 of 900 permits: 10 listed, and 490 more", got)
	}
}

func TestReconciliation_KeysOfAFillAreNoDifferences(t *testing.T) {
	fill := api.Reconciliation{ID: 4, Mapping: "m", State: api.ReconciliationDone, FillMissing: true, Filled: 299,
		Counts: api.ReconciliationCounts{Rows: 299, Missing: 299, Differences: 299, Repaired: 299}}
	if got := flat(Reconciliation(fill)); got != "Reconciliation 4 of m is done: 299 rows, 299 of them written by the backfill, 0 differences. @1" {
		t.Errorf("got %q, want reconciliation 4 done, with 299 backfilled rows, 0 differences and no advice", got)
	}
	fill.Counts.Rows, fill.Counts.Stale, fill.Counts.Differences = 300, 1, 300
	if got := flat(Reconciliation(fill)); !strings.HasSuffix(got, "1 difference. @1 > quiesce reconciliation show 4") {
		t.Errorf("got %q, want 1 difference, and the advice to show reconciliation 4", got)
	}
}

func TestCache_ThatDiffersDoesNotReportZeroDifferences(t *testing.T) {
	t.Parallel()
	cache := api.Cache{State: api.CacheDifferent, Reason: api.CacheDeadLetters, SpotChecks: &api.SpotChecks{Rows: 9, AgeMs: new(uint64)}}
	if got := Cache(cache, nil).Children; len(got) > 0 {
		t.Errorf("got %+v", got)
	}
}
