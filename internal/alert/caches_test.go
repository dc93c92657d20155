package alert

import (
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

func TestTask_ReportsACacheThatIsNotInStepForLongerThanTheLag(t *testing.T) {
	t.Parallel()
	m, soon, late := newMemory(t), newReceiver(t, ""), newReceiver(t, "")
	direct := api.Cache{Name: "direct", State: api.CacheUnknown, Reason: api.CacheDirectEvents}
	m.caches.Store(&[]api.Cache{direct, {Name: "orders", State: api.CacheUnknown, Reason: api.CacheWayBroken, Why: "row 4711"}})
	start(t, m, Hook{URL: soon.URL, Lag: time.Second}, Hook{URL: late.URL, Lag: time.Hour})

	n := soon.await(t, 1)
	if n.Kind != Cache || n.State != Firing || n.Mapping != "orders" || n.Reason != api.CacheWayBroken || n.LagMs < 1_000 {
		t.Errorf("got %+v, want a firing alert for the cache orders, with the reason %v and a lag of at least 1 s", n, api.CacheWayBroken)
	}
	if !strings.Contains(n.Text, "quiesce cache status orders") || strings.Contains(n.Text+n.Cause, "4711") {
		t.Errorf(`got %+v, want the advice "quiesce cache status orders", and no 4711 in the text or the cause`, n)
	}

	m.caches.Store(&[]api.Cache{direct, {Name: "orders", State: api.CacheInStep}})
	if n := soon.await(t, 2); n.State != Resolved || n.Mapping != "orders" {
		t.Errorf("got %+v, want a resolved alert for orders", n)
	}
	if heard := late.all(); len(heard) > 0 {
		t.Errorf("the hook with a lag of an hour has heard %+v", heard)
	}
}

func TestTeller_ReportsEachCauseOfAnIncidentOnce(t *testing.T) {
	t.Parallel()
	hook := newReceiver(t, "")
	teller := newTeller(&Task{cfg: Default(), log: newMemory(t), client: hook.Client()}, Hook{URL: hook.URL})
	orders := subject{Cache, "orders"}

	for cause := range strings.FieldsSeq("closed closed full closed full denied loading busy") {
		now := Notice{Kind: Cache, State: Firing, Mapping: "orders", LagMs: 3_600_000, Incident: &api.Incident{Cause: cause}}
		teller.tell(t.Context(), teller.news(map[subject]Notice{orders: now}))
	}

	var heard []string
	for _, n := range hook.all() {
		heard = append(heard, n.Incident.Cause)
	}
	if got, want := strings.Join(heard, " "), "closed full denied loading"; got != want {
		t.Errorf("the hook has heard %q, want %q", got, want)
	}
}
