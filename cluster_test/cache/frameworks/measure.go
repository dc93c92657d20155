package frameworks

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const manual = "docs/templates.md"

// report is the last line of the output. The figures for misses and staleness are those of the worst framework.
type report struct {
	Frameworks           int     `json:"frameworks"`
	StaleAtRest          int     `json:"stale_at_rest"`
	StaleWithoutRepeats  int     `json:"stale_without_repeats"`
	ForeignKeysTouched   int     `json:"foreign_keys_touched"`
	ApplicationErrors    int64   `json:"application_errors"`
	ExtraMissesPerChange float64 `json:"extra_misses_per_change"`
	ExtraMissesIfLate    float64 `json:"extra_misses_if_late"` // while the replica lags
	StaleP99Ms           int64   `json:"stale_p99_ms"`

	Applications             int   `json:"applications"`
	StalePages               int   `json:"stale_pages"`
	StalePagesWithoutQuiesce int   `json:"stale_pages_without_quiesce"`
	ListFreshMaxMs           int64 `json:"list_fresh_max_ms"`
	ListFreshAfterFailoverMs int64 `json:"list_fresh_after_failover_ms"`

	BusyHitPercent          float64 `json:"busy_hit_percent"` // of a query cache, while a column that no page shows changes once a second
	BusyHitPercentIfIgnored float64 `json:"busy_hit_percent_if_ignored"`
}

func (r *report) compareRounds(w *world, shops []*shop) {
	plainRound := &round{world: w, shops: shops, repeats: true}
	plain := plainRound.play()
	w.lag(1)
	late := (&round{world: w, shops: shops, repeats: true}).play()
	mixed := (&round{world: w, shops: shops, repeats: true, mixed: true}).play()
	w.want("quiesce cache status", 0)
	for _, s := range shops {
		w.Must(w.t, `{ quiesce mapping show "$1"; echo "repeat_after_ms: 0"; } >once.yaml; quiesce cache add "$1" -f once.yaml`, s.name)
	}
	plainOnce := (&round{world: w, shops: shops}).play()
	mixedOnce := (&round{world: w, shops: shops, mixed: true}).play()
	for i, s := range shops {
		extraIn := func(o outcome) float64 {
			return float64(100*(o.misses-plainOnce[i].misses)/len(plainRound.changes)) / 100
		}
		extra := extraIn(plain[i])
		r.ExtraMissesIfLate = max(r.ExtraMissesIfLate, extraIn(late[i]))
		p99 := percentile99(plain[i].staleFor)
		w.t.Logf("%-8s stale at rest %d and %d, without repeats %d and %d (plain and mixed readers); %.2f more misses a change; "+
			"plain readers saw old rows for %v, with mixed readers for %v", s.name, plain[i].staleAtRest, mixed[i].staleAtRest,
			plainOnce[i].staleAtRest, mixedOnce[i].staleAtRest, extra, p99, percentile99(mixed[i].staleFor))
		r.StaleAtRest += plain[i].staleAtRest + late[i].staleAtRest + mixed[i].staleAtRest
		r.StaleWithoutRepeats += plainOnce[i].staleAtRest + mixedOnce[i].staleAtRest
		r.ExtraMissesPerChange, r.StaleP99Ms = max(r.ExtraMissesPerChange, extra), max(r.StaleP99Ms, p99.Milliseconds())
	}
}

func percentile99(all []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(all))[len(all)*99/100].Round(time.Millisecond)
}

// adopt checks that the manual shows the application's own call, and that the survey proposes its template. Then it runs the
// manual's command.
func (w *world) adopt(f framework) {
	if !strings.Contains(checks.Source(w.t, manual), f.call) || !strings.Contains(checks.Source(w.t, f.source()), f.call) {
		w.t.Fatalf("%s and %s must both have %s", manual, f.source(), f.call)
	}
	before := len(w.dump())
	command := strings.TrimSpace(checks.Printed(w.t, manual, "--key '"+f.template+"'\n")) + " --name " + f.name
	if !strings.Contains(command, "--target") {
		command += " --target " + f.target
	}
	values := "cannot compare them"
	if f.readable {
		values = "are compared with the columns"
	}
	w.want(command, 0, values)
	w.awaitFollowing(f.name)
	if after := len(w.dump()); after != before {
		w.t.Errorf("the adoption has left %d of %d keys", after, before)
	}
}

// wantProposed requires that the survey guesses a framework's template. It may decline one with much other data among its keys.
func (w *world) wantProposed(f framework) {
	w.want("quiesce cache adopt products --target "+f.target+" | sed -n '/seem to cache/,/^[A-Z]/p'", 0, " "+f.template+" ", "!lock", "!draft")
}

func (w *world) awaitReplica() {
	harness.Eventually(w.t, harness.ReadyWithin, "the replica has all rows", func() error {
		return w.replica.QueryRow("SELECT 1 FROM shop.products WHERE id = ?", rows).Scan(new(int))
	})
}

// inDatabases calls f for the two databases of Redis that the applications use.
func (w *world) inDatabases(f func(*redis.Client)) {
	for number := range 2 {
		client := redis.NewClient(&redis.Options{Addr: w.redis.Addr, DB: number})
		f(client)
		must(w.t, client.Close())
	}
}

// dump returns the values of all keys but Quiesce's own.
func (w *world) dump() map[string]string {
	all := map[string]string{}
	w.inDatabases(func(client *redis.Client) {
		keys, err := client.Keys(w.t.Context(), "*").Result()
		must(w.t, err)
		for _, key := range keys {
			if !strings.HasPrefix(key, "qg:") {
				all[key] = client.Dump(w.t.Context(), key).Val()
			}
		}
	})
	return all
}

// removeKeys removes the products of all applications from Redis.
func (w *world) removeKeys() {
	var keys []string
	for _, f := range frameworks {
		for id := 1; id <= rows; id++ {
			keys = append(keys, strings.Replace(f.template, "{id}", fmt.Sprint(id), 1))
		}
	}
	w.inDatabases(func(client *redis.Client) { must(w.t, client.Del(w.t.Context(), keys...).Err()) })
}
