package client

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"
)

// A drain without a deadline would wait forever for a handler that has deadlocked, and so would the rollback of its release. So it
// stops waiting when no running request has a caller any more.
const (
	unwantedCheckEvery = 250 * time.Millisecond

	// A handler that only reads gets the time to notice that its caller has gone. One that writes may be finishing work that matters.
	unwantedReadsFor  = time.Second
	unwantedWritesFor = 5 * time.Minute
)

// awaitRequests waits until no request is running or ctx ends, and returns their number. It also returns if it has waited long enough
// for requests whose callers have all gone.
func (d *drain) awaitRequests(ctx context.Context) (running int64, areUnwanted bool) {
	gate, wantedAt, isNoted := d.app.gate, time.Now(), false
	for {
		slice, cancel := context.WithTimeout(ctx, unwantedCheckEvery)
		running = gate.wait(slice)
		cancel()
		if running == 0 || ctx.Err() != nil {
			return running, false
		}

		visits := gate.visits.running()
		isWanted := len(visits) == 0 || slices.ContainsFunc(visits, func(v *visit) bool { return !v.isUnwanted(d.servers) })
		if killAt, _ := d.pace.killed(); isWanted || !killAt.IsZero() {
			wantedAt = time.Now()
			continue
		}

		switch waited := time.Since(wantedAt); {
		case waited < unwantedReadsFor:
		case waited >= unwantedWritesFor, !anyWrites(visits):
			return running, true
		case !isNoted:
			isNoted = true
			note := "waiting up to five minutes for requests whose callers have gone, because they may write: " + strings.Join(gate.visits.list(), "; ")
			d.app.log.Warn(note)
			d.app.leftovers.setRunning([]string{note})
		}
	}
}

// leaveUnwanted lets the drain go on beside the running requests. Only those that may write count as unfinished work.
func (d *drain) leaveUnwanted() (left int, err error) {
	gate := d.app.gate
	visits, routes := gate.visits.running(), strings.Join(gate.visits.list(), "; ")
	gate.cancel(d.why)
	if anyWrites(visits) {
		return len(visits), errors.New(routes)
	}

	d.app.log.Warn("not waiting for requests that only read, because their callers have gone", "running", routes)
	return 0, nil
}

func anyWrites(visits []*visit) bool {
	return slices.ContainsFunc(visits, func(v *visit) bool { return v.writes })
}
