package rolling

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// Life is an instance with its history. Times are in milliseconds of cluster time, relative to one moment for all lives
// that are read together.
type Life struct {
	api.Instance
	At []int64 // of each line of its history
}

var errMoved = errors.New("entries come all the while")

// Lives reads all instances of a service that the cluster still stores. It tries again until nothing changes during the
// reading.
func Lives(c *harness.Cluster, service string) ([]Life, error) {
	through := c.Follower() // on the leader, the cluster time does not stand still
	var err error
	for range 50 {
		var lives []Life
		if lives, err = readLives(c, through, service); err == nil {
			return lives, nil
		}
	}
	return nil, err
}

func readLives(c *harness.Cluster, through *harness.Node, service string) (lives []Life, err error) {
	var all []api.Instance
	for cursor := ""; ; {
		var page api.Instances
		// This linearizable read brings the follower up to date. The stale reads after it return the follower's own
		// state.
		if err := getOf(c, through, fmt.Sprintf("/v1/instances?service=%s&limit=1000&cursor=%s", service, cursor), &page); err != nil {
			return nil, err
		}
		all = append(all, page.Instances...)
		if cursor = page.Cursor; cursor == "" {
			break
		}
	}
	for _, v := range all {
		life, err := readLife(c, through, v.ID)
		if err != nil {
			return nil, err
		}
		lives = append(lives, life)
	}
	for i := range min(1, len(lives)) {
		again, err := readLife(c, through, lives[i].ID)
		if err != nil {
			return nil, err
		}
		if !slices.Equal(again.At, lives[i].At) {
			return nil, errMoved
		}
	}
	slices.SortFunc(lives, func(a, b Life) int { return int(a.Incarnation) - int(b.Incarnation) })
	return lives, nil
}

func readLife(c *harness.Cluster, through *harness.Node, id string) (life Life, err error) {
	if err := getOf(c, through, "/v1/instances/"+id+"?consistency=stale", &life.Instance); err != nil {
		return life, err
	}
	for _, m := range life.History {
		life.At = append(life.At, -int64(m.AgeMs))
	}
	return life, nil
}

func getOf(c *harness.Cluster, through *harness.Node, path string, into any) error {
	answer, err := c.Send(context.Background(), through, harness.Request{Method: http.MethodGet, Path: path})
	if err != nil {
		return err
	}
	return answer.Into(into)
}

// Waited returns how long the instance waited for its last grant, in milliseconds.
func (l Life) Waited() int64 {
	at, _ := l.grantedAt()
	for i := len(l.History) - 1; i >= 0; i-- {
		if l.History[i].State == api.StateQueued && l.At[i] <= at && (i == 0 || l.History[i-1].State != api.StateQueued) {
			return at - l.At[i]
		}
	}
	return 0
}

// absence is a time in which an instance counted as unavailable. The end is not included.
type absence struct {
	of       string
	why      string
	from, to int64
	grant    uint64 // of a drain
}

const (
	never      = int64(1) << 62
	historyMax = 16 // the largest number of lines in an instance's history
)

// Overspent checks the budget from the history of a service's instances. At each grant that was not over budget, the
// granted instance and all others that were out of service must fit into max_unavailable. It returns descriptions of
// violations, and the number of grants. Instances must come back under their names.
func Overspent(lives []Life, s api.Service) (grants int, wrong []string) {
	var all []absence
	for i, life := range lives {
		all = append(all, absences(life, lives[i+1:], s)...)
	}
	for _, life := range lives {
		at, granted := life.grantedAt()
		if !granted || life.OverBudget {
			continue
		}
		grants++
		var others []string
		for _, a := range all {
			earlier := a.from < at || a.from == at && a.grant != 0 && a.grant < life.Grant // within one log entry, grants count in their order
			if a.of != life.ID && earlier && at < a.to {
				others = append(others, a.of[:min(8, len(a.of))]+" "+a.why)
			}
		}
		if len(others)+1 > int(s.MaxUnavailable) {
			wrong = append(wrong, fmt.Sprintf("%s was granted at %d although these were out of service: %v", life.Name, at, others))
		}
	}
	return grants, wrong
}

// grantedAt returns when the instance's last drain was granted. It returns false if the instance did not wait for the
// grant: it was not in service, and does not count in the budget.
func (l Life) grantedAt() (int64, bool) {
	for i := len(l.History) - 1; i > 0; i-- {
		if l.History[i].State == api.StateDraining && l.History[i-1].State == api.StateQueued {
			return l.At[i], l.Grant != 0
		}
	}
	return 0, false
}

// absences returns the times in which an instance was unavailable, until its replacement served.
func absences(l Life, later []Life, s api.Service) (out []absence) {
	served := len(l.History) >= historyMax // the line that shows it may have been removed from a long history
	for i, m := range l.History {
		end := never
		if i+1 < len(l.History) {
			end = l.At[i+1]
		}
		a := absence{of: l.ID, why: m.State, from: l.At[i], to: end}
		switch m.State {
		case api.StateReady, api.StateQueued:
			if m.State == api.StateQueued && served {
				continue // it is still settling, which the line before covers
			}
			served = true
			a.why, a.to = "settling", min(l.outAfter(i), a.from+int64(s.MinReadyMs))
		case api.StateDraining:
			a.grant = l.Grant
		case api.StateLeft, api.StateLost, api.StateForced:
			if l.Intent == api.IntentRemove {
				continue // from then on, the service needs one instance less
			}
			a.why, a.to = "missing, it is "+m.State, readyAfter(l, later)
		case api.StateRegistered:
			continue
		}
		if served && a.from < a.to {
			out = append(out, a)
		}
	}
	return out
}

// outAfter returns when the instance went out of service after a line of its history.
func (l Life) outAfter(i int) int64 {
	for ; i < len(l.History); i++ {
		if state := l.History[i].State; state != api.StateReady && state != api.StateQueued {
			return l.At[i]
		}
	}
	return never
}

// readyAfter returns when the next incarnation of the name was ready. From then on, that incarnation is counted itself.
func readyAfter(l Life, later []Life) int64 {
	for _, next := range later {
		if next.Name != l.Name {
			continue
		}
		for i, m := range next.History {
			if m.State == api.StateReady {
				return next.At[i]
			}
		}
		if len(next.History) >= historyMax {
			return next.At[0] // the line that shows it was removed from the long history; the first line is never removed
		}
	}
	return never
}
