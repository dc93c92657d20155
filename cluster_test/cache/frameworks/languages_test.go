package frameworks

import (
	"net/http"
	"os"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestLong_ExamplesInOtherLanguagesKeepTheGuarantees(t *testing.T) {
	tier.Long(t)
	if os.Getenv("QUIESCE_FRAMEWORKS") == "" {
		long.NotRun(t, "Python and Node.js with their libraries, which make frameworks fetches")
	}

	for interpreter, file := range map[string]string{"django": "leases.py", "node": "leases.cjs"} {
		long.Case(t, "the example behind "+file, func(t *testing.T) {
			w := newWorld(t, 1, false)
			w.Must(t, "quiesce cache adopt products --target cache --key 'product:{id}'")
			var source api.WatermarkSource
			leader := w.cluster.Leader()
			w.cluster.Must(harness.Request{Method: http.MethodGet, Path: "/v1/watermarks"}, &source)
			socket := "QUIESCE_SOCKET=" + path.Join(os.TempDir(), interpreter+".sock") // the path of a socket must be short
			w.With(socket).Start(t, "exec quiesce agent")

			var failures atomic.Int64
			start := func() *worker {
				return w.startProgram(interpreter, path.Join("cluster_test/cache/frameworks/apps", interpreter, file), &failures,
					"TARGET="+source.Cluster+"/cache", socket)
			}
			slow, fast := start(), start()
			w.checkSlowLoads(t, slow, fast)

			leader.Kill()
			if fast.ask("barrier", 0, 0).hit {
				t.Error("a barrier is true without a cluster")
			}
			w.checkStoppedCluster(t, slow, fast)
			if n := failures.Load(); n > 0 {
				t.Errorf("%d requests have failed, want none", n)
			}
		})
	}
}

func (w *world) checkSlowLoads(t *testing.T, slow, fast *worker) {
	change := func() {
		w.exec("UPDATE shop.products SET version = version + 1 WHERE id = 1")
		harness.Until(t, "a true barrier", func() bool { return fast.ask("barrier", 0, 0).hit })
	}

	slow.ask("get", 2, 0)
	for _, pause := range append(slices.Repeat([]time.Duration{200 * time.Millisecond}, 20), 1200*time.Millisecond) {
		change()
		var loading sync.WaitGroup
		loading.Go(func() { slow.ask("get", 1, pause) })
		time.Sleep(pause / 4)
		change()

		during := fast.ask("get", 1, 0)
		loading.Wait()
		if after, want := fast.ask("get", 1, 0), w.versionOf(1); during.version != want || after.version != want {
			t.Fatalf("during a slow load the version is %d, and then %d, want %d", during.version, after.version, want)
		}
	}
	if !fast.ask("get", 2, 0).hit {
		t.Error("a value of more than five seconds is loaded again although the watermark is young")
	}
}

func (w *world) checkStoppedCluster(t *testing.T, workers ...*worker) {
	const bound = 5 * time.Second
	w.exec("UPDATE shop.products SET version = version + 1 WHERE id = 1")
	changed, want := time.Now(), w.versionOf(1)

	var lastLoad time.Time
	for i := 0; time.Since(changed) < 3*bound; i++ {
		r := workers[i%len(workers)].ask("get", 1, 0)
		if age := r.at.Sub(changed); r.version != want && age > bound {
			t.Fatalf("%s after the change, the version is %d, want %d", age, r.version, want)
		}
		if gap := time.Since(lastLoad); !r.hit && gap < bound-time.Millisecond { // Redis counts whole milliseconds
			t.Fatalf("two loads were %s apart, want at least %s", gap, bound)
		}
		if !r.hit {
			lastLoad = r.at
		}
		time.Sleep(20 * time.Millisecond)
	}
}
