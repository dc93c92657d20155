package client

import (
	"testing"

	"github.com/quiescehq/quiesce/client/api"
)

func TestJobs_SuccessOfAnEarlierRunExcusesAnOverdueOneButNoFailure(t *testing.T) {
	t.Parallel()
	for later, want := range map[string]string{api.JobOverdue: api.JobExcused, api.JobFailed: api.JobFailed} {
		var s jobs
		if err := s.declare("report"); err != nil {
			t.Fatal(err)
		}
		s.learn(api.Job{Name: "report", Due: 20, Result: later})
		s.learn(api.Job{Name: "report", Due: 10, Result: api.JobSucceeded})
		if got := s.report()[0]; got.Due != 20 || got.Result != want {
			t.Errorf("the latest run is %+v, want that of 20 as %s", got, want)
		}
	}
}
