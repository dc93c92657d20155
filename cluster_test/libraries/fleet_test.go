package libraries

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/tier"
)

// startFleet starts eight instances whose loads are slow, because MySQL is far away. Two are canaries, and two have the released SDK.
func (s staff) startFleet() (instances []*service) {
	config, err := mysql.ParseDSN(s.dsn)
	must(s, err)
	config.Addr = harness.Distant(s, config.Addr, 20*time.Millisecond)
	config.InterpolateParams = true
	distant := "MYSQL_DSN=" + config.FormatDSN()

	released := harness.Build(s.T, harness.Checkout(s.T, harness.LastRelease), "cluster_test/libraries/staff")
	for range 2 {
		instances = append(instances, s.startService(distant), s.startService(distant), s.startService(distant, "CANARY=1"),
			s.start(released, append(s.nodes.Env(), distant)...))
	}
	return instances
}

// The name of a user is a counter, which rises faster than it can be loaded. So every read can be judged while the writes go on.
func TestStaff_NoReadOfABusyFleetIsOlderThanTheLastBarrier(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const writes, readersPerInstance = 200, 3
	s, seed := newStaff(t, 1), tier.Seed()
	s.exec("UPDATE users SET name = '0'")
	s.declareAllBut("")
	instances := s.startFleet()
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
		s.exec("UPDATE users SET name = ? WHERE id = 1", i)
		if others := staffWrites[2:]; r.IntN(3) == 0 { // these delete no user
			s.exec(others[r.IntN(len(others))], 1+r.IntN(4), 1+r.IntN(4))
		}
		harness.Eventually(t, patient, "a barrier", func() error { return cluster.Barrier(t.Context()) })
		confirmed.Store(i)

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
