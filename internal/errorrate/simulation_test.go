package errorrate

import (
	"flag"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

var (
	rollouts = flag.Int("rollouts", 200, "simulated rollouts for each rate of requests and errors")
	observe  = flag.Int("observe", 0, "seconds for which a simulated rollout observes its first instance")
)

// A simulated rollout replaces three instances with the default times. Each instance fails everything for one or two seconds when it
// starts, and in later bursts that are as long.
const (
	instances    = 3
	pastSeconds  = 120
	drainSeconds = 4
	minReady     = 10
)

// traffic describes the requests to each instance, and which shares of them the two releases fail outside bursts.
type traffic struct {
	perSecond, formerShare, newShare float64
	burstsEverySeconds               int // on average

	sharedShare float64 // that a shared server fails for all instances, from some moment of the rollout on
}

// process produces the counts of one instance.
type process struct {
	Series
	random *rand.Rand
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

	requests := uint64(max(0, math.Round(p.perSecond+p.random.NormFloat64()*math.Sqrt(p.perSecond))))
	p.add(second, Count{requests, binomial(p.random, requests, 1-(1-inBurst)*(1-p.failShare)*(1-sharedShare))})
}

// simulate returns how many instances the release has reached when its rollout fails, or 0 if that succeeds.
func simulate(random *rand.Rand, load traffic) (reached int) {
	var former, started []*process
	var stopped []Series
	now, troubleAt := int64(0), int64(pastSeconds+random.IntN(instances*minReady))
	pass := func(seconds int) (isWorse bool) {
		for range seconds {
			sharedShare := 0.0
			if now >= troubleAt {
				sharedShare = load.sharedShare
			}

			// The leader has the others' counts a second later than those of the instance that it judges.
			var sum Series
			for _, p := range former {
				if len(started) > 0 {
					sum.addAll(p.Series)
				}
				p.serve(now, sharedShare)
			}
			for _, p := range started {
				p.serve(now, sharedShare)
				isWorse = isWorse || Judge(Evidence{New: p.Series, Former: sum, Stopped: stopped}).IsWorse
			}
			now++
		}
		return isWorse
	}

	for range instances {
		former = append(former, &process{random: random, traffic: load, failShare: load.formerShare})
	}
	pass(pastSeconds)

	observeSeconds := *observe
	for reached = 1; reached <= instances; reached++ {
		stopped = append(stopped, former[0].Series)
		former = former[1:]
		if pass(drainSeconds) {
			return reached
		}

		// The second in which the instance becomes available is not over when the next one stops.
		started = append(started, &process{random: random, traffic: load, failShare: load.newShare, burstLeft: 1 + random.Float64()})
		if pass(minReady - 1 + observeSeconds) {
			return reached
		}
		observeSeconds = 0
	}
	return 0
}

func TestJudge_FailsFewerThanOneOfAThousandGoodRollouts(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	var steady, troubled []traffic
	for _, perSecond := range []float64{1, 3, 10, 100, 1000} {
		for _, share := range []float64{0, 0.01, 0.03, 0.1, 0.2} {
			steady = append(steady, traffic{perSecond, share, share, 60, 0})
		}
		for _, share := range []float64{0.1, 0.3, 0.6, 1} {
			troubled = append(troubled, traffic{perSecond, 0, 0, 600, share})
		}
	}

	for name, loads := range map[string][]traffic{"with a burst each minute": steady, "beside a failing server": troubled} {
		random, failed := rand.New(rand.NewPCG(1, 2)), 0
		for _, load := range loads {
			before := failed
			for range *rollouts {
				failed += min(1, simulate(random, load))
			}
			if failed > before {
				t.Logf("%+v: %d of %d rollouts fail", load, failed-before, *rollouts)
			}
		}

		all := len(loads) * *rollouts
		t.Logf("%s: %d of %d good rollouts fail", name, failed, all)
		if 1000*failed >= all {
			t.Error("that is not fewer than one in 1,000")
		}
	}
}

func TestJudge_StopsABadReleaseAtTheFirstInstance(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(3, 4))
	for _, c := range []struct {
		traffic
		wantFirst float64 // 0 if the figure is only reported
	}{
		{traffic{10, 0, 1, 600, 0}, 0.99}, {traffic{10, 0, 1.0 / 3, 600, 0}, 0.9}, {traffic{1000, 0, 0.1, 600, 0}, 0.9},
		{traffic{10, 0, 1.0 / 3, 60, 0}, 0}, {traffic{1000, 0, 0.1, 60, 0}, 0}, {traffic{1, 0, 1, 600, 0}, 0}, {traffic{10, 0.03, 1.0 / 3, 600, 0}, 0},
	} {
		var byReach [instances + 1]int
		for range *rollouts {
			byReach[simulate(random, c.traffic)]++
		}

		t.Logf("%+v: %d rollouts stop at the first instance, %d later, and %d succeed",
			c.traffic, byReach[1], *rollouts-byReach[0]-byReach[1], byReach[0])
		if got := float64(byReach[1]) / float64(*rollouts); got < c.wantFirst {
			t.Errorf("a share of %.2f stops at the first instance, want at least %.2f", got, c.wantFirst)
		}
	}
}
