package selfreport

import (
	"slices"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

type fleet struct {
	*testing.T
	log   *solo.Log
	board *Board
}

func newFleet(t *testing.T, ids ...string) fleet {
	f := fleet{t, solo.NewStill("n1"), &Board{}}
	for _, id := range ids {
		f.log.Must(t, fsm.RegisterInstance{ID: id, Session: id, Service: "shop", Name: id, TTLMs: fsm.SessionTTLMaxMs})
	}
	return f
}

func run(due int64, result string) api.Job {
	return api.Job{Name: "shop/report", Due: due, Result: result}
}

func (f fleet) report(id string, job api.Job) (later []api.Job) {
	now := f.log.Now()
	f.log.View(func(s *fsm.State) {
		v, _ := s.Instance(id)
		later = f.board.Note(s, now, v, []api.Job{job}, nil)
	})
	return later
}

func (f fleet) end(id string) {
	var v fsm.Instance
	f.log.View(func(s *fsm.State) { v, _ = s.Instance(id) })
	f.log.Must(f, fsm.FinishInstance{ID: id, Incarnation: v.Incarnation, Left: true})
}

func (f fleet) wantFailing(when string, want ...api.Job) {
	f.Helper()
	f.log.View(func(s *fsm.State) {
		if got := f.board.FailingJobs(s, "shop"); !slices.Equal(got, want) {
			f.Errorf("%s, the failing jobs are %v, want %v", when, got, want)
		}
	})
}

func TestBoard_HasAFailureUntilTheNextSuccessOnAnyInstance(t *testing.T) {
	f := newFleet(t, "a", "b")
	f.report("a", run(100, api.JobOverdue))
	f.wantFailing("during a long run", run(100, api.JobOverdue))
	f.report("a", run(100, api.JobFailed))
	f.report("b", run(50, api.JobSucceeded))
	f.wantFailing("beside an earlier success", run(100, api.JobFailed))

	f.report("b", run(200, api.JobSucceeded))
	if got := f.report("a", run(100, api.JobFailed)); !slices.Equal(got, []api.Job{run(200, api.JobSucceeded)}) {
		t.Errorf("the failed instance is told %v, want the later success", got)
	}
	f.wantFailing("after a later success")

	f.report("a", run(200, api.JobFailed))
	f.wantFailing("if one instance has not got the lock of a run that succeeded")
}

func TestBoard_HasAFailureForAsLongAsAnInstanceHasTheJob(t *testing.T) {
	f := newFleet(t, "a", "next", "without")
	f.report("a", run(100, api.JobFailed))
	f.end("a")
	f.wantFailing("when no instance has the job")

	f.report("next", run(0, ""))
	f.wantFailing("after a restart", run(100, api.JobFailed))
}

func TestBoard_KeepsNothingForACacheThatDoesNotExist(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "a")
	f.log.Must(t, fsm.PutMapping{Name: "users", Source: "main", Target: "cache"})

	f.log.View(func(s *fsm.State) {
		v, _ := s.Instance("a")
		f.board.Note(s, 1, v, nil, []string{"unknown", "users"})
		if kept := f.board.services["shop"].caches; len(kept) != 1 || !slices.Equal(f.board.TypedCaches(s, "shop"), []string{"users"}) {
			t.Errorf("the board keeps %v, want only users", kept)
		}
	})
}
