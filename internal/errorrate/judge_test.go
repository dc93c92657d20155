package errorrate

import (
	"fmt"
	"maps"
	"slices"
	"testing"
)

// seconds returns n equal seconds.
func seconds(n int, requests, errors uint64) []Count {
	return slices.Repeat([]Count{{requests, errors}}, n)
}

// until100 returns a series that ends in the second 100.
func until100(parts ...[]Count) Series { return Series{Last: 100, Counts: slices.Concat(parts...)} }

// home returns an instance with a single route.
func home(parts ...[]Count) Routes { return Routes{"GET /": {All: until100(parts...), SlowestMs: 10}} }

// totals returns an instance that reports no routes.
func totals(s Series) Routes { return Routes{"": {All: s}} }

func with(routes Routes, name string, route Route) Routes {
	routes = maps.Clone(routes)
	routes[name] = &route
	return routes
}

func two(routes Routes) *Baseline { return NewBaseline([]Routes{routes, routes}, nil) }

// spread returns ten routes with a request each second. If fails is set, each fails one in ten, at other times than the others.
func spread(n int, fails bool) Routes {
	routes := Routes{}
	for i := range 10 {
		route := &Route{All: until100(seconds(n, 1, 0))}
		for second := i; fails && second < n; second += 10 {
			route.All.Counts[second].Errors = 1
		}
		routes[fmt.Sprint("GET /", i)] = route
	}
	return routes
}

// withIDs returns an instance with a route for each of its 40 requests.
func withIDs(prefix string, errors uint64) Routes {
	routes := Routes{}
	for i := range 40 {
		routes[fmt.Sprint(prefix, i)] = &Route{All: until100(seconds(1, 1, errors), seconds(i, 0, 0))}
	}
	return routes
}

