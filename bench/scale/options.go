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
	partFleet   = "fleet"
	partIdle    = "idle"
	partCache   = "cache"
	partWaiters = "waiters"
	partSoak    = "soak"
)

var parts = []string{partFleet, partIdle, partCache, partWaiters, partSoak}

const (
	instancesMax = 12_000 // each needs a descriptor in this process
	rateMax      = 5_000
	rowsMax      = 10_000_000
	waitingMax   = 1_000 // the most that a queue holds
	soakMin      = 6 * time.Second
	soakMax      = 24 * time.Hour
)

type options struct {
	command.Options
	instances int
	ttl       time.Duration
	keep      time.Duration
	idleFor   time.Duration
	soakFor   time.Duration
	rate      int
	rows      int
	waiting   int
}

func parse(args []string, out io.Writer) (options, error) {
	var o options
	flags := o.Flags("scale", parts, "CPU and heap profiles of the leader and of a follower", out)
	flags.IntVar(&o.instances, "instances", 10_000, "instances of the fleet; the soak has a twentieth of them")
	flags.DurationVar(&o.ttl, "ttl", 10*time.Second, "of their leases")
	flags.DurationVar(&o.keep, "keep", 30*time.Second, "how long they are kept before the change of leader, and after it")
	flags.DurationVar(&o.idleFor, "idle", 30*time.Second, "how long a cluster at rest is measured")
	flags.IntVar(&o.rows, "rows", 300_000, "rows of the cache at rest")
	flags.IntVar(&o.waiting, "waiters", 1_000, "clients that wait for a lock")
	flags.DurationVar(&o.soakFor, "soak", 30*time.Minute, "length of the mixed load")
	flags.IntVar(&o.rate, "rate", 250, "lock cycles a second of the mixed load, and as many changed rows")
	if err := o.Parse(flags, args); err != nil {
		return o, err
	}
	switch {
	case o.instances < 2*services || o.instances > instancesMax:
		return o, fmt.Errorf("-instances: between %d and %d", 2*services, instancesMax)
	case o.ttl < time.Second || o.ttl > time.Minute || o.keep < o.ttl:
		return o, errors.New("-ttl: between 1s and 1m; -keep: at least that, or no lease could end")
	case o.idleFor < time.Second:
		return o, errors.New("-idle: at least 1s")
	case o.rows < 1 || o.rows > rowsMax:
		return o, fmt.Errorf("-rows: between 1 and %d", rowsMax)
	case o.waiting < 1 || o.waiting > waitingMax:
		return o, fmt.Errorf("-waiters: between 1 and %d", waitingMax)
	case o.soakFor < soakMin || o.soakFor > soakMax:
		return o, fmt.Errorf("-soak: between %s and %s", soakMin, soakMax)
	case o.rate < 1 || o.rate > rateMax:
		return o, fmt.Errorf("-rate: between 1 and %d", rateMax)
	}
	return o, nil
}
