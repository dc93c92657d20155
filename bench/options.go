package main

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/bench/command"
)

// What can be measured by itself.
const (
	partSDK       = "sdk"
	partHTTP      = "http"
	partSocket    = "socket"
	partRedis     = "redis"
	partHandOff   = "handoff"
	partWaiters   = "waiters"
	partKeepalive = "keepalive"
)

var parts = []string{partSDK, partHTTP, partSocket, partRedis, partHandOff, partWaiters, partKeepalive}

const (
	roundsMax  = 20
	workersMax = 1_024
	caseMax    = time.Minute

	syncDelayMax = 100 * time.Millisecond
)

type options struct {
	command.Options
	measure time.Duration // of one case
	warm    time.Duration
	rounds  int
	workers []int
	contend int // workers of the hand-off
	waiters int
	live    int // sessions
	keep    time.Duration
	plain   bool

	args      []string // as they were given
	syncDelay time.Duration
	isDelayed bool // this is the second run
}

// hasEtcd reports whether anything is compared with etcd.
func (o options) hasEtcd() bool {
	return o.hasCycles() || o.Has(partHandOff) || o.Has(partWaiters)
}

// hasCycles reports whether Quiesce's cycles on distinct locks are measured in any way.
func (o options) hasCycles() bool { return o.Has(partSDK) || o.Has(partHTTP) || o.Has(partSocket) }

func parse(args []string, out io.Writer) (options, error) {
	o := options{args: args}
	flags := o.Flags("bench", parts, "CPU profiles of leader, follower and client, for each Quiesce case of the last round", out)
	workers := flags.String("workers", "1,16,64,256", "numbers of workers")
	seconds := flags.Float64("seconds", 2, "length of each case; a quarter of it more to warm up")
	keep := flags.Float64("keep-seconds", 15, "how long the live sessions are kept while the leader's CPU is measured")
	flags.IntVar(&o.rounds, "rounds", 3, "how often each case is measured")
	flags.IntVar(&o.contend, "contend", 16, "workers that want one lock")
	flags.IntVar(&o.waiters, "waiters", 1_000, "waiters on one lock")
	flags.IntVar(&o.live, "sessions", 100_000, "live sessions")
	flags.BoolVar(&o.plain, "plain", false, "Quiesce and etcd without TLS, and without a cluster key and an access token")
	flags.DurationVar(&o.syncDelay, "sync-delay", 2*time.Millisecond, "measure sdk, http and handoff again with this delay for each sync; 0 leaves that out")
	flags.BoolVar(&o.isDelayed, "delayed", false, "the syncs are delayed already; the benchmark passes this to itself")
	if err := o.Parse(flags, args); err != nil {
		return o, err
	}
	o.measure, o.keep = secondsOf(*seconds), secondsOf(*keep)
	o.warm = o.measure / 4
	for text := range strings.SplitSeq(*workers, ",") {
		n, err := strconv.Atoi(text)
		if err != nil {
			return o, fmt.Errorf("-workers: %q is not a number", text)
		}
		o.workers = append(o.workers, n)
	}
	return o, o.validate()
}

func secondsOf(f float64) time.Duration { return time.Duration(f * float64(time.Second)) }

func (o options) validate() error {
	switch {
	case o.rounds < 1 || o.rounds > roundsMax:
		return fmt.Errorf("-rounds: between 1 and %d", roundsMax)
	case o.measure <= 0 || o.measure > caseMax || o.keep <= 0 || o.keep > caseMax:
		return fmt.Errorf("-seconds and -keep-seconds: more than 0 and at most %s", caseMax)
	case slices.Min(o.workers) < 1 || slices.Max(o.workers) > workersMax || o.contend < 1 || o.contend > workersMax:
		return fmt.Errorf("-workers and -contend: between 1 and %d", workersMax)
	case o.syncDelay < 0 || o.syncDelay > syncDelayMax:
		return fmt.Errorf("-sync-delay: between 0 and %s", syncDelayMax)
	case o.waiters < 1 || o.waiters > 10_000 || o.live < 1 || o.live > 100_000:
		return fmt.Errorf("-waiters: between 1 and 10000; -sessions: between 1 and 100000")
	}
	return nil
}
