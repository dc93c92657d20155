package client

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// Phase is one step of a drain. The phases have a fixed order. Each has a time limit and is reported to the cluster.
type Phase string

const (
	PhaseAnnounce     Phase = "announce"     // wait for the service's disruption budget; still serving
	PhaseLameDuck     Phase = "lameduck"     // not ready, but still serving: balancers notice, streams end
	PhaseReject       Phase = "reject"       // refuse new requests, wait for the requests under way
	PhaseConsumers    Phase = "consumers"    // end background work
	PhaseTransactions Phase = "transactions" // wait for open transactions
	PhaseFlush        Phase = "flush"        // save data that only this process has
	PhaseLocks        Phase = "locks"        // release the locks: the point of no return
	PhaseClose        Phase = "close"        // close the HTTP servers and database pools
	PhaseLeave        Phase = "leave"        // report the end to the cluster
)

const (
	// GraceDefault fits Kubernetes' 30 s with some slack.
	GraceDefault = api.GraceDefaultMs * time.Millisecond
	// GraceMin is the shortest grace in which each phase has enough time.
	GraceMin = api.GraceMinMs * time.Millisecond
	// GraceMax is the longest.
	GraceMax = api.GraceMaxMs * time.Millisecond
	// DrainMaxDefault is the time after which a drain without a deadline logs what it waits for.
	DrainMaxDefault = 10 * time.Minute
)

// leastPart: a phase needs at least its normal time divided by leastPart.
const leastPart = 12

// poolPart: a phase that only waits for database pools needs its normal time divided by poolPart.
const poolPart = 4

// slackPart: the grace divided by slackPart is reserved for delays of the cluster's clock.
const slackPart = 25

// ErrGrace means that the phases need more time than the platform allows.
var ErrGrace = errors.New("client: the drain does not fit into the grace period")

// shares divides the time above the default grace between the phases, in parts of 20. Phases that are missing need no
// more time if the platform waits longer.
var shares = map[Phase]time.Duration{PhaseAnnounce: 4, PhaseReject: 8, PhaseConsumers: 4, PhaseTransactions: 1, PhaseFlush: 3}

// budget holds how much of the grace is reserved for each phase. Time that a phase does not need is available to later
// ones.
type budget struct {
	grace time.Duration
	limit map[Phase]time.Duration // of each phase after the grant
	fixed map[Phase]time.Duration // limits that were set: these phases always end then
	tight bool                    // the limits that were set leave the other phases less than half of their normal time
}

// newBudget reserves the limits that were set, and divides the rest.
func newBudget(grace time.Duration, fixed map[Phase]time.Duration) (budget, error) {
	if grace < GraceMin || grace > GraceMax {
		return budget{}, fmt.Errorf("%w: QUIESCE_GRACE (option Grace) is %v, and must be between %v and %v", ErrGrace, grace, GraceMin, GraceMax)
	}
	b := budget{grace: grace, limit: maps.Clone(fixed), fixed: fixed}
	if b.limit == nil {
		b.limit = map[Phase]time.Duration{}
	}
	free := grace - b.phases()
	normal, parts := map[Phase]time.Duration{PhaseAnnounce: GraceDefault}, shares[PhaseAnnounce]
	var sum time.Duration
	for _, p := range api.PhaseDefaults {
		limit := time.Duration(p.LimitMs) * time.Millisecond
		normal[PhaseAnnounce] -= limit
		if _, set := fixed[Phase(p.Phase)]; !set {
			normal[Phase(p.Phase)] = limit
			sum += limit
			parts += shares[Phase(p.Phase)]
		}
	}
	sum += normal[PhaseAnnounce]
	if least := sum / leastPart; free < least {
		return budget{}, fmt.Errorf("%w: it takes %v at least, and the platform gives %v: raise QUIESCE_GRACE (option Grace)%s", ErrGrace,
			grace-free+least, grace, lowering(fixed))
	}
	b.tight = float64(free) < float64(sum)*min(1, float64(grace)/float64(GraceDefault))/2
	for p, limit := range normal {
		if free >= sum {
			b.limit[p] = limit + (free-sum)*shares[p]/parts
		} else {
			b.limit[p] = time.Duration(float64(limit) * float64(free) / float64(sum))
		}
	}
	delete(b.limit, PhaseAnnounce) // it gets the rest
	return b, nil
}

