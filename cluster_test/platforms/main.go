package main

import (
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/harness"
)

// report is the last line of the output.
type report struct {
	Cases          int `json:"cases"`
	CasesFailed    int `json:"cases_failed"`
	Requests       int `json:"requests"`
	RequestsFailed int `json:"requests_failed"`
}

func main() {
	ctx, stop := harness.Interrupted()
	total := report{Cases: len(cases), CasesFailed: len(cases)}
	err := harness.Run(ctx, "platforms", os.Stderr, func(t harness.T) {
		w := newWorld(t)
		for _, c := range cases {
			total.play(w, c)
		}
	})
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	if json.NewEncoder(os.Stdout).Encode(total) != nil || err != nil {
		os.Exit(1)
	}
}

// play runs a case under load, and adds its result.
func (r *report) play(w *world, c trial) {
	began, l, completed := time.Now(), startLoad(w.front), false
	defer func() { // also after Fatal
		l.stop()
		verdict := "FAILED"
		if !c.bad {
			r.Requests += l.sent
			r.RequestsFailed += l.failed
		}
		if completed && l.sent > 0 && (l.failed > 0) == c.bad {
			verdict = "held"
			r.CasesFailed--
		} else {
			w.t.Errorf("%s: %d of %d requests failed; the first error: %v", c.name, l.failed, l.sent, l.first)
		}
		w.t.Logf("%-6s %5.1f s  %5d requests, %d failed  %s", verdict, time.Since(began).Seconds(), l.sent, l.failed, c.name)
	}()
	c.play(w)
	completed = true
}
