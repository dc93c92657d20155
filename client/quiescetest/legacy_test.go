package quiescetest

import (
	"errors"
	"net/http"
	"testing"

	//lint:ignore SA1019 both packages are of the same release
	"github.com/quiescehq/quiesce/api"
)

func TestCoordinator_WorksWithItsFormerNames(t *testing.T) {
	c, _ := Start(t, ManualClock())
	var w1 api.Registered
	if err := errors.Join(
		c.PutService("web", api.PutService{SettleMs: new(uint64(0))}),
		c.Call(http.MethodPost, "/v1/instances", api.RegisterInstance{Service: "web", Name: "w1", LeaseTTLMs: 10_000}, &w1),
	); err != nil {
		t.Fatal(err)
	}
	if err := c.Call(http.MethodPost, "/v1/instances/"+w1.ID+"/ready", api.Incarnation{Incarnation: w1.Incarnation}, nil); err != nil || !c.Status(w1.ID).Settled {
		t.Fatalf("got %+v, %v; want a settled instance", c.Status(w1.ID), err)
	}
	id, err := c.StartPlan(api.PlanRules{Services: []string{"web"}, Intent: api.PlanRestart})
	if err != nil {
		t.Fatal(err)
	}
	if plan, err := c.Plan(id); err != nil || plan.State != api.PlanRunning || c.Status(w1.ID).Plan != id || c.Instances()[0].State != "draining" {
		t.Errorf("got plan %+v, instance %+v, %v; want a running plan that drains the instance", plan, c.Status(w1.ID), err)
	}
	_, err = c.Plan(id + 100)
	if p, ok := errors.AsType[*api.Problem](err); !ok || p.Code != api.CodePlanNotFound || api.Meanings[p.Code].Status != http.StatusNotFound {
		t.Errorf("an unknown plan: %v", err)
	}
}
