package main

import (
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/bench/load"
)

// reading is one figure of a turn.
type reading struct {
	name, label  string
	of           func(turn) float64
	withoutCache bool // the turn without a cache has it, too
}

var (
	fillSeconds = reading{"fill_s", "backfill, seconds", func(t turn) float64 { return t.fill.took.Seconds() }, false}
	writeP50    = reading{"write_p50_ms", "the application's write, p50 ms", func(t turn) float64 { return load.P50Ms(t.steady.write) }, true}
	steadyCores = reading{"steady_cores", "cores of the follower", func(t turn) float64 { return t.steady.cores }, false}
	lagP50      = reading{"lag_p50_ms", "COMMIT to Redis, p50 ms", func(t turn) float64 { return load.P50Ms(t.steady.lag) }, false}
	lagP99      = reading{"lag_p99_ms", "COMMIT to Redis, p99 ms", func(t turn) float64 { return load.P99Ms(t.steady.lag) }, false}
	steadyMySQL = reading{"steady_mysql_cores", "cores of MySQL", func(t turn) float64 { return t.steady.mysqlCores }, true}
	bulkRate    = reading{"bulk_rows_per_s", "bulk: rows a second", func(t turn) float64 { return t.bulk.rate }, false}
	bulkOwn     = reading{"bulk_us", "bulk: CPU µs of the follower a row", func(t turn) float64 { return t.bulk.ownUs }, false}
	bulkMySQL   = reading{"bulk_mysql_us", "bulk: CPU µs of MySQL a row", func(t turn) float64 { return t.bulk.mysqlUs }, false}
	bulkRedis   = reading{"bulk_redis_us", "bulk: CPU µs of Redis a row", func(t turn) float64 { return t.bulk.redisUs }, false}

	steadyReadings = []reading{
		writeP50,
		{"write_p99_ms", "the application's write, p99 ms", func(t turn) float64 { return load.P99Ms(t.steady.write) }, true},
		lagP50,
		lagP99,
		steadyCores,
		steadyMySQL,
		{"steady_redis_cores", "cores of Redis", func(t turn) float64 { return t.steady.redisCores }, false},
		{"own_commits_per_s", "the follower's commits in MySQL a second", func(t turn) float64 { return t.steady.otherCommitsPerSecond }, false},
	}
	bulkReadings = []reading{
		bulkRate,
		bulkOwn,
		bulkMySQL,
		bulkRedis,
		{"redis_mb", "bulk: MB of Redis afterwards", func(t turn) float64 { return t.bulk.redisMB }, false},
	}
)

func (t turn) String() string {
	var parts []string
	if t.fill.took > 0 {
		parts = append(parts, fmt.Sprintf("fill %.1f s", t.fill.took.Seconds()))
	}
	if write := load.P50Ms(t.steady.write); write > 0 {
		parts = append(parts, fmt.Sprintf("write %.2f ms, %.2f cores", write, t.steady.cores))
	}
	if lag := load.P50Ms(t.steady.lag); lag > 0 {
		parts = append(parts, fmt.Sprintf("lag %.1f and %.1f ms", lag, load.P99Ms(t.steady.lag)))
	}
	if t.bulk.rate > 0 {
		parts = append(parts, fmt.Sprintf("bulk %.0f rows/s, %.1f µs of Redis a row", t.bulk.rate, t.bulk.redisUs))
	}
	if t.change.took > 0 {
		parts = append(parts, fmt.Sprintf("barrier after %.1f s, %.1f CPU s, %.0f MB", t.change.took.Seconds(), t.change.cpuSeconds, t.change.after.peakMB))
	}
	return strings.Join(parts, "; ")
}

func noneOf(r round) turn    { return r.none }
func bareOf(r round) turn    { return r.bare }
func quiesceOf(r round) turn { return r.quiesce }

// spread summarizes one value of each round.
func spread(rounds []round, value func(round) float64) load.Spread {
	values := make([]float64, len(rounds))
	for i, r := range rounds {
		values[i] = value(r)
	}
	return load.NewSpread(values)
}

func (b *bench) summarize(rounds []round) {
	b.Text("\nmedians of %d rounds\tno cache\tbare follower\tQuiesce", len(rounds))
	if b.Has(partSteady) {
		b.medians(rounds, steadyReadings)
	}
	if b.Has(partBulk) {
		b.medians(rounds, bulkReadings)
	}
	b.Text("\nratios\tmedian\tlowest\thighest")
	if b.Has(partSteady) {
		b.ratio(rounds, "write_p50_ratio_none", writeP50, noneOf)
		b.ratio(rounds, "steady_cpu_ratio_bare", steadyCores, bareOf)
	}
	if b.Has(partBulk) {
		b.ratio(rounds, "bulk_ratio_bare", bulkRate, bareOf)
		b.ratio(rounds, "redis_cpu_ratio_bare", bulkRedis, bareOf)
	}
}

// medians reports readings. The figures of Quiesce have the plain names.
func (b *bench) medians(rounds []round, readings []reading) {
	for _, x := range readings {
		cell := func(suffix string, side func(round) turn) string {
			median := spread(rounds, func(r round) float64 { return x.of(side(r)) }).Median
			b.Figures[x.name+suffix] = median
			return fmt.Sprintf("%.2f", median)
		}
		without := ""
		if x.withoutCache {
			without = cell("_none", noneOf)
		}
		b.Text("%s\t%s\t%s\t%s", x.label, without, cell("_bare", bareOf), cell("", quiesceOf))
	}
}

// ratio reports a reading of Quiesce divided by that of another turn in the same round.
func (b *bench) ratio(rounds []round, name string, x reading, other func(round) turn) {
	s := spread(rounds, func(r round) float64 { return x.of(r.quiesce) / x.of(other(r)) })
	b.Figures[name] = s.Median
	b.Text("%s\t%.2f\t%.2f\t%.2f", name, s.Median, s.Low, s.High)
}
