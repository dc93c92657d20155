package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// reportFor limits one report of a drain, so that an unreachable cluster does not use up the time for the work.
const reportFor = time.Second

// forcedMargin is how long before the cluster's deadline a drain should end.
const forcedMargin = time.Second

// member has the instance's registration and lease at the cluster, and the state of its reports.
type member struct {
	app       *App
	wake      chan struct{} // holds one
	keys      int           // idempotency keys that registrations have used up; this field and the next are used by join and then by run, never concurrently
	asked     time.Time     // time of the first attempt with the present idempotency key
	parking   parking       // used by run
	reporting reporting     // used by run
	systemd   sync.Once     // for the report that the instance is ready
	wanted    time.Time     // when it was last logged that another process wants the name
	unheard   time.Time     // when it was last logged that Quiesce cannot be reached; zero while it can

	mustAskFate   bool      // used by run: the incarnation has ended, and it is not known why
	toldFailing   string    // used by run: the result of the ready check that the cluster has
	healthRefused sync.Once // for the warning

	mu          sync.Mutex
	service     string
	id          string
	incarnation uint64
	lease       *lease // nil while it is not registered
	state       string // as last received
	stateSince  time.Time
	changed     chan struct{} // closed when the state changes
	drain       *drain        // the running drain, or nil
	known       bool          // the cluster knows of the running drain
	index       uint64        // of the last keepalive answer that was used
	ready       bool          // must be reported
	carried     string        // its state, if the present one must still ask for that: paused or queued
	fenced      bool
	leaving     bool
	left        bool
	seq         uint64             // of reports
	interrupt   context.CancelFunc // of the waiting keepalive
}

func newMember(a *App, service string) *member {
	return &member{app: a, service: service, wake: make(chan struct{}, 1), changed: make(chan struct{})}
}

// join tries to register for a short time. It returns an error only for the application's own mistake, or if a cluster
// is required and has not taken the instance.
func (m *member) join(life context.Context) error {
	wait := joinFor
	if m.app.options.dev {
		wait = joinForDev
	}
	ctx, cancel := context.WithTimeout(life, wait)
	defer cancel()
	err := m.register(ctx)
	if err == nil || life.Err() != nil || m.app.options.required || ownMistake(err) {
		return err
	}
	m.sayReached(err)
	if m.app.options.devAlone && nobodyListens(m.app.client.outage.failure()) {
		m.app.client.local = newLocalLocks(m.app)
	}
	return nil
}

// nobodyListens reports whether an attempt has failed because no connection was made.
func nobodyListens(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// nameInUse reports whether another running process has the instance's name.
func nameInUse(err error) bool {
	var refused *Error
	return errors.As(err, &refused) && refused.Code == api.CodeNameInUse
}

// register uses one idempotency key for all its attempts, however long they take. A node that hangs may still hold an
// attempt that was given up. With another key, that attempt would later register a second instance with the same name,
// and end this one.
func (m *member) register(ctx context.Context) error {
	o := m.app.options
	body := api.RegisterInstance{
		Service: m.service, Name: o.name, LeaseTTLMs: millis(o.leaseTTL), GraceMs: millis(o.grace), Phases: m.app.budget.times(),
		Platform: o.platform, Address: o.address, Labels: o.labels, Continues: m.id, NoUndoFrom: string(o.noUndoFrom), Release: o.release}

	var got api.Registered
	ask := instanceCall("/v1/instances", body, &got)
	ask.keyed, ask.fixedKey = false, fmt.Sprintf("%s.join-%d", m.app.client.id, m.keys)
	if m.asked.IsZero() {
		m.asked = m.app.client.now()
	}
	_, err := m.app.client.do(ctx, ask)
	if refused := (*Error)(nil); errors.As(err, &refused) {
		m.keys++ // the same key would return the same refusal for as long as it is stored
		m.asked = time.Time{}
	}
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.id, m.incarnation, m.index = got.ID, got.Incarnation, 0
	m.learnLocked(api.StateRegistered)
	m.lease = newLease(m.app.client.now, got.Session, o.leaseTTL, m.asked) // the lease may already have ended; then the next keepalive renews it
	m.tellLocked()
	m.app.log.Info("registered", "id", got.ID, "incarnation", got.Incarnation)
	return nil
}

func (m *member) currentLease() *lease {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lease
}

func (m *member) becomeReady() {
	m.mu.Lock()
	m.ready = true
	m.mu.Unlock()
	m.app.gate.turns.tell()
	m.systemd.Do(m.app.tellSystemd)
	m.nudge()
}

func (m *member) mustTellReady() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ready && m.state == api.StateRegistered && m.app.whyFailing() == "" &&
		(m.drain == nil && m.carried == "" || m.carried == api.StateQueued)
}

