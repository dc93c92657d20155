package main

import (
	"fmt"

	"github.com/quiescehq/quiesce/bench/load"
)

// pair is a turn, and the turn without a cache that it is compared with.
type pair struct{ none, own turn }

func spread(pairs []pair, value func(pair) float64) load.Spread {
	values := make([]float64, len(pairs))
	for i, p := range pairs {
		values[i] = value(p)
	}
	return load.NewSpread(values)
}

// summarize reports a row for each way, from its turns in all rounds.
func (b *bench) summarize(ways []way, rounds [][]pair) {
	b.Text("\nmedians of %d rounds\tMySQL's CPU against no cache\tstatements a transaction\twrite against no cache\tcores of the follower\t"+
		"COMMIT to Redis, p50 and p99 ms\twrong keys", b.rounds)
	for i, w := range ways {
		pairs := rounds[i]
		figure := func(name string, value func(pair) float64) float64 {
			b.Figures[w.prefix+name] = spread(pairs, value).Median
			return b.Figures[w.prefix+name]
		}
		cpu := spread(pairs, func(p pair) float64 { return p.own.mysqlCores / p.none.mysqlCores })
		b.Figures[w.prefix+"mysql_cpu_ratio"] = cpu.Median
		figure("mysql_cores", func(p pair) float64 { return p.own.mysqlCores })
		figure("redis_cores", func(p pair) float64 { return p.own.redisCores })
		statements := figure("statements_per_transaction", func(p pair) float64 { return p.own.statements })
		write := figure("write_p50_ratio", func(p pair) float64 { return load.P50Ms(p.own.write) / load.P50Ms(p.none.write) })
		cores := figure("follower_cores", func(p pair) float64 { return p.own.ownCores })
		lag, wrong := "-", "-"
		if pairs[0].own.lag.Steps > 0 {
			p50 := figure("lag_p50_ms", func(p pair) float64 { return load.P50Ms(p.own.lag) })
			p99 := figure("lag_p99_ms", func(p pair) float64 { return load.P99Ms(p.own.lag) })
			lag = fmt.Sprintf("%.1f and %.1f", p50, p99)
		}
		if w.prefix != barePrefix { // nothing fills its cache, so that is not compared
			for _, p := range pairs {
				b.Figures[w.prefix+"wrong_keys"] += float64(p.own.wrongKeys)
			}
			wrong = fmt.Sprint(b.Figures[w.prefix+"wrong_keys"])
		}
		b.Text("%s\t%.2f (%.2f to %.2f)\t%.1f\t%.2f\t%.2f\t%s\t%s", w.label, cpu.Median, cpu.Low, cpu.High, statements, write, cores, lag, wrong)
	}
}
