package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	adoptedRows = 100

	// These are multiplied by the larger size. A pass over the keys outlasts the measurement, so no rest between two passes counts.
	usualOtherKeys = 30_000
	usualIdleTime  = 3 * time.Second

	namesInScan = 500 // the COUNT of each SCAN
)

// scan measures how many names Redis examines for idle adopted caches.
func (b *bench) scan(t harness.T) error {
	ctx, servers := t.Context(), stores.Start(t)
	w := b.newWorld(t, b.times, harness.Options{MySQL: servers.MySQLDSN, Binlog: servers.MySQLDSN, Redis: servers.RedisAddr})
	const others = "for n = 1, ARGV[1] do redis.call('SET', 'other:' .. n, '') end return 0"
	w.check(servers.Cache.Eval(ctx, others, nil, usualOtherKeys*b.times).Err())

	file := filepath.Join(t.TempDir(), "caches.yaml")
	w.check(os.WriteFile(file, []byte(cacheByNames(w, servers)), 0o600))
	w.run("apply", "--yes", "-f", file)
	awaitFirstChecks(w)

	idleTime := usualIdleTime * time.Duration(b.times)
	w.check(load.Wait(ctx, idleTime))
	before, began := scanCalls(w, servers), time.Now()
	w.check(load.Wait(ctx, idleTime))
	perSecond := float64((scanCalls(w, servers)-before)*namesInScan) / time.Since(began).Seconds()

	b.Figures["idle_adopted_names_per_s"] = perSecond
	b.Text("names that Redis examines each second for %d idle adopted caches\t%.0f", usualCaches, perSecond)
	return nil
}

// cacheByNames creates tables whose rows are cached by a column that ignores case, and returns the file that adopts them. Every other
// cache has values that spot checks can compare.
func cacheByNames(w *world, servers *stores.Pair) (file string) {
	ctx := w.t.Context()
	file = "caches:\n"
	for number := range usualCaches {
		table := fmt.Sprint("named", number)
		w.check(servers.Exec(ctx, "CREATE TABLE "+table+" (id INT PRIMARY KEY, name VARCHAR(40) NOT NULL UNIQUE)"))
		file += fmt.Sprintf("  %s: {adopt: ['%[1]s:{name}']}\n", table)

		for id := 1; id <= adoptedRows; id++ {
			name, value := fmt.Sprint("name-", id), "\x00unreadable"
			if number%2 == 0 {
				value = fmt.Sprintf(`{"id":%d,"name":%q}`, id, name)
			}
			w.check(servers.Exec(ctx, "INSERT INTO "+table+" VALUES (?, ?)", id, name))
			w.check(servers.Cache.Set(ctx, table+":"+name, value, 24*time.Hour).Err())
		}
	}
	return file
}

// awaitFirstChecks waits until no status depends on a scan any more.
func awaitFirstChecks(w *world) {
	for number := range usualCaches {
		w.await("the first checks of a cache", func() bool {
			var cache api.Cache
			w.get(fmt.Sprint("/v1/caches/named", number), &cache)
			return cache.State == api.CacheInStep || strings.Contains(cache.Why, "expires within")
		})
	}
}

func scanCalls(w *world, servers *stores.Pair) int {
	stats := servers.Cache.InfoMap(w.t.Context(), "commandstats").Item("Commandstats", "cmdstat_scan")
	count, _, _ := strings.Cut(strings.TrimPrefix(stats, "calls="), ",")
	calls, err := strconv.Atoi(count)
	w.check(err)
	return calls
}
