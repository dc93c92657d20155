package errorrate

import (
	"slices"

	"github.com/quiescehq/quiesce/client/api"
)

// Series has the counts of consecutive seconds. The zero Series has none.
type Series struct {
	Last   int64   // the second of the last count
	Counts []Count // the oldest first; at most api.CountedSecondsMax
}

// Count has the requests that were answered in some time, and those of them that got a server error.
type Count struct{ Requests, Errors uint64 }

func (c Count) plus(other Count) Count {
	return Count{c.Requests + other.Requests, c.Errors + other.Errors}
}

// minus stops at zero, because the counts come from a client.
func (c Count) minus(part Count) Count {
	requests := c.Requests - min(c.Requests, part.Requests)
	return Count{requests, min(requests, c.Errors-min(c.Errors, part.Errors))}
}

// per returns the requests and the errors for each of some seconds.
func (c Count) per(seconds int64) (requests, errors float64) {
	return float64(c.Requests) / float64(max(1, seconds)), float64(c.Errors) / float64(max(1, seconds))
}

// rate returns the share of errors, which is 0 without requests.
func (c Count) rate() float64 { return float64(c.Errors) / float64(max(1, c.Requests)) }

// likelyRate estimates the share of errors. With few requests it lies between their share and a half, as Laplace's rule has it.
func (c Count) likelyRate() float64 { return float64(c.Errors+1) / float64(c.Requests+2) }

func (s Series) first() int64 { return s.Last - int64(len(s.Counts)) + 1 }

// between returns the sum of the seconds from one to another, which are both included.
func (s Series) between(from, to int64) (sum Count) {
	first, end := max(0, from-s.first()), min(to, s.Last)-s.first()+1
	if first >= end {
		return sum
	}
	for _, c := range s.Counts[first:end] {
		sum.Requests += c.Requests
		sum.Errors += c.Errors
	}
	return sum
}

func (s Series) total() Count { return s.between(s.first(), s.Last) }

// perSecond returns the average requests and errors in those seconds from one to another that the series has.
func (s Series) perSecond(from, to int64) (requests, errors float64) {
	return s.between(from, to).per(min(to, s.Last) - max(from, s.first()) + 1)
}

// since returns the part of the series from some second on.
func (s Series) since(second int64) Series {
	s.Counts = s.Counts[min(max(0, second-s.first()), int64(len(s.Counts))):]
	return s
}

// addAll adds the counts of another series, and forgets the seconds that are too old.
func (s *Series) addAll(other Series) {
	if len(other.Counts) == 0 {
		return
	}
	if len(s.Counts) == 0 || other.Last-s.Last >= api.CountedSecondsMax {
		*s = Series{Last: other.Last, Counts: slices.Clone(other.Counts)}
		return
	}

	if later := other.Last - s.Last; later > 0 {
		s.Last, s.Counts = other.Last, append(s.Counts, make([]Count, later)...)
	}
	oldest := s.Last - api.CountedSecondsMax + 1
	*s, other = s.since(oldest), other.since(oldest)
	if earlier := s.first() - other.first(); earlier > 0 && len(other.Counts) > 0 {
		s.Counts = append(make([]Count, earlier, earlier+int64(len(s.Counts))), s.Counts...)
	}

	at := other.first() - s.first()
	for i, c := range other.Counts {
		s.Counts[at+int64(i)] = s.Counts[at+int64(i)].plus(c)
	}
}

// withoutBursts takes the errors out of seconds that fail far more than the others, unless there are many of them. A release that fails
// in rare bursts gets no verdict, so such bursts of the former one excuse no errors that last.
func (s Series) withoutBursts() Series {
	const (
		requestsMin = 20 // fewer may fail by chance
		excessMin   = 0.2
		rarity      = 5
	)
	limit := s.total().rate() + excessMin
	isBurst := func(c Count) bool { return c.Requests >= requestsMin && c.rate() > limit }
	if !slices.ContainsFunc(s.Counts, isBurst) {
		return s
	}

	calm, bursts := Series{Last: s.Last, Counts: slices.Clone(s.Counts)}, 0
	for i, c := range calm.Counts {
		if isBurst(c) {
			calm.Counts[i].Errors = 0
			bursts++
		}
	}
	if bursts*rarity > len(s.Counts) {
		return s
	}
	return calm
}
