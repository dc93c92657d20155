package frameworks

import (
	"os"
	"sync/atomic"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

var total report

func TestMain(m *testing.M) {
	os.Exit(long.Main(m, func(long.Results) any { return total }))
}

// The promise of adoption: no key stays stale, and no key of another kind is touched.
func TestLong_AdoptedCachesOfFrameworksFollowTheirTable(t *testing.T) {
	tier.Long(t)
	if os.Getenv("QUIESCE_FRAMEWORKS") == "" {
		long.NotRun(t, "the frameworks, which make frameworks fetches")
	}
	w := newWorld(t, 3, true)
	w.awaitReplica()
	var failures atomic.Int64
	defer func() { total.ApplicationErrors = failures.Load() }()
	var shops []*shop
	for _, f := range frameworks {
		s := &shop{framework: f, transaction: w.startWorker(f, &failures), replica: w.startWorker(f, &failures)}
		for range plainWorkers {
			s.plain = append(s.plain, w.startWorker(f, &failures))
		}
		for id := 1; id <= rows; id++ {
			s.plain[0].ask("other", id, 0)
		}
		for _, x := range append(s.plain, s.transaction, s.replica) { // each process has started when it has answered
			x.ask("other", 1, 0)
		}
		shops = append(shops, s)
	}
	if failures.Load() > 0 {
		t.Fatal("an application does not work")
	}
	foreign := w.dump()
	(&round{world: w, shops: shops}).warm()
	for _, f := range frameworks {
		w.wantProposed(f)
	}
	planted := w.plantAmongFrameworks()
	for _, s := range shops {
		long.Case(t, s.name+" is adopted", func(*testing.T) {
			w.adopt(s.framework)
			total.Frameworks++
		})
	}
	planted.check(t)
	planted.plant()

	long.Case(t, "no key stays stale, although some do without repeats", func(t *testing.T) {
		total.compareRounds(w, shops)
		if total.StaleAtRest > 0 || total.StaleWithoutRepeats == 0 || failures.Load() > 0 {
			t.Errorf("%+v, and %d errors of the applications", total, failures.Load())
		}
	})
	long.Case(t, "sessions, locks and counters are left alone", func(t *testing.T) {
		planted.check(t)
		now := w.dump()
		for key, value := range foreign {
			if now[key] != value {
				total.ForeignKeysTouched++
				t.Errorf("%s was touched", key)
			}
		}
	})
	long.Case(t, "repairs delete the keys of deleted rows, and no other data", func(t *testing.T) { planted.playRepairs(t, shops) })
}
