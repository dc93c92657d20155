package ordinary

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/oracle"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// These tests play two events on one cache, the second while the repair for the first runs. Alone, none of the events needs a person if
// the cache owns its prefix.

const (
	pairRows = 12_000 // each partition has more rows than a repair deletes without a proof

	// personNeededAfter is how long a cache must keep asking. The question of a repair that a later cause has overtaken ends sooner.
	personNeededAfter = 15 * time.Second
)

// step is an event of a pair. It gets the name of the cache and its table, and 0 or 1 for its place in the pair.
type step struct {
	name string
	play func(w *world, name string, place int)
}

var (
	backfill  = step{name: "backfill"}
	narrowing = step{"narrowed column", func(w *world, name string, place int) {
		w.exec("ALTER TABLE %s MODIFY title VARCHAR(%d) CHARACTER SET utf8mb4", name, 30-10*place)
	}}
	truncation = step{"TRUNCATE", func(w *world, name string, _ int) {
		w.exec("TRUNCATE %s", name)
		w.exec("INSERT INTO %s (id) VALUES (1)", name)
	}}
	retention = step{"dropped partition", func(w *world, name string, place int) { w.exec("ALTER TABLE %s DROP PARTITION p%d", name, place) }}
	flush     = step{"flush of Redis", func(w *world, _ string, _ int) { w.redis.Do("FLUSHALL") }}
)

type pair struct {
	first, second step
	isShared      bool // the cache does not own its prefix, so a person must delete the keys of deleted rows
}

func (p pair) name() string {
	name := "pair: " + p.first.name + ", " + p.second.name
	if p.isShared {
		name += ", shared prefix"
	}
	return name
}

func allPairs() (pairs []pair) {
	for _, first := range []step{backfill, narrowing, retention, flush} {
		for _, second := range []step{narrowing, truncation, retention, flush} {
			pairs = append(pairs, pair{first: first, second: second})
		}
		pairs = append(pairs, pair{first: first, second: retention, isShared: true})
	}
	return pairs
}

func TestLong_PairsOfEventsNeedNobody(t *testing.T) {
	tier.Long(t)
	for _, p := range allPairs() {
		long.Case(t, p.name(), func(t *testing.T) {
			neededPerson, leftWrongKey := playPair(t, p)
			total.Pairs++
			if neededPerson {
				total.PairsNeededPerson++
			}
			if leftWrongKey {
				total.PairsLeftWrongKey++
			}
		})
	}
}

func TestPair_TruncateDuringAHarmlessRepairNeedsNobody(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	playPair(t, pair{first: narrowing, second: truncation})
}

func TestPair_PartitionThatIsDroppedDuringABackfillStopsBarriers(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	playPair(t, pair{first: backfill, second: retention, isShared: true})
}

// playPair fails the test for either of its results.
func playPair(t *testing.T, p pair) (neededPerson, leftWrongKey bool) {
	const name = "items"
	w := newWorld(t, size{nodes: 1, withoutSpotChecks: true})
	w.createTable(name, pairRows, fmt.Sprintf("PARTITION BY RANGE (id) (PARTITION p0 VALUES LESS THAN (%d), PARTITION p1 VALUES LESS THAN (%d), "+
		"PARTITION p2 VALUES LESS THAN MAXVALUE)", pairRows/10, pairRows/5))
	w.cluster.Must(harness.Request{Method: http.MethodPut, Path: "/v1/caches/" + name,
		Body: api.CacheRequest{Columns: []string{"id", "title"}, OwnsPrefix: new(!p.isShared)}}, new(api.Cache))

	var former []api.Reconciliation
	if p.first.play != nil {
		w.awaitCurrent(name)
		former = w.reconciliations()
		p.first.play(w, name, 0)
	}
	repair := w.awaitRepair(len(former), name)
	p.second.play(w, name, 1)
	if !slices.ContainsFunc(w.reconciliations(), func(x api.Reconciliation) bool { return x.ID == repair && x.State == api.ReconciliationRunning }) {
		t.Log("the first repair has ended before the second event")
	}

	// A barrier does not promise that a key exists, so the leader has some time to notice a flush. A stale key counts at once.
	var status api.Cache
	var isCurrent bool
	var report oracle.Report
	rows := oracle.Mapping{Table: name, ID: "id", Columns: []oracle.Column{{Name: "id", Number: true}, {Name: "title"}}, Prefix: name + ":"}
	for began := time.Now(); ; time.Sleep(time.Second) {
		status, isCurrent = w.awaitCalmOrQuestion(name)

		var err error
		report, err = oracle.Compare(t.Context(), w.db, services.GoRedis(w.redis), rows)
		w.must(err)
		hasStaleKey := slices.ContainsFunc(report.Differences, func(d oracle.Difference) bool { return d.Have != "" })
		if hasStaleKey || len(report.Differences) == 0 || time.Since(began) > personNeededAfter {
			break
		}
	}

	if neededPerson = !isCurrent && !p.isShared; neededPerson {
		t.Errorf("the cache needs a person: %s", status.Why)
	}
	if leftWrongKey = len(report.Differences) > 0 && (isCurrent || !p.isShared); leftWrongKey {
		t.Errorf("%d keys are wrong, such as %+v, and the barrier is %t", len(report.Differences), report.Differences[0], isCurrent)
	}
	return neededPerson, leftWrongKey
}

// awaitRepair returns the id of the repair that follows some earlier ones, when the rows of the first two partitions have their keys.
func (w *world) awaitRepair(earlier int, cache string) uint64 {
	w.Helper()
	var all []api.Reconciliation
	harness.Until(w, "a repair runs", func() bool {
		all = w.reconciliations()
		return len(all) > earlier && w.redis.Exists(fmt.Sprint(cache, ":", pairRows/5)) > 0
	})
	return all[earlier].ID
}

// awaitCalmOrQuestion waits until a barrier of a cache is true, or the cache has needed a person for a while.
func (w *world) awaitCalmOrQuestion(cache string) (status api.Cache, isCurrent bool) {
	w.Helper()
	lastWork := time.Now()
	harness.Eventually(w, 5*personAfter, "the end of the repairs", func() error {
		err := w.client.Barrier(w.Context(), cache)
		status = api.Cache{}
		w.cluster.Must(harness.Request{Method: http.MethodGet, Path: "/v1/caches/" + cache}, &status)

		if status.State == api.CacheRepairing && status.Reason != api.CacheAwaitsApproval {
			lastWork = time.Now()
		}
		if isCurrent = err == nil; isCurrent || time.Since(lastWork) > personNeededAfter {
			return nil
		}
		return err
	})
	return status, isCurrent
}
