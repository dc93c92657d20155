package badrelease

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/counting"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	good, failsAll, failsAThird = "", "PANIC_EVERY=1", "PANIC_EVERY=3"
	brokenCheckout              = "FAULT=500 ON=/checkout"

	condemned = `web/w\d failed [1-9][\d,]* of [\d,]+ requests.*, and the former release 0 of [1-9]`
	judged    = `web: The new instances failed [\d,]+ of [1-9][\d,]* requests, and the former release [\d,]+ of [1-9]`
	notJudged = "Errors were not judged"

	// patient is longer than any rollout, and usual is how long most callers wait.
	patient, usual = time.Hour, 2 * time.Second
)

var oneNode = harness.Options{Nodes: 1}

func playAll(t *testing.T, cases map[string]func(*testing.T)) {
	for name, play := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t)
		})
	}
}

// busy returns a service whose instances each get ten requests a second.
func busy(t *testing.T, instances int, release string) *world {
	w := newWorld(t, oneNode, instances, release)
	w.serve(10)
	return w
}

// crowded is busy with callers that go on while requests hang.
func crowded(t *testing.T, instances int, release string, patience time.Duration) *world {
	w := newWorld(t, oneNode, instances, release)
	w.crowd("/", 9, patience)
	w.crowd("/checkout", 1, patience)
	return w
}

// withWarmCache returns a service that reads a value which its first release has cached, and the variables of that release.
func withWarmCache(t *testing.T, instances int) (*world, string) {
	nodes := oneNode
	if *older != "" {
		nodes.Binary = harness.Build(t, harness.Checkout(t, *older), "cmd/node")
	}
	stores := counting.Start(t, nodes, func(*harness.Cluster) {})
	stores.Counters("counts")
	stores.Run("cache adopt counts --key count:{id}")

	release := "REDIS=" + stores.Redis.Addr
	w := newWorldOn(t, stores.Cluster, instances, release)
	w.crowd("/cached", 10, usual)
	return w, release
}

