package main

import (
	"fmt"
	"net/http"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	ordersService = "orders"
	settle        = 300 * time.Millisecond
	restartWait   = time.Minute // until a replacement is available
)

// declare sets the disruption budget of orders: one of three instances may be unavailable, until its replacement has
// been ready for a while.
func (d *demo) declare() {
	minReadyMs, holdMs := uint64(settle.Milliseconds()), uint64(restartWait.Milliseconds())
	d.cluster.Must(harness.Request{Method: http.MethodPut, Path: "/v1/services/" + ordersService,
		Body: api.PutService{MaxUnavailable: 1, MinReadyMs: &minReadyMs, RestartWaitMs: &holdMs}}, nil)
}

// rollout begins a rollout and returns its id.
func (d *demo) rollout(rules api.RolloutRules) (id uint64) {
	var made api.RolloutStatus
	d.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/rollouts", Body: api.NewRollout{RolloutRules: rules, Start: true}}, &made)
	return made.ID
}

// rollByRollout restarts the service with a rollout. The demo acts as the supervisor: when a process has ended, it
// starts the instance again.
func (d *demo) rollByRollout() {
	before := d.load.tally.Counts()
	d.balancer.Watch()
	id := d.rollout(api.RolloutRules{Intent: api.RolloutRestart, Services: []string{ordersService}})
	var codes []int
	var p api.Rollout
	d.await("the rollout to end", func() string {
		for n := range ordersCount {
			if a := d.apps[appName(n)]; !a.Running() {
				codes = append(codes, a.Wait(d, stopLimit))
				d.startApp(a.Name)
			}
		}
		d.get(fmt.Sprint("/v1/rollouts/", id), &p)
		if p.State == api.RolloutRunning {
			return fmt.Sprintf("%d of %d through, %s", p.Done, p.Total, p.Why)
		}
		return ""
	})
	if p.State != api.RolloutSucceeded {
		d.Fatalf("the rollout did not succeed: %s, %s", p.State, p.Why)
	}
	least := d.balancer.LeastReady()
	d.report.check("a rollout restarts the service", len(codes) == ordersCount && allZero(codes) && least >= ordersCount-1,
		"exit codes %v, at least %d of %d ready, %d ms", codes, least, ordersCount, p.RunsForMs)
	d.noneLost("restart by a rollout", before)
}
