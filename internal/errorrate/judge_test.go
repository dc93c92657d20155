package errorrate

import (
	"slices"
	"testing"
)

// seconds returns n equal seconds.
func seconds(n int, requests, errors uint64) []Count {
	return slices.Repeat([]Count{{requests, errors}}, n)
}

// until100 returns a series that ends in the second 100.
func until100(parts ...[]Count) Series { return Series{Last: 100, Counts: slices.Concat(parts...)} }

func TestJudge_TellsABadReleaseFromItsHarmlessTwins(t *testing.T) {
	const goesOn, fails, notJudged = "goes on", "fails", "is not judged"
	healthy := until100(seconds(60, 20, 0))
	earlier := func(errors uint64) Series { return Series{Last: 70, Counts: seconds(10, 100, errors)} }

	for _, c := range []struct {
		name string
		Evidence
		want string
	}{
		{"the release is as good as the former one", Evidence{New: until100(seconds(9, 10, 0)), Former: healthy}, goesOn},
		{"it fails all requests", Evidence{New: until100(seconds(7, 10, 10)), Former: healthy}, fails},
		{"it fails all of one request a second", Evidence{New: until100(seconds(8, 1, 1)), Former: until100(seconds(60, 2, 0))}, fails},
		{"it fails three of ten", Evidence{New: until100(seconds(7, 10, 3)), Former: healthy}, fails},
		{"it fails a tenth of heavy traffic", Evidence{New: until100(seconds(7, 500, 50)), Former: until100(seconds(60, 1000, 0))}, fails},
		{"it begins to fail after a minute", Evidence{New: until100(seconds(50, 10, 0), seconds(7, 10, 5)), Former: healthy}, fails},
		{"it fails everything for six seconds", Evidence{New: until100(seconds(6, 1000, 1000), seconds(3, 1000, 0)), Former: healthy}, goesOn},
		{"it has cold pools", Evidence{New: until100(seconds(2, 10, 8), seconds(7, 10, 0)), Former: healthy}, goesOn},
		{"it fails 1 % of heavy traffic", Evidence{New: until100(seconds(60, 1000, 10)), Former: healthy}, goesOn},
		{"all instances always fail 3 %", Evidence{New: until100(seconds(60, 100, 3)), Former: until100(seconds(60, 200, 6))}, goesOn},
		{"it fails a third where 3 % are usual", Evidence{New: until100(seconds(8, 30, 10)), Former: until100(seconds(60, 100, 3))}, fails},
		{"the database goes down", Evidence{New: until100(seconds(30, 10, 10)), Former: until100(seconds(90, 20, 0), seconds(29, 20, 20))}, goesOn},
		{"the database fails a third", Evidence{New: until100(seconds(30, 9, 3)), Former: until100(seconds(90, 18, 0), seconds(30, 18, 6))}, goesOn},
		{"the database hangs for the others", Evidence{New: until100(seconds(30, 10, 10)), Former: Series{Last: 70, Counts: seconds(60, 20, 0)}}, notJudged},
		{"no outdated instance is left", Evidence{New: until100(seconds(30, 10, 10)), Stopped: []Series{earlier(0)}}, notJudged},
		{"it is a hotfix", Evidence{New: until100(seconds(30, 10, 3)), Former: until100(seconds(60, 20, 18))}, goesOn},
		{"its host has failed half before", Evidence{New: until100(seconds(30, 10, 5)), Former: healthy, Stopped: []Series{earlier(50)}}, goesOn},
		{"a stopped instance has failed only its probes", Evidence{New: until100(seconds(9, 10, 10)), Former: healthy,
			Stopped: []Series{{Last: 90, Counts: seconds(30, 1, 1)}}}, fails},
		{"it follows an outage that is over", Evidence{New: until100(seconds(25, 10, 10)), Stopped: []Series{earlier(100)},
			Former: until100(seconds(60, 20, 20), seconds(30, 20, 0))}, fails},
		{"a scanner calls it", Evidence{New: until100(seconds(30, 30, 20)), OneConnection: until100(seconds(29, 20, 20)), Former: healthy, FormerInstances: 2}, goesOn},
		{"it fails what a proxy sends, and answers pings", Evidence{New: until100(seconds(7, 10, 8)), OneConnection: until100(seconds(6, 8, 8)),
			Former: healthy, FormerInstances: 2}, fails},
		{"a scanner calls the only instance", Evidence{New: until100(seconds(30, 120, 20)), OneConnection: until100(seconds(30, 20, 20)),
			Predecessor: earlier(0)}, goesOn},
		{"there is hardly any traffic", Evidence{New: until100(seconds(1, 1, 1), seconds(8, 0, 0), seconds(1, 1, 1)), Former: healthy}, notJudged},
		{"the others report no counts", Evidence{New: until100(seconds(30, 10, 10))}, notJudged},
		{"it reports no counts", Evidence{Former: healthy}, notJudged},
		{"the only instance is worse", Evidence{New: until100(seconds(7, 10, 3)), Predecessor: earlier(0)}, fails},
		{"the only instance is as before", Evidence{New: until100(seconds(30, 10, 3)), Predecessor: earlier(30)}, goesOn},
		{"the only instance begins in an outage", Evidence{New: until100(seconds(30, 10, 10)),
			Predecessor: Series{Last: 70, Counts: slices.Concat(seconds(50, 10, 0), seconds(10, 10, 10))}}, goesOn},
		{"a new leader knows no predecessor", Evidence{New: until100(seconds(30, 10, 10))}, notJudged},
	} {
		got := notJudged
		switch v := Judge(c.Evidence); {
		case v.IsWorse:
			got = fails
		case v.IsJudged:
			got = goesOn
		}
		if got != c.want {
			t.Errorf("%s: the rollout %s, want that it %s", c.name, got, c.want)
		}
	}
}

func TestJudge_NamesTheRequestsOfTheSameSeconds(t *testing.T) {
	v := Judge(Evidence{New: until100(seconds(20, 10, 0), seconds(9, 10, 4)), Former: until100(seconds(60, 25, 0))})
	if want := (Verdict{IsJudged: true, IsWorse: true, New: Count{70, 28}, Former: Count{175, 0}}); v != want {
		t.Errorf("the verdict is %+v, want %+v", v, want)
	}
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
		s.add(second, Count{Requests: uint64(second)})
	}
	if got, want := s.total().Requests, uint64(215+290+330); got != want || len(s.Counts) != 120 {
		t.Errorf("%d seconds have %d requests, want 120 with %d", len(s.Counts), got, want)
	}
}
