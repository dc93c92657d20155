package capture

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
)

// A server logs a commit before it confirms it. So all commits that were confirmed at some moment lie before the end that the
// log has afterwards. An observation (head.go) also checks the server and the tables, which takes several statements. Between two
// observations, a barrier only asks for that end.

// Hurry makes the reader of a source ask where the log ends, and read up to there without a pause.
func (t *Task) Hurry(source string) {
	if p := t.states[source]; p != nil {
		leader.Wake(p.hurried)
	}
}

// ReadAsOf returns a time such that all earlier commits of a mapping in a source have been delivered, or have become events or
// needs. It is zero if there is none. stuck means that the log is not being read.
func (t *Task) ReadAsOf(source string, m fsm.Mapping) (asOf time.Time, stuck bool) {
	p := t.states[source]
	if p == nil {
		return time.Time{}, true
	}

	p.update(func() {
		// A session for another revision may follow other tables or name other keys, so its progress proves nothing for this revision.
		if p.readFor[m.Name] == m.Revision {
			asOf = p.readAsOf
			if earlier, isHeld := p.heldAt[m.Name]; isHeld {
				asOf = earlier
			}
		}
		stuck = p.status.State == StateFull || p.status.State == StateFailing
	})
	return asOf, stuck
}

// end is where the log ended shortly after a moment.
type end struct {
	asked  time.Time
	offset binlog.Offset
}

// tail compares the progress of a session with the ends of the log. Any goroutine may use it.
type tail struct {
	passed func(asked time.Time) // is told of the ends that the session has reached
	behind chan struct{}         // receives when an end lies ahead of the session

	mu      sync.Mutex
	reached binlog.Offset // zero until the session has passed its first observation
	ahead   []end         // oldest first
}

func (s *session) newTail() *tail {
	revisions := make(map[string]uint64, len(s.assignment.mappings))
	for name, m := range s.assignment.mappings {
		revisions[name] = m.Revision
	}

	// Reset the time together with the revisions, or a new revision would get credit for what the former session has read.
	s.state.update(func() {
		s.state.readFor = revisions
		s.state.readAsOf = time.Time{}
		s.state.heldAt = map[string]time.Time{}
	})
	return &tail{passed: s.noteRead, behind: make(chan struct{}, 1)}
}

// noteRead records that the commits before a moment are delivered or logged. Any goroutine may call it.
func (s *session) noteRead(moment time.Time) {
	s.state.update(func() {
		if moment.After(s.state.readAsOf) {
			s.state.readAsOf = moment
		}
	})
	leader.Wake(s.task.Progress)
}

// holdDoubted keeps the barriers of some mappings waiting until a series of migrations has ended, while those of all others go on. It
// must come before the tail reaches the batch.
func (s *session) holdDoubted(b binlog.Batch) {
	held := slices.AppendSeq(slices.Clone(b.Doubted), maps.Keys(s.unidentified))

	// No table is checked during the series. So a mapping also waits if its tables may have been replaced outside the log.
	if len(s.waiting) > 0 && s.waiting[len(s.waiting)-1].number != s.screened {
		seen := s.waiting[len(s.waiting)-1]
		s.screened = seen.number
		held = append(held, s.changedIn(seen)...)
	}

	s.state.update(func() {
		for _, name := range held {
			// Keep the first time. readAsOf goes on rising for the other mappings, past rows of this one that may have been misread.
			if _, isHeld := s.state.heldAt[name]; !isHeld {
				s.state.heldAt[name] = s.state.readAsOf
			}
		}
	})
}

// changedIn returns the mappings whose tables look different in an observation, for whatever reason.
func (s *session) changedIn(seen observation) (names []string) {
	for name, m := range s.assignment.mappings {
		if seen.at.After(s.identified[name]) && m.Captured != s.identity(seen.created, m).String() {
			names = append(names, name)
		}
	}
	for _, found := range seen.shards {
		if len(s.differences(found)) > 0 {
			names = append(names, found.mapping)
		}
	}
	return names
}

func (s *session) holdsBarriers() (holds bool) {
	s.state.update(func() { holds = len(s.state.heldAt) > 0 })
	return holds
}

// releaseHeld ends the wait of those mappings, whose needs are logged by now.
func (s *session) releaseHeld() {
	// The observation for which a mapping was held has not been checked yet.
	if len(s.waiting) > 0 && s.waiting[0].number <= s.screened {
		return
	}

	released := false
	s.state.update(func() {
		released = len(s.state.heldAt) > 0
		clear(s.state.heldAt)
	})
	if released {
		leader.Wake(s.task.Progress)
	}
}

// askForEnds asks where the log ends whenever the reader is hurried, until ctx ends. It runs beside the session.
func (s *session) askForEnds(ctx context.Context) {
	for {
		select {
		case <-s.state.hurried:
		case <-ctx.Done():
			return
		}

		reached := s.tail.offset()
		// Take the time before the request, because a commit that is confirmed while the response travels may lie after the offset.
		asked := time.Now()
		offset, err := s.server.End(ctx, s.head)
		if err != nil || offset.Before(reached) { // another server may have answered, which an observation finds out
			s.state.wake()
			continue
		}
		s.tail.add(end{asked, offset})
	}
}

func (t *tail) offset() binlog.Offset {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.reached
}

func (t *tail) add(e end) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ahead = append(t.ahead[:min(len(t.ahead), waitingMax-1)], e)
	t.compare()
}

// reach records that all changes before an offset are delivered or logged.
func (t *tail) reach(offset binlog.Offset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reached = offset
	t.compare()
}

// compare reports the ends that are reached, and leaves a signal in behind only if there are others. The caller holds mu.
func (t *tail) compare() {
	for len(t.ahead) > 0 && t.reached.File != "" && !t.reached.Before(t.ahead[0].offset) {
		t.passed(t.ahead[0].asked)
		t.ahead = t.ahead[1:]
	}

	if len(t.ahead) > 0 {
		leader.Wake(t.behind)
		return
	}
	select {
	case <-t.behind:
	default:
	}
}

// rest waits for a time, but not while a barrier waits for the session.
func (t *tail) rest(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-t.behind:
	case <-ctx.Done():
	}
	return ctx.Err()
}
