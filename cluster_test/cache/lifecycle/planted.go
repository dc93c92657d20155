package lifecycle

import (
	"sync/atomic"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/bystanders"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// G12. Drafts, carts and counters lie among the keys of a cache. No event may cost one of them.

// These figures are for the last line of the output.
var (
	lostKeys          atomic.Int64 // that existed only in Redis
	answeredQuestions atomic.Int64 // of caches with planted keys
)

// plant stores data that exists only in Redis among the keys of a template, in which @ stands for the table.
func (s *scene) plant(template bystanders.Template) {
	if s.planted == nil {
		s.planted = &bystanders.Keys{Client: services.GoRedis(s.redis)}
	}

	template.Text = s.named(template.Text)
	if err := s.planted.Plant(s.t.Context(), template); err != nil {
		s.t.Fatal(err)
	}
}

// checkPlanted requires that all planted keys are unchanged. The events are for the message of a failure.
func (s *scene) checkPlanted(events ...string) {
	s.t.Helper()
	if s.planted == nil {
		return
	}

	if lost := s.planted.Lost(s.t.Context()); len(lost) > 0 {
		lostKeys.Add(int64(len(lost)))
		s.t.Errorf("these keys existed only in Redis, and are gone: %q\n  events: %q", lost, events)
	}
}

// questionOf returns the question of a cache whose status has the reason awaiting_approval.
func (s *scene) questionOf(cache api.Cache) bystanders.Question {
	run := func(line string) (string, int) { return s.shell(s.t, line) }
	return bystanders.Question{Cache: cache.Name, ID: bystanders.IDIn(cache.Next), Run: run}
}

// answerQuestion takes one step of a careful operator, and returns its command. The next status shows whether it has helped.
func (s *scene) answerQuestion(cache api.Cache) (command string) {
	command, err := s.questionOf(cache).Answer()
	if err != nil {
		s.t.Log(err)
	} else {
		answeredQuestions.Add(1)
	}
	return command
}
