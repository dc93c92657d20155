package client

import (
	"context"
	"errors"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	// parkPerTTL limits how long a keepalive waits for news to a quarter of the TTL. A node that hangs meanwhile is
	// given up after another sixth. That leaves a quarter of the TTL to ask another node before locks count as lost
	// here.
	parkPerTTL = 4
	// newsPause is the shortest time between an early answer and the next keepalive. It doubles with each further early
	// answer, up to newsPauseMax. So a service whose instances all change does not cause constant requests.
	newsPause    = 10 * time.Millisecond
	newsPauseMax = 250 * time.Millisecond
	// unheardEvery is the time between two logs that Quiesce cannot be reached.
	unheardEvery = time.Minute
)

// parking adapts how long keepalives wait for news.
type parking struct {
	failed bool // the last keepalive failed: the next one is answered at once
	early  int  // successive answers that came early
}

var errNudged = errors.New("client: there is something to tell")

// nudge makes run send pending reports at once.
func (m *member) nudge() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.interrupt != nil {
		m.interrupt()
	}
}

// run exchanges reports and news with the cluster until ctx ends or the instance is fenced.
func (m *member) run(ctx context.Context) {
	for {
		next, err := m.step(ctx)
		switch {
		case !saysFenced(err):
		case m.isLeaving():
			return
		case m.mustAskFate || m.app.options.exitWhenLost:
			m.fence(err)
			return
		default:
			m.lapse()
			continue
		}
		if err != nil && ctx.Err() == nil {
			m.sayReached(err)
		}
		timer := time.NewTimer(next)
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-m.wake:
			timer.Stop()
		case <-timer.C:
		}
	}
}

// sayReached logs that Quiesce cannot be reached, and when it answers again, without a line for each attempt.
func (m *member) sayReached(err error) {
	now := m.app.client.now()
	switch {
	case err == nil && !m.unheard.IsZero():
		m.app.log.Info("Quiesce answers again")
		m.unheard = time.Time{}
	case err != nil && (m.unheard.IsZero() || now.Sub(m.unheard) >= unheardEvery):
		m.unheard = now
		if nameInUse(err) {
			m.app.log.Warn("not registered until the other process ends; the service runs without coordination", "setting", EnvInstance, "error", err)
			return
		}
		if m.currentLease() == nil && refusedByNode(err) {
			what := "Quiesce refuses the instance"
			if noRoom(err) {
				what = "Quiesce has no room for the instance (see quiesce why cluster)"
			}
			m.app.log.Warn("not registered: "+what+"; retrying. The service runs without coordination", "error", err)
			return
		}
		what := "cannot reach Quiesce"
		if m.currentLease() == nil {
			what = "not registered: " + what
		}
		m.app.log.Warn(what+"; retrying. The service runs without coordination", "addrs", m.app.options.config.Addrs, "setting", EnvAddrs, "error", err)
	}
}

// sayWanted logs that a second process has tried to register under the instance's name.
func (m *member) sayWanted(by string) {
	if now := m.app.client.now(); by != "" && (m.wanted.IsZero() || now.Sub(m.wanted) >= unheardEvery) {
		m.wanted = now
		m.app.log.Warn("another process with this instance's name was refused: give each process its own name", "process", by, "setting", EnvInstance)
	}
}

// step sends the next report, and returns the time until the one after it.
func (m *member) step(ctx context.Context) (next time.Duration, err error) {
	select {
	case <-m.wake: // the code below checks what has changed
	default:
	}
	again := jittered(min(m.app.options.leaseTTL/keepalivesPerTTL, backoffMax)) // the failed attempt has already taken some time
	if m.mustAskFate {
		return m.askFate(ctx)
	}
	if m.currentLease() == nil {
		if err := m.register(ctx); err != nil {
			return again + pauseAfterRefusal(err), err
		}
		m.parking = parking{}
	}
	m.tellHealth(ctx)
	if m.mustTellReady() {
		if err := m.tellReady(ctx); err != nil {
			return again, err
		}
	}
	if err := m.carryOver(ctx); err != nil {
		return again, err
	}
	return m.keepalive(ctx)
}