func TestRollout_OfABadReleaseStopsAtTheFirstInstance(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	playAll(t, map[string]func(*testing.T){
		"all requests fail, also at the retry, until the rollback": func(t *testing.T) {
			w := busy(t, 3, good)
			w.roll(failsAll).want(exitFailed, 1, condemned)
			w.shell.Run(t, "quiesce why").Want(t, 0, "web/w0 failed", "install the former release")
			w.roll(failsAll).want(exitFailed, 1, condemned)
			w.roll(good).want(0, 3, judged)
		},
		"a third fails, with three instances": func(t *testing.T) { busy(t, 3, good).roll(failsAThird).want(exitFailed, 1, condemned) },
		"a third fails, with two":             func(t *testing.T) { busy(t, 2, good).roll(failsAThird).want(exitFailed, 1, condemned) },
		"a third fails, with one": func(t *testing.T) {
			w := busy(t, 1, good)
			w.roll(good).want(0, 1, judged)
			w.roll(failsAThird).want(exitFailed, 1, condemned)
		},
		"one connection of a pool carries the broken route": func(t *testing.T) {
			w := busy(t, 3, good)
			for _, addr := range w.addrs {
				w.call(addr, "/checkout", 5, patient)
			}
			w.roll(brokenCheckout).want(exitFailed, 1, "on GET /checkout")
		},
		"all requests fail that a proxy sends over one connection, and pings succeed": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, "HIDES_ROUTES=1")
			for _, addr := range w.addrs {
				w.call(addr, "/", 10, patient)
				w.call(addr, "/ping", 3, patient)
			}
			w.roll("HIDES_ROUTES=1 "+failsAll).want(exitFailed, 1, condemned)
		},
		"a route with 4 % of the traffic always fails": func(t *testing.T) {
			w := newWorld(t, oneNode, 3, good)
			w.serve(24)
			w.crowd("POST /checkout", 1, usual)
			w.roll(brokenCheckout).want(exitFailed, 1, "on POST /checkout")
		},
		"a tenth of heavy traffic fails": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, good)
			w.serve(100)
			w.roll("PANIC_EVERY=10").want(exitFailed, 1, condemned)
		},
		"a single instance fails its one request a second": func(t *testing.T) {
			w := newWorld(t, oneNode, 1, good)
			w.crowd("/", 1, usual)
			w.roll(failsAll).want(exitFailed, 1, condemned)
		},
		"one route hangs": func(t *testing.T) {
			crowded(t, 3, good, usual).roll("FAULT=hang ON=/checkout").want(exitFailed, 1, "on GET /checkout")
		},
		"all routes hang": func(t *testing.T) { crowded(t, 3, good, usual).roll("FAULT=hang").want(exitFailed, 1, condemned) },
		"one route hangs behind a TimeoutHandler": func(t *testing.T) {
			crowded(t, 3, "TIMEOUT=500ms", usual).roll("TIMEOUT=500ms FAULT=hang ON=/checkout").want(exitFailed, 1, "on GET /checkout")
		},
		"all routes hang behind a TimeoutHandler": func(t *testing.T) {
			crowded(t, 3, "TIMEOUT=500ms", usual).roll("TIMEOUT=500ms FAULT=hang").want(exitFailed, 1, "on GET /")
		},
		"all routes hang, and no caller gives up": func(t *testing.T) {
			crowded(t, 3, good, patient).roll("FAULT=hang").want(exitFailed, 1, "has answered none of its last")
		},
		"a deadlock, and its rollback": func(t *testing.T) {
			w := crowded(t, 3, good, usual)
			w.roll("FAULT=deadlock").want(exitFailed, 1, condemned)
			w.roll(good).want(0, 3, judged)
		},
		"a deadlock in writes, whose rollback a person hastens": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, good)
			w.crowd("POST /checkout", 5, usual)
			w.roll("FAULT=deadlock").want(exitFailed, 1, "on POST /checkout")

			r := w.roll(good)
			r.process.AwaitOutput(t, "up to five minutes")
			const hasten = "quiesce instance drain web/w0 --kill-in 30s"
			w.shell.Run(t, "quiesce why web").Want(t, 0, hasten)
			w.shell.Must(t, hasten)
			r.want(0, 2, judged)
		},
		"a loader is broken behind a warm cache": func(t *testing.T) {
			w, release := withWarmCache(t, 3)
			w.roll(release+" LOADER_FAILS=1").want(exitFailed, 1, "on loads of count")
		},
		"a third fails, beside long polls that their callers abandon": func(t *testing.T) {
			w := busy(t, 2, "HIDES_ROUTES=1")
			w.crowd("/poll", 10, usual)
			w.roll("HIDES_ROUTES=1 "+failsAThird).want(exitFailed, 1, "web/w0 failed")
		},
		"a background job panics": func(t *testing.T) {
			newWorld(t, oneNode, 2, good).roll("JOB_PANICS=1").want(exitFailed, 1, "on background work mailer")
		},
		"the release also hides its routes": func(t *testing.T) {
			busy(t, 2, good).roll("HIDES_ROUTES=1 "+failsAThird).want(exitFailed, 1, condemned)
		},
		"the former release has the SDK of the last release": func(t *testing.T) {
			former := "PROGRAM=" + harness.BuildAgainst(t, harness.Checkout(t, harness.LastRelease), program)
			w := busy(t, 2, former)
			w.roll(failsAThird).want(exitFailed, 1, condemned)
			w.roll(former).want(0, 2, judged)
			w.roll(former+" "+failsAThird).want(exitFailed, 1, condemned)
		},
		"the nodes have the last release": func(t *testing.T) {
			w := newWorld(t, harness.Options{Nodes: 1, Binary: harness.Build(t, harness.Checkout(t, harness.LastRelease), "cmd/node")}, 2, good)
			w.serve(10)
			w.roll(good).want(0, 2, judged)
			w.roll(failsAll).want(exitFailed, 1, condemned)
			if lost := w.service().Drains.Lost; lost > 0 {
				t.Errorf("%d instances were lost", lost)
			}
		},
		"the leader changes during the doubt": func(t *testing.T) {
			w := newWorld(t, harness.Options{}, 3, good)
			w.serve(10)
			r := w.roll(failsAThird)
			r.process.AwaitOutput(t, "looks worse")
			w.cluster.Leader().Kill()
			r.want(exitFailed, 1, condemned)
		},
	})
}

