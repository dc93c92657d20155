package libraries

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// startFleet starts eight instances whose loads are slow, because MySQL is far away. Two are canaries, and two have the SDK of the
// last release. The canaries have InMemory. Their Redis is far away too, so that a pipeline from before a change is still under way after its barrier.
func (s staff) startFleet() (instances, canaries []*service) {
	config, err := mysql.ParseDSN(s.dsn)
	must(s, err)
	config.Addr = harness.Distant(s, config.Addr, 20*time.Millisecond)
	config.InterpolateParams = true
	distant := "MYSQL_DSN=" + config.FormatDSN()
	distantRedis := "REDIS_ADDR=" + harness.Distant(s, s.server.Addr, 80*time.Millisecond)

	released := harness.Build(s.T, harness.Checkout(s.T, harness.LastRelease), harness.LastReleaseStaff)
	for range 2 {
		canary := s.startService(distant, distantRedis, "CANARY=1")
		canaries = append(canaries, canary)
		instances = append(instances, s.startService(distant), s.startService(distant), canary, s.start(released, append(s.nodes.Env(), distant)...))
	}
	return instances, canaries
}

// The name of a user is a counter, which rises faster than it can be loaded. So every read can be judged while the writes go on.
func TestStaff_NoReadOfABusyFleetIsOlderThanTheLastBarrier(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const writes, readersPerInstance, calmEvery = 200, 3, 20
	s, seed := newStaff(t, 1), tier.Seed()
	s.exec("UPDATE users SET name = '0'")
	s.declareAllBut("")
	instances, canaries := s.startFleet()
	cluster, err := client.New(s.nodes.Config())
	must(t, err)
	defer cluster.Close()

	var confirmed, reads atomic.Int64
	var stopped atomic.Bool
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stopped.Store(true)
	for i := range readersPerInstance * len(instances) {
		r, at := rand.New(rand.NewPCG(seed, uint64(i))), i%len(instances)
		readers.Go(func() {
			for ; !stopped.Load() && !t.Failed(); reads.Add(1) {
				path, oldest := []string{"/users/1", "/bylines/1"}[r.IntN(2)], confirmed.Load()
				if got, err := instances[at].counterAt(path); err != nil || got < oldest {
					t.Errorf("seed %d: %s of instance %d is %d after the barrier for %d: %v", seed, path, at, got, oldest, err)
				}
				time.Sleep(time.Duration(r.IntN(100)) * time.Millisecond)
			}
		})
	}

	r, handovers := rand.New(rand.NewPCG(seed, seed)), 0
	for i := int64(1); i <= writes && !t.Failed(); i++ {
		if i%calmEvery == 0 { // the next change meets copies in memory
			for _, canary := range canaries {
				canary.awaitMemoryHit()
			}
		}

		s.exec("UPDATE users SET name = ? WHERE id = 1", i)
		if others := staffWrites[2:]; r.IntN(3) == 0 { // these delete no user
			s.exec(others[r.IntN(len(others))], 1+r.IntN(4), 1+r.IntN(4))
		}
		harness.Eventually(t, patient, "a barrier", func() error { return cluster.Barrier(t.Context()) })
		confirmed.Store(i)
		for _, canary := range canaries {
			readers.Go(func() {
				if got, err := canary.counterAt("/users/1"); err != nil || got < i {
					t.Errorf("seed %d: a canary has %d right after the barrier for %d: %v", seed, got, i, err)
				}
			})
		}

		time.Sleep(time.Duration(r.IntN(100)) * time.Millisecond)
		for _, queue := range s.redis.Keys(t.Context(), "qg:*}:w*").Val() {
			if s.redis.HExists(t.Context(), queue, "value").Val() {
				handovers++
			}
		}
	}

	must(t, compareStaff(staffPaths, instances...))
	t.Logf("%d reads were judged", reads.Load())
	if handovers == 0 {
		t.Error("no result was handed over, so the test has shown nothing")
	}
}

func (s *service) awaitMemoryHit() {
	memoryHits := func() string {
		metrics, err := s.send(http.MethodGet, "/metrics")
		must(s.t, err)
		return regexp.MustCompile(`cache_memory_hits_total \d+`).FindString(metrics)
	}
	before := memoryHits()
	harness.Until(s.t, "a hit from memory", func() bool { return memoryHits() != before })
}

func (s *service) counterAt(path string) (int64, error) {
	body, err := s.send(http.MethodGet, "/cached"+path)
	if err != nil {
		return 0, err
	}
	var user struct{ Name string }
	if err := json.Unmarshal([]byte(body), &user); err != nil {
		return 0, fmt.Errorf("%s: %w", body, err)
	}
	return strconv.ParseInt(user.Name, 10, 64)
}
