package main

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	usualInstances = 100
	usualReplaced  = 200
	usualServices  = 10
	shortLease     = 2 * time.Second // of instances that are to crash
	longLease      = api.SessionTTLMaxMs * time.Millisecond

	restartByHand    = "a restart by hand"
	restartInRollout = "a restart in a rollout"
	firstStart       = "instances start"
	newNames         = "instances return under new names"
	queuedDrain      = "a drain is queued"
	whyService       = "/v1/why?about=service/broken"
)

func (b *bench) services(t harness.T) error {
	_, large := b.table("services", func(scale int) (*world, []operation) {
		w := b.newWorld(t, scale, harness.Options{})
		return w, slices.Concat(serviceOperations(w), rolloutOperations(w), brokenServiceOperations(w))
	})
	b.Figures["damaged_service_ms"] = ms(max(large["damaged: "+queuedDrain].cpu, large["damaged: GET "+whyService].cpu))
	b.Figures["rollout_restart_ratio"] = large.ratio(restartInRollout, restartByHand)
	b.Figures["new_names_ratio"] = large.ratio(newNames, firstStart)
	return nil
}

func serviceOperations(w *world) []operation {
	batch[ignored](w, api.OpPutService, min(usualServices*w.scale, 500), func(int) (string, any) {
		return w.fresh("idle"), api.PutService{MaxUnavailable: 1}
	})
	web := w.startService("web", usualInstances*w.scale)

	// Each repetition has new instances, and the cluster keeps the ended ones, so their number has a limit.
	const newMax = 2_000
	replaced, stopped := min(usualReplaced*w.scale, newMax), min(len(web), newMax)

	return []operation{
		get("/v1/services"), get("/v1/services/web"), get("/v1/services/web/endpoints"), get("/v1/why?about=service/web"),
		get("/v1/instances"), get("/v1/instances?service=web&limit=1000"), get("/v1/instances?state=draining"),
		cli("service ls"), cli("service show web"), cli("instance ls"), cli("export"),
		timed("a service's budget changes", func(w *world) { w.declare("web", len(web)) }),
		timed("an instance is paused and resumed", func(w *world) {
			w.post("/v1/instances/"+web[0].ID+"/pause", api.InstanceWish{}, nil)
			w.post("/v1/instances/"+web[0].ID+"/resume", api.InstanceWish{}, nil)
		}),
		{"all instances ask to drain", func(w *world) {
			all := w.startService(w.fresh("stopping"), stopped)
			w.timed(func() { w.drain(all) })
		}},
		{firstStart, func(w *world) {
			service := w.fresh("first")
			w.declare(service, replaced)
			w.timed(func() { w.start(service, replaced, longLease) })
		}},
		{newNames, func(w *world) {
			service := w.fresh("pods")
			w.leave(w.startService(service, replaced))
			w.timed(func() { w.start(service, replaced, longLease) })
		}},
		{"all instances leave", func(w *world) {
			all := w.startService(w.fresh("leaving"), stopped)
			w.timed(func() { w.leave(all) })
		}},
	}
}

func rolloutOperations(w *world) []operation {
	w.startService("api", min(usualInstances*w.scale, api.RolloutTargetsMax))
	rules := api.RolloutRules{Intent: api.RolloutRestart, Services: []string{"api"}}
	var rollout api.Rollout
	start := func(w *world) { w.post("/v1/rollouts", api.NewRollout{RolloutRules: rules, Start: true}, &rollout) }
	path := func() string { return fmt.Sprint("/v1/rollouts/", rollout.ID) }

	return []operation{
		{restartByHand, func(w *world) {
			next := w.firstInstance("api", "ready")
			w.timed(func() {
				w.post("/v1/instances/"+next.ID+"/drain", api.DrainInstance{Incarnation: next.Incarnation, Intent: "restart"}, nil)
				w.replace(next)
			})
		}},
		post("/v1/rollouts", api.NewRollout{RolloutRules: rules, DryRun: true}),
		timed("a rollout starts and is cancelled", func(w *world) {
			start(w)
			w.post(path()+"/cancel", ignored{}, nil)
		}),
		{"", start},
		{restartInRollout, func(w *world) {
			next := w.firstInstance("api", "draining")
			w.timed(func() { w.replace(next) })
		}},
		get("/v1/rollouts"), cli("rollout ls"),
		timed("GET /v1/rollouts/ID", func(w *world) { w.get(path(), nil) }),
		timed("GET /v1/why?about=rollout/ID", func(w *world) { w.get(fmt.Sprint("/v1/why?about=rollout/", rollout.ID), nil) }),
	}
}

