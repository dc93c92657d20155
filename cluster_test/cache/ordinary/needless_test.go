package ordinary

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// These tests play events under load in which nothing is missed, and which must therefore cause no repair.

// causesSince returns the causes of the repairs that follow some earlier reconciliations.
func (w *world) causesSince(earlier []api.Reconciliation) (causes []string) {
	for _, p := range w.reconciliations() {
		isNew := len(earlier) == 0 || p.ID > earlier[len(earlier)-1].ID
		if isNew && p.Cause != "" {
			causes = append(causes, p.Mapping+": "+p.Cause)
		}
	}
	return causes
}

// part is a process of an installation.
type part struct {
	name        string
	stop, start func()
}

// newBusyWorld returns three nodes with an adopted and a write-through cache, whose hot rows change until stop is called.
func newBusyWorld(t *testing.T) (w *world, stop func()) {
	w = newWorld(t, size{nodes: 3})
	w.createTable("items", hotRows+coldRows, "")
	w.store("items:1")
	w.declare("items: {adopt: ['items:{id}']}\n  copies: {table: items, key: 'copies:{id}', columns: [id, n]}")
	w.awaitCurrent("items")
	w.awaitCurrent("copies")

	stop = repeat(50*time.Millisecond, func() {
		_, _ = w.db.Exec("UPDATE items SET n = n + 1 WHERE id = ?", 1+rand.IntN(hotRows)) // it fails while MySQL is down
	})
	t.Cleanup(stop)
	return w, stop
}

// stopRedisSlowly makes Redis save when it stops, as it does by default, and take about so long for that, as with a lot of data.
func (w *world) stopRedisSlowly(saveFor time.Duration) {
	const ballast = 1_000 // keys, so that the time does not depend on the others
	w.redis.Do("EVAL", "for n = 1, ARGV[1] do redis.call('SET', 'ballast:' .. n, '') end return 0", 0, ballast)
	w.redis.Do("CONFIG", "SET", "save", "3600 1")
	w.redis.Do("CONFIG", "SET", "rdb-key-save-delay", saveFor.Microseconds()/int64(len(w.redis.Keys("*"))))
	w.redis.Stop()
}

// parts returns the processes. The next one stops while Redis still saves, until awaitRedis is called.
func (w *world) parts(saveFor time.Duration) (_ []part, awaitRedis func()) {
	var saving sync.WaitGroup
	stopRedis := func() {
		saving.Go(func() { w.stopRedisSlowly(saveFor) })
		time.Sleep(rand.N(saveFor + time.Second))
	}
	parts := []part{{"MySQL", w.pair.StopMySQL, w.pair.StartMySQL}, {"Redis", stopRedis, w.redis.Start}}
	for _, n := range w.cluster.Nodes {
		parts = append(parts, part{n.ID, func() { n.Term(); n.Wait() }, n.Start})
	}
	return parts, saving.Wait
}

// rebootInRandomOrder stops all parts one after the other, and starts them in another order. It reports whether that has caused a repair.
func (w *world) rebootInRandomOrder(t *testing.T, random *rand.Rand) (wasRepaired bool) {
	saveFor := time.Duration(random.IntN(15_000)) * time.Millisecond
	earlier := w.reconciliations()
	parts, awaitRedis := w.parts(saveFor)
	story := []string{"leader " + w.cluster.Leader().ID, "Redis saves for " + saveFor.String()}
	for _, verb := range []string{"stop", "start"} {
		awaitRedis()
		random.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
		for _, p := range parts {
			story = append(story, verb+" "+p.name)
			if verb == "stop" {
				p.stop()
			} else {
				p.start()
				time.Sleep(time.Duration(random.IntN(1_500)) * time.Millisecond)
			}
		}
	}

	w.cluster.AwaitWhole()
	w.awaitCurrent("items")
	w.awaitCurrent("copies")
	causes := w.causesSince(earlier)
	if len(causes) > 0 {
		t.Errorf("got the repairs %q after: %s", causes, strings.Join(story, ", "))
	}
	return len(causes) > 0
}

// expectCurrentCopies compares the hot rows with their keys.
func (w *world) expectCurrentCopies() {
	w.Helper()
	w.awaitCurrent("copies")
	for id := 1; id <= hotRows; id++ {
		want := services.Value[string](w, w.db, fmt.Sprintf(`SELECT CONCAT('{"id":', id, ',"n":', n, '}') FROM items WHERE id = %d`, id))
		if got := w.redis.Get(fmt.Sprint("copies:", id)); got != want {
			w.Errorf("a key has %s, want %s", got, want)
		}
	}
}

func TestLong_RebootsCauseNoRepair(t *testing.T) {
	tier.Long(t)
	long.Case(t, "reboots in random orders", func(t *testing.T) {
		w, stop := newBusyWorld(t)
		random := rand.New(rand.NewPCG(*seed, 1))
		for range *reboots {
			total.Reboots++
			if w.rebootInRandomOrder(t, random) {
				total.RebootsRepaired++
			}
		}
		stop()
		w.expectCurrentCopies()
	})
}

