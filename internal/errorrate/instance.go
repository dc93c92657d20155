package errorrate

import "github.com/quiescehq/quiesce/client/api"

// delaySecondsMax is how late a report may seem before the ledger concludes that the instance's clock has stood still.
const delaySecondsMax = 10

// instance has what one process has reported.
type instance struct {
	total  Route
	routes Routes // nil unless it reports them, which it does only while a rollout judges its service

	hasReported              bool
	reported, routesReported int64 // the last second that it has reported, by its own clock
	offset                   int64 // from its clock to the cluster's
}

// store adds the seconds that the instance has not reported before. It returns them, with the requests that hang as errors, and
// their sum with all requests that got no answer.
func (own *instance) store(now int64, report api.RequestsBySecond) (added Series, sum Count) {
	// The last second of a report has just ended. The report that has arrived soonest shows best when that was.
	last := int64(report.Last)
	offset := now - 1 - last
	if !own.hasReported || offset < own.offset || offset > own.offset+delaySecondsMax {
		own.offset = offset
	}
	if !own.hasReported {
		own.hasReported, own.reported = true, -api.CountedSecondsMax
	}

	unseen := func(counts *api.CountsBySecond, reported int64) Series {
		return seriesOf(counts, last+own.offset).since(reported + 1 + own.offset)
	}
	added = unseen(&report.CountsBySecond, own.reported)
	own.total.All.addAll(added)
	own.total.OneConnection.addAll(unseen(report.OneConnection, own.reported))
	answered, reportedBefore := added.total(), own.reported
	added.addAll(unseen(&api.CountsBySecond{Requests: report.Hung, Errors: report.Hung}, own.reported))
	own.reported = max(own.reported, last)

	if report.Routes == nil {
		return added, added.total()
	}
	if own.routes == nil {
		own.routes, own.routesReported = Routes{}, -api.CountedSecondsMax
	}
	for _, route := range own.routes {
		route.Waiting, route.WaitingMs = 0, 0
	}

	var failed uint64 // on the routes, which also count the requests without an answer
	for _, counts := range report.Routes {
		if !counts.Background {
			failed += unseen(&counts.CountsBySecond, reportedBefore).total().Errors
		}
		if own.routes[counts.Name] == nil && len(own.routes) >= api.RoutesMax {
			continue
		}
		route := entry(&own.routes, counts.Name)
		route.All.addAll(unseen(&counts.CountsBySecond, own.routesReported))
		route.OneConnection.addAll(unseen(counts.OneConnection, own.routesReported))
		route.IsBackground = counts.Background
		route.Waiting, route.WaitingMs = counts.Waiting, counts.WaitingMs
		route.SlowestMs = max(route.SlowestMs, counts.SlowestMs)
	}
	own.routesReported = max(own.routesReported, last)

	unanswered := failed - min(failed, answered.Errors)
	return added, answered.plus(Count{Requests: unanswered, Errors: unanswered})
}

// losesManyCallers reports whether a tenth of the instance's requests since some second got no answer, as with long polls that their
// clients abandon. Other errors can hide among those.
func (own *instance) losesManyCallers(since int64) bool {
	var sum Count
	for _, route := range own.routes {
		if !route.IsBackground {
			sum = sum.plus(route.All.since(since).total())
		}
	}
	return sum.Errors > own.total.All.since(since).total().Errors+sum.Requests/10
}

// seriesOf converts counts whose lists are equally long. They may be nil.
func seriesOf(counts *api.CountsBySecond, last int64) Series {
	s := Series{Last: last}
	if counts == nil {
		return s
	}
	for i, requests := range counts.Requests {
		s.Counts = append(s.Counts, Count{Requests: uint64(requests), Errors: uint64(counts.Errors[i])})
	}
	return s
}

// compared returns the routes of the instance, or its totals as a single route.
func (own *instance) compared(byRoute bool) Routes {
	if byRoute {
		return own.routes
	}
	return Routes{"": &own.total}
}
