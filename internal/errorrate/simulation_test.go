package errorrate

import (
	"flag"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
)

var (
	rollouts = flag.Int("rollouts", 40, "simulated rollouts for each rate of requests and errors")
	observe  = flag.Int("observe", 0, "seconds for which a simulated rollout observes its first instance")
)

// A simulated rollout replaces three instances with the default times. Each instance fails everything for one or two seconds when it
// starts, and in later bursts that are as long. The second route has half the requests of the first, the third a third, and so on.
const (
	instances    = 3
	pastSeconds  = api.RouteSecondsMax
	drainSeconds = 4
	minReady     = 10
)

// traffic describes the requests to each instance, and which shares of them the two releases fail outside bursts.
type traffic struct {
	perSecond, formerShare, newShare float64
	routes                           int
	burstsEverySeconds               int // on average

	warmUpSeconds float64 // for which a new instance fails everything, besides its first burst
	sharedShare   float64 // that a shared server fails for all instances, from some moment of the rollout on
}

// process produces the counts of one instance.
type process struct {
	counted Routes
	since   int64
	random  *rand.Rand
	traffic
	failShare float64
	burstLeft float64
}

// binomial draws how many of n trials succeed, by skipping from one success to the next.
func binomial(random *rand.Rand, n uint64, p float64) (k uint64) {
	if p >= 1 {
		return n
	}
	for at := 0.0; p > 0; k++ {
		if at += math.Floor(random.ExpFloat64()/-math.Log1p(-p)) + 1; at > float64(n) {
			break
		}
	}
	return k
}

func (p *process) serve(second int64, sharedShare float64) {
	inBurst := min(1, p.burstLeft)
	p.burstLeft -= inBurst
	if inBurst == 0 && p.random.IntN(p.burstsEverySeconds) == 0 {
		inBurst = p.random.Float64()
		p.burstLeft = 1 + p.random.Float64() - inBurst
	}

	harmonic := 0.0
	for i := range p.routes {
		harmonic += 1 / float64(i+1)
	}
	for i := range p.routes {
		requests := poisson(p.random, p.perSecond/harmonic/float64(i+1))
		if name := strconv.Itoa(i); requests > 0 || p.counted[name] != nil {
			errors := binomial(p.random, requests, 1-(1-inBurst)*(1-p.failShare)*(1-sharedShare))
			entry(&p.counted, name).All.addAll(Series{Last: second, Counts: []Count{{requests, errors}}})
		}
	}
}

// poisson draws the number of requests in a second.
func poisson(random *rand.Rand, mean float64) (n uint64) {
	if mean > 20 {
		return uint64(max(0, math.Round(mean+random.NormFloat64()*math.Sqrt(mean))))
	}
	for at := random.ExpFloat64(); at < mean; at += random.ExpFloat64() {
		n++
	}
	return n
}

// simulation is one rollout.
type simulation struct {
	traffic
	former, started []*process
	stopped         []Routes
	now, troubleAt  int64

	step        step
	isHeld      bool
	heldSeconds int // by which the rollout was delayed
}

// pass lets some seconds pass, and reports whether the rollout fails in them.
func (s *simulation) pass(seconds int) (hasFailed bool) {
	for range seconds {
		sharedShare := 0.0
		if s.now >= s.troubleAt {
			sharedShare = s.sharedShare
		}

		// The leader has the others' counts a second later than those of the instance that it judges.
		var baseline *Baseline
		if len(s.started) > 0 {
			var serving []Routes
			for _, p := range s.former {
				serving = append(serving, p.counted)
			}
			baseline = NewBaseline(serving, s.stopped)
		}
		for _, p := range s.former {
			p.serve(s.now, sharedShare)
		}

		s.now++
		for _, p := range s.started {
			p.serve(s.now-1, sharedShare)
			verdict := Judge(Evidence{Since: p.since, Now: s.now, New: p.counted, Former: baseline})
			switch s.step.decide(uint64(1000*s.now), verdict, fsm.Trial{HeldUntil: 1}) {
			case Fail:
				return true
			case Hold:
				s.isHeld = true
			case Release:
				s.isHeld = false
			case Nothing:
			}
		}
	}
	return false
}