// lowering names the settings that use too much of the time.
func lowering(fixed map[Phase]time.Duration) string {
	var names []string
	for _, p := range slices.Sorted(maps.Keys(fixed)) {
		if fixed[p] > 0 {
			names = append(names, fmt.Sprintf("%s (%v)", envOf(p), fixed[p]))
		}
	}
	if names == nil {
		return ""
	}
	return " or lower " + strings.Join(names, ", ")
}

// phases returns the time that is reserved for a drain after its grant.
func (b budget) phases() time.Duration { return b.from(PhaseLameDuck) }

// from returns the time that is reserved for a phase and all later ones.
func (b budget) from(first Phase) time.Duration {
	var sum time.Duration
	begun := false
	for _, p := range api.PhaseDefaults {
		begun = begun || Phase(p.Phase) == first
		if begun {
			sum += b.limit[Phase(p.Phase)]
		}
	}
	return sum
}

// end returns when a phase must end if the process is killed at a certain time. It may use what later phases do not
// need. If there is less time than planned, all phases get less.
func (b budget) end(p Phase, now, killAt time.Time) time.Time {
	own, all, left := b.limit[p], b.from(p), killAt.Sub(now)
	switch {
	case left <= 0:
		return now
	case left < all:
		return now.Add(time.Duration(float64(own) * float64(left) / float64(all)))
	case b.isFixed(p):
		return now.Add(own)
	}
	return killAt.Add(own - all)
}

// plan returns the budget in which the phases that have nothing to do leave most of their time to earlier ones. They keep
// a little, because a task may still be added. A database pool only needs the time to roll back what the work has left open.
func (a *App) plan() budget {
	b := a.budget
	b.limit = maps.Clone(b.limit)
	for _, p := range []Phase{PhaseConsumers, PhaseTransactions, PhaseFlush} {
		hasWork, hasPool := a.tasks.kinds(p)
		hasWork = hasWork || p == PhaseConsumers && a.background.count() > 0
		switch {
		case hasWork || b.isFixed(p):
		case hasPool:
			b.limit[p] /= poolPart
		default:
			b.limit[p] /= leastPart
		}
	}
	return b
}

// isFixed reports whether a phase ends after its limit, even if there is more time. The lame duck is only a wait,
// beside which tasks may run.
func (b budget) isFixed(p Phase) bool {
	_, set := b.fixed[p]
	return set && p != PhaseLameDuck
}

// announce returns how long a drain after a platform's signal may wait for its grant.
func (b budget) announce() time.Duration { return b.grace - b.phases() }

// slack returns how late the cluster's grant may be: one second with the default grace.
func (b budget) slack() time.Duration { return min(time.Second, b.grace/slackPart) }

// times returns the phases with their limits, as the cluster expects them.
func (b budget) times() []api.PhaseTime {
	out := make([]api.PhaseTime, len(api.PhaseDefaults))
	for i, p := range api.PhaseDefaults {
		out[i] = api.PhaseTime{Phase: p.Phase, LimitMs: millis(b.limit[Phase(p.Phase)])}
	}
	return out
}

// String returns a text for the log, such as "wait for the grant 2s, lameduck 3s, reject 8s".
func (b budget) String() string {
	text := fmt.Sprintf("wait for the grant %v", rounded(b.announce()))
	for _, p := range api.PhaseDefaults {
		text += fmt.Sprintf(", %s %v", p.Phase, rounded(b.limit[Phase(p.Phase)]))
	}
	return text
}

// rounded returns a duration in a precision for people.
func rounded(d time.Duration) time.Duration {
	if d >= time.Second {
		return d.Round(100 * time.Millisecond)
	}
	return d.Round(time.Millisecond)
}

// rank returns the position of a phase, from 0. It returns -1 for phases without tasks: announce may be skipped, and
// leave is the last report.
func (p Phase) rank() int {
	for i, other := range api.PhaseDefaults {
		if Phase(other.Phase) == p && p != PhaseLeave {
			return i
		}
	}
	return -1
}
