package releases

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
)

func TestFolder_NodeDeliversReconcilesAndRollsOutFromEachLevel(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, recorded := range []struct {
		level, commit string
		cache         string // its row 1 has the text First
		isNew         bool   // the folder has no cache of a real table, so the test adds one
	}{
		{level: "first", commit: "48ad541", cache: "notes", isNew: true},
		{level: "middle", commit: "7249c6a6", cache: "notes"},
		{level: "last", commit: "630e1642", cache: "late_current"},
	} {
		t.Run(recorded.level, func(t *testing.T) {
			t.Parallel()
			pair, server := services.Own(t), services.OwnRedis(t)
			if recorded.isNew {
				services.ExecAll(t, services.Open(t, pair.MySQLDSN), services.MarkerTable,
					"CREATE TABLE notes (id INT PRIMARY KEY, body VARCHAR(50))", "INSERT INTO notes VALUES (1, 'First')")
			} else {
				fillAsRecorded(t, recorded.commit, pair.MySQLDSN, server)
			}

			// Without spot checks, only the event and the repair of this test can correct a key.
			c, _ := onFolder(t, recorded.commit, "wal")
			c.Nodes[0].Settings["reconcile"] = "{threads_running_max: 10000, target_latency_max: 1m, spot_checks_per_second: 0}"
			startWithServers(c, pair.MySQLDSN, server)
			resumeServers(t, c)
			if recorded.isNew {
				today(t, c, "cache add "+recorded.cache, 0, "")
			}
			must(t, c.WaitCache(recorded.cache, time.Minute))

			deliversAndReconciles(t, c, server, recorded.cache)
			rollsOut(t, c)
		})
	}
}

// resumeServers ends the pauses of the source and the target, which the random commands of a recording may have left.
func resumeServers(t *testing.T, c *harness.Cluster) {
	stateOf(t, c).Pauses(func(p fsm.Pause) bool {
		switch flag := strings.TrimSpace("--" + string(p.Scope) + " " + p.Name); flag {
		case "--all", "--source main", "--target cache":
			today(t, c, "outbox resume "+flag, 0, "")
		}
		return true
	})
}

func deliversAndReconciles(t *testing.T, c *harness.Cluster, server *services.RedisServer, cache string) {
	const exitDifferent = 65
	key := cache + ":1"
	isCorrect := func() bool { return strings.Contains(server.Get(key), `"First"`) }

	server.Do("SET", key, `{"id":1}`)
	events := map[string]any{"events": []any{map[string]any{"mapping": cache, "pk": []int{1}}}}
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/events", Body: events}, nil)
	harness.Until(t, "the event has corrected "+key, isCorrect)
	must(t, c.WaitCache(cache, time.Minute))

	server.Do("SET", key, `{"id":1}`)
	today(t, c, "cache repair "+cache, exitDifferent, "is done")
	harness.Until(t, "the repair has corrected "+key, isCorrect)
}

// rollsOut restarts both instances of a new service.
func rollsOut(t *testing.T, c *harness.Cluster) {
	s := recordedService{t: t, c: c, name: "afterwards"}
	c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/services/" + s.name, Body: api.PutService{MinReadyMs: new(uint64)}}, nil)
	s.start("a")
	s.start("b")

	rollout := api.NewRollout{RolloutRules: api.RolloutRules{Intent: "restart", Services: []string{s.name}, Wave: 1}, Start: true}
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/rollouts", Body: rollout}, nil)
	for _, name := range []string{"a", "b"} {
		s.replace(name)
		s.report(name, "keepalive")
	}

	harness.Until(t, "the rollout has succeeded", func() bool {
		return lastRolloutOf(stateOf(t, c), s.name).State == fsm.RolloutSucceeded
	})
}