func (m *member) tellReady(ctx context.Context) error {
	_, err := m.command(ctx, "ready", unreachableFor, func(incarnation uint64) any { return api.Incarnation{Incarnation: incarnation} })
	var refused *Error
	if errors.As(err, &refused) && refused.Code == api.CodeInstanceState {
		err = nil // it is already stopping, which the keepalive reports
	}
	return err
}

// address returns the path of one of the instance's commands, and the present incarnation.
func (m *member) address(command string) (string, uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return "/v1/instances/" + m.id + "/" + command, m.incarnation
}

// isLocked reports whether an answer about an incarnation still concerns the instance.
func (m *member) isLocked(incarnation uint64) bool {
	return m.lease != nil && m.incarnation == incarnation
}

func (m *member) isFenced() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.fenced
}

// saysFenced reports whether an answer means that this incarnation has ended, for whatever reason.
func saysFenced(err error) bool {
	var refused *Error
	return errors.Is(err, ErrFenced) || errors.Is(err, ErrStaleIncarnation) || errors.Is(err, ErrSessionGone) ||
		errors.As(err, &refused) && refused.Code == api.CodeInstanceNotFound
}

// fence handles the end of this incarnation. Another process may already do its work.
func (m *member) fence(why error) {
	m.mu.Lock()
	m.fenced = true
	m.tellLocked()
	if m.drain != nil { // another process may already do its work
		m.drain.pace.hurry(time.Now().Add(m.app.options.grace), false)
	}
	m.mu.Unlock()
	m.app.log.Error("this incarnation has ended", "error", why)
	m.app.gate.set(gateReject)
	m.end()
	m.app.requestStop(&StopError{Reason: "this incarnation has ended", Fenced: true})
}

// reachable reports whether the instance is registered, so that it can send reports.
func (m *member) reachable() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lease != nil && !m.fenced && !m.left
}

// renewed reports whether the instance is registered, its lease has not run out, and the cluster is not away.
func (m *member) renewed() bool {
	l := m.currentLease()
	if l == nil || !m.reachable() || m.app.client.outage.present().Err() != nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.aliveLocked()
}

// askDrain asks for a drain, or for the state of an earlier request.
func (m *member) askDrain(ctx context.Context, body api.DrainInstance) (api.InstanceStatus, error) {
	status, err := m.command(ctx, "drain", unreachableFor, func(incarnation uint64) any {
		body.Incarnation = incarnation
		return body
	})
	if err != nil {
		return status, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.known = m.drain != nil && m.isLocked(body.Incarnation)
	return status, nil
}

// report reports the progress of the drain.
func (m *member) report(ctx context.Context, body api.ReportPhase) error {
	_, err := m.command(ctx, "phase", reportFor, func(incarnation uint64) any {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.seq++
		body.Incarnation, body.Seq = incarnation, m.seq
		return body
	})
	return err
}

// command sends a command about the instance, and returns the instance's state.
func (m *member) command(ctx context.Context, name string, retryFor time.Duration, body func(incarnation uint64) any) (status api.InstanceStatus, err error) {
	path, incarnation := m.address(name)
	ask := instanceCall(path, body(incarnation), &status)
	ask.retryFor = retryFor
	if _, err := m.app.client.do(ctx, ask); err != nil {
		return status, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.isLocked(incarnation) {
		return status, nil
	}
	m.learnLocked(status.State)
	m.stateSince = m.app.client.now()
	if m.drain != nil && status.DrainDeadlineInMs > 0 {
		m.drain.pace.forced(time.Now().Add(time.Duration(status.DrainDeadlineInMs)*time.Millisecond - forcedMargin))
	}
	return status, nil
}

// leave reports that the instance is drained, if it had a drain, and then that it exits. The second report ends its
// session and releases its remaining locks.
func (m *member) leave(ctx context.Context, how api.Incarnation) error {
	m.mu.Lock()
	m.leaving = true // from now on the end of this incarnation is expected
	hasDrained := m.drain != nil
	m.mu.Unlock()

	if hasDrained {
		err := m.reportEnd(ctx, "drained", api.Incarnation{})
		neverGranted := errors.Is(err, refusal(api.CodeInstanceState)) // because the cluster could not be reached
		if err != nil && !neverGranted {
			return err
		}
	}
	if err := m.reportEnd(ctx, "left", how); err != nil {
		return err
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.left = true
	m.learnLocked(api.StateLeft) // a drain need not wait for its grant any more
	return nil
}

// reportEnd sends the command drained or left.
func (m *member) reportEnd(ctx context.Context, command string, how api.Incarnation) error {
	path, incarnation := m.address(command)
	_, err := m.app.client.do(ctx, instanceCall(path, api.Incarnation{Incarnation: incarnation, Crash: how.Crash, Intent: how.Intent}, nil))
	return err
}

// end marks the lease as ended in this process.
func (m *member) end() {
	if l := m.currentLease(); l != nil {
		l.end(ErrStopping)
	}
	if local := m.app.client.local; local != nil {
		local.lease.end(ErrStopping)
	}
}
