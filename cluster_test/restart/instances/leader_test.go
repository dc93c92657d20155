package instances

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	actorTTL    = 15 * time.Second // far longer than the delays of a busy machine
	actorBeat   = 400 * time.Millisecond
	leaderAway  = 2 * time.Second // how long the leader is paused: longer than an election, shorter than a lease
	rolloutSize = 4
	drainTakes  = 600 * time.Millisecond // for each drain of the rollout, so that the rollout outlasts the loss of a leader
)

// drainPhases has all phases of a drain, in order.
var drainPhases = []string{"announce", "lameduck", "reject", "consumers", "transactions", "flush", "locks", "close", "leave"}

// The leader leaves, is paused, and is killed, while one drain is in each phase and a rollout restarts another service.
// No lease expires, no grant changes, every drain continues where it was, and so does the rollout.
func TestShutdown_DrainsAndRolloutsOutliveTheirLeader(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	b := watchInstances(t, c)
	ctx, cancel := context.WithCancel(t.Context())
	var joined sync.WaitGroup
	t.Cleanup(func() { cancel(); joined.Wait() })
	actors := drainingInEachPhase(t, c, b, ctx, &joined)
	rollout := startRollout(t, c, ctx, &joined)

	for _, fault := range []struct {
		name   string
		strike func(*harness.Node)
	}{
		{"leaves", func(n *harness.Node) { n.Term(); n.Wait() }},
		{"is stopped", func(n *harness.Node) { n.Pause(); rest(t.Context(), leaderAway); n.Resume() }},
		{"is killed", (*harness.Node).Kill},
	} {
		leader := c.Leader()
		fault.strike(leader)
		struck := time.Now()
		together(t, actors, func(a *drainer) error { return a.goOn(c) })
		t.Logf("the leader %s: all drains went on within %s", fault.name, time.Since(struck).Round(time.Millisecond))
		if !leader.Running() {
			leader.Start()
		}
		c.AwaitReady()
		c.AwaitWhole()
	}
	var ended api.Rollout
	c.Await("the rollout to succeed by itself", func() error {
		if err := request(c, http.MethodGet, fmt.Sprintf("/v1/rollouts/%d", rollout), nil, &ended); err != nil {
			return err
		}
		if ended.State == api.RolloutRunning {
			return fmt.Errorf("%w: %d of %d are through", errUnseen, ended.Done, ended.Total)
		}
		return nil
	})
	if ended.State != api.RolloutSucceeded || ended.Done != rolloutSize || ended.Failures != 0 {
		t.Errorf("the rollout is %s (%s): %d of %d, %d failures", ended.State, ended.Why, ended.Done, ended.Total, ended.Failures)
	}
	together(t, actors, func(a *drainer) error { return a.end(b) })
	for _, name := range []string{"phases", "planned"} {
		var s api.Service
		c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/services/" + name}, &s)
		if d := s.Drains; d.Lost+d.Forced+d.OverBudget != 0 {
			t.Errorf("%s: %+v", name, d)
		}
	}
	cancel()
	joined.Wait()
	c.AwaitSameState()
}

// drainer is an actor in one phase of its drain.
type drainer struct {
	*actor
	phase string
	seq   uint64
	grant uint64
}

func (a *drainer) String() string { return a.phase }

