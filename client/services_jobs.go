package client

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// jobs has the scheduled jobs of an instance, and their attempts to run.
type jobs struct {
	mu       sync.Mutex
	latest   map[string]api.Job // by name; the run may be that of another instance
	attempts map[*attempt]struct{}
	changed  chan struct{} // closed when an attempt starts its run or ends; nil if nobody waits
}

// attempt waits for the lock of a run, or has it. A drain waits for both, because an instance that gets the lock must do the run.
type attempt struct {
	job       string
	startedAt time.Time // zero while it waits
}

func (s *jobs) declare(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch _, isTaken := s.latest[name]; {
	case name == "" || len(name) > api.JobNameBytesMax:
		return fmt.Errorf("its name must have 1 to %d bytes", api.JobNameBytesMax)
	case isTaken:
		return errors.New("another job has that name")
	case len(s.latest) == api.JobsMax:
		return fmt.Errorf("there are %d already", api.JobsMax)
	}

	if s.latest == nil {
		s.latest, s.attempts = map[string]api.Job{}, map[*attempt]struct{}{}
	}
	s.latest[name] = api.Job{Name: name}
	return nil
}

// learn stores a run if it is the latest of a declared job.
func (s *jobs) learn(job api.Job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch known, isDeclared := s.latest[job.Name]; {
	case isDeclared && job.Supersedes(known):
		s.latest[job.Name] = job
	case job.Result == api.JobSucceeded && known.Result == api.JobOverdue: // its runs overlap
		known.Result = api.JobExcused
		s.latest[job.Name] = known
	}
}

func (s *jobs) report() []api.Job {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.latest))
}

func (s *jobs) begin(job string) *attempt {
	s.mu.Lock()
	defer s.mu.Unlock()
	begun := &attempt{job: job}
	s.attempts[begun] = struct{}{}
	return begun
}

func (s *jobs) start(a *attempt) { s.change(func() { a.startedAt = time.Now() }) }

func (s *jobs) end(a *attempt) { s.change(func() { delete(s.attempts, a) }) }

func (s *jobs) change(apply func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	apply()
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// running describes the runs for an operator. isIdle reports whether there is no attempt either, and the channel is closed at the next change.
func (s *jobs) running() (sentences []string, isIdle bool, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for a := range s.attempts {
		if !a.startedAt.IsZero() {
			sentences = append(sentences, fmt.Sprintf("It serves on, and waits for the job %s, which has run since %s.", a.job, a.startedAt.UTC().Format(time.RFC3339)))
		}
	}
	slices.Sort(sentences)

	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return sentences, len(s.attempts) == 0, s.changed
}
