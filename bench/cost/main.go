package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/quiescehq/quiesce/bench/bare"
	"github.com/quiescehq/quiesce/bench/command"
	"github.com/quiescehq/quiesce/bench/figure"
)

const (
	partRows       = "rows"
	partDocuments  = "documents"
	partAdopted    = "adopted"
	partDistant    = "distant"
	partGTIDs      = "gtids"
	partIdle       = "idle"
	partTrips      = "trips"
	partLarge      = "large"
	partStatements = "statements"

	roundsMax = 20
	rateMax   = 1_000
	windowMax = 10 * time.Minute
)

var parts = []string{partRows, partDocuments, partAdopted, partDistant, partGTIDs, partIdle, partTrips, partLarge, partStatements}

var goals = []figure.Goal{
	{Figure: "mysql_cpu_ratio", Limit: 1.08, AtMost: true},
	{Figure: "statements_per_transaction", Limit: 2, AtMost: true},
	{Figure: "write_p50_ratio", Limit: 1.1, AtMost: true},
	{Figure: "idle_statements_per_s", Limit: 10, AtMost: true},
	{Figure: "idle_nodes_percent", Limit: 3, AtMost: true},
	{Figure: "mysql_round_trips", Limit: 1.5, AtMost: true},
	{Figure: "large_rows_leader_mb", Limit: 300, AtMost: true},
	{Figure: "wrong_keys", Limit: 0, AtMost: true},
}

type options struct {
	command.Options
	rounds  int
	rate    int
	window  time.Duration
	folders string
	against string
}

func main() {
	command.Program[options]{Name: "cost", Parse: parse, Measure: measure, Server: bare.Command, Serve: bare.Run}.Main()
}

func parse(args []string, out io.Writer) (options, error) {
	var o options
	flags := o.Flags("cost", parts, "CPU profiles of leader, follower and client", out)
	flags.IntVar(&o.rounds, "rounds", 3, "rounds, each with a turn for no cache and one for each other way")
	flags.IntVar(&o.rate, "rate", 60, "transactions a second")
	flags.DurationVar(&o.window, "window", 10*time.Second, "length of the load in each turn; the time at rest is three times that")
	flags.StringVar(&o.folders, "folders", "/dev/shm", "where the nodes keep their data; MySQL keeps its own in TMPDIR")
	flags.StringVar(&o.against, "against", "", "the path of another build of the node, whose turns alternate with those of rows and gtids")
	if err := o.Parse(flags, args); err != nil {
		return o, err
	}
	switch {
	case o.rounds < 1 || o.rounds > roundsMax:
		return o, fmt.Errorf("-rounds must be between 1 and %d", roundsMax)
	case o.rate < 1 || o.rate > rateMax:
		return o, fmt.Errorf("-rate must be between 1 and %d", rateMax)
	case o.window < time.Second || o.window > windowMax:
		return o, fmt.Errorf("-window must be between 1s and %s", windowMax)
	}
	return o, nil
}

func measure(ctx context.Context, o options, stdout, stderr io.Writer) error {
	b := &bench{options: o, Report: command.NewReport(&o.Options, stderr)}
	return b.Measure(ctx, "cost", goals, stdout, b.all)
}
