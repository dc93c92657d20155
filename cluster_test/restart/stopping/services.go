package stopping

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// sampler probes the readiness of all instances of a service until the case ends, as a load balancer does.
type sampler struct {
	mu      sync.Mutex
	least   int
	samples int
}

const sampleEvery = 20 * time.Millisecond

func (w *world) sample(all []*program) *sampler {
	s := &sampler{least: len(all)}
	ended := make(chan struct{})
	var joined sync.WaitGroup
	joined.Go(func() {
		ticker := time.NewTicker(sampleEvery)
		defer ticker.Stop()
		for {
			ready := 0
			for _, p := range all {
				if p.ready() == nil {
					ready++
				}
			}
			s.mu.Lock()
			s.samples++
			s.least = min(s.least, ready)
			s.mu.Unlock()
			select {
			case <-ended:
				return
			case <-ticker.C:
			}
		}
	})
	w.t.Cleanup(func() { close(ended); joined.Wait() })
	return s
}

// threeStops drains all instances of a service, one after the other, without replacing them. By default at most one may
// be unavailable, so the second and the third must wait, for as long as it takes.
func (w *world) threeStops(declared ...string) {
	w.start()
	w.must(append([]string{"service", "set", service, "--min-ready", "300ms", "--restart-wait", "1s", "--lost-wait", "1s"}, declared...)...)
	names := []string{"web-1", "web-2", "web-3"}
	shops := w.open(names...)
	w.awaitAvailable(3)
	watch := w.sample(shops)
	w.must("instance", "drain", "shop/web-1", "--wait")
	for _, name := range names[1:] {
		w.must("instance", "drain", "shop/"+name)
	}
	time.Sleep(6 * time.Second) // a second grant would come when the wait for a replacement ends, and take 3 s to show
	watch.mu.Lock()
	defer watch.mu.Unlock()
	if watch.least != 2 || watch.samples < 100 {
		w.t.Errorf("%d of 3 were ready at least, in %d samples", watch.least, watch.samples)
	}
	if s := w.service(); s.Drains.Grants != 1 || s.Live[api.StateQueued] != 2 {
		w.t.Errorf("the log has %d grants, and %v", s.Drains.Grants, s.Live)
	}
	if why := w.must("why", "shop/web-2"); !strings.Contains(why, "web-1") {
		w.t.Errorf("the reason does not name who is missing: %s", why)
	}
}

func (w *world) awaitAvailable(n int) {
	w.t.Helper()
	harness.Eventually(w.t, startWithin, "instances to be available", func() error {
		if s := w.service(); s.Available != n || s.Unavailable != 0 {
			return fmt.Errorf("%d are available, and %d not", s.Available, s.Unavailable)
		}
		return nil
	})
}

// replacedEarly kills an instance whose lease ends only 10 s later. Its replacement has another name, and is ready long
// before that.
func replacedEarly(w *world) {
	w.start()
	w.must("service", "set", service, "--min-ready", "300ms")
	shops := w.open("web-1", "web-2", "web-3")
	w.awaitAvailable(3)
	w.signal(shops[0].Process, syscall.SIGKILL)
	w.open("web-4")
	w.awaitState("web-1", api.StateLost, startWithin)
	w.awaitAvailable(3)
	w.must("instance", "pause", "shop/web-2")
}

// sameName starts a second process with the name of a running one. Both log that, and the first one continues to serve.
func sameName(w *world) {
	w.start()
	first := w.open("web-1")[0]
	w.awaitState("web-1", api.StateReady, soon)
	owner := w.instances()[0].ID
	second := w.launch(shop, "QUIESCE_INSTANCE=web-1")
	for _, p := range []*program{second, first} {
		w.awaitSaid(p.Process, "(?i)another (running )?process.*web-1|web-1.*another (running )?process", 10*time.Second)
	}
	if err := first.ready(); err != nil {
		w.t.Errorf("the first does not serve any more: %v", err)
	}
	for _, v := range w.instances() {
		if v.ID == owner && v.State != api.StateReady {
			w.t.Errorf("the first is %s", v.State)
		}
	}
	w.signal(first.Process, syscall.SIGTERM)
	w.wantCode(first.Process, 0, endWithin)
	w.awaitInstances("the second to have the name", soon, func(all []api.Instance) bool {
		return slices.ContainsFunc(all, func(v api.Instance) bool { return v.ID != owner && v.State == api.StateReady })
	})
}

// sameNameAtOnce starts several processes with one configuration at once.
func sameNameAtOnce(w *world) {
	w.start()
	both := []*program{w.launch(shop, "QUIESCE_INSTANCE=web-1"), w.launch(shop, "QUIESCE_INSTANCE=web-1")}
	w.awaitState("web-1", api.StateReady, startWithin)
	time.Sleep(2 * time.Second) // by then, both have tried to register
	if all := w.instances(); len(all) != 1 || all[0].State != api.StateReady {
		w.t.Errorf("the name has had %d owners, the last of which is %s", len(all), all[len(all)-1].State)
	}
	if both[0].ready() != nil && both[1].ready() != nil {
		w.t.Error("neither of them serves")
	}
}

// startedAgain checks that a killed process gets its name back long before its lease ends.
func startedAgain(w *world) {
	w.start()
	p := w.openOne("QUIESCE_INSTANCE=web-1", "QUIESCE_LEASE_TTL=2m")
	w.awaitState("web-1", api.StateReady, startWithin)
	before := w.instances()[0].ID
	w.signal(p.Process, syscall.SIGKILL)
	p.Wait(w.t, soon)
	again := w.launch(shop, "QUIESCE_INSTANCE=web-1")
	w.awaitSaid(again.Process, "starting", startWithin)
	w.awaitInstances("the name to be back", startWithin, func(all []api.Instance) bool {
		return slices.ContainsFunc(all, func(v api.Instance) bool { return v.ID != before && v.Name == "web-1" && v.State == api.StateReady })
	})
}

// sameHost runs programs in containers that all have process id 1 and the host name of the machine.
func sameHost(w *world) {
	w.start()
	w.contain(shop)
	w.contain(shop)
	w.awaitTwoNames()
}

func (w *world) awaitTwoNames() {
	w.t.Helper()
	w.awaitInstances("two to be ready", startWithin, func(all []api.Instance) bool {
		return len(all) == 2 && all[0].Name != all[1].Name && all[0].State == api.StateReady && all[1].State == api.StateReady
	})
}
