package main

import (
	"fmt"
	"io"
	"time"

	"github.com/quiescehq/quiesce/bench/command"
)

// What can be measured by itself.
const (
	partClean   = "clean"
	partPlanted = "planted"
	partAlarms  = "alarms"
	partReads   = "reads"
	partMemory  = "memory"

	partSpots            = "spots"
	partSpotsOfMany      = "spots-many"
	partSpotsUnderWrites = "spots-writes"
)

var parts = []string{partClean, partPlanted, partAlarms, partReads, partMemory, partSpots, partSpotsOfMany, partSpotsUnderWrites}

const (
	roundsMax = 50
	rowsMax   = 20_000_000
	rateMax   = 20_000
	plantMin  = 12 // three of each class
)

type options struct {
	command.Options
	short           bool
	rows            int
	rounds          int
	plant           int
	reconciliations int
	writes          int
	hot             int
	reads           int
	throttle        int
	small           int
	large           int

	caches, cacheRows int
	watch, writeFor   time.Duration
}

func parse(args []string, out io.Writer) (options, error) {
	var o options
	flags := o.Flags("reconcile", parts, "profiles of the leader during a clean reconciliation and a search for what was planted", out)
	flags.BoolVar(&o.short, "short", false, "small sizes, to try the command in less than a minute")
	flags.IntVar(&o.rows, "rows", 1_000_000, "rows of about 200 bytes")
	flags.IntVar(&o.rounds, "rounds", 5, "how often a reconciliation and the loop beside it run")
	flags.IntVar(&o.plant, "plant", 1_000, "differences that are planted")
	flags.IntVar(&o.reconciliations, "reconciliations", 20, "reconciliations under writes")
	flags.IntVar(&o.writes, "writes", 2_000, "writes a second meanwhile")
	flags.IntVar(&o.hot, "hot-rows", 100_000, "rows of the table that is written")
	flags.IntVar(&o.reads, "reads", 500, "reads a second of the application beside a throttled reconciliation")
	flags.IntVar(&o.throttle, "throttle", 20_000, "rows a second of that reconciliation")
	flags.IntVar(&o.small, "small", 10_000, "rows of the smallest table whose reconciliations' memory is compared")
	flags.IntVar(&o.large, "large", 10_000_000, "rows of the largest")
	flags.IntVar(&o.caches, "caches", 200, "caches that share the spot checks of one source")
	flags.IntVar(&o.cacheRows, "cache-rows", 2_000, "rows of each of them")
	flags.DurationVar(&o.watch, "watch", 30*time.Second, "how long the cost of spot checks is measured")
	flags.DurationVar(&o.writeFor, "write-for", 10*time.Minute, "how long spot checks run under writes")
	if err := o.Parse(flags, args); err != nil {
		return o, err
	}
	if o.short {
		o.rows, o.rounds, o.plant, o.reconciliations, o.writes, o.hot, o.reads, o.small, o.large = 20_000, 2, 40, 2, 200, 5_000, 100, 1_000, 20_000
		o.caches, o.cacheRows, o.watch, o.writeFor = 3, 200, time.Second, 2*time.Second
	}
	return o, o.validate()
}

func (o options) validate() error {
	switch {
	case o.rows < 1_000 || o.rows > rowsMax || o.hot < 100 || o.hot > rowsMax || o.small < 100 || o.large < o.small || o.large > rowsMax:
		return fmt.Errorf("-rows, -hot-rows, -small, -large: at most %d, and not too few", rowsMax)
	case o.caches < 1 || o.caches > 500 || o.cacheRows < 100 || o.cacheRows > 100_000 || o.watch <= 0 || o.writeFor <= 0:
		return fmt.Errorf("-caches: between 1 and 500; -cache-rows: between 100 and 100000; -watch and -write-for: longer than 0")
	case o.rounds < 1 || o.rounds > roundsMax || o.reconciliations < 1 || o.reconciliations > roundsMax:
		return fmt.Errorf("-rounds and -reconciliations: between 1 and %d", roundsMax)
	case o.plant < plantMin || o.plant > o.rows/4:
		return fmt.Errorf("-plant: at least %d, and at most a quarter of the rows", plantMin)
	case o.writes < 1 || o.writes > rateMax || o.reads < 1 || o.reads > rateMax || o.throttle < 100:
		return fmt.Errorf("-writes and -reads: between 1 and %d a second; -throttle: at least 100", rateMax)
	}
	return nil
}
