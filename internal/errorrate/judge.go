package errorrate

import "math"

// The judge compares each route by itself, because a new instance may get another mix of requests than the others. It also compares their
// sum, in which a few errors on each of many quiet routes show sooner.
//
// Totals over time cannot judge a route, because a good instance may fail everything for a second or two, as with cold pools or a long
// garbage collection. So for each second the judge computes how much better a bad release explains the errors than a good one does, as the
// logarithm of a likelihood ratio. It adds these weights up, and begins again whenever the sum falls to zero, which statisticians call a
// CUSUM test. One second can add only a limited weight, however many requests it has.
//
// For example, the former release has no errors. A second with 3 errors in 10 requests then adds the limit of 2, a second with 1 error
// adds 0.8, and one without errors takes 1.3 away. So two bad seconds raise a doubt. A verdict needs seven, of which four must come more
// than half a minute after the first. One burst touches at most three.
const (
	secondWeightMax = 2
	doubtWeight     = 2.5
	verdictWeight   = 12
	lateWeight      = 6.5
	patienceSeconds = 30

	// The sum has a limit too. It bridges a pause of some seconds between long spells of errors.
	weightMax = 20

	// A route has recovered when it has had no error for so long, and has answered in so many of those seconds.
	recoverySeconds, cleanSecondsMin = 15, 3

	// A quiet route may get no request to show that. A busy one gets none if a load balancer has ejected the instance for its errors,
	// and is then given so long to come back.
	quietSeconds, ejectedSeconds = 20, 55

	// A route may lack fewer requests than these by chance.
	missedRequestsMin = 10

	// A good release may have a quarter more errors than the former one, and in any case 2 %.
	toleratedFactor = 1.25
	toleratedRate   = 0.02

	// A bad release fails an eighth of the requests that a good one serves. Half of that is enough for a verdict if it lasts.
	badShare = 1.0 / 8

	// The seconds of two instances do not begin at the same moment, so the neighbouring seconds count as the same time.
	skewSeconds = 1

	// A longer past would let an outage that is over excuse the next release.
	recentSeconds, usualSeconds = 6, 30

	// Some requests take the place of others, and do not come on top of them, if the others have shrunk below this share.
	restShareMin = 1.0 / 3

	// An instance has been judged when so many of its requests could be compared.
	comparedRequestsMin = 5
)

// Requests whose callers never give up are no errors. So a route is also in doubt while it answers nothing, and some of its requests have
// waited far longer than any of the former release. The verdict comes just before the many callers leave that wait for 30 s.
const (
	stallRequestsMin = 3
	stallFactor      = 2
	stallDoubtMs     = 3_000
	stallVerdictMs   = 28_000
)

// Evidence has the counts from which one new instance is judged.
type Evidence struct {
	Since, Now int64 // the seconds in which it has served
	New        Routes
	Former     *Baseline
}

// Verdict is the result of [Judge].
type Verdict struct {
	IsJudged  bool // enough requests could be compared
	IsInDoubt bool
	IsWorse   bool // it implies IsInDoubt

	// The other fields describe a doubt.
	Route       string // "" for all requests
	New, Former Count  // of the time in which the new instance was worse
	StalledMs   uint64 // if the requests of New have not failed, but the oldest has waited for so long
}

// outranks reports whether a verdict says more than another one.
func (v Verdict) outranks(other Verdict) bool {
	if v.IsWorse != other.IsWorse {
		return v.IsWorse
	}
	return v.New.Errors > other.New.Errors || (v.New.Errors == other.New.Errors && v.Route < other.Route)
}

// Judge reports whether a new instance fails clearly more requests than the former release, on some route or in all.
func Judge(e Evidence) (worst Verdict) {
	consider := func(v Verdict) {
		if v.IsInDoubt && v.outranks(worst) {
			worst = v
		}
	}

	var known, unknown Series
	var expectedErrors float64 // of the former release, if it got the same mix of requests
	for name, route := range e.New {
		former, own := e.Former.routes[name], route.All.since(e.Since)
		if former != nil {
			consider(judgeStall(name, route, former))
		}
		if !former.isKnown() {
			if !route.IsBackground {
				unknown.addAll(own)
			}
			continue
		}

		own = withoutScanner(own, route.OneConnection, former)
		consider(e.judgeErrors(name, own, former, 0))
		if !route.IsBackground {
			known.addAll(own)
			expectedErrors += float64(own.total().Requests) * former.between(e.Now-usualSeconds, e.Now).rate()
		}
	}

	if e.hasRenamedRoutes(unknown) {
		known.addAll(unknown)
	}
	requests := known.total().Requests
	if sum := e.judgeErrors("", known, &e.Former.sum, expectedErrors/float64(max(1, requests))); sum.IsWorse != worst.IsWorse || !worst.IsInDoubt {
		consider(sum) // otherwise the route says more
	}

	worst.IsJudged = worst.IsInDoubt || requests >= comparedRequestsMin
	return worst
}

