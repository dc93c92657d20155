package main

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// repairDrift plants differences in the cache under load. One reconciliation must find them, the next one repair them,
// and the last one find none.
func (d *demo) repairDrift() {
	d.awaitVouched()
	planted, err := plant(d.Context(), d.cache, d.load.book.quietOnes())
	d.must(err)
	found := d.runReconciliation("dry_run")
	stale, missing := d.differences(found.ID)
	exact := slices.Equal(stale, sorted(planted.stale)) && slices.Equal(missing, sorted(planted.missing)) &&
		found.Counts.Differences == quietOrders && found.Counts.Repaired == 0
	d.report.figure("drift_planted", quietOrders)
	d.report.figure("drift_found", found.Counts.Differences)
	d.report.check("drift is found exactly", exact, "planted %d stale (%d of them swapped) and %d missing, found %d and %d, of %d rows under load",
		len(planted.stale), 2*swappedPairs, len(planted.missing), found.Counts.Stale, found.Counts.Missing, found.Counts.Rows)

	repaired := d.runReconciliation("rewrite")
	d.report.figure("drift_repaired", repaired.Counts.Repaired)
	d.report.check("drift is repaired", repaired.Counts.Repaired == quietOrders, "%d of %d rows", repaired.Counts.Repaired, quietOrders)

	again := d.runReconciliation("dry_run")
	c := again.Counts
	d.report.check("a reconciliation after it is clean", c.Differences == 0 && c.Rows > 0 && again.Expected == again.Actual,
		"%d differences in %d rows, %d of them changing", c.Differences, c.Rows, c.InFlight)
}

func sorted(keys []string) []string { return slices.Sorted(slices.Values(keys)) }

// settle ends the load, waits until all events are delivered, and checks what the clients have seen.
func (d *demo) settle() {
	if served := d.load.tally.Counts().OK; served < okMin { // the short form gets here earlier
		d.awaitServed(okMin - served)
	}
	d.load.finish()
	d.direct.finish()
	d.products.finish()
	d.await("the outbox to be empty", func() string {
		if stats := d.outbox(); stats.Pending > 0 {
			return pending(stats)
		}
		return ""
	})
	c := d.load.tally.Counts()
	d.report.figure("requests_ok", c.OK)
	d.report.figure("requests_retried", c.Retried)
	d.report.figure("requests_failed", c.Failed)
	d.report.figure("attempts_cut", c.Cut)
	d.report.figure("attempts_refused", c.Refused)
	d.report.figure("attempts_timed_out", c.Timed)
	d.report.figure("attempts_gated", c.Gated)
	d.report.figure("attempts_busy", c.Busy)
	d.report.check("every request succeeded in the end", (c.Failed == 0 || d.short) && c.OK >= okMin, "%d ok, %d of them after a retry, %d failed", c.OK, c.Retried, c.Failed)
	d.report.check("no connection was cut or refused", c.Cut+c.Refused == 0 && (c.Timed == 0 || d.short), "cut %d, refused %d, timed out %d", c.Cut, c.Refused, c.Timed)

	calls, failed, broken := d.direct.calls.Load(), d.direct.failed.Load(), d.direct.broken.Load()
	d.report.figure("calls_ok", calls-failed)
	d.report.check("every call to the nodes succeeded", failed == 0 && calls >= callsMin, "%d calls, %d failed", calls, failed)
	d.report.check("locks are exclusive and tokens rise", broken == 0 && calls >= callsMin, "%d violations", broken)
	d.judgeEvents()
}

func (d *demo) judgeEvents() {
	given, done, err := d.direct.delivered(d.Context())
	d.must(err)
	stats := d.outbox()
	p50, p99 := d.direct.percentile(0.5), d.direct.percentile(0.99)
	d.report.figure("events_accepted", given)
	d.report.figure("events_delivered", done)
	d.report.figure("events_dead", stats.Dead)
	d.report.figure("lag_p50_ms", milliseconds(p50))
	d.report.figure("lag_p99_ms", milliseconds(p99))
	d.report.check("every accepted event was delivered", given > 0 && given == done && stats.Dead == 0 && stats.Pending == 0,
		"%d accepted, %d delivered, %d dead letters; lag p50 %.1f ms, p99 %.1f ms", given, done, stats.Dead, milliseconds(p50), milliseconds(p99))
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1_000 }

// compare compares the clients with the ledger, and the table with the cache.
func (d *demo) compare() {
	a, err := auditLedger(d.Context(), d.db, d.load.book.acked)
	d.must(err)
	d.report.figure("ledger_acknowledged", a.acked)
	d.report.figure("ledger_committed", a.committed)
	d.report.check("acknowledged is committed exactly once", a.exact() || d.short && a.committed > 0 && a.lost+a.uneven == 0, "%v", a)

	inTable, err := tableRows(d.Context(), d.db)
	d.must(err)
	inCache, err := cacheRows(d.Context(), d.cache)
	d.must(err)
	table, cache := sumRows(inTable), sumRows(inCache)
	d.report.figure("digest_table", table.sum)
	d.report.figure("digest_cache", cache.sum)
	d.report.check("table and cache are equal", table == cache && table.rows > 0, "table %v, cache %v", table, cache)
	for _, line := range differing(inTable, inCache) {
		d.report.say("%s", line)
	}
	d.compareProducts()
}

// end stops the application, so that nothing changes any more, and compares the nodes.
func (d *demo) end() {
	d.rollout(api.RolloutRules{Intent: api.RolloutShutdown, Services: []string{ordersService}, AllowZero: true})
	codes := make([]int, ordersCount)
	for n := range codes {
		codes[n] = d.apps[appName(n)].Wait(d, stopLimit)
	}
	d.report.check("a rollout stops the service", allZero(codes), "exit codes %v", codes)
	d.compareNodes()
}

// compareNodes waits until all nodes have applied the same entries, and then compares their states.
func (d *demo) compareNodes() {
	seen := make([]api.Cluster, len(d.cluster.Nodes))
	d.await("all nodes to have applied the same", func() string {
		for i, n := range d.cluster.Nodes {
			answer, err := d.cluster.Send(d.Context(), n, harness.Request{Method: http.MethodGet, Path: "/v1/cluster?consistency=stale"})
			if err == nil {
				err = answer.Into(&seen[i])
			}
			if err != nil {
				return err.Error()
			}
			if seen[i].AppliedIndex != seen[0].AppliedIndex {
				return fmt.Sprintf("nodes have applied %d and %d", seen[0].AppliedIndex, seen[i].AppliedIndex)
			}
		}
		return ""
	})
	digests := []string{}
	for _, one := range seen {
		digests = append(digests, one.Digest)
	}
	d.report.figure("digest_nodes", digests)
	same := seen[0].Digest != "" && len(slices.Compact(slices.Clone(digests))) == 1
	d.report.check("all nodes hold the same state", same, "%d nodes at index %d: %.12s", len(seen), seen[0].AppliedIndex, digests)
}
