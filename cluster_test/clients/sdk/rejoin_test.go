package sdk_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/quiescetest"
)

// cable is a transport to a cluster that can be exchanged, or to none.
type cable struct {
	to atomic.Pointer[quiescetest.Cluster]
}

func cableTo(cluster *quiescetest.Cluster) *cable {
	c := &cable{}
	c.to.Store(cluster)
	return c
}

func (c *cable) RoundTrip(r *http.Request) (*http.Response, error) {
	if cluster := c.to.Load(); cluster != nil {
		return cluster.HTTPClient().Transport.RoundTrip(r)
	}
	return nobody{}.RoundTrip(r)
}

func awaitStates(t *testing.T, cluster *quiescetest.Cluster, want ...string) {
	t.Helper()
	harness.Until(t, fmt.Sprint("states ", want), func() bool {
		return slices.EqualFunc(cluster.Instances(), want, func(v quiescetest.Instance, state string) bool { return v.State == state })
	})
}

// always checks a condition throughout a time of the bubble.
func always(t *testing.T, d time.Duration, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if !holds() {
			t.Fatalf("no longer true: %s", what)
		}
	}
}

func TestRejoin_LostInstanceLosesItsLocksAndNoRequest(t *testing.T) {
	pool.Parallel(t)
	for name, forgotten := range map[string]bool{"a cut heals": false, "the cluster has forgotten it": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				cluster := start(t)
				way := cableTo(cluster)
				app := join(t, nil, over(way))
				code := run(app)
				awaitStates(t, cluster, api.StateReady)
				lock, err := app.Lock(t.Context(), "a")
				must(t, err)
				serves := func() bool { return serving(app) && !rejects(app) && app.Context().Err() == nil }
				way.to.Store(nil)
				always(t, 2*time.Minute, "it serves during the cut", serves)
				want := []string{api.StateLost, api.StateReady}
				if forgotten {
					cluster, want = start(t), want[1:]
				}
				way.to.Store(cluster)
				always(t, time.Minute, "it serves after the cut", serves)
				awaitStates(t, cluster, want...)
				if !errors.Is(lock.Err(), client.ErrLockLost) {
					t.Errorf("the old lock says %v", lock.Err())
				}
				_, err = app.TryLock(t.Context(), "a")
				must(t, err)
				must(t, cluster.Drain(cluster.Instances()[len(want)-1].ID))
				if got := exitCode(t, code); got != client.ExitClean {
					t.Errorf("exit code %d", got)
				}
			})
		})
	}
}

func TestRejoin_ReplacedOrForcedInstanceEnds(t *testing.T) {
	pool.Parallel(t)
	for name, end := range map[string]func(*testing.T, *quiescetest.Cluster){
		"replaced": func(t *testing.T, cluster *quiescetest.Cluster) {
			join(t, cluster)
			awaitStates(t, cluster, api.StateLost, api.StateRegistered)
		},
		"forced": func(t *testing.T, cluster *quiescetest.Cluster) {
			must(t, cluster.Call(http.MethodPost, "/v1/instances/"+cluster.Instances()[0].ID+"/drain", api.DrainInstance{Intent: api.IntentRestart, KillInMs: 1}, nil))
			awaitStates(t, cluster, api.StateForced)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				cluster := start(t)
				way := cableTo(cluster)
				code := run(join(t, nil, over(way)))
				awaitStates(t, cluster, api.StateReady)
				way.to.Store(nil)
				time.Sleep(10 * time.Second) // the waiting keepalive returns
				end(t, cluster)
				way.to.Store(cluster)
				if got := exitCode(t, code); got != client.ExitLeftovers {
					t.Errorf("exit code %d", got)
				}
			})
		})
	}
}

func TestRejoin_InstancesComeBackAtDifferentTimes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const n = 40
		cluster := start(t)
		for i := range n {
			join(t, cluster, client.Name(fmt.Sprint("web-", i)))
		}
		time.Sleep(time.Second)
		cluster.ExpireAll()
		time.Sleep(time.Second)
		if back := len(cluster.Instances()) - n; back == 0 || back == n {
			t.Errorf("%d of %d are back after half of the time", back, n)
		}
		harness.Until(t, "all are back", func() bool { return len(cluster.Instances()) == 2*n })
	})
}

func TestRejoin_PausedInstanceStaysPaused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app := join(t, cluster)
		app.Ready()
		awaitStates(t, cluster, api.StateReady)
		must(t, app.Pause(t.Context(), "disk"))
		cluster.ExpireAll()
		always(t, 10*time.Second, "it is paused", app.Paused)
		awaitStates(t, cluster, api.StateLost, api.StatePaused)
		must(t, cluster.Unpause(cluster.Instances()[1].ID))
		awaitStates(t, cluster, api.StateLost, api.StateReady)
	})
}

func TestRejoin_DrainKeepsWaitingForItsGrant(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		must(t, cluster.PutService("orders", api.PutService{MinAvailable: 1}))
		app := join(t, cluster)
		code := run(app)
		awaitStates(t, cluster, api.StateReady)
		_ = app.Drain(within(t, time.Second), "") // the request remains
		cluster.ExpireAll()
		always(t, 10*time.Second, "it serves", func() bool { return serving(app) })
		awaitStates(t, cluster, api.StateLost, api.StateQueued)
		join(t, cluster, client.Name("other")).Ready()
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
	})
}

func TestRejoin_DrainThatHasBegunKeepsItsLameDuck(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app := join(t, cluster, client.Grace(time.Minute), client.LameDuck(10*time.Second))
		code := run(app)
		awaitStates(t, cluster, api.StateReady)
		must(t, app.Drain(t.Context(), ""))
		time.Sleep(time.Second)
		cluster.ExpireAll()
		always(t, 8*time.Second, "it is a lame duck", func() bool { return !serving(app) && !rejects(app) })
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
		awaitStates(t, cluster, api.StateLost, api.StateLeft)
	})
}

func TestRejoin_WaitForALockGoesOnWithTheNewLease(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		_, err := join(t, cluster, client.Name("leader")).Lock(t.Context(), "a")
		must(t, err)
		app, got := join(t, cluster), make(chan error)
		go func() {
			_, err := app.Lock(within(t, patient), "a")
			got <- err
		}()
		harness.Until(t, "the wait", func() bool { return cluster.Waiting("a") == 1 })
		cluster.ExpireSession(cluster.Instances()[1].Session)
		cluster.ExpireSession(cluster.Instances()[0].Session)
		must(t, <-got)
	})
}
