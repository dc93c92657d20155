package adopt

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	stepFor    = time.Second // that one request works, apart from its last call to a server
	surveysMax = 4           // further ones wait, because each has its key counts in memory and scans Redis

	surveyKeptFor  = 5 * time.Minute
	abandonedAfter = 20 * time.Second // without a request, a survey gives its place to one that waits
)

// Surveyor keeps the surveys of one node. Its zero value is ready, and its methods may be called from any goroutine.
type Surveyor struct {
	mu      sync.Mutex
	running int       // surveys that a request has taken
	resting []*survey // until their next request, the one that has rested longest first
}

// Step advances the survey with the given id, or a new one if there is none. If too many are under way, the result only says so.
func (s *Surveyor) Step(ctx context.Context, id string, subject Subject) (api.Survey, error) {
	x := s.take(id, subject)
	if x == nil {
		waiting := subject.heading()
		waiting.Waits = true
		return waiting, pause.For(ctx, stepFor/4)
	}
	result, err := x.step(ctx, time.Now().Add(stepFor))
	s.giveBack(x, err == nil && !result.Done)
	return result, err
}

// take returns the survey with an id, or else a new one. It returns nil if there is no place for that.
func (s *Surveyor) take(id string, subject Subject) *survey {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resting = slices.DeleteFunc(s.resting, func(x *survey) bool { return time.Since(x.left) > surveyKeptFor })
	x := &survey{Subject: subject}
	at := slices.IndexFunc(s.resting, func(x *survey) bool { return x.result.ID == id && x.sameAs(subject) })
	switch {
	case at >= 0:
		x = s.resting[at]
		s.resting = slices.Delete(s.resting, at, at+1)
	case s.running+len(s.resting) < surveysMax:
	case len(s.resting) > 0 && time.Since(s.resting[0].left) > abandonedAfter:
		s.resting = slices.Delete(s.resting, 0, 1)
	default:
		return nil
	}
	s.running++
	return x
}

func (s *Surveyor) giveBack(x *survey, goesOn bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	if goesOn {
		x.left = time.Now()
		s.resting = append(s.resting, x)
	}
}
