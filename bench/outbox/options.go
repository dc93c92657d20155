package main

import (
	"flag"
	"fmt"
	"io"
	"time"

	"github.com/quiescehq/quiesce/bench/command"
)

// What can be measured by itself.
const (
	partLag     = "lag"
	partInsert  = "insert"
	partPending = "pending"
)

var parts = []string{partLag, partInsert, partPending}

const (
	roundsMax = 50
	windowMax = 5 * time.Minute
	eventsMax = 1_000_000 // of the outbox
	rateMax   = 20_000
	million   = 1_000_000
)

// snapshotEntries is how many log entries have to come before a node takes a snapshot by itself.
const snapshotEntries = 16_384

type options struct {
	command.Options
	short   bool
	rate    int
	lag     time.Duration
	windows int
	blocked time.Duration
	pending int
}

// snapshots reports whether the pending events are put into the log in so many entries that a snapshot follows.
func (o options) snapshots() bool { return o.pending > 4*snapshotEntries }

func parse(args []string, out io.Writer) (options, error) {
	var o options
	flags := o.Flags("outbox", parts, "CPU profiles of leader, follower and client", out)
	flags.BoolVar(&o.short, "short", false, "everything in less than a minute; flags that are given beside it count")
	flags.IntVar(&o.rate, "rate", 1_000, "writes a second of lag and insert")
	flags.DurationVar(&o.lag, "lag", 2*time.Second, "length of a window of lag")
	flags.IntVar(&o.windows, "windows", 9, "windows of lag for each way")
	flags.DurationVar(&o.blocked, "blocked", 5*time.Second, "how long two nodes are stopped")
	flags.IntVar(&o.pending, "pending", million, "events that are left pending")
	if err := o.Parse(flags, args); err != nil {
		return o, err
	}
	given := map[string]bool{}
	flags.Visit(func(f *flag.Flag) { given[f.Name] = true })
	if o.short {
		o.shorten(given)
	}
	return o, o.validate()
}

// shorten sets what is small enough for a test, but for what the caller chose.
func (o *options) shorten(given map[string]bool) {
	small := options{rate: 200, lag: time.Second, windows: 1, blocked: 2 * time.Second, pending: 20_000}
	for name, set := range map[string]func(){
		"rate": func() { o.rate = small.rate }, "lag": func() { o.lag = small.lag },
		"blocked": func() { o.blocked = small.blocked }, "pending": func() { o.pending = small.pending }, "windows": func() { o.windows = small.windows },
	} {
		if !given[name] {
			set()
		}
	}
}

func (o options) validate() error {
	switch {
	case o.windows < 1 || o.windows > roundsMax:
		return fmt.Errorf("-windows: between 1 and %d", roundsMax)
	case o.lag <= 0 || o.lag > windowMax || o.blocked <= 0 || o.blocked > windowMax:
		return fmt.Errorf("-lag and -blocked: more than 0 and at most %s", windowMax)
	case o.pending < eventsPerCall || o.pending > eventsMax:
		return fmt.Errorf("-pending: between %d and %d", eventsPerCall, eventsMax)
	case o.rate < 1 || o.rate > rateMax:
		return fmt.Errorf("-rate: between 1 and %d", rateMax)
	}
	return nil
}