// keepalive renews the lease at once, then waits at the node for news.
func (m *member) keepalive(ctx context.Context) (next time.Duration, err error) {
	ctx, done := m.interruptible(ctx)
	defer done()
	l, p := m.currentLease(), &m.parking
	path, body := m.keepaliveBody()
	var wait time.Duration
	if !p.failed && len(m.wake) == 0 {
		wait = jittered(l.ttl / parkPerTTL)
	}
	wait = m.addReport(&body, wait)
	body.WaitMs = millis(wait)
	var got api.InstanceLease
	ask := m.app.client.keepaliveCall(path, l.ttl, body, &got)
	if wait > 0 {
		ask.parks, ask.retryFor = wait, 1 // another attempt must be answered at once
	}
	rep, err := m.app.client.do(ctx, ask)
	if err != nil && errors.Is(context.Cause(ctx), errNudged) {
		p.failed = false
		return 0, nil
	}
	m.noteReport(body.Answered, got)
	if err != nil {
		p.failed = true
		if wait > 0 && !saysFenced(err) {
			return 0, nil // the next keepalive reports the failure, if there still is one
		}
		return jittered(min(l.ttl/keepalivesPerTTL, backoffMax)), err
	}
	m.sayReached(nil)
	m.toldFailing = got.Failing
	m.sayWanted(got.NameWantedBy)
	m.app.client.renewed(l.renew(rep.sent, time.Duration(got.DeadlineInMs)*time.Millisecond, got.Revoked))
	l.keepOnly(got.Held)
	m.app.client.sweepIfDue(l, got.Held)
	return p.after(wait, m.app.client.now().Sub(rep.sent), m.hear(rep.sent, got), l.ttl), nil
}

// after returns the time between an answered keepalive and the next one.
func (p *parking) after(wait, took time.Duration, news bool, ttl time.Duration) time.Duration {
	retried := p.failed
	p.failed = false
	switch {
	case retried: // the cause of the retry may still exist
		return jittered(min(ttl/keepalivesPerTTL, backoffMax))
	case took >= wait/2:
		p.early = 0
		return 0
	case !news: // this cluster does not delay answers
		return jittered(ttl / keepalivesPerTTL)
	}
	p.early++
	return min(newsPauseMax, newsPause<<min(p.early, 10))
}

// interruptible returns the context of a keepalive that nudge can end.
func (m *member) interruptible(parent context.Context) (ctx context.Context, done func()) {
	ctx, cancel := context.WithCancelCause(parent)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.interrupt = func() { cancel(errNudged) }
	return ctx, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.interrupt = nil
		cancel(context.Canceled)
	}
}

// keepaliveBody returns a keepalive without a time to wait for news.
func (m *member) keepaliveBody() (path string, body api.KeepaliveInstance) {
	body.Counters = m.app.readCounters()
	body.Connections = m.app.connections.read() // always complete, because only the cluster knows which of them it has stored
	path, body.Incarnation = m.address("keepalive")
	m.mu.Lock()
	defer m.mu.Unlock()
	body.After = m.index
	return path, body
}

// reporting holds the state of a member's reports of answers. Only the goroutine that sends keepalives uses it.
type reporting struct {
	reported, routesReported int64 // the last second that a leader has received

	// These say what the leader wants, and how soon. They are zero until a response has said so, and again after a failure, because a
	// node refuses a keepalive with a field that it does not know.
	within                            time.Duration
	wantsHung, wantsRoutes, wantsJobs bool
}

// addReport adds the new counts to a keepalive, and returns how long that may wait for news.
func (m *member) addReport(body *api.KeepaliveInstance, wait time.Duration) time.Duration {
	if m.reporting.within == 0 {
		return wait
	}
	now, answers := time.Now(), &m.app.gate.answers
	body.Stale = m.app.stale.report(now)
	if m.reporting.wantsJobs {
		body.Jobs, body.TypedCaches = m.app.jobs.report(), m.app.readTypedCaches()
	}

	m.app.gate.countRunning(now)
	m.app.gate.panics.count(answers, answers.secondAt(now))
	m.app.gate.jobPanics.count(answers, answers.secondAt(now))
	if answers.isEmpty() { // a rollout needs no frequent reports from it
		return wait
	}

	body.Answered = answers.report(m.reporting, answers.secondAt(now))
	return min(wait, m.reporting.within)
}

// noteReport takes the response to a keepalive, which is zero after a failure.
func (m *member) noteReport(sent *api.RequestsBySecond, got api.InstanceLease) {
	r := &m.reporting
	r.within = time.Duration(got.ReportWithinMs) * time.Millisecond
	r.wantsHung = got.ReportHung
	r.wantsRoutes = got.ReportRoutes
	r.wantsJobs = got.ReportJobs
	m.app.gate.answers.isJudged.Store(got.ReportRoutes)
	for _, job := range got.Jobs {
		m.app.jobs.learn(job)
	}

	if sent != nil && r.within > 0 {
		r.reported = int64(sent.Last)
	}
	if !r.wantsRoutes { // so that a new rollout or a new leader gets the last minute
		r.routesReported = 0
	} else if sent != nil && sent.Routes != nil {
		r.routesReported = int64(sent.Last)
	}
}

func (m *member) isLeaving() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.leaving
}
