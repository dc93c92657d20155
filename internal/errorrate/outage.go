package errorrate

const (
	// An outage is a row of slices in each of which most requests have failed. A slice without requests does not end it.
	sliceSeconds  = 10
	outageSeconds = 60

	// outageErrorsMin keeps a few requests to an idle service from being an outage.
	outageErrorsMin = 10

	// silenceSecondsMax is how long after the last errors an outage is over, if no other request comes. Reports may take
	// reportWithinMs to arrive.
	silenceSecondsMax = 40
)

// outage returns the counts of the time in which a service has failed most of its requests, if that has lasted for a minute and is not over.
func outage(s Series, now int64) (sum Count, isOutage bool) {
	var newest, oldest int64 // the ends of the first and the last slice with requests
	for end := s.Last; end >= s.first(); end -= sliceSeconds {
		slice := s.between(end-sliceSeconds+1, end)
		if slice.Requests == 0 {
			continue
		}
		if 2*slice.Errors <= slice.Requests {
			break
		}

		if sum.Requests == 0 {
			newest = end
		}
		sum, oldest = sum.plus(slice), end
	}

	hasLasted := newest-oldest >= outageSeconds && sum.Errors >= outageErrorsMin
	return sum, hasLasted && now-newest <= silenceSecondsMax
}
