package errorrate

// Route has what one instance has reported about one route, or about all its requests.
type Route struct {
	All Series

	// OneConnection has the part of All that a single connection has caused while it got far more errors than the others.
	OneConnection Series

	// These are as in api.RouteCounts.
	IsBackground         bool
	Waiting              uint32
	WaitingMs, SlowestMs uint64
}

// Routes has the routes of an instance by name. An instance that is compared by its totals has the single route "".
type Routes map[string]*Route

// Baseline describes the former release. All new instances of a step are compared with the same one.
type Baseline struct {
	routes map[string]*usual
	sum    usual // of the routes that callers ask for
}

// usual describes one route of the former release.
type usual struct {
	serving   Series // the sum of the outdated instances that serve
	instances int

	// predecessor has the last minutes of the former instance of a service that has only one, and then takes the place of serving.
	predecessor Series

	// inheritedErrors is how many more errors each second the worst stopped instance has had than the others at that time. They may
	// have come from its host or from a client, and a new instance may have taken those over.
	inheritedErrors float64

	slowestMs    uint64 // 0 if unknown
	isBackground bool
	mayHang      bool // a lack of answers may mean that its requests hang
}

// NewBaseline describes the outdated instances that serve, and those that the rollout has stopped.
func NewBaseline(serving, stopped []Routes) *Baseline {
	b := &Baseline{routes: map[string]*usual{}}
	for _, routes := range serving {
		for name, route := range routes {
			b.add(name, route, func(u *usual) {
				u.serving.addAll(route.All)
				u.instances = len(serving)
				u.mayHang = u.mayHang || route.Waiting > 0 || name == ""
			})
		}
	}

	for _, routes := range stopped {
		var sum Series
		for name, route := range routes {
			if u := b.routes[name]; u != nil {
				u.inherit(route.All)
				u.slowestMs = max(u.slowestMs, route.SlowestMs)
			}
			if !route.IsBackground {
				sum.addAll(route.All)
			}
		}
		b.sum.inherit(sum)
	}
	return b
}

// BaselineOfPredecessor describes the former instance of a service that has only one.
func BaselineOfPredecessor(routes Routes) *Baseline {
	b := &Baseline{routes: map[string]*usual{}}
	for name, route := range routes {
		b.add(name, route, func(u *usual) { u.predecessor.addAll(route.All) })
	}
	return b
}

// add applies the counts of a route to its own description, and to that of the sum.
func (b *Baseline) add(name string, route *Route, addCounts func(*usual)) {
	u := entry(&b.routes, name)
	u.slowestMs = max(u.slowestMs, route.SlowestMs)
	u.isBackground = route.IsBackground
	addCounts(u)
	if !route.IsBackground {
		b.sum.slowestMs = max(b.sum.slowestMs, route.SlowestMs)
		addCounts(&b.sum)
	}
}

func (u *usual) inherit(stopped Series) {
	stopped = stopped.withoutBursts()
	excess := stopped.total().rate() - u.serving.between(stopped.first(), stopped.Last).rate()
	requests, _ := stopped.perSecond(stopped.first(), stopped.Last)
	u.inheritedErrors = max(u.inheritedErrors, excess*max(1, requests))
}

// isKnown reports whether the former release has answered on the route. The route may be nil.
func (u *usual) isKnown() bool {
	return u != nil && u.serving.total().plus(u.predecessor.total()).Requests > 0
}

// between returns the counts with which some seconds of a new instance are compared.
func (u *usual) between(from, to int64) Count {
	return u.serving.between(from, to).plus(u.predecessor.total())
}

// perSecond returns the recent requests and errors of one outdated instance.
func (u *usual) perSecond(second int64) (requests, errors float64) {
	if u.instances == 0 {
		return u.predecessor.perSecond(u.predecessor.first(), u.predecessor.Last)
	}
	requests, errors = u.serving.perSecond(second-usualSeconds, second+skewSeconds)
	return requests / float64(u.instances), errors / float64(u.instances)
}

// rateAt returns the share of errors that the former release explains in some second, for an instance with so many requests a second.
// It returns false if nothing can be said, because the former release answers nothing itself.
func (u *usual) rateAt(second int64, ownRequests float64) (rate float64, isComparable bool) {
	present := u.between(second-skewSeconds, second+skewSeconds)
	if present.Requests == 0 && u.mayHang {
		return 0, false
	}

	// When a shared server fails, the former release has more errors than usual too. The present second shows that soonest, and the
	// recent ones show it for few requests.
	calm := usual{serving: u.serving.since(second - usualSeconds).withoutBursts(), predecessor: u.predecessor}
	since := func(seconds int64) Count { return calm.between(second-seconds, second+skewSeconds) }
	last := u.predecessor.since(u.predecessor.Last - recentSeconds).total()
	rate = max(last.rate(), present.rate(), since(recentSeconds).rate(), since(usualSeconds).likelyRate())
	return rate + u.inheritedErrors/max(1, ownRequests), true
}

// rateWithoutSuccesses returns the share of errors of an instance that has the former release's errors each second, and lacks its
// successes. A new instance may so far have only the crawlers, which are spread over all instances alike. Or it may have answered only those
// long polls that fail at once.
func (u *usual) rateWithoutSuccesses(second int64, ownRequests, ownErrors float64) float64 {
	const longPollMs = 5_000
	_, errors := u.perSecond(second)
	mayBeCrawlers := ownErrors >= errors/2
	mayBeLongPolls := u.slowestMs == 0 || u.slowestMs >= longPollMs
	if ownRequests > 0 && (mayBeCrawlers || mayBeLongPolls) {
		return errors / ownRequests
	}
	return 0
}

// requestsSince returns how many requests one outdated instance has answered in some seconds.
func (u *usual) requestsSince(from, now int64) float64 {
	if u.instances == 0 {
		requests, _ := u.perSecond(now)
		return requests * float64(now-from)
	}
	return float64(u.serving.between(from, now).Requests) / float64(u.instances)
}
