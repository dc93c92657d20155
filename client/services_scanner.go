package client

import (
	"math"

	"github.com/quiescehq/quiesce/client/api"
)

// A scanner or one broken client can cause many errors on the instance that it happens to be connected to, and those say nothing about
// the release. So the counts of a connection are also reported apart while it gets far more errors than the others. It may just as well
// be a proxy with all the real requests, which only the leader can tell, from the traffic of the other instances.
const (
	// scannerDecay is how much of its counts the scanner keeps from one second to the next.
	scannerDecay = 0.8

	// A scanner has had so many errors lately, and so many times the others' share of errors.
	scannerErrorsMin = 3
	scannerFactor    = 4

	// The others must have been answered so often that they would have had this many errors at the scanner's rate.
	expectedErrorsMin = 0.75
)

// scanner follows the connection with the most recent errors.
type scanner struct {
	connection  string
	second      int64
	own, others recentAnswers // since that connection has had the most errors
}

type recentAnswers struct{ requests, errors float64 }

func (r recentAnswers) times(factor float64) recentAnswers {
	return recentAnswers{r.requests * factor, r.errors * factor}
}

// sends takes an answer, and reports whether a scanner has sent its request.
func (s *scanner) sends(second int64, connection string, answer api.RequestCount) bool {
	if second > s.second {
		kept := math.Pow(scannerDecay, float64(second-s.second))
		s.second, s.own, s.others = second, s.own.times(kept), s.others.times(kept)
	}

	// The answer itself must not decide, or errors would be set apart more often than successes.
	side, isScanner := &s.others, false
	if connection == s.connection {
		side, isScanner = &s.own, s.standsOut()
	}
	side.requests += float64(answer.Requests)
	side.errors += float64(answer.Errors)

	if s.others.errors > s.own.errors {
		*s = scanner{connection: connection, second: second, own: recentAnswers{requests: 1, errors: 1}}
	}
	return isScanner
}

func (s *scanner) standsOut() bool {
	if s.own.errors < scannerErrorsMin {
		return false
	}
	expectedErrors := s.others.requests * s.own.errors / s.own.requests
	return expectedErrors > scannerFactor*s.others.errors+expectedErrorsMin
}
