package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// presence knows which instances have a keepalive waiting at this node. When a process dies, its kernel closes the
// connection long before its lease ends. So a restarted process can use its name at once, while a second process with
// the same name is refused.
type presence struct {
	mu    sync.Mutex
	of    map[string]*present
	asked map[serviceName]time.Time // until when other registrations wait for the running registration of a name
}

type serviceName struct{ service, name string }

type present struct {
	parked   int
	since    time.Time // when the first of the waiting keepalives arrived
	askedFor time.Time // when a new process first wanted the name of an instance that this node does not know
	wantedBy string    // the last process that was refused; reported once
}

const (
	// parkedFor is how long a keepalive must have been waiting to prove that its process is alive. A closed connection
	// is noticed sooner.
	parkedFor = 150 * time.Millisecond
	// quietFor is how long an instance may have no waiting keepalive. The SDK pauses for at most a quarter of a second.
	quietFor = 500 * time.Millisecond
	// unknownFor is how long after a change of leader an instance may need to find the new one.
	unknownFor = 3 * time.Second
	// registerFor is how long a registration may take. The SDK waits that long for the answer.
	registerFor = 3 * time.Second
	// presenceEvery is how often a waiting registration checks the instance.
	presenceEvery = 25 * time.Millisecond
	// presenceMax is the largest number of entries. Missing entries are created again by the next keepalives.
	presenceMax = 2 * fsm.InstancesMax
)

// get returns the entry of an instance. The caller holds the lock.
func (p *presence) get(id string) (_ *present, known bool) {
	v, known := p.of[id]
	if !known {
		if p.of == nil || len(p.of) >= presenceMax {
			p.of = map[string]*present{}
		}
		v = &present{}
		p.of[id] = v
	}
	return v, known
}

// registered adds an instance that has not sent a keepalive yet.
func (p *presence) registered(v fsm.Instance) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.get(v.ID)
	delete(p.asked, serviceName{v.Service, v.Name})
}

