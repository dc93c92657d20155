package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"runtime/debug"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/errorrate"
)

// keepalive is the request of an instance whose lease was renewed.
type keepalive struct {
	id, service string
	incarnation uint64
	remainingMs uint64 // relative to the renewal: the request was sent before that, however long the answer waits
	after       uint64 // the index that the instance knows
	wait        time.Duration
	laterRuns   []api.Job // than the instance has reported
}

// keepaliveInstance renews the session of an instance, stores its report, and returns what it should do. With wait_ms
// it waits until that changes. An instance that has ended gets 410, whatever the reason.
func (s *Server) keepaliveInstance(ctx context.Context, b *api.KeepaliveInstance) (*answer[api.InstanceLease], error) {
	k, err := s.renewInstance(ctx, b)
	if err != nil {
		return nil, err
	}
	return s.leaseOf(k, s.parkKeepalive(ctx, k))
}

// fastKeepalive is keepaliveInstance with a small stack. Every instance of a fleet has a goroutine that waits here, and
// a goroutine keeps the largest stack that it has needed. So other goroutines do the work before and after the wait.
func (s *Server) fastKeepalive(c *gin.Context) bool {
	ctx := exchange{c}.context()
	var k *keepalive
	aside(func() {
		var b api.KeepaliveInstance
		var err error
		if p := s.decode(s.keepaliveSchema, rawBody(c), &b); p != nil {
			p.write(c)
		} else if k, err = s.renewInstance(ctx, &b); err != nil {
			s.fastProblem(c, err)
		}
	})
	if k == nil {
		return true
	}

	wantedBy := s.parkKeepalive(ctx, k)
	aside(func() {
		if a, err := s.leaseOf(k, wantedBy); err != nil {
			s.fastProblem(c, err)
		} else {
			writeFast(c, a.Status, a.Index, raw(a.Body))
		}
	})
	return true
}

// aside runs f on another goroutine and waits for it. If f panics, so does aside.
func aside(f func()) {
	ended := make(chan any)
	go func() {
		defer func() {
			cause := recover()
			if cause != nil {
				cause = fmt.Sprintf("%v\n%s", cause, debug.Stack())
			}
			ended <- cause
		}()
		f()
	}()
	if cause := <-ended; cause != nil {
		panic(cause)
	}
}

// renewInstance renews the session of an instance and stores its report.
func (s *Server) renewInstance(ctx context.Context, b *api.KeepaliveInstance) (*keepalive, error) {
	id, p := exchangeOf(ctx).subject()
	if p != nil {
		return nil, p
	}
	counters, p := countersOf(b.Counters)
	if p != nil {
		return nil, p
	}
	if p := checkRequests(b.Answered); p != nil {
		return nil, p
	}
	v, err := s.instanceAlive(ctx, id, b.Incarnation)
	if err != nil {
		return nil, err
	}
	s.judgeErrors(ctx, v, b.Answered)

	begun := time.Now()
	leases, failed := s.rep.Keepalive(ctx, s.own(ctx, []string{v.Session}))
	s.takeTurn()
	s.admission.renewed(begun)
	if failed != nil {
		return nil, outcomeOf(failed)
	}
	if leases[0].Gone {
		return nil, fenced()
	}

	s.reports.note(id, b.Incarnation, counters)
	s.stale.note(v, b.Stale, time.Now())
	var laterRuns []api.Job
	if len(b.Jobs)+len(b.TypedCaches) > 0 {
		s.view(func(now view) { laterRuns = now.reports.Note(now.State, now.now, v, b.Jobs, b.TypedCaches) })
	}
	s.logConnections(ctx, v, b.Connections)
	remainingMs := leases[0].RemainingMs
	return &keepalive{id: id, service: v.Service, incarnation: b.Incarnation, remainingMs: remainingMs, after: b.After, laterRuns: laterRuns,
		wait: time.Duration(min(b.WaitMs, remainingMs/2)) * time.Millisecond}, nil
}

// parkKeepalive waits for news, and returns which process wanted the instance's name meanwhile.
func (s *Server) parkKeepalive(ctx context.Context, k *keepalive) (wantedBy string) {
	leave := s.presence.park(k.id)
	s.awaitNews(ctx, k)
	s.takeTurn()
	return leave()
}

// awaitNews waits until the instance or its service has changed since the index that the instance knows.
func (s *Server) awaitNews(ctx context.Context, k *keepalive) {
	if k.wait <= 0 {
		return
	}

	own, stopOwn := s.rep.Watch("instances", k.id)
	defer stopOwn()
	service, stopService := s.rep.Watch("services", k.service)
	defer stopService()
	timer := time.NewTimer(k.wait)
	defer timer.Stop()

	for {
		var index uint64
		aside(func() { // copying the rows would grow the stack that waits; see fastKeepalive
			s.rep.View(func(st *fsm.State) {
				now, _ := st.Instance(k.id)
				_, index = newsOf(st, now)
			})
		})
		if index != k.after {
			return
		}

		select {
		case <-own:
		case <-service:
		case <-timer.C:
			return
		case <-s.draining:
			return
		case <-ctx.Done():
			return
		}
	}
}

// leaseOf returns the answer to a keepalive.
func (s *Server) leaseOf(k *keepalive, wantedBy string) (*answer[api.InstanceLease], error) {
	v, alive := s.aliveInstance(k.id, k.incarnation)
	if !alive {
		return nil, fenced()
	}
	out := &answer[api.InstanceLease]{Status: http.StatusOK, Index: s.revision()}
	out.Body = api.InstanceLease{State: string(v.State), Directive: directive(v.State), DeadlineInMs: k.remainingMs, NameWantedBy: wantedBy, Failing: v.Failing}
	s.view(func(now view) {
		out.Body.Revoked = revokedOf(now, v.Session)
		out.Body.Held = heldOf(now, v.Session, heldTokensMax)
		out.Body.ReadOnly, out.Body.Index = newsOf(now.State, v)
		out.Body.ReportWithinMs = errorrate.ReportWithinMs(now.State, v.Service)
		out.Body.ReportHung, out.Body.ReportJobs = true, true
		out.Body.Jobs = k.laterRuns
		out.Body.ReportRoutes = now.JudgesErrors(v.Service)
		if v.KillAt != 0 {
			out.Body.KillInMs = max(1, now.until(v.KillAt))
		}
	})
	return out, nil
}