// simulate returns how many instances the release has reached when its rollout fails, or 0 if that succeeds.
func simulate(random *rand.Rand, load traffic) (reached, heldSeconds int) {
	s := &simulation{traffic: load, troubleAt: int64(pastSeconds + random.IntN(instances*minReady))}
	for range instances {
		s.former = append(s.former, &process{random: random, traffic: load, failShare: load.formerShare})
	}
	s.pass(pastSeconds)

	observeSeconds := *observe
	for reached = 1; reached <= instances; reached++ {
		s.stopped = append(s.stopped, s.former[0].counted)
		s.former = s.former[1:]
		if s.pass(drainSeconds) {
			return reached, s.heldSeconds
		}

		// The second in which the instance becomes available is not over when the next one stops.
		cold := 1 + random.Float64() + load.warmUpSeconds
		s.started = append(s.started, &process{since: s.now, random: random, traffic: load, failShare: load.newShare, burstLeft: cold})
		hasFailed := s.pass(minReady - 1 + observeSeconds)
		for ; s.isHeld && !hasFailed; s.heldSeconds++ {
			hasFailed = s.pass(1)
		}
		if hasFailed {
			return reached, s.heldSeconds
		}
		observeSeconds = 0
	}
	return 0, s.heldSeconds
}

func TestJudge_FailsFewerThanOneOfAThousandGoodRollouts(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	var steady, troubled, cold []traffic
	for _, routes := range []int{1, 10, 50} {
		for _, perSecond := range []float64{1, 3, 10, 100, 1000} {
			for _, share := range []float64{0, 0.01, 0.03, 0.1, 0.2} {
				steady = append(steady, traffic{perSecond: perSecond, routes: routes, formerShare: share, newShare: share, burstsEverySeconds: 60})
			}
			for _, share := range []float64{0.1, 0.3, 0.6, 1} {
				troubled = append(troubled, traffic{perSecond: perSecond, routes: routes, burstsEverySeconds: 600, sharedShare: share})
			}
			for _, seconds := range []float64{5, 15} {
				cold = append(cold, traffic{perSecond: perSecond, routes: routes, burstsEverySeconds: 600, warmUpSeconds: seconds})
			}
		}
	}

	for name, loads := range map[string][]traffic{"with a burst each minute": steady, "beside a failing server": troubled, "with a warm-up": cold} {
		random, failed, delay := rand.New(rand.NewPCG(1, 2)), 0, 0
		for _, load := range loads {
			before := failed
			for range *rollouts {
				reached, held := simulate(random, load)
				failed, delay = failed+min(1, reached), delay+held
			}
			if failed > before {
				t.Logf("%+v: %d of %d rollouts fail", load, failed-before, *rollouts)
			}
		}

		all := len(loads) * *rollouts
		t.Logf("%s: %d of %d good rollouts fail, and holds delay one by %.1f s on average", name, failed, all, float64(delay)/float64(all))
		if 1000*failed >= all {
			t.Error("that is not fewer than one in 1,000")
		}
	}
}

func TestJudge_StopsABadReleaseAtTheFirstInstance(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	random := rand.New(rand.NewPCG(3, 4))
	bad := func(perSecond float64, routes int, formerShare, newShare float64, burstsEverySeconds int) traffic {
		return traffic{perSecond: perSecond, routes: routes, formerShare: formerShare, newShare: newShare, burstsEverySeconds: burstsEverySeconds}
	}

	for _, c := range []struct {
		traffic
		wantFirst float64 // 0 if the figure is only reported
	}{
		{bad(10, 1, 0, 1, 600), 0.99}, {bad(10, 1, 0, 1.0/3, 600), 0.9}, {bad(10, 50, 0, 1.0/3, 600), 0.9}, {bad(1000, 1, 0, 0.1, 600), 0.9},
		{bad(10, 1, 0.03, 1.0/3, 600), 0}, {bad(10, 10, 0, 0.1, 600), 0}, {bad(1, 1, 0, 1, 600), 0}, {bad(10, 1, 0, 1.0/3, 60), 0}, {bad(1000, 1, 0, 0.1, 60), 0.5},
	} {
		var byReach [instances + 1]int
		tries := 10 * *rollouts
		for range tries {
			reached, _ := simulate(random, c.traffic)
			byReach[reached]++
		}

		t.Logf("%+v: %d rollouts stop at the first instance, %d later, and %d succeed",
			c.traffic, byReach[1], tries-byReach[0]-byReach[1], byReach[0])
		if got := float64(byReach[1]) / float64(tries); got < c.wantFirst {
			t.Errorf("a share of %.2f stops at the first instance, want at least %.2f", got, c.wantFirst)
		}
	}
}