func TestJudge_TellsABadReleaseFromItsHarmlessTwins(t *testing.T) {
	const goesOn, waits, fails, notJudged = "goes on", "waits", "fails", "is not judged"
	good, fresh := home(seconds(100, 10, 0)), home(seconds(40, 10, 0))
	healthy := two(good)
	earlier := func(errors uint64) Routes {
		return Routes{"GET /": {All: Series{Last: 60, Counts: seconds(30, 10, errors)}}}
	}
	afterStopping := func(serving, stopped Routes) *Baseline {
		return NewBaseline([]Routes{serving, serving}, []Routes{stopped})
	}
	broken, quiet := Route{All: until100(seconds(40, 1, 1))}, Route{All: until100(seconds(100, 1, 0))}
	stalled := func(ms uint64) Routes { return Routes{"GET /": {Waiting: 30, WaitingMs: ms}} }
	hanging := Route{All: Series{Last: 60, Counts: seconds(60, 10, 0)}, Waiting: 400, SlowestMs: 40_000}

	for _, c := range []struct {
		name   string
		own    Routes
		former *Baseline
		want   string
	}{
		{"the release is as good as the former one", fresh, healthy, goesOn},
		{"it has failed everything for two seconds", home(seconds(2, 10, 10)), healthy, waits},
		{"it has failed everything for 29 seconds", home(seconds(29, 1000, 1000)), healthy, waits},
		{"it fails everything", home(seconds(34, 10, 10)), healthy, fails},
		{"it fails all of one request a second", home(seconds(34, 1, 1)), two(home(seconds(100, 1, 0))), fails},
		{"it fails a tenth", home(seconds(34, 50, 5)), healthy, fails},
		{"it fails a tenth, on ten quiet routes", spread(48, true), two(spread(100, false)), fails},
		{"a quiet route always fails", with(home(seconds(40, 100, 0)), "POST /pay", broken), two(with(good, "POST /pay", quiet)), fails},
		{"it begins to fail after a minute", home(seconds(60, 10, 0), seconds(34, 10, 5)), healthy, fails},
		{"it fails a tenth, after a burst of a stopped instance", home(seconds(40, 100, 10)),
			afterStopping(good, home(seconds(20, 100, 0), seconds(3, 100, 100), seconds(7, 100, 0))), fails},
		{"it has the bursts of its host", home(slices.Repeat(slices.Concat(seconds(2, 100, 100), seconds(8, 100, 0)), 6)),
			afterStopping(good, home(slices.Repeat(slices.Concat(seconds(2, 100, 100), seconds(8, 100, 0)), 6))), goesOn},
		{"it has recovered", home(seconds(25, 1, 1), seconds(15, 1, 0)), healthy, goesOn},
		{"it has recovered, and fails once more", home(seconds(25, 1, 1), seconds(15, 1, 0), seconds(1, 1, 1)), healthy, goesOn},
		{"nobody has asked since its warm-up", home(seconds(10, 1, 1), seconds(25, 0, 0)), two(home(seconds(60, 1, 0), seconds(40, 0, 0))), goesOn},
		{"a load balancer has ejected it", home(seconds(10, 10, 10), seconds(30, 0, 0)), healthy, waits},
		{"it stays ejected", home(seconds(10, 10, 10), seconds(50, 0, 0)), healthy, fails},
		{"it serves after an ejection", home(seconds(10, 10, 10), seconds(30, 0, 0), seconds(3, 10, 0)), healthy, goesOn},
		{"it fails in spells", home(slices.Repeat(slices.Concat(seconds(12, 10, 10), seconds(8, 10, 0)), 2), seconds(5, 10, 10)), healthy, fails},
		{"it is between two spells", home(seconds(12, 10, 10), seconds(8, 10, 0)), healthy, waits},
		{"it fails one request in six, of one a second", home(slices.Repeat(slices.Concat(seconds(5, 1, 0), seconds(1, 1, 1)), 11)), healthy, fails},
		{"it fails all of a small share, where 5 % are usual", home(seconds(40, 3, 3)), two(home(seconds(100, 200, 10))), fails},
		{"it fails 1 % of heavy traffic", home(seconds(60, 1000, 10)), healthy, goesOn},
		{"all instances always fail 3 %", home(seconds(60, 100, 3)), two(home(seconds(100, 100, 3))), goesOn},
		{"it fails a third where 3 % are usual", home(seconds(34, 30, 10)), two(home(seconds(100, 33, 1))), fails},
		{"the database goes down", home(seconds(40, 10, 10)), two(home(seconds(61, 10, 0), seconds(39, 10, 10))), goesOn},
		{"the database hangs for the others", home(seconds(40, 10, 10)), two(Routes{"GET /": &hanging}), goesOn},
		{"it hangs for others that report no routes", totals(until100(seconds(40, 10, 10))), two(totals(hanging.All)), goesOn},
		{"no outdated instance is left", home(seconds(40, 10, 10)), NewBaseline(nil, []Routes{earlier(0)}), notJudged},
		{"it is a hotfix", home(seconds(40, 10, 3)), two(home(seconds(100, 10, 9))), goesOn},
		{"it has so far answered only what fails at once", home(seconds(40, 1, 1)), two(home(seconds(100, 20, 1))), goesOn},
		{"its host has failed half before", home(seconds(40, 10, 5)), afterStopping(good, earlier(5)), goesOn},
		{"a stopped instance has failed only its probes", home(seconds(34, 10, 10)), afterStopping(good, home(seconds(30, 1, 1))), fails},
		{"it follows an outage that is over", home(seconds(38, 10, 10)), afterStopping(home(seconds(60, 10, 10), seconds(40, 10, 0)), earlier(10)), fails},
		{"only it is asked for a broken route", with(fresh, "GET /old", Route{All: until100(seconds(40, 9, 9))}), healthy, goesOn},
		{"it is asked more often for a route that is broken everywhere", with(fresh, "GET /old", Route{All: until100(seconds(40, 30, 30))}),
			two(with(good, "GET /old", Route{All: until100(seconds(100, 1, 1))})), goesOn},
		{"a renamed route fails", with(home(seconds(40, 5, 0)), "POST /pay/{order}", broken), two(with(good, "POST /pay/{id}", quiet)), fails},
		{"its routes have ids, and all fail", withIDs("new", 1), two(withIDs("former", 0)), fails},
		{"the former release has answered only 404", home(seconds(40, 10, 10)), two(Routes{}), notJudged},
		{"a scanner calls it", Routes{"GET /": {All: until100(seconds(40, 30, 20)), OneConnection: until100(seconds(39, 20, 20))}}, healthy, goesOn},
		{"it fails what a proxy sends, and answers pings", Routes{"GET /": {All: until100(seconds(40, 10, 8)), OneConnection: until100(seconds(39, 8, 8))}}, healthy, fails},
		{"it has answered nothing for a moment", stalled(2_000), healthy, notJudged},
		{"it has answered nothing for some seconds", stalled(4_000), healthy, waits},
		{"it answers nothing", stalled(30_000), healthy, fails},
		{"one download is slow", Routes{"GET /": {Waiting: 1, WaitingMs: 90_000}}, healthy, notJudged},
		{"its long polls are still running", stalled(50_000), two(Routes{"GET /": {All: quiet.All, SlowestMs: 55_000}}), notJudged},
		{"the database hangs for all", stalled(40_000), two(Routes{"GET /": &hanging}), notJudged},
		{"the only instance is worse", home(seconds(34, 10, 3)), BaselineOfPredecessor(earlier(0)), fails},
		{"the only instance is as before", home(seconds(40, 10, 3)), BaselineOfPredecessor(earlier(3)), goesOn},
		{"the only instance begins in an outage", home(seconds(40, 10, 10)), BaselineOfPredecessor(home(seconds(50, 10, 0), seconds(10, 10, 10))), goesOn},
		{"the others report no counts", home(seconds(40, 10, 10)), NewBaseline(nil, nil), notJudged},
		{"it reports no counts", nil, healthy, notJudged},
	} {
		since := int64(100)
		for _, route := range c.own {
			since = min(since, max(1, route.All.first()))
		}

		got := notJudged
		switch v := Judge(Evidence{Since: since, Now: 101, New: c.own, Former: c.former}); {
		case v.IsWorse:
			got = fails
		case v.IsInDoubt:
			got = waits
		case v.IsJudged:
			got = goesOn
		}
		if got != c.want {
			t.Errorf("%s: the rollout %s, want that it %s", c.name, got, c.want)
		}
	}
}

