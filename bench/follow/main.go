package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/bench/bare"
	"github.com/quiescehq/quiesce/bench/command"
	"github.com/quiescehq/quiesce/bench/figure"
	"github.com/quiescehq/quiesce/fsm"
)

const (
	partSteady = "steady"
	partBulk   = "bulk"
	partFill   = "fill"
	partGrowth = "growth"

	partAdopted       = "adopted"
	partAdoptedGrowth = "adopted-growth"
	partRedisCluster  = "redis-cluster"
	partTables        = "tables"
	partTriggers      = "triggers"
	partStall         = "stall"

	roundsMax = 20
	rowsMax   = 10_000_000
	rateMax   = 20_000
	windowMax = 10 * time.Minute

	distanceMsMax = 200
)

var (
	partsWithOrders = []string{partSteady, partBulk, partFill, partGrowth, partAdopted, partAdoptedGrowth, partRedisCluster} // share one large table
	parts           = append(partsWithOrders, partTables, partTriggers, partStall)
)

var roundGoals = []figure.Goal{
	{Figure: "redis_cpu_ratio_bare", Limit: 2, AtMost: true},
	{Figure: "write_p50_ratio_none", Limit: 1.1, AtMost: true},
	{Figure: "lag_p99_ms", Limit: 10, AtMost: true},
	{Figure: "bulk_ratio_bare", Limit: 1},
	{Figure: "steady_cpu_ratio_bare", Limit: 2.5, AtMost: true},
	{Figure: "fill_ratio_bare", Limit: 0.6},
	{Figure: "fill_growth_tenfold", Limit: 11, AtMost: true},
	{Figure: "fill_tenfold_leader_mb", Limit: 250, AtMost: true},
	{Figure: "fill_lag_p99_ms", Limit: 50, AtMost: true},
	{Figure: "shards_bulk_rows_per_s_ratio", Limit: 0.7},
	{Figure: "shards_lag_p99_ms_ratio", Limit: 2, AtMost: true},
	{Figure: "shards_sessions_ratio", Limit: 1, AtMost: true},
}

var adoptedGoals = []figure.Goal{
	{Figure: "adopted_barrier_ratio_written", Limit: 1, AtMost: true},
	{Figure: "adopted_cpu_ratio_written", Limit: 1.5, AtMost: true},
}

var adoptedGrowthGoals = []figure.Goal{
	{Figure: "written_tenfold_growth", Limit: 11, AtMost: true},
	{Figure: "adopted_tenfold_growth", Limit: 11, AtMost: true},
	{Figure: "written_tenfold_peak_mb", Limit: 400, AtMost: true},
	{Figure: "adopted_tenfold_peak_mb", Limit: 400, AtMost: true},
}

type options struct {
	command.Options
	rounds  int
	rows    int
	shards  int
	rate    int
	window  time.Duration
	folders string
	against string

	tableCounts, distancesMs []int
	commandLine              string
}

// writes returns the number of rows that the steady load updates.
func (o options) writes() int { return int(o.window.Seconds() * float64(o.rate)) }

// follows reports whether a part is measured in which rows change.
func (o options) follows() bool { return o.Has(partSteady) || o.Has(partBulk) }

// hasRounds reports whether a part is measured that needs the rounds.
func (o options) hasRounds() bool { return o.follows() || o.Has(partFill) || o.Has(partGrowth) }

func main() {
	command.Program[options]{Name: "follow", Parse: parse, Measure: measure, Server: bare.Command, Serve: bare.Run}.Main()
}

func parse(args []string, out io.Writer) (options, error) {
	o := options{tableCounts: []int{3, 30, 300}, distancesMs: []int{0, 30}}
	flags := o.Flags("follow", parts, "CPU profiles of leader, follower and client", out)
	flags.IntVar(&o.rounds, "rounds", 3, "rounds, each with a turn for no cache, the bare follower, the plain loader and Quiesce")
	flags.IntVar(&o.rows, "rows", 300_000, "rows of the table")
	flags.IntVar(&o.shards, "shards", 256, "tables over which a further turn spreads the same rows; 0 leaves that turn out")
	flags.IntVar(&o.rate, "rate", 500, "writes a second of the steady load")
	flags.DurationVar(&o.window, "window", 10*time.Second, "length of the steady load")
	flags.StringVar(&o.folders, "folders", "/dev/shm", "where the nodes keep their data; MySQL keeps its own in TMPDIR")
	flags.StringVar(&o.against, "against", "", "the path of another build of the node, which also gets turns in the parts redis-cluster, triggers and stall")
	flags.Func("tables", "the numbers of small tables in the part tables (default 3,30,300)", numbersFlag(&o.tableCounts, 1, fsm.MappingsMax))
	flags.Func("distances", "the milliseconds that this part adds to each round trip (default 0,30)", numbersFlag(&o.distancesMs, 0, distanceMsMax))
	flags.StringVar(&o.commandLine, "cli", "", "the absolute path of another build of quiesce, under that name, which this part runs")
	if err := o.Parse(flags, args); err != nil {
		return o, err
	}
	switch {
	case o.rounds < 1 || o.rounds > roundsMax:
		return o, fmt.Errorf("-rounds must be between 1 and %d", roundsMax)
	case o.rows < rowsPerUpdate || o.rows > rowsMax:
		return o, fmt.Errorf("-rows must be between %d and %d", rowsPerUpdate, rowsMax)
	case o.shards < 0 || o.shards > fsm.ShardsMax:
		return o, fmt.Errorf("-shards must be between 0 and %d", fsm.ShardsMax)
	case o.rate < 1 || o.rate > rateMax:
		return o, fmt.Errorf("-rate must be between 1 and %d", rateMax)
	case o.window < time.Second || o.window > windowMax:
		return o, fmt.Errorf("-window must be between 1s and %s", windowMax)
	case o.Has(partSteady) && o.writes() > o.rows:
		return o, errors.New("the steady load updates each row only once: raise -rows, or lower -rate or -window")
	}
	return o, nil
}

func measure(ctx context.Context, o options, stdout, stderr io.Writer) error {
	b := &bench{options: o, Report: command.NewReport(&o.Options, stderr)}
	return b.Measure(ctx, "follow", slices.Concat(roundGoals, adoptedGoals, adoptedGrowthGoals, upkeepGoals), stdout, b.all)
}