// ask begins the registration of a name. If two arrive at once, the second one waits, and then finds the first one's
// instance.
func (p *presence) ask(ctx context.Context, name serviceName) error {
	every := time.NewTicker(presenceEvery)
	defer every.Stop()
	for !p.askNow(name) {
		select {
		case <-every.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (p *presence) askNow(name serviceName) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.Before(p.asked[name]) {
		return false
	}
	if p.asked == nil || len(p.asked) >= presenceMax {
		p.asked = map[serviceName]time.Time{}
	}
	p.asked[name] = now.Add(registerFor)
	return true
}

// park counts a waiting keepalive. leave ends that, and returns which process wanted the name meanwhile.
func (p *presence) park(id string) (leave func() (wantedBy string)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	v, _ := p.get(id)
	v.askedFor = time.Time{}
	if v.parked++; v.parked == 1 {
		v.since = time.Now()
	}
	return func() string {
		p.mu.Lock()
		defer p.mu.Unlock()
		v.parked--
		by := v.wantedBy
		v.wantedBy = ""
		return by
	}
}

// lives reports whether an instance's process is alive. It needs up to half a second to be certain that it is not.
func (p *presence) lives(ctx context.Context, id string) bool {
	start := time.Now()
	every := time.NewTicker(presenceEvery)
	defer every.Stop()
	for {
		if lives, sure := p.look(id, start); sure {
			return lives
		}
		select {
		case <-every.C:
		case <-ctx.Done():
			return true // it may be alive: there was not enough time to be certain
		}
	}
}

func (p *presence) look(id string, start time.Time) (lives, sure bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	v, known := p.get(id)
	if !known {
		v.askedFor = start
	}
	now := time.Now()
	switch {
	case v.parked > 0:
		return true, now.Sub(latest(v.since, start)) >= parkedFor
	case !v.askedFor.IsZero() && now.Sub(v.askedFor) < unknownFor:
		return true, now.Sub(start) >= quietFor
	}
	return false, now.Sub(start) >= quietFor
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// nameFree refuses a name whose owner is alive, and reports that with the owner's next keepalive.
func (s *Server) nameFree(ctx context.Context, b *api.RegisterInstance) *refusal {
	name := serviceName{b.Service, b.Name}
	if err := s.presence.ask(ctx, name); err != nil {
		return problem(api.CodeNameInUse, fmt.Sprintf("another process is registering as %s/%s: %v", b.Service, b.Name, err))
	}
	var owner fsm.Instance
	var taken bool
	s.rep.View(func(st *fsm.State) { owner, taken = st.Named(b.Service, b.Name) })
	if !taken || s.repeated(ctx) || !s.presence.lives(ctx, owner.ID) { // its first attempt may have been applied while it waited
		return nil
	}
	s.presence.mu.Lock()
	delete(s.presence.asked, name)
	v, _ := s.presence.get(owner.ID)
	v.wantedBy = "another process"
	if b.Address != "" {
		v.wantedBy += " at " + b.Address
	}
	s.presence.mu.Unlock()
	where := ""
	if owner.Address != "" {
		where = " at " + owner.Address
	}
	return problem(api.CodeNameInUse, fmt.Sprintf("another process%s is running as %s/%s: give each instance a name of its own, or end that process",
		where, b.Service, b.Name))
}

func directive(st fsm.InstanceState) string {
	switch st {
	case fsm.InstanceDraining, fsm.InstanceDrained:
		return api.DirectiveDrain
	case fsm.InstancePaused:
		return api.DirectivePause
	case fsm.InstanceReady, fsm.InstanceQueued:
		return api.DirectiveServe
	}
	return ""
}

// newsOf returns what an instance must know about itself and its service.
func newsOf(st *fsm.State, v fsm.Instance) (readOnly bool, index uint64) {
	service, _ := st.Service(v.Service)
	return service.ReadOnly, max(v.Index, service.Index)
}

// logConnections logs the database connections of an instance if they have changed. If that fails, the next keepalive
// has them again.
func (s *Server) logConnections(ctx context.Context, v fsm.Instance, said []api.SourceConnections) {
	if said == nil {
		return
	}
	var of []fsm.Connections
	var issuers []string
	slices.SortFunc(said, func(a, b api.SourceConnections) int {
		return cmp.Or(strings.Compare(a.Source, b.Source), strings.Compare(a.Issuer, b.Issuer))
	})
	for _, c := range said {
		issuers = append(issuers, c.Issuer)
		ids := slices.Compact(slices.Sorted(slices.Values(c.IDs)))
		of = append(of, fsm.Connections{Source: c.Source, IDs: ids})
	}
	// A cluster with older members stores no origins, and must not log the report with every keepalive.
	sameIssuers := len(v.Origins) == 0 || slices.EqualFunc(v.Origins, issuers, func(o fsm.ConnectionOrigin, issuer string) bool { return o.Issuer == issuer })
	if sameIssuers && v.SameConnections(of) {
		return
	}
	if _, err := s.propose(ctx, fsm.Op{Command: fsm.ReportConnections{ID: v.ID, Incarnation: v.Incarnation, Connections: of, Issuers: issuers}}); err != nil {
		s.log.DebugContext(ctx, "cannot log the database connections of an instance", "instance", v.ID, "err", err)
	}
}

// instanceAlive returns the instance that sent a keepalive, or a refusal if it has ended.
func (s *Server) instanceAlive(ctx context.Context, id string, incarnation uint64) (fsm.Instance, error) {
	v, alive := s.aliveInstance(id, incarnation)
	if alive {
		return v, nil
	}
	// This node may be a new leader that has not applied all entries yet. Only a linearizable read may make an instance
	// stop.
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return v, err
	}
	if v, alive = s.aliveInstance(id, incarnation); !alive {
		return v, fenced()
	}
	return v, nil
}

func (s *Server) aliveInstance(id string, incarnation uint64) (fsm.Instance, bool) {
	var found fsm.Instance
	var ok bool
	s.rep.View(func(st *fsm.State) { found, ok = st.Instance(id) })
	return found, ok && found.State.Live() && found.Incarnation == incarnation
}

func fenced() *refusal {
	return problem(api.CodeFenced, "the instance has ended: it left, was forced or lost, or another process has its name; stop serving")
}

// reports has the counters that instances send with their keepalives. They are only in this node's memory, and not in
// the log.
type reports struct {
	mu sync.Mutex
	of map[string]report
}

type report struct {
	incarnation uint64
	counters    []fsm.Counter
}

// reportsMax is the largest number of reports. Beyond it, all are deleted, and the next keepalives send them again.
const reportsMax = 2 * fsm.InstancesMax

func (r *reports) note(id string, incarnation uint64, counters []fsm.Counter) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(counters) == 0 {
		delete(r.of, id)
		return
	}
	if len(r.of) >= reportsMax {
		clear(r.of)
	}
	r.of[id] = report{incarnation, counters}
}

func (r *reports) last(id string, incarnation uint64) []fsm.Counter {
	r.mu.Lock()
	defer r.mu.Unlock()
	if have := r.of[id]; have.incarnation == incarnation {
		return have.counters
	}
	return nil
}

// countersOf returns the counters of an instance: from the log if it is stopping or has ended, otherwise from its last
// keepalive.
func (s *Server) countersOf(x fsm.Instance) map[string]uint64 {
	list := x.Counters
	if x.State == fsm.InstanceReady || x.State == fsm.InstancePaused || x.State == fsm.InstanceRegistered {
		list = s.reports.last(x.ID, x.Incarnation)
	}
	if len(list) == 0 {
		return nil
	}
	out := make(map[string]uint64, len(list))
	for _, c := range list {
		out[c.Name] = c.Value
	}
	return out
}
