package errorrate

import "github.com/quiescehq/quiesce/client/api"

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

// rate returns the share of errors, which is 0 without requests.
func (c Count) rate() float64 { return float64(c.Errors) / float64(max(1, c.Requests)) }

// likelyRate estimates the share of errors. With few requests it lies between their share and a half, as Laplace's rule has it.
func (c Count) likelyRate() float64 { return float64(c.Errors+1) / float64(c.Requests+2) }

func (s Series) first() int64 { return s.Last - int64(len(s.Counts)) + 1 }

// between returns the sum of the seconds from one to another, which are both included.
func (s Series) between(from, to int64) (sum Count) {
	for second := max(from, s.first()); second <= min(to, s.Last); second++ {
		sum = sum.plus(s.Counts[second-s.first()])
	}
	return sum
}

func (s Series) total() Count { return s.between(s.first(), s.Last) }

// averageRequests returns the average requests in those seconds from one to another that the series has.
func (s Series) averageRequests(from, to int64) float64 {
	seconds := min(to, s.Last) - max(from, s.first()) + 1
	return float64(s.between(from, to).Requests) / float64(max(1, seconds))
}

// since returns the part of the series from some second on.
func (s Series) since(second int64) Series {
	s.Counts = s.Counts[min(max(0, second-s.first()), int64(len(s.Counts))):]
	return s
}

// add adds a count to a second, and forgets the seconds that are too old.
func (s *Series) add(second int64, c Count) {
	if len(s.Counts) == 0 || second-s.Last >= api.CountedSecondsMax {
		*s = Series{Last: second, Counts: []Count{c}}
		return
	}

	for s.Last < second {
		s.Last++
		s.Counts = append(s.Counts[max(0, len(s.Counts)+1-api.CountedSecondsMax):], Count{})
	}
	for second < s.first() && len(s.Counts) < api.CountedSecondsMax {
		s.Counts = append([]Count{{}}, s.Counts...)
	}

	if at := second - s.first(); at >= 0 {
		s.Counts[at] = s.Counts[at].plus(c)
	}
}

func (s *Series) addAll(other Series) {
	for i, c := range other.Counts {
		s.add(other.first()+int64(i), c)
	}
}
