package errorrate

import "math"

// Totals cannot judge a release, because a good instance may fail everything for a second or two, as with cold pools or a long garbage
// collection. So the judge weighs each second by itself, and asks whether the errors last.
//
// For each second it computes how much better a bad release explains the new instance's errors than a good one does, as the logarithm of
// a likelihood ratio. It adds these weights up, and begins again whenever the sum falls to zero, which statisticians call a CUSUM test.
// One second can add only a limited weight, however many requests it has.
//
// For example, the former release has no errors. A second with 3 errors in 10 requests then adds the limit of 2, a second with 1 error
// adds 0.8, and one without errors takes 1.3 away. The verdict needs a sum above 12, and so at least seven seconds.
const (
	secondWeightMax = 2
	verdictSeconds  = 7
	verdictWeight   = (verdictSeconds - 1) * secondWeightMax

	// A good release may have a quarter more errors than the former one, and in any case 2 %.
	toleratedFactor = 1.25
	toleratedRate   = 0.02

	// A bad release fails an eighth of the requests that a good one serves. Half of that is enough for a verdict if it lasts.
	badShare = 1.0 / 8

	// The seconds of two instances do not begin at the same moment, so the neighbouring seconds count as the same time.
	skewSeconds = 1

	// Beside a scanner, an instance serves at least this share of the requests that an outdated one gets.
	restShareMin = 1.0 / 3

	// A longer past would let an outage that is over excuse the next release.
	recentSeconds, usualSeconds = 6, 30
)

// Evidence has the counts from which one new instance is judged.
type Evidence struct {
	New Series

	// OneConnection has the part of New that a single connection has caused while it got far more errors than the others.
	OneConnection Series

	// Former has the sum of some instances that still run the former release.
	Former          Series
	FormerInstances int

	// Stopped has the last minutes of instances that the rollout has stopped. One of them may have had more errors than the others all
	// along, because of its host or of a client, and a new instance may have taken those over.
	Stopped []Series

	// Predecessor has the last minutes of the former instance of a service that has only one. It is zero for any other service.
	Predecessor Series
}

// Verdict is the result of [Judge].
type Verdict struct {
	IsJudged bool // enough seconds could be compared
	IsWorse  bool

	// New and Former are set with IsWorse. They have the counts of the time in which the new instance was worse.
	New, Former Count
}

// Judge reports whether a new instance fails clearly more of its requests than the former release.
func Judge(e Evidence) (v Verdict) {
	inheritedRate := e.inheritedRate()
	past := e.Predecessor.total()
	lastRate := e.Predecessor.between(e.Predecessor.Last-recentSeconds, e.Predecessor.Last).rate()

	weight, compared, worseSince := 0.0, 0, e.New.first()
	for second := e.New.first(); second <= e.New.Last; second++ {
		count := e.withoutScanner(second)
		formerSince := func(seconds int64) Count { return e.Former.between(second-seconds, second+skewSeconds).plus(past) }
		present := formerSince(skewSeconds)
		if count.Requests == 0 || present.Requests == 0 {
			continue
		}

		compared++
		if weight == 0 {
			worseSince = second
		}

		// When a shared server fails, the former release has more errors than usual too. The present second shows that soonest, and the
		// recent ones show it for few requests.
		formerRate := max(lastRate, present.rate(), formerSince(recentSeconds).rate(), formerSince(usualSeconds).likelyRate())

		weight = max(0, weight+min(secondWeightMax, weigh(count, formerRate+inheritedRate)))
		if weight > verdictWeight {
			return e.condemn(worseSince, second)
		}
	}
	return Verdict{IsJudged: compared >= verdictSeconds}
}

// withoutScanner returns the new instance's count of a second. One connection with errors is a scanner or a broken client if it comes on
// top of the usual traffic, and is then left out. If little is left without it, it is a proxy that brings the usual traffic.
func (e Evidence) withoutScanner(second int64) Count {
	count, one := e.New.between(second, second), e.OneConnection.between(second, second)
	if one.Requests == 0 {
		return count
	}

	usual := e.Former.averageRequests(second-recentSeconds, second)/float64(max(1, e.FormerInstances)) +
		e.Predecessor.averageRequests(e.Predecessor.first(), e.Predecessor.Last)

	from := max(e.New.first(), second-recentSeconds)
	rest := e.New.between(from, second).minus(e.OneConnection.between(from, second))
	if float64(rest.Requests-rest.Errors)/float64(second-from+1) < restShareMin*usual {
		return count
	}
	return count.minus(one)
}

// inheritedRate returns how much more of its requests the worst stopped instance has failed than the others at that time.
func (e Evidence) inheritedRate() (rate float64) {
	ownRequests := e.New.averageRequests(e.New.first(), e.New.Last)
	for _, stopped := range e.Stopped {
		others := e.Former.between(stopped.first(), stopped.Last)
		excess := stopped.total().rate() - others.rate()

		// An instance that has answered only a few probes cannot pass on more errors than that.
		theirRequests := stopped.averageRequests(stopped.first(), stopped.Last)
		rate = max(rate, excess*min(1, max(1, theirRequests)/max(1, ownRequests)))
	}
	return rate
}

// weigh returns the logarithm of how much likelier a count is with a bad release than with a good one.
func weigh(c Count, formerRate float64) float64 {
	good := max(toleratedRate, toleratedFactor*formerRate)
	if good >= 1 { // no release can be clearly worse
		return 0
	}

	bad := good + badShare*(1-good)
	return float64(c.Errors)*math.Log(bad/good) + float64(c.Requests-c.Errors)*math.Log(1-badShare)
}

func (e Evidence) condemn(from, to int64) Verdict {
	return Verdict{IsJudged: true, IsWorse: true, New: e.New.between(from, to), Former: e.Former.between(from, to).plus(e.Predecessor.total())}
}
