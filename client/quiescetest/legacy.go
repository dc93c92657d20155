package quiescetest

import (
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"testing"

	//lint:ignore SA1019 both packages are of the same release
	"github.com/quiescehq/quiesce/api"
	"github.com/quiescehq/quiesce/quiescetest"
)

// Types that have not changed.
type (
	Event   = quiescetest.Event
	Option  = quiescetest.Option
	Request = quiescetest.Request
	Signals = quiescetest.Signals
)

// Constants that have not changed.
const (
	Addr   = quiescetest.Addr
	Source = quiescetest.Source
)

// Coordinator is a cluster whose methods have their former names and types.
type Coordinator struct{ *quiescetest.Cluster }

// Instance is a [quiescetest.Instance] with the former name of OverBudget.
type Instance struct {
	ID, Service, Name, State, Session string
	Overdraft                         bool
	Phases                            []string
}

// ManualClock calls [quiescetest.ManualClock].
func ManualClock() Option { return quiescetest.ManualClock() }

// New calls [quiescetest.New].
func New(opts ...Option) *Coordinator { return &Coordinator{quiescetest.New(opts...)} }

// Start calls [quiescetest.Start].
func Start(t testing.TB, opts ...Option) (*Coordinator, string) {
	t.Helper()
	cluster, addr := quiescetest.Start(t, opts...)
	return &Coordinator{cluster}, addr
}

// PutService sets the rules of a service.
func (c *Coordinator) PutService(name string, rules api.PutService) error {
	return c.Call(http.MethodPut, "/v1/services/"+url.PathEscape(name), rules, nil)
}

// StartPlan starts a rollout, and returns its id.
func (c *Coordinator) StartPlan(rules api.PlanRules) (uint64, error) {
	var started api.PlanStatus
	err := c.Call(http.MethodPost, "/v1/plans", api.NewPlan{PlanRules: rules, Start: true}, &started)
	return started.ID, err
}

// Plan returns a rollout.
func (c *Coordinator) Plan(id uint64) (plan api.Plan, err error) {
	err = c.Call(http.MethodGet, "/v1/plans/"+strconv.FormatUint(id, 10), nil, &plan)
	return plan, err
}

// Status returns an instance, or the zero value if there is none.
func (c *Coordinator) Status(id string) (v api.Instance) {
	err := c.Call(http.MethodGet, "/v1/instances/"+id, nil, &v)
	if _, refused := errors.AsType[*api.Problem](err); err != nil && !refused {
		panic(err) // an answer from the same process can always be decoded
	}
	return v
}

// Instances returns all instances.
func (c *Coordinator) Instances() (all []Instance) {
	for _, v := range c.Cluster.Instances() {
		all = append(all, Instance{v.ID, v.Service, v.Name, v.State, v.Session, v.OverBudget, v.Phases})
	}
	return all
}
