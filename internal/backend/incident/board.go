package incident

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

const (
	// reportedAfter keeps a single broken connection from being an incident.
	reportedAfter = time.Second
	// forgottenAfter is longer than the longest time between two attempts of an activity.
	forgottenAfter = 15 * time.Second
)

// Activity is what Quiesce was doing when a server failed.
type Activity string

// These activities concern all caches of a server.
const (
	Connecting    Activity = "opening a connection"
	Probing       Activity = "checking the server"
	ReadingBinlog Activity = "reading the binary log"
)

// ReadingOutbox concerns the caches of a source that do not follow the binary log.
const ReadingOutbox Activity = "reading the outbox table"

// These activities concern one cache, because an account may lack the privileges for only its table or its keys.
const (
	ReadingRows Activity = "reading rows"
	WritingKeys Activity = "writing keys"
)

// Attempt identifies an activity at one server.
type Attempt struct {
	Kind     fsm.ServerKind
	Server   string
	Activity Activity
	Cache    string // only with ReadingRows and WritingKeys
}

// streak is a series of failures without a success between them.
type streak struct {
	first, last time.Time
	err         error // the last one
}

func (s streak) isForgotten() bool { return time.Since(s.last) > forgottenAfter }

// Board holds the present failures. Its methods may be called from any goroutine, also within a view of the state.
type Board struct {
	// Address returns the configured address of a server, without the account.
	Address func(kind fsm.ServerKind, server string) string

	mu      sync.Mutex
	streaks map[Attempt]streak
}

// Note records the result of an attempt, where nil means success. A nil Board ignores it.
func (b *Board) Note(attempt Attempt, err error) {
	if b == nil || errors.Is(err, context.Canceled) {
		return
	}

	b.mu.Lock()
	defer b.mu.Unlock()

	// A server that reports a locked table works, and the status of the cache names the lock.
	if err == nil || errors.Is(err, mysql.ErrLocked) {
		delete(b.streaks, attempt)
		return
	}

	if b.streaks == nil {
		b.streaks = map[Attempt]streak{}
	}
	s := b.streaks[attempt]
	if s.isForgotten() {
		s.first = time.Now()
		// A removed cache never succeeds again, so nothing else would delete its streak.
		maps.DeleteFunc(b.streaks, func(_ Attempt, other streak) bool { return other.isForgotten() })
	}
	s.last, s.err = time.Now(), err
	b.streaks[attempt] = s
}

// Of returns the incident of a server, or nil. It includes the activities of one cache, unless that name is empty.
func (b *Board) Of(kind fsm.ServerKind, server, cache string) *api.Incident {
	// The most basic activity comes first, because its failure explains those of the others.
	for _, activity := range []Activity{Connecting, Probing, ReadingBinlog, ReadingRows, WritingKeys} {
		attempt := Attempt{Kind: kind, Server: server, Activity: activity}
		if activity == ReadingRows || activity == WritingKeys {
			attempt.Cache = cache
		}

		if found := b.incidentOf(attempt); found != nil {
			return found
		}
	}
	return nil
}

// OfOutbox returns the incident of a source's outbox tables, or nil.
func (b *Board) OfOutbox(source string) *api.Incident {
	return b.incidentOf(Attempt{Kind: fsm.ServerSource, Server: source, Activity: ReadingOutbox})
}

func (b *Board) incidentOf(attempt Attempt) *api.Incident {
	b.mu.Lock()
	s, failing := b.streaks[attempt]
	b.mu.Unlock()
	if !failing || s.isForgotten() || s.last.Sub(s.first) < reportedAfter {
		return nil
	}

	return &api.Incident{
		Kind:     string(attempt.Kind),
		Server:   attempt.Server,
		Activity: string(attempt.Activity),
		Cause:    Cause(attempt.Kind, s.err),
		Next:     nextStep(s.err),
		SinceMs:  uint64(time.Since(s.first).Milliseconds()),
		Address:  cmp.Or(rediscache.ServerOf(s.err), b.Address(attempt.Kind, attempt.Server)),
		Error:    Quote(s.err),
	}
}
