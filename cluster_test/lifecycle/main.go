package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/harness"
)

// casesAtOnce is how many cases that concern only their own table run together. Most wait for the leader's next check.
const casesAtOnce = 8

// report is the last line of the output.
type report struct {
	Cases             int `json:"cases"`
	Healed            int `json:"healed"`
	Reported          int `json:"reported"`
	SilentlyWrong     int `json:"silently_wrong"`
	Failed            int `json:"failed"`
	ApplicationErrors int `json:"application_errors"`

	mu sync.Mutex
}

func main() {
	only := flag.String("only", "", "play the cases whose name has this text")
	ways := flag.String("ways", api.WayTrigger+","+api.WayBinlog, "ways to play them for, separated by commas")
	steps := flag.Int("random", 0, "play this many random events instead of the cases")
	seed := flag.Uint64("seed", rand.Uint64N(1e9), "of the random events")
	flag.Parse()
	ctx, stop := harness.Interrupted()
	if *steps > 0 {
		fmt.Fprintln(os.Stderr, "the seed is", *seed)
		good := playRandom(ctx, strings.Split(*ways, ","), *seed, *steps)
		if stop(); !good {
			os.Exit(1)
		}
		return
	}
	var total report
	failed := false
	for way := range strings.SplitSeq(*ways, ",") {
		err := harness.Run(ctx, "lifecycle", os.Stderr, func(t harness.T) { total.playAll(ctx, newWorld(t, way, 3), *only) })
		if err != nil {
			failed = true
			fmt.Fprintln(os.Stderr, err)
		}
	}
	stop()
	if json.NewEncoder(os.Stdout).Encode(&total) != nil || failed || total.Cases == 0 || total.Healed+total.Reported < total.Cases || total.ApplicationErrors > 0 {
		os.Exit(1)
	}
}

func (r *report) playAll(ctx context.Context, w *world, only string) {
	var running sync.WaitGroup
	places := make(chan struct{}, casesAtOnce)
	all := slices.Concat(tableCases(), removalCases(), ownerCases(), spotCases(), applicationCases(), dumpCases(), costCases(),
		serverCases(), cascadeCases(), logCases(), topologyCases())
	for i, c := range all {
		if !strings.Contains(c.name, only) || c.way != "" && c.way != w.way || ctx.Err() != nil {
			continue
		}
		if c.alone {
			running.Wait()
			r.play(ctx, w, c, i)
			continue
		}
		places <- struct{}{}
		running.Go(func() { r.play(ctx, w, c, i); <-places })
	}
	running.Wait()
}

// play runs a case, and adds its result.
func (r *report) play(ctx context.Context, w *world, c trial, number int) {
	began, outcome := time.Now(), "FAILED"
	var s *scene
	err := harness.Run(ctx, c.name, os.Stderr, func(t harness.T) {
		s = newScene(t, w, fmt.Sprint("t", number))
		outcome = c.play(s)
		s.remove()
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	switch r.Cases++; {
	case outcome == silentlyWrong:
		r.SilentlyWrong++
	case err != nil:
		outcome = "FAILED"
		r.Failed++
	case outcome == healed:
		r.Healed++
	default:
		r.Reported++
	}
	if s != nil {
		r.ApplicationErrors += s.app.failed
	}
	fmt.Fprintf(os.Stderr, "%-14s %5.1f s  %-7s %s\n", outcome, time.Since(began).Seconds(), w.way, c.name)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
}
