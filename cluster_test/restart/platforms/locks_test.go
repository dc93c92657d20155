package platforms

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	frozenFor = 20 * time.Second
	gapMax    = 5 * time.Second // as docs/sdk.md promises

	// With its default checks, HAProxy sends a third of the requests to a frozen node for about this long. Each resend has the same odds,
	// so a handover can lose five requests in a row, and only the end of that time limits the gap.
	untunedGapMax = 10 * time.Second
)

// tunedChecks matches the settings of the recipe without which HAProxy checks as it does by default.
var tunedChecks = regexp.MustCompile(`inter \w+|fall \d|on-marked-down \S+|http-reuse \w+`)

func TestLong_LocksContinueBehindHAProxyWhileANodeIsFrozen(t *testing.T) {
	tier.Long(t)
	files := harness.Shell{Dir: t.TempDir()}
	files.Must(t, "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=balancer "+
		"-addext subjectAltName=IP:127.0.0.1 -keyout site.pem.key -out site.pem")
	t.Setenv("SSL_CERT_FILE", filepath.Join(files.Dir, "site.pem"))

	for _, c := range []struct {
		name                string
		isTuned, hitsLeader bool
		processes, waiters  int
	}{
		{"default checks, a follower, 10 processes", false, false, 10, 1},
		{"default checks, a follower, 100 waiters in a process", false, false, 1, 100},
		{"the recipe, a follower, 100 waiters in a process", true, false, 1, 100},
		{"the recipe, the leader, 10 processes", true, true, 10, 1},
	} {
		long.Case(t, "locks behind HAProxy: "+c.name, func(t *testing.T) {
			cluster := harness.Start(t, harness.Options{Prompt: true})
			config := startBalancer(t, cluster, files, c.isTuned)
			var held []*client.Lock
			for n := range 100 {
				held = append(held, take(t, openSession(t, config), fmt.Sprint("own/", n)))
			}

			frozen := cluster.Follower()
			if c.hitsLeader {
				frozen = cluster.Leader()
			}
			grants := compete(t, config, c.processes, c.waiters)
			longestGap(grants, 3*time.Second)
			frozen.Pause()
			defer frozen.Resume()
			gap, count := longestGap(grants, frozenFor)

			lost := 0
			for _, l := range held {
				if l.Err() != nil {
					lost++
				}
			}
			t.Logf("%d grants in %v, with a longest gap of %v; %d of %d holders lost their locks", count, frozenFor, gap, lost, len(held))

			limit := gapMax
			if !c.isTuned {
				limit = untunedGapMax
			}
			if gap > limit || lost > 0 {
				t.Errorf("want a gap of at most %v, and no lost lock", limit)
			}
		})
	}
}

// startBalancer runs the manual's recipe, and returns the configuration of its clients.
func startBalancer(t *testing.T, c *harness.Cluster, files harness.Shell, isTuned bool) client.Config {
	front := harness.FreeAddr(t)
	local := []string{"/etc/haproxy", files.Dir, ":443", front}
	for i, addr := range c.Addrs() {
		local = append(local, fmt.Sprintf("10.0.0.%d:7400", i+1), addr)
	}
	recipe := readRecipes(t, strings.NewReplacer(local...)).nodesBalancer
	if !isTuned {
		recipe = tunedChecks.ReplaceAllString(recipe, "")
	}

	files.Write(t, "haproxy.cfg", "global\n    maxconn 2000\n"+recipe)
	files.Must(t, `umask 077; echo "$2" >cluster.key; "$1" key ca cluster.key 127.0.0.1 >quiesce.pem`, harness.Build(t, "", "cmd/node"), c.Key())
	files.Start(t, "exec haproxy -db -f haproxy.cfg")
	c.Await("the balancer", func() error {
		response, err := http.Get("https://" + front + "/readyz")
		if err != nil {
			return err
		}
		return response.Body.Close()
	})
	return client.Config{Addrs: []string{"https://" + front}, Token: c.Shell().Must(t, "quiesce token new app --no-pin 2>/dev/null")}
}

// openSession has a client of its own, as another process would.
func openSession(t *testing.T, config client.Config) *client.Session {
	c, err := client.New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)

	session, err := c.OpenSession(t.Context(), "worker", 10*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	return session
}

func take(t *testing.T, session *client.Session, name string) *client.Lock {
	l, err := session.Lock(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// compete lets waiters take turns with one lock until the test ends. The channel receives for each grant.
func compete(t *testing.T, config client.Config, processes, waiters int) <-chan struct{} {
	ctx, grants := t.Context(), make(chan struct{}, 10_000)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)

	for range processes {
		session := openSession(t, config)
		for range waiters {
			running.Go(func() {
				for {
					l, err := session.Lock(ctx, "shared")
					if err != nil {
						if ctx.Err() == nil {
							t.Errorf("a waiter gets %v, want the lock", err)
						}
						return
					}
					grants <- struct{}{}
					_ = pause.For(ctx, 100*time.Millisecond)
					_ = l.Unlock(ctx) // a failure shows as a gap
				}
			})
		}
	}
	return grants
}

func longestGap(grants <-chan struct{}, watch time.Duration) (gap time.Duration, count int) {
	end := time.After(watch)
	for last := time.Now(); ; last = time.Now() {
		select {
		case <-grants:
			gap = max(gap, time.Since(last))
			count++
		case <-end:
			return max(gap, time.Since(last)), count
		}
	}
}

func TestLong_WaitsForOneLockDoNotDelayOthersAtADistance(t *testing.T) {
	tier.Long(t)
	for _, roundTrip := range []time.Duration{30 * time.Millisecond, 60 * time.Millisecond} {
		long.Case(t, fmt.Sprint("locks at a round trip of ", roundTrip), func(t *testing.T) {
			c := harness.New(t, harness.Options{})
			for _, n := range c.Nodes {
				n.Settings["http_listen"] = n.HTTPAddr
				n.HTTPAddr = harness.Distant(t, n.HTTPAddr, roundTrip)
				n.Start()
			}
			c.AwaitReady()
			askBehindManyWaits(t, openSession(t, c.Config()), openSession(t, c.Config()))
		})
	}
}

// askBehindManyWaits begins 80 waits for one lock, and then asks for 20 others that are released as soon as they are wanted.
func askBehindManyWaits(t *testing.T, holder, asker *client.Session) {
	var others []*client.Lock
	for n := range 20 {
		others = append(others, take(t, holder, fmt.Sprint("other/", n)))
	}
	take(t, holder, "busy")

	var waits, calls sync.WaitGroup
	t.Cleanup(waits.Wait)
	for range 80 {
		waits.Go(func() { _, _ = asker.Lock(t.Context(), "busy") })
	}
	_ = pause.For(t.Context(), 2*time.Second)

	began := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	for _, l := range others {
		release := func() { calls.Go(func() { _ = l.Unlock(t.Context()) }) }
		calls.Go(func() {
			if _, err := asker.Lock(ctx, l.Name(), client.OnQueued(release)); err != nil {
				t.Errorf("got %v, want the lock within a second", err)
			}
		})
	}
	calls.Wait()
	t.Logf("the 20 calls took %v", time.Since(began))
}
