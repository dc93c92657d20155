package client

import (
	"context"
	"errors"
	"runtime"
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
		case waited >= unwantedWritesFor, !gate.mayWrite(visits):
			return running, true
		case !isNoted:
			isNoted = true
			note := "waiting up to five minutes for requests whose callers have gone, because they may write: " + strings.Join(gate.visits.list(), "; ")
			d.app.log.Warn(note)
			d.app.leftovers.setRunning([]string{note})
		}
	}
}

// leaveUnwanted lets the drain go on beside the running requests, which count as unfinished work.
func (d *drain) leaveUnwanted() (left int, err error) {
	gate := d.app.gate
	left, err = len(gate.visits.running()), errors.New("their callers have gone: "+strings.Join(gate.visits.list(), "; "))
	gate.cancel(d.why)
	if left == 0 { // the last one has just ended
		return 0, nil
	}
	return left, err
}

// mayWrite reports whether one of the running requests was admitted as a write, or has written through a pool of the instance.
func (g *gate) mayWrite(running []*visit) bool {
	return g.hasAnonymousWrite.Load() || g.anonymousWrites.Load() > 0 || slices.ContainsFunc(running, func(v *visit) bool { return v.writes || v.hasWritten.Load() })
}

// noteWrite records that a request writes, whatever its method. v is nil for a statement without a request's context, which is usual in a
// handler that goes on after its caller has gone. The stack then tells it from background work, but not which request it belongs to. So it
// counts only if it overlaps with a drain. If there is an end, it must be called after the statement.
func (g *gate) noteWrite(v *visit) (end func()) {
	if v != nil {
		v.hasWritten.Store(true)
		return nil
	}
	if !isInHandler() {
		return nil
	}

	g.anonymousWrites.Add(1)
	return func() {
		if !g.isOpen() {
			g.hasAnonymousWrite.Store(true)
		}
		g.anonymousWrites.Add(-1)
	}
}

// isInHandler reports whether net/http has called the present goroutine's code for a request.
func isInHandler() bool {
	const depthMax = 512
	var callers [depthMax]uintptr
	frames := runtime.CallersFrames(slices.Clone(callers[:runtime.Callers(0, callers[:])]))
	for {
		frame, hasMore := frames.Next()
		if frame.Function == "net/http.serverHandler.ServeHTTP" {
			return true
		}
		if !hasMore {
			return false
		}
	}
}
