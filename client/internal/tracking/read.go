package tracking

import (
	"context"
	"time"
)

// passesMax allows a round to catch up, one to fetch what that has invalidated, and a last look at the copies.
const passesMax = 3

// Read is a place with its result.
type Read struct {
	Place
	Value []byte // nil if there is none; it must not be changed
	Local bool   // it was in memory

	done     bool
	link     *link
	round    *round // for which it waits
	position int    // among the places that the round fetches, or notFetched
}

const notFetched = -1

// Read gives each read the value that its place had at some time after asOf. Of two adjacent fields, the second is not older than the
// first. It returns false if the caller should ask Redis itself, and leaves it half of the time until the deadline, which may be zero.
func (s *Store) Read(ctx context.Context, reads []Read, asOf, deadline time.Time) bool {
	var giveUpAt time.Time
	for range passesMax {
		complete := true
		for i := range reads {
			if !reads[i].done && !s.begin(ctx, &reads[i], instantOf(asOf), isHeldBack(reads, i)) {
				return false
			}
			complete = complete && reads[i].done
		}
		if complete {
			return true
		}

		if !deadline.IsZero() && giveUpAt.IsZero() {
			giveUpAt = deadline.Add(-time.Until(deadline) / 2)
		}
		if !s.finish(ctx, reads, giveUpAt) {
			return false
		}
	}
	return false
}

// isHeldBack reports whether a field has to wait for the one before it.
func isHeldBack(reads []Read, i int) bool {
	return i > 0 && reads[i].Field != "" && reads[i-1].Field != "" && !reads[i-1].done
}

// begin takes a current copy, or joins the next round. It returns false if the key's primary has no working connection.
func (s *Store) begin(ctx context.Context, r *Read, asOf instant, heldBack bool) bool {
	r.link = s.linkFor(ctx, r.Key)
	if r.link == nil {
		return false
	}

	// The time comes first, because it is raised only after the invalidations before it were applied.
	currentAt := r.link.currentAt.Load()
	kept, found := s.items.GetIfPresent(r.Place)
	hasCopy := found && kept.epoch == r.link.epoch.Load() && kept.at > max(asOf, currentAt)

	if hasCopy && currentAt > asOf && !heldBack {
		r.Value = kept.value
		r.Local = true
		r.done = true
		return true
	}
	r.round, r.position = r.link.join(r.Place, !hasCopy)
	return true
}

// finish waits for the rounds of the open reads, and takes what they have fetched.
func (s *Store) finish(ctx context.Context, reads []Read, giveUpAt time.Time) bool {
	for i := range reads {
		if !reads[i].done {
			reads[i].link.request(reads[i].round)
		}
	}

	for i := range reads {
		r := &reads[i]
		if r.done {
			continue
		}
		if !s.await(ctx, r, giveUpAt) {
			return false
		}
		if r.position == notFetched || isHeldBack(reads, i) {
			continue
		}

		fetched := r.round.replies[r.position]
		if fetched.kind == kindError { // the client follows redirections, and reports other errors
			return false
		}
		r.Value = fetched.text
		r.done = true
	}
	return true
}

// await reports whether the round of a read has succeeded in time. The time for which the connection has been silent counts as
// waited, so that a request with many reads does not lose a part of its time to each.
func (s *Store) await(ctx context.Context, r *Read, giveUpAt time.Time) bool {
	select {
	case <-r.round.done:
		return r.round.succeeded
	default:
	}

	// A caller with more time needs no timer, because the connection's own timeout comes first.
	var overdue <-chan time.Time
	if left := time.Until(giveUpAt); !giveUpAt.IsZero() && left < 2*s.config.Timeout {
		timer := time.NewTimer(left - r.link.waitingFor())
		defer timer.Stop()
		overdue = timer.C
	}

	select {
	case <-r.round.done:
		return r.round.succeeded
	case <-overdue:
	case <-ctx.Done():
	}
	return false
}