func brokenServiceOperations(w *world) []operation {
	half := usualInstances * w.scale / 2
	var survivors []api.Registered
	crash := operation{"", func(w *world) {
		w.declare("broken", 2*half)
		survivors = w.start("broken", half, longLease)
		crashing := w.start("broken", half, shortLease)
		harness.Until(w.t, "the leases to expire", func() bool {
			var last api.Instance
			w.get("/v1/instances/"+crashing[half-1].ID, &last)
			return last.State == "lost"
		})
	}}

	// The response to each drain explains its wait, which takes earlier builds minutes in all unless the service is frozen.
	drainRest := operation{"", func(w *world) {
		w.check(w.send(http.MethodPatch, "/v1/services/broken", map[string]bool{"freeze": true}, nil))
		w.drain(survivors)
		w.check(w.send(http.MethodPatch, "/v1/services/broken", map[string]bool{"freeze": false}, nil))
	}}

	return slices.Concat([]operation{crash}, damaged(
		operation{queuedDrain, func(w *world) {
			path := "/v1/instances/" + survivors[0].ID
			var status api.InstanceStatus
			w.timed(func() { w.post(path+"/drain", api.DrainInstance{Intent: "restart"}, &status) })
			if status.State != "queued" {
				w.t.Fatalf("the instance is %s, want queued", status.State)
			}
			w.post(path+"/undo", api.InstanceWish{}, nil)
		}},
		get(whyService), get("/v1/services/broken"), get("/v1/services"), cli("why broken"),
	), []operation{drainRest}, damaged(
		timed("GET /v1/instances with all survivors queued", func(w *world) { w.get("/v1/instances?service=broken&limit=1000", nil) }),
		timed("keepalive of a queued instance", func(w *world) {
			last := survivors[half-1]
			w.post("/v1/instances/"+last.ID+"/keepalive", api.KeepaliveInstance{Incarnation: last.Incarnation}, nil)
		}),
		cli("instance ls"), cli("service show broken"),
	), damaged(overviews()...))
}

// declare sets a budget of one instance, which is available as soon as it is ready.
func (w *world) declare(service string, replicas int) {
	body := api.PutService{Replicas: uint32(replicas), MaxUnavailable: 1, MinReadyMs: new(uint64)}
	w.check(w.send(http.MethodPut, "/v1/services/"+service, body, nil))
}

func (w *world) startService(service string, n int) []api.Registered {
	w.declare(service, n)
	return w.start(service, n, longLease)
}

func registration(service, name string, lease time.Duration) api.RegisterInstance {
	return api.RegisterInstance{Service: service, Name: name, LeaseTTLMs: uint64(lease.Milliseconds()),
		GraceMs: api.GraceMaxMs, Address: name + ":80"}
}

// start registers n instances with new names, and reports them as ready. Nobody renews their leases.
func (w *world) start(service string, n int, lease time.Duration) (all []api.Registered) {
	for len(all) < n {
		some := batch[api.Registered](w, api.OpRegisterInstance, min(n-len(all), api.BatchOpsMax), func(int) (string, any) {
			return "", registration(service, w.fresh("pod"), lease)
		})
		batch[ignored](w, api.OpInstanceReady, len(some), func(i int) (string, any) {
			return some[i].ID, api.Incarnation{Incarnation: some[i].Incarnation}
		})
		all = append(all, some...)
	}
	return all
}

func (w *world) drain(all []api.Registered) {
	batch[ignored](w, api.OpDrainInstance, len(all), func(i int) (string, any) { return all[i].ID, api.DrainInstance{Intent: "restart"} })
}

func (w *world) leave(all []api.Registered) {
	batch[ignored](w, api.OpInstanceLeft, len(all), func(i int) (string, any) {
		return all[i].ID, api.Incarnation{Incarnation: all[i].Incarnation, Intent: "restart"}
	})
}

func (w *world) firstInstance(service, state string) api.Instance {
	var page api.Instances
	harness.Until(w.t, "an instance that is "+state, func() bool {
		w.get("/v1/instances?limit=1&service="+service+"&state="+state, &page)
		return len(page.Instances) > 0
	})
	return page.Instances[0]
}

// replace ends an instance whose drain is granted, and starts its successor.
func (w *world) replace(old api.Instance) {
	w.post("/v1/instances/"+old.ID+"/drained", api.Incarnation{Incarnation: old.Incarnation}, nil)
	w.post("/v1/instances/"+old.ID+"/left", api.Incarnation{Incarnation: old.Incarnation}, nil)

	var successor api.Registered
	w.post("/v1/instances", registration(old.Service, old.Name, longLease), &successor)
	w.post("/v1/instances/"+successor.ID+"/ready", api.Incarnation{Incarnation: successor.Incarnation}, nil)
}
