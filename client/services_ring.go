package client

import (
	"slices"

	"github.com/quiescehq/quiesce/client/api"
)

// ring has the counts of the last seconds.
type ring struct {
	seconds [api.CountedSecondsMax + 1]countsInSecond
	scanner scanner
}

type countsInSecond struct {
	number, hung       uint32
	all, oneConnection requestsAndErrors
}

type requestsAndErrors struct{ requests, errors uint32 }

func (c *requestsAndErrors) add(answer api.RequestCount) {
	c.errors += uint32(answer.Errors)
	c.requests = max(c.requests+uint32(answer.Requests), c.errors) // a late error may belong to a request of the second before
}

func (c requestsAndErrors) appendTo(list *api.CountsBySecond) {
	list.Requests = append(list.Requests, c.requests)
	list.Errors = append(list.Errors, c.errors)
}

// at returns the counts of a second, which take the place of those of an old one.
func (r *ring) at(second int64) *countsInSecond {
	counts := &r.seconds[second%int64(len(r.seconds))]
	if counts.number != uint32(second) {
		*counts = countsInSecond{number: uint32(second)}
	}
	return counts
}

func (r *ring) add(second int64, connection string, answer api.RequestCount) {
	counts := r.at(second)
	counts.all.add(answer)
	if r.scanner.sends(second, connection, answer) {
		counts.oneConnection.add(answer)
	}
}

// between returns the seconds from one up to another, which is not included. oneConnection is nil if it has no requests.
func (r *ring) between(from, to int64) (all api.CountsBySecond, oneConnection *api.CountsBySecond, hung []uint32) {
	all = api.CountsBySecond{Requests: []uint32{}, Errors: []uint32{}}
	var one api.CountsBySecond
	for second := from; second < to; second++ {
		counts := r.at(second)
		counts.all.appendTo(&all)
		counts.oneConnection.appendTo(&one)
		hung = append(hung, counts.hung)
	}

	if slices.ContainsFunc(one.Requests, isPositive) {
		oneConnection = &one
	}
	return all, oneConnection, hung
}
