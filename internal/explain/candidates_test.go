package explain

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
)

func TestLockWait_SaysWhatItLeavesOutAndWhatTheAccountCannotDo(t *testing.T) {
	t.Parallel()
	listed := []api.Transaction{{ID: "a", Thread: 7, Waiters: 1}}
	for want, wait := range map[string]api.LockWait{
		"2 more transactions could hold it": {Candidates: []string{"a"}, Unlisted: 2},
		"1 more transaction could hold it":  {Candidates: []string{"a", "not shown"}},
		"quiesce transaction kill a":        {Holders: []string{"a"}},
		"run: KILL CONNECTION 7":            {Holders: []string{"a"}, CannotKill: true},
	} {
		if got := lockWait("main", wait, listed); !strings.Contains(got.Text+got.Next, want) {
			t.Errorf("got %+v, want %q in it", got, want)
		}
	}
}