func TestRollout_OfAGoodReleaseSucceeds(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	playAll(t, map[string]func(*testing.T){
		"nothing fails": func(t *testing.T) {
			r := busy(t, 3, good).roll(good)
			if r.want(0, 3, judged); strings.Contains(r.process.Output(), "looks worse") {
				t.Errorf("a doubt has held it:\n%s", r.process.Output())
			}
		},
		"a hotfix answers 503 at once where the former release hung": func(t *testing.T) {
			w := busy(t, 2, "FAULT=hang ON=/checkout")
			w.crowd("/checkout", 5, usual)
			w.roll("FAULT=503 ON=/checkout").want(0, 2, judged)
		},
		"a hotfix fails fewer requests": func(t *testing.T) { busy(t, 2, failsAll).roll(failsAThird).want(0, 2, judged) },
		"one in twenty long polls fails at once": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, good)
			w.crowd("/poll", 20, patient)
			time.Sleep(40 * time.Second) // until the first polls have ended
			w.roll(good).want(0, 2, "")
		},
		"users stick to the old instances, and a crawler gets errors from all": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, good)
			w.crowd("/wp-login.php", 2, usual)
			sessions, endSessions := context.WithCancel(t.Context())
			defer endSessions()
			w.proxy(sessions, w.addrs[0], "/", 20, usual)
			w.proxy(t.Context(), w.addrs[1], "/", 20, usual)
			r := w.roll(good).afterFirstStop()
			endSessions()
			r.want(0, 2, judged)
		},
		"its own health check answers 503 for 15 s": func(t *testing.T) {
			w := busy(t, 2, good)
			w.crowd("/health", 3, usual)
			w.roll("UNHEALTHY_FOR=15s").want(0, 2, judged)
		},
		"it warms up for 15 s": func(t *testing.T) { busy(t, 2, good).roll("COLD_FOR=15s").want(0, 2, judged) },
		"it fails for 5 s":     func(t *testing.T) { busy(t, 2, good).roll("COLD_FOR=5s").want(0, 2, judged) },
		"3 % always fail, and pools begin cold": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, "PANIC_EVERY=33")
			w.serve(20)
			w.roll("PANIC_EVERY=33 COLD_FOR=1500ms").want(0, 2, judged)
		},
		"one host is bad": func(t *testing.T) { busy(t, 2, "BAD_HOST=w0").roll("BAD_HOST=w0").want(0, 2, judged) },
		"a bot reaches only the new instance, through a proxy": func(t *testing.T) {
			w := busy(t, 2, good)
			r := w.roll(good).afterFirstStop()
			w.proxy(t.Context(), w.addrs[0], "/wp-login.php", 30, usual)
			r.want(0, 2, judged)
		},
		"a bot on one connection does, behind a router that names no routes": func(t *testing.T) {
			w := busy(t, 2, "HIDES_ROUTES=1")
			r := w.roll("HIDES_ROUTES=1").afterFirstStop()
			w.call(w.addrs[0], "/wp-login.php", 30, patient)
			r.want(0, 2, judged)
		},
		"a bot calls all instances": func(t *testing.T) {
			w := busy(t, 2, good)
			w.crowd("/wp-login.php", 10, usual)
			w.roll(good).want(0, 2, judged)
		},
		"callers go away, and a class refuses": func(t *testing.T) {
			w := busy(t, 2, good)
			r := w.roll(good).afterFirstStop()
			for range 3 {
				w.call(w.addrs[0], "/slow", 5, 100*time.Millisecond)
				w.call(w.addrs[0], "/limited", 5, time.Second)
			}
			r.want(0, 2, judged)
		},
		"it is the rollback of a release that answers 404, while the database is down": func(t *testing.T) {
			w := busy(t, 2, "FAULT=404")
			w.breakDependency()
			w.roll(good).want(0, 2, "")
		},
		"the database goes down": func(t *testing.T) {
			w := busy(t, 2, good)
			r := w.roll(good).afterFirstStop()
			w.breakDependency()
			r.want(0, 2, judged)
		},
		"the database goes down when no outdated instance is left": func(t *testing.T) {
			w := busy(t, 2, good)
			r := w.roll(good)
			r.process.AwaitOutput(t, "web/w1 is waiting")
			w.breakDependency()
			r.want(0, 2, judged)
		},
		"the leader changes while the database is down": func(t *testing.T) {
			w := newWorld(t, harness.Options{}, 2, good)
			w.serve(10)
			r := w.roll(good).afterFirstStop()
			w.breakDependency()
			w.cluster.Leader().Kill()
			r.want(0, 2, "")
		},
		"it has a warm cache": func(t *testing.T) {
			w, release := withWarmCache(t, 2)
			w.roll(release).want(0, 2, judged)
		},
		"it brings the new SDK to a service with timeouts": func(t *testing.T) {
			const timesOut = "TIMEOUT=500ms FAULT=hang ON=/checkout"
			former := "PROGRAM=" + harness.BuildAgainst(t, harness.Checkout(t, harness.LastRelease), program)
			w := crowded(t, 2, former+" "+timesOut, usual)
			w.crowd("/checkout", 3, usual)
			w.roll(timesOut).want(0, 2, judged)
		},
		"there is hardly any traffic": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, good)
			w.serve(0.2)
			w.roll(good).want(0, 2, "")
		},
		"there is none": func(t *testing.T) { newWorld(t, oneNode, 2, good).roll(good).want(0, 2, notJudged) },
		"errors are ignored on request": func(t *testing.T) {
			busy(t, 2, good).roll(failsAll, "--ignore-errors").want(0, 2, notJudged+", because the rollout was created with --ignore-errors")
		},
	})
}
