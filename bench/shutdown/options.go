package main

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/quiescehq/quiesce/bench/command"
)

// What can be measured by itself.
const (
	partPlanned = "planned"
	partKill    = "kill"
	partCalm    = "calm"
	partGrants  = "grants"
	partBulk    = "bulk"
)

var parts = []string{partPlanned, partKill, partCalm, partGrants, partBulk}

const (
	runsMax    = 200
	calmMax    = 8 * time.Minute // less than the sessions of the writers live
	rolloutMax = 1_000           // instances of a rollout
	keysMax    = 1_000_000
)

type options struct {
	command.Options
	runs    int
	every   time.Duration
	calm    time.Duration
	load    int
	planned int
	budget  int
	work    time.Duration
	ttl     time.Duration
	keys    int
	others  int
	rounds  int
}

func parse(args []string, out io.Writer) (options, error) {
	var o options
	flags := o.Flags("shutdown", parts, "profiles of leader, follower and client for grants", out)
	flags.IntVar(&o.runs, "runs", 20, "how many leaders are stopped, and how many are killed")
	flags.DurationVar(&o.every, "every", 5*time.Millisecond, "time between the writes of the client at each node")
	flags.DurationVar(&o.calm, "calm", 20*time.Second, "length of the loaded run without faults")
	flags.IntVar(&o.load, "load", 64, "workers that load the cluster in the calm run, beside a writing client at each node")
	flags.IntVar(&o.planned, "rollout-instances", 500, "instances of the restart rollout")
	flags.IntVar(&o.budget, "max-unavailable", 25, "how many of them may be out of service")
	flags.DurationVar(&o.work, "work", 200*time.Millisecond, "time that each of their drains takes beside its requests")
	flags.DurationVar(&o.ttl, "ttl", 10*time.Second, "of their leases")
	flags.IntVar(&o.keys, "keys", 10_000, "cache keys that are removed")
	flags.IntVar(&o.others, "other-keys", 10_000, "cache keys beside them that stay")
	flags.IntVar(&o.rounds, "rounds", 7, "how often they are removed in each way")
	if err := o.Parse(flags, args); err != nil {
		return o, err
	}
	return o, o.validate()
}

func (o options) validate() error {
	switch {
	case o.runs < 1 || o.runs > runsMax || o.rounds < 1 || o.rounds > runsMax:
		return fmt.Errorf("-runs and -rounds: between 1 and %d", runsMax)
	case o.every < time.Millisecond || o.every > time.Second:
		return errors.New("-every: between a millisecond and a second")
	case o.calm <= 0 || o.calm > calmMax:
		return fmt.Errorf("-calm: more than 0 and at most %s", calmMax)
	case o.load < 0 || o.load > 1_024:
		return errors.New("-load: between 0 and 1024")
	case o.planned < 2 || o.planned > rolloutMax || o.budget < 1 || o.budget >= o.planned:
		return fmt.Errorf("-rollout-instances: between 2 and %d; -max-unavailable: at least 1, and fewer than those", rolloutMax)
	case o.work < 0 || o.work > 10*time.Second:
		return errors.New("-work: at most 10s")
	case o.ttl < time.Second || o.ttl > time.Minute:
		return errors.New("-ttl: between 1s and 1m")
	case o.keys < 1 || o.keys > keysMax || o.others < 0 || o.others > keysMax:
		return fmt.Errorf("-keys and -other-keys: at most %d", keysMax)
	}
	return nil
}