func TestReboot_OfEverythingAtOnceCausesNoRepair(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w, stop := newBusyWorld(t)
	earlier := w.reconciliations()

	var saving sync.WaitGroup
	saving.Go(func() { w.stopRedisSlowly(8 * time.Second) })
	time.Sleep(100 * time.Millisecond) // until it is silent
	for _, n := range w.cluster.Nodes {
		n.Term()
	}
	saving.Wait()
	w.pair.StopMySQL()
	for _, n := range w.cluster.Nodes {
		n.Wait()
	}

	for _, n := range w.cluster.Nodes {
		n.Start()
	}
	w.cluster.AwaitWhole()
	w.pair.StartMySQL()
	w.redis.Start()

	stop()
	w.awaitCurrent("items")
	w.expectCurrentCopies()
	if causes := w.causesSince(earlier); len(causes) > 0 {
		t.Errorf("got the repairs %q, want none", causes)
	}
}

// In the twins, Redis comes back with older data, which has a stale key.
func TestReboot_WithRedisFirstDownAndLastUpIsRepairedOnlyAfterALoss(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	for _, comesBack := range []string{"with all data", "with an old dump", "as a replica that was cut off"} {
		t.Run(comesBack, func(t *testing.T) {
			t.Parallel()
			w, stop := newBusyWorld(t)
			const right, stale = "items:20", "items:21"
			w.store(right, stale)

			if comesBack == "as a replica that was cut off" {
				w.dumpThroughReplica(stale)
			} else {
				w.redis.Do("SAVE")
			}
			w.exec("UPDATE items SET n = 7 WHERE id = 21")
			harness.Until(t, "the last repeat", w.isSettled("items"))

			earlier := w.reconciliations()
			if comesBack == "with all data" {
				w.redis.Do("CONFIG", "SET", "save", "3600 1")
			}
			w.redis.Stop()
			harness.Until(t, "a false barrier", func() bool { return w.client.Barrier(t.Context(), "items") != nil })
			w.withoutNodes(func() {})
			w.redis.Start()

			w.awaitCurrent("items")
			w.expectGone(stale)
			if causes := w.causesSince(earlier); comesBack == "with all data" && len(causes) > 0 {
				t.Errorf("got the repairs %q, want none", causes)
			}
			stop()
			w.expectCurrentCopies()
		})
	}
}

// dumpThroughReplica lets a replica get a key, promotes it, and puts its dump where Redis will load it.
func (w *world) dumpThroughReplica(key string) {
	host, port, _ := strings.Cut(w.redis.Addr, ":")
	replica := services.OwnRedis(w, "--replicaof", host, port)
	harness.Until(w, "the replica has the key", func() bool {
		return replica.Info("replication", "master_link_status") == "up" && replica.Exists(key) > 0
	})

	replica.Do("REPLICAOF", "NO", "ONE")
	replica.Do("SAVE")
	w.must(os.Rename(filepath.Join(replica.Dir, "dump.rdb"), filepath.Join(w.redis.Dir, "dump.rdb")))
}

func TestLong_BatchJobBesideCascadesCausesNoRepair(t *testing.T) {
	tier.Long(t)
	long.Case(t, "batch job beside cascades", func(t *testing.T) {
		const rows, authors = 30_000, 6
		w := newWorld(t, size{nodes: 1})
		w.createReplies(44)
		var keys []string
		for id := 1; id <= 44; id++ {
			keys = append(keys, fmt.Sprint("replies:", id))
		}
		w.store(keys...)

		tables := []string{"stock", "prices", "labels"}
		file := "replies: {adopt: ['replies:{id}']}"
		for _, name := range tables {
			w.createTable(name, rows, "")
			file += fmt.Sprintf("\n  %s: {key: '%[1]s:{id}', columns: [id, n]}", name)
		}
		w.declare(file)
		w.awaitCurrent("replies")

		earlier := w.reconciliations()
		var lagMax time.Duration
		for author := 1; author <= authors; author++ {
			for began := time.Now(); time.Since(began) < 10*time.Second; {
				for _, name := range tables {
					w.exec("UPDATE %s SET n = n + 1", name)
				}
				lagMax = max(lagMax, w.awaitLagBelow(20*time.Second, "replies"))
			}
			w.exec("DELETE FROM authors WHERE id = %d", author)
		}
		t.Logf("the reader was up to %s behind", lagMax.Round(time.Second))

		w.awaitAll(tables)
		w.awaitCalmOrQuestion("replies")
		w.expectGone(keys[:authors]...)
		w.expectKept(keys[authors:]...)
		if causes := w.causesSince(earlier); len(causes) > 0 {
			t.Errorf("got the repairs %q, want none", causes)
		}
	})
}

// awaitLagBelow keeps a job from outrunning a slow machine by more than the minute that is promised. It returns the lag that it has found.
func (w *world) awaitLagBelow(limit time.Duration, cache string) (found time.Duration) {
	for began := time.Now(); time.Since(began) < limit; time.Sleep(200 * time.Millisecond) {
		var status api.Cache
		w.cluster.Must(harness.Request{Method: http.MethodGet, Path: "/v1/caches/" + cache}, &status)
		if status.CurrentAgeMs == nil { // a repair has begun
			break
		}

		lag := time.Duration(*status.CurrentAgeMs) * time.Millisecond
		if found = max(found, lag); lag < limit {
			break
		}
	}
	return found
}