// drainingInEachPhase starts one drain for each phase, and keeps the leases alive until ctx ends. The drain in phase
// announce waits for its grant.
func drainingInEachPhase(t *testing.T, c *harness.Cluster, b *board, ctx context.Context, joined *sync.WaitGroup) []*drainer {
	t.Helper()
	if err := declare(c, "phases", uint32(len(drainPhases)-1), 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	actors := make([]*drainer, len(drainPhases))
	for i, phase := range drainPhases {
		a, err := enter(c, "phases", phase, actorTTL)
		if err != nil {
			t.Fatal(err)
		}
		joined.Go(func() { a.beat(ctx) })
		actors[i] = &drainer{actor: a, phase: phase}
	}
	for i := len(actors) - 1; i >= 0; i-- { // announce comes last, when the budget is used up
		a := actors[i]
		if err := errors.Join(a.drain(api.IntentRemove), a.report(a.phase)); err != nil {
			t.Fatal(err)
		}
		want := api.StateDraining
		if a.phase == "announce" {
			want = api.StateQueued
		}
		now, err := b.awaitOne(a.ID, "to be "+want, seenWithin, inState(want))
		if err != nil {
			t.Fatal(err)
		}
		a.grant = now.Grant
	}
	return actors
}

func (a *drainer) report(phase string) error {
	a.seq++
	return sayOf(a.c, a.ID, "phase", api.ReportPhase{Incarnation: a.Incarnation, Phase: phase, Seq: a.seq})
}

// beat keeps the lease alive through any node that answers.
func (a *actor) beat(ctx context.Context) {
	caller := a.c.Caller()
	ticker := time.NewTicker(actorBeat)
	defer ticker.Stop()
	for {
		_, _ = caller.Do(ctx, harness.Request{Method: http.MethodPost, Path: "/v1/instances/" + a.ID + "/keepalive", Body: api.KeepaliveInstance{Incarnation: a.Incarnation}})
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// goOn reports the phase again, and checks that phase and grant are unchanged.
func (a *drainer) goOn(c *harness.Cluster) error {
	if err := a.report(a.phase); err != nil {
		return err
	}
	var now api.Instance
	if err := request(c, http.MethodGet, "/v1/instances/"+a.ID, nil, &now); err != nil {
		return err
	}
	if now.Grant != a.grant || now.Phase != a.phase {
		return fmt.Errorf("%w: %s in phase %q, its grant was %d and is %d", errOther, now.State, now.Phase, a.grant, now.Grant)
	}
	return nil
}

// end completes the drain.
func (a *drainer) end(b *board) error {
	if a.grant == 0 { // it waits until others have left
		if _, err := b.awaitOne(a.ID, "to be granted", seenWithin, inState(api.StateDraining)); err != nil {
			return err
		}
	}
	from := 0
	for drainPhases[from] != a.phase {
		from++
	}
	for _, phase := range drainPhases[from:] {
		if err := a.report(phase); err != nil {
			return err
		}
	}
	if err := errors.Join(a.say("drained"), a.say("left")); err != nil {
		return err
	}
	_, err := b.awaitOne(a.ID, "to have left", seenWithin, inState(api.StateLeft))
	return err
}

// startRollout starts a rollout that restarts a service. Each instance drains when it has its grant, and then registers
// again.
func startRollout(t *testing.T, c *harness.Cluster, ctx context.Context, joined *sync.WaitGroup) uint64 {
	t.Helper()
	if err := declare(c, "planned", 1, 200, keptPlaceMs, keptPlaceMs); err != nil {
		t.Fatal(err)
	}
	for i := range rolloutSize {
		name := fmt.Sprintf("planned-%d", i+1)
		a, err := enter(c, "planned", name, actorTTL)
		if err != nil {
			t.Fatal(err)
		}
		joined.Go(func() { a.obey(ctx, "planned", name) })
	}
	var rollout api.RolloutStatus
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/rollouts",
		Body: api.NewRollout{RolloutRules: api.RolloutRules{Intent: api.RolloutRestart, Services: []string{"planned"}}, Start: true}}, &rollout)
	return rollout.ID
}

// obey drains when the instance has its grant, and then registers under the same name again, until ctx ends.
func (a *actor) obey(ctx context.Context, service, name string) {
	caller := a.c.Caller()
	for ctx.Err() == nil {
		var lease api.InstanceLease
		answer, err := caller.Do(ctx, harness.Request{Method: http.MethodPost, Path: "/v1/instances/" + a.ID + "/keepalive",
			Body: api.KeepaliveInstance{Incarnation: a.Incarnation}})
		if err != nil || answer.Into(&lease) != nil || lease.Directive != api.DirectiveDrain {
			rest(ctx, actorBeat/4)
			continue
		}
		d := &drainer{actor: a}
		draining, stop := context.WithCancel(ctx)
		var beating sync.WaitGroup
		beating.Go(func() { a.beat(draining) }) // a report may wait for the next leader for as long as the lease lasts
		for _, phase := range drainPhases[1:] {
			_ = d.report(phase)
			rest(ctx, drainTakes/time.Duration(len(drainPhases)))
		}
		stop()
		beating.Wait()
		_ = errors.Join(a.say("drained"), a.say("left"))
		next, err := enter(a.c, service, name, actorTTL)
		if err != nil {
			return // the rollout cannot succeed without it
		}
		a = next
	}
}

func rest(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
