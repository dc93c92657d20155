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
	"github.com/quiescehq/quiesce/cluster_test/restart/rolling"
)

const (
	boardParks = 2 * time.Second
	seenWithin = harness.ReadyWithin // a generous limit: promised times are checked separately
)

var errUnseen = errors.New("not seen")

// board has the current state of all instances of a cluster. One long poll serves all goroutines that wait.
type board struct {
	c *harness.Cluster

	mu      sync.Mutex
	now     map[string]api.Instance
	changed chan struct{}
}

func watchInstances(t *testing.T, c *harness.Cluster) *board {
	t.Helper()
	b := &board{c: c, changed: make(chan struct{})}
	ctx, cancel := context.WithCancel(context.Background())
	var joined sync.WaitGroup
	joined.Go(func() { b.run(ctx) })
	t.Cleanup(func() { cancel(); joined.Wait() })
	return b
}

func (b *board) run(ctx context.Context) {
	caller := b.c.Caller()
	index := uint64(0)
	for ctx.Err() == nil {
		var page api.Instances
		answer, err := caller.Do(ctx, harness.Request{Method: http.MethodGet, Parks: boardParks,
			Path: fmt.Sprintf("/v1/instances?limit=1000&index=%d&wait_ms=%d", index, boardParks.Milliseconds())})
		if err != nil || answer.Into(&page) != nil {
			continue
		}
		index = page.Index
		b.show(page.Instances)
	}
}

func (b *board) show(all []api.Instance) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.now = make(map[string]api.Instance, len(all))
	for _, v := range all {
		b.now[v.ID] = v
	}
	close(b.changed)
	b.changed = make(chan struct{})
}

func (b *board) look(holds func(map[string]api.Instance) bool) (bool, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return holds(b.now), b.changed
}

// await waits until a condition holds for the instances.
func (b *board) await(what string, within time.Duration, holds func(map[string]api.Instance) bool) error {
	limit := time.NewTimer(within)
	defer limit.Stop()
	for {
		seen, changed := b.look(holds)
		if seen {
			return nil
		}
		select {
		case <-changed:
		case <-limit.C:
			return fmt.Errorf("%w in %s: %s", errUnseen, within, what)
		}
	}
}

// awaitOne waits until a condition holds for one instance.
func (b *board) awaitOne(id, what string, within time.Duration, holds func(api.Instance) bool) (last api.Instance, err error) {
	err = b.await(what, within, func(all map[string]api.Instance) bool {
		last = all[id]
		return last.ID != "" && holds(last)
	})
	if err != nil {
		err = fmt.Errorf("%w; it is %s in phase %q", err, last.State, last.Phase)
	}
	return last, err
}

// hasLeft waits until the cluster has recorded that an instance left properly.
func (b *board) hasLeft(name string) error {
	return b.await(name+" to leave", seenWithin, func(all map[string]api.Instance) bool {
		for _, v := range all {
			if v.Name == name {
				return v.State == api.StateLeft
			}
		}
		return false
	})
}

func inState(state string) func(api.Instance) bool {
	return func(v api.Instance) bool { return v.State == state }
}

// sayOf sends a command about an instance, and returns an error unless it succeeds.
func sayOf(c *harness.Cluster, id, what string, body any) error {
	return request(c, http.MethodPost, "/v1/instances/"+id+"/"+what, body, nil)
}

// request is like Cluster.Must, but returns the error, so that any goroutine may call it.
func request(c *harness.Cluster, method, path string, body, into any) error {
	ctx, cancel := context.WithTimeout(context.Background(), harness.ReadyWithin)
	defer cancel()
	answer, err := c.Caller().Do(ctx, harness.Request{Method: method, Path: path, Body: body})
	if err == nil {
		err = answer.Into(into)
	}
	if err != nil {
		err = fmt.Errorf("%s %s: %w", method, path, err)
	}
	return err
}

// declare creates or changes a service. Its times are in milliseconds.
func declare(c *harness.Cluster, name string, maxUnavailable uint32, settle, restartWait, lostWait uint64) error {
	return request(c, http.MethodPut, "/v1/services/"+name,
		api.PutService{MaxUnavailable: maxUnavailable, MinReadyMs: &settle, RestartWaitMs: &restartWait, LostWaitMs: &lostWait}, nil)
}

// actor is an instance that a test simulates over HTTP.
type actor struct {
	api.Registered
	c *harness.Cluster
}

// patientGraceMs lets a drain take as long as a test.
const patientGraceMs = 600_000

func enter(c *harness.Cluster, service, name string, ttl time.Duration) (*actor, error) {
	a := &actor{c: c}
	err := request(c, http.MethodPost, "/v1/instances", api.RegisterInstance{Service: service, Name: name, LeaseTTLMs: uint64(ttl.Milliseconds()),
		GraceMs: patientGraceMs, Phases: []api.PhaseTime{{Phase: "reject", LimitMs: patientGraceMs}}}, &a.Registered)
	if err == nil {
		err = a.say("ready")
	}
	return a, err
}

// say sends a command that needs only the incarnation.
func (a *actor) say(what string) error {
	return sayOf(a.c, a.ID, what, api.Incarnation{Incarnation: a.Incarnation})
}

func (a *actor) drain(intent string) error {
	return sayOf(a.c, a.ID, "drain", api.DrainInstance{Incarnation: a.Incarnation, Intent: intent})
}

// startApp starts the test application as an instance of a service, and returns the id of the instance.
func startApp(t *testing.T, c *harness.Cluster, dir, service, name string, grace time.Duration, variables ...string) (*rolling.App, string) {
	t.Helper()
	a := rolling.StartApp(t, rolling.AppProgram, dir, name, append(append(rolling.Environment(c, grace), "APP_SERVICE="+service), variables...)...)
	return a, registeredAs(t, a)
}

func registeredAs(t *testing.T, a *rolling.App) string {
	t.Helper()
	var line struct{ ID string }
	harness.Eventually(t, seenWithin, a.Name+" to be registered", func() error {
		if !a.Line("registered", &line) {
			return errUnseen
		}
		return nil
	})
	return line.ID
}

// together runs a function for all values in parallel, and reports its errors to the test.
func together[T any](t *testing.T, all []T, run func(T) error) {
	t.Helper()
	var joined sync.WaitGroup
	errs := make([]error, len(all))
	for i, one := range all {
		joined.Go(func() { errs[i] = run(one) })
	}
	joined.Wait()
	for i, err := range errs {
		if err != nil {
			t.Errorf("%v: %v", all[i], err)
		}
	}
}