func TestJudge_NamesTheRouteAndTheRequestsOfTheSameSeconds(t *testing.T) {
	own := with(home(seconds(20, 10, 0), seconds(35, 10, 4)), "GET /ping", Route{All: until100(seconds(55, 1, 0))})
	v := Judge(Evidence{Since: 46, Now: 101, New: own, Former: two(with(home(seconds(100, 10, 0)), "GET /ping", Route{All: until100(seconds(100, 1, 0))}))})
	if want := (Verdict{IsJudged: true, IsInDoubt: true, IsWorse: true, Route: "GET /", New: Count{350, 140}, Former: Count{700, 0}}); v != want {
		t.Errorf("the verdict is %+v, want %+v", v, want)
	}
}

func BenchmarkJudge_FiftyFailingRoutes(b *testing.B) {
	own, former := Routes{}, Routes{}
	for i := range 50 {
		own[fmt.Sprint(i)], former[fmt.Sprint(i)] = &Route{All: until100(seconds(30, 10, 10))}, &Route{All: until100(seconds(100, 10, 0))}
	}
	sixteen := slices.Repeat([]Routes{former}, 16)

	b.Run("each second", func(b *testing.B) {
		for b.Loop() {
			NewBaseline(sixteen, sixteen)
		}
	})
	b.Run("each report", func(b *testing.B) {
		e := Evidence{Since: 71, Now: 101, New: own, Former: NewBaseline(sixteen, sixteen)}
		for b.Loop() {
			Judge(e)
		}
	})
}

func TestOutage_NeedsAMinuteInWhichMostRequestsFail(t *testing.T) {
	rare := slices.Concat(seconds(14, 0, 0), seconds(1, 2, 2))
	for _, c := range []struct {
		name   string
		series Series
		now    int64
		want   bool
	}{
		{"all fail", until100(seconds(30, 10, 0), seconds(70, 10, 10)), 101, true},
		{"six of ten fail", until100(seconds(70, 10, 6)), 101, true},
		{"rare requests fail", until100(slices.Repeat(rare, 6)), 101, true},
		{"all have failed for 55 seconds", until100(seconds(45, 10, 0), seconds(55, 10, 10)), 101, false},
		{"half fail", until100(seconds(100, 10, 5)), 101, false},
		{"it has recovered", until100(seconds(90, 10, 10), seconds(6, 10, 0)), 101, false},
		{"two requests have failed, a minute apart", until100(seconds(1, 1, 1), seconds(70, 0, 0), seconds(1, 1, 1)), 101, false},
		{"nothing was reported since", until100(seconds(100, 10, 10)), 150, false},
	} {
		if _, got := outage(c.series, c.now); got != c.want {
			t.Errorf("%s: the outage is %t, want %t", c.name, got, c.want)
		}
	}
}

func TestSeries_KeepsTheLastTwoMinutesInAnyOrder(t *testing.T) {
	var s Series
	for _, second := range []int64{200, 198, 290, 330, 100, 215} {
		s.addAll(Series{Last: second, Counts: []Count{{Requests: uint64(second)}}})
	}
	if got, want := s.total().Requests, uint64(215+290+330); got != want || len(s.Counts) != 120 {
		t.Errorf("%d seconds have %d requests, want 120 with %d", len(s.Counts), got, want)
	}
}