// hasRenamedRoutes reports whether the requests to routes that the former release lacks take the place of others, as after a change of
// the router. Otherwise they come on top, as from a bot, and nothing tells how the former release would answer them.
func (e Evidence) hasRenamedRoutes(unknown Series) bool {
	var missed float64
	for name, former := range e.Former.routes {
		if e.New[name] == nil && !former.isBackground {
			missed += former.requestsSince(e.Since, e.Now)
		}
	}
	return missed >= max(missedRequestsMin, float64(unknown.total().Requests)/2)
}

// withoutScanner leaves out one connection with errors if it comes on top of the route's usual traffic, as a scanner or a broken client
// does. If little is left without it, it is a proxy that brings the usual traffic.
func withoutScanner(own, oneConnection Series, former *usual) Series {
	if oneConnection.since(own.first()).total().Requests == 0 {
		return own
	}

	rest := Series{Last: own.Last}
	for second := own.first(); second <= own.Last; second++ {
		from := max(own.first(), second-recentSeconds)
		others := own.between(from, second).minus(oneConnection.between(from, second))
		usualRequests, _ := former.perSecond(second)

		count := own.between(second, second)
		if float64(others.Requests-others.Errors)/float64(second-from+1) >= restShareMin*usualRequests {
			count = count.minus(oneConnection.between(second, second))
		}
		rest.Counts = append(rest.Counts, count)
	}
	return rest
}

// judgeErrors weighs the seconds of one route. The former release has at least the given share of errors.
func (e Evidence) judgeErrors(route string, own Series, former *usual, formerRateMin float64) Verdict {
	s := e.weighSeconds(own, former, formerRateMin)
	if s.weight < doubtWeight {
		return Verdict{}
	}

	isEjected := own.since(s.lastErrorAt+1).total().Requests == 0 && former.requestsSince(s.lastErrorAt+1, e.Now) >= missedRequestsMin
	if e.Now-s.lastErrorAt > quietSeconds && !isEjected {
		return Verdict{}
	}

	hasLasted := s.late > lateWeight || (isEjected && e.Now-s.since >= ejectedSeconds)
	return Verdict{IsInDoubt: true, IsWorse: s.weight > verdictWeight && hasLasted, Route: route,
		New: own.since(s.since).total(), Former: former.between(s.since, e.Now)}
}

// spell describes the time since a route's weight was last zero.
type spell struct {
	since, lastErrorAt int64
	weight             float64
	late               float64 // the weight of only the seconds after patienceSeconds
	cleanSeconds       int     // with requests, since the last error
}

func (e Evidence) weighSeconds(own Series, former *usual, formerRateMin float64) (s spell) {
	if own.total().Errors == 0 {
		return s
	}
	from := max(e.Since, e.Now-usualSeconds)
	ownRequests, ownErrors := own.since(from).total().per(e.Now - from)

	for i, count := range own.Counts {
		second := own.first() + int64(i)
		isHarmless := s.weight == 0 && count.Errors == 0
		if count.Requests == 0 || isHarmless {
			continue
		}
		formerRate, isComparable := former.rateAt(second, ownRequests)
		if !isComparable {
			continue
		}
		formerRate = max(formerRate, formerRateMin, former.rateWithoutSuccesses(second, ownRequests, ownErrors))
		s.add(second, count, weigh(count, formerRate))
	}
	return s
}

func (s *spell) add(second int64, count Count, weight float64) {
	if s.weight == 0 {
		*s = spell{since: second}
	}

	weight = min(max(weight, -secondWeightMax), secondWeightMax)
	s.weight = min(max(0, s.weight+weight), weightMax)
	if second-s.since >= patienceSeconds {
		s.late = min(max(0, s.late+weight), weightMax)
	}

	if s.cleanSeconds++; count.Errors > 0 {
		s.lastErrorAt, s.cleanSeconds = second, 0
	}
	if second-s.lastErrorAt >= recoverySeconds && s.cleanSeconds >= cleanSecondsMin {
		s.weight = 0
	}
}

func judgeStall(name string, route *Route, former *usual) Verdict {
	if route.Waiting < stallRequestsMin || route.WaitingMs < max(stallDoubtMs, stallFactor*former.slowestMs) {
		return Verdict{}
	}
	waiting := uint64(route.Waiting)
	return Verdict{IsInDoubt: true, IsWorse: route.WaitingMs >= max(stallVerdictMs, 2*stallFactor*former.slowestMs), Route: name,
		New: Count{Requests: waiting, Errors: waiting}, StalledMs: route.WaitingMs}
}

// weigh returns the logarithm of how much likelier a count is with a bad release than with a good one.
func weigh(c Count, formerRate float64) float64 {
	// If no release can be clearly worse, errors add nothing, and successes still take weight away.
	good := min(1, max(toleratedRate, toleratedFactor*formerRate))
	bad := good + badShare*(1-good)
	return float64(c.Errors)*math.Log(bad/good) + float64(c.Requests-c.Errors)*math.Log(1-badShare)
}
