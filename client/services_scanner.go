package client

import "math"

// A scanner or one broken client can cause many errors on the instance that it happens to be connected to, and those say nothing about
// the release. But a proxy may send all requests over one connection too. So a connection's requests are left out only while it has most
// of the errors, and other connections get far better answers.
const (
	// scannerDecay is how much of its counts the scanner keeps from one second to the next.
	scannerDecay = 0.8

	// othersMin is the least that the other connections must have been answered lately. It takes more than a request every two
	// seconds, so that the health checks of a proxy do not reach it.
	othersMin = 3

	// scannerFactor is how many times the others' share of errors a scanner has.
	scannerFactor = 4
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
func (s *scanner) sends(second int64, connection string, failed bool) bool {
	if second > s.second {
		kept := math.Pow(scannerDecay, float64(second-s.second))
		s.second, s.own, s.others = second, s.own.times(kept), s.others.times(kept)
	}

	side := &s.others
	if connection == s.connection {
		side = &s.own
	}
	side.requests++
	if failed {
		side.errors++
	}

	if s.others.errors > s.own.errors {
		*s = scanner{connection: connection, second: second, own: recentAnswers{requests: 1, errors: 1}}
	}
	if connection != s.connection || s.others.requests < othersMin {
		return false
	}

	// A few good answers prove little, so the others count as if they had had one more error and one more success.
	othersRate := (s.others.errors + 1) / (s.others.requests + 2)
	return s.own.errors/s.own.requests > scannerFactor*othersRate
}
