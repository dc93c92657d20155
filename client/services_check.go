package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	checkEvery      = time.Second
	checkEveryFirst = 250 * time.Millisecond // until the first pass
	checkTimeout    = 2 * time.Second
	// checkFailures is the number of failures in a row that make a ready instance unavailable.
	checkFailures = 3
	// checkQuietFor is how long the failures of a starting instance are not reported.
	checkQuietFor = 5 * time.Second
	// checkSaidEvery is the shortest time between two reports of an instance that keeps failing. An error may have
	// another text each time.
	checkSaidEvery = 30 * time.Second
)

// ReadyCheck sets a function that returns an error when the instance cannot serve. The SDK calls it once a second from
// [App.Ready] on, and gives it two seconds. The instance becomes ready at the first pass.
//
// After three failures in a row the instance is failing, until the next pass: [App.Readiness] answers 503, the instance
// is no endpoint, counts against the disruption budget, and stops a rollout. It keeps its locks, and serves the
// requests that still arrive. Failures during a drain or a pause do not count. Operators see the text of the error.
//
// The check must not ask App.Readiness, which depends on it.
func ReadyCheck(check func(ctx context.Context) error) Option {
	return set(func(o *options) { o.readyCheck = check })
}

// checker calls the ready check. Its fields belong to the goroutine of run.
type checker struct {
	app      *App
	running  chan error // of a call that has not returned yet, or nil
	failures int        // in a row
	said     time.Time  // when a failure was last reported; zero while the instance is not failing
}

// run checks from App.Ready until ctx ends.
func (c *checker) run(ctx context.Context) {
	select {
	case <-c.app.started.ctx.Done():
	case <-ctx.Done():
		return
	}
	for began := time.Now(); ; {
		err := c.ask(ctx)
		if ctx.Err() != nil {
			return
		}
		c.judge(err, time.Since(began))
		every := checkEvery
		if !c.app.isReady.Load() {
			every = checkEveryFirst
		}
		if pause(ctx, jittered(every)) != nil {
			return
		}
	}
}

// ask calls the check. A check that ignores its context fails, and is not called again until it has returned.
func (c *checker) ask(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if c.running == nil || len(c.running) > 0 {
		result := make(chan error, 1)
		c.running = result
		go func() {
			result <- c.app.background.protected(ctx, &worker{name: "ready check", run: c.app.options.readyCheck})
		}()
	}
	select {
	case err := <-c.running:
		c.running = nil
		return err
	case <-ctx.Done():
		return fmt.Errorf("no answer within %s", checkTimeout)
	}
}

func (c *checker) judge(err error, sinceStart time.Duration) {
	a := c.app
	switch {
	case err == nil:
		if !c.said.IsZero() {
			a.log.Info("the ready check passes")
			a.setFailing("")
		}
		c.failures, c.said = 0, time.Time{}
		if !a.isReady.Load() {
			a.becomeReady()
		}
	case a.present.Load().begun() || a.Paused():
		c.failures = 0
	default:
		c.failures++
		isStarting := !a.isReady.Load() && sinceStart < checkQuietFor
		if c.failures < checkFailures || isStarting || time.Since(c.said) < checkSaidEvery {
			return
		}

		c.said = time.Now()
		a.log.Warn("the ready check fails: the instance is not available until it passes", "error", err)
		if text := cut(err.Error(), api.ReasonBytesMax); text != "" {
			a.setFailing(text)
		} else {
			a.setFailing("an error without a text")
		}
	}
}

func (a *App) setFailing(why string) {
	a.failing.Store(why)
	a.gate.turns.tell()
	a.member.nudge()
}

// whyFailing returns the error of the ready check, or "" unless the instance is failing.
func (a *App) whyFailing() string {
	why, _ := a.failing.Load().(string)
	return why
}

// tellHealth reports the result of the ready check if the cluster has another one. A failure must not hold up the
// keepalive that follows, so it is only logged; the next step tries again.
func (m *member) tellHealth(ctx context.Context) {
	failing := m.app.whyFailing()
	if failing == m.toldFailing {
		return
	}
	_, err := m.command(ctx, "health", 1, func(incarnation uint64) any { return api.ReportHealth{Incarnation: incarnation, Failing: failing} })
	var refused *Error
	switch {
	case err == nil:
		m.toldFailing = failing
	case errors.As(err, &refused) && !saysFenced(err) && !unanswered(err):
		m.healthRefused.Do(func() {
			m.app.log.Warn("Quiesce refuses the result of the ready check, and may count the instance as available", "error", err)
		})
	}
}
