package partitions

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

var serviceFaults = []fault{
	{"a lost instance comes back during a rollout", lostInstanceIsRestarted},
	{"a shutdown and read-only with an instance that is cut off", lostInstanceIsNoSuccess},
}

// Exit codes of the command line.
const (
	exitNotInTime     = 75
	exitRolloutFailed = 77
)

// serve starts an instance of the service web on a host.
func (w *world) serve(h host, name string) *harness.Process {
	return w.startOn(h, strings.Fields("run --service web --ttl 3s --lame-duck 0s --name "+name+" -- sleep 1h")...)
}

func (w *world) awaitInstances(state string, n int) {
	w.c.Await(fmt.Sprint(n, " instances to be ", state), func() error {
		var found api.Instances
		if w.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/instances?state=" + state}, &found); len(found.Instances) != n {
			return fmt.Errorf("%d are", len(found.Instances))
		}
		return nil
	})
}

func lostInstanceIsRestarted(w *world) {
	w.start(harness.Options{})
	w.run("service set web --replicas 3 --min-ready 0s", 0)
	far := w.net.add()
	hosts, former := map[string]host{"a": {}, "b": {}, "c": far}, map[string]*harness.Process{}
	for name, h := range hosts {
		former[name] = w.serve(h, name)
	}
	w.awaitInstances(api.StateReady, 3)
	w.net.cut(far.ip, anyIP)
	w.awaitInstances(api.StateLost, 1)
	rollout := w.startOn(host{}, strings.Fields("rollout new --service web --start --watch")...)
	rollout.AwaitOutput(w.t, "running")
	w.net.heal()
	w.c.Await("every instance to be restarted", func() error {
		over := !rollout.Running()
		for name, p := range former {
			if !p.Running() { // as a supervisor does
				delete(former, name)
				w.serve(hosts[name], name)
			}
		}
		if len(former) > 0 && over {
			w.t.Fatalf("the rollout has ended, and %d former processes still run:\n%s", len(former), rollout.Output())
		}
		if len(former) > 0 {
			return fmt.Errorf("%d still run", len(former))
		}
		return nil
	})
	w.ends(rollout, 0, "3 of 3 done")
}

func lostInstanceIsNoSuccess(w *world) {
	w.start(harness.Options{})
	w.run("service set web --replicas 1 --min-ready 0s --lost-wait 5s", 0)
	far := w.net.add()
	instance := w.serve(far, "a")
	w.awaitInstances(api.StateReady, 1)
	w.net.cut(far.ip, anyIP)
	w.awaitInstances(api.StateLost, 1)
	w.run("service read-only web on --wait --within 2s", exitNotInTime, "web/a is lost")
	w.run("service read-only web on --wait --ignore-lost", 0, "warning: web/a is lost")
	w.run("rollout new --service web --intent shutdown --allow-zero --start --watch", exitRolloutFailed, "web/a")
	if !instance.Running() {
		w.t.Error("the instance has ended, so this case shows nothing")
	}
}
