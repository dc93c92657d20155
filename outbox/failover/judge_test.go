package failover

import (
	"testing"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

func identity(servers ...rediscache.Server) rediscache.Identity {
	return rediscache.Identity{Life: "x", Servers: servers}
}

func TestJudge_MovedSlotsLoseNothing(t *testing.T) {
	t.Parallel()
	a, b := rediscache.Server{Addr: "a:1", RunID: "ra", ReplID: "pa"}, rediscache.Server{Addr: "b:1", RunID: "rb", ReplID: "pb"}
	if got := new(judge).lossOf(observation{was: describe(identity(a)), id: identity(a, b)}); got.why != "" {
		t.Errorf("%+v", got)
	}
	if got := new(judge).lossOf(observation{was: describe(identity(a, b)), id: identity(a)}); got.why == "" || !got.since.IsZero() {
		t.Errorf("a server that is gone: %+v", got)
	}
}

func TestJudge_StreamThatIsNamedAnewWithoutReplicasLosesNothing(t *testing.T) {
	t.Parallel()
	for replicas := range 2 { // with one, it may have been that replica's replica
		was := identity(rediscache.Server{Addr: "a:1", RunID: "ra", ReplID: "p", Replicas: make([]rediscache.Replica, replicas)})
		j := judge{previous: was}
		if got := j.lossOf(observation{was: describe(was), id: identity(rediscache.Server{Addr: "a:1", RunID: "ra", ReplID: "q"})}); (got.why == "") != (replicas == 0) {
			t.Errorf("%d replicas: %+v", replicas, got)
		}
	}
}

func TestJudge_TheWorstOfSeveralServersCounts(t *testing.T) {
	t.Parallel()
	was := identity(rediscache.Server{Addr: "a:1", RunID: "a"}, rediscache.Server{Addr: "b:1", RunID: "b"})
	other := identity(was.Servers[0], rediscache.Server{Addr: "c:1", RunID: "c"})
	j := judge{run: "own", began: time.Now(), inherited: 9, last: map[string]stamp{"a": {revision: 9}, "b": {revision: 9}}}
	for name, c := range map[string]struct {
		id      rediscache.Identity
		a, b    string
		lost    bool
		since   time.Duration
		emptied bool
	}{
		"nothing has changed":                {id: was, a: "9 own 90", b: "9 own 90"},
		"a failover":                         {id: other, a: "9 own 90", b: "7 own 70", lost: true, since: 70},
		"a failover with the last marker":    {id: other, a: "9 own 90", b: "9 own 90", lost: true, since: 90},
		"a failover to an empty server":      {id: other, a: "9 own 90", lost: true},
		"a dump is loaded without a restart": {id: was, a: "5 own 50", b: "9 own 90", lost: true, since: 50},
		"one is flushed":                     {id: was, a: "9 own 90", lost: true, emptied: true},
		"one is flushed, one went back":      {id: was, a: "5 own 50", lost: true},
		"no writes since an earlier leader":  {id: other, a: "9 earlier 1", b: "9 earlier 1", lost: true}, // only this run's writes
		"writes since an earlier leader":     {id: other, a: "9 earlier 1", b: "8 earlier 1", lost: true},
	} {
		got := j.lossOf(observation{was: describe(was), id: c.id, expected: []string{"a", "b"},
			markers: []rediscache.Marker{{Key: "a", Value: c.a}, {Key: "b", Value: c.b}}})
		isKnown := c.since > 0 || name == "no writes since an earlier leader"
		if (got.why != "") != c.lost || got.emptied != c.emptied || max(0, got.since.Sub(j.began)) != c.since || got.since.IsZero() == isKnown {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestJudge_KeysThatCameWithASlot(t *testing.T) {
	t.Parallel()
	a := rediscache.Server{Addr: "a:1", RunID: "a", Slots: "now", Uptime: time.Hour}
	replica, young, old := a, a, a
	replica.RunID = "replica"
	young.Addr, young.Uptime, old.Addr = "b:1", time.Second, "b:1"
	for name, c := range map[string]struct {
		id          rediscache.Identity
		marker      string
		lost, known bool // known: repeating the last deliveries is enough
	}{
		"slots have just moved":                {id: identity(a), marker: "9 own 90 before"},
		"a replica from before takes over":     {id: identity(replica), marker: "9 own 90 before", lost: true},
		"a replica from afterwards takes over": {id: identity(replica), marker: "9 own 90 now", lost: true, known: true},
		"a new primary":                        {id: identity(a, old), marker: "9 own 90 before"},
		"a new primary that has just started":  {id: identity(a, young), marker: "9 own 90 before", lost: true},
	} {
		last, _ := parseStamp(c.marker)
		j := judge{run: "own", began: time.Now(), inherited: 9, lookedAt: time.Now(), last: map[string]stamp{"a": last}}
		seen := observation{was: describe(identity(a)), id: c.id, expected: []string{"a"},
			markers: []rediscache.Marker{{Key: "a", Addr: a.Addr, Value: c.marker}}}
		if len(c.id.Servers) > 1 {
			seen.markers = append(seen.markers, rediscache.Marker{Key: "b", Addr: "b:1"})
		}
		if got := j.lossOf(seen); (got.why != "") != c.lost || got.since.IsZero() == c.known {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
