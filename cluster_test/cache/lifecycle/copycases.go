package lifecycle

import (
	"net/http"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// copyCases restore a backup into a cluster that has another MySQL, and the same Redis.
func copyCases() []trial {
	return []trial{
		{name: "staging restores the backup of production", way: api.WayBinlog, own: true, play: stagingFromBackup},
		{name: "a lost cluster and its MySQL are recovered", way: api.WayBinlog, own: true, play: recoveredElsewhere, reason: api.CacheKeysClaimed},
	}
}

// restoreElsewhere returns a scene whose cluster has restored a backup. Its own MySQL has the table with other prices.
func (s *scene) restoreElsewhere(backup []byte) *scene {
	other := &scene{t: s.t, table: s.table, late: s.late}
	other.moveToWorld(newWorld(s.t, s.way, 1, func(o *harness.Options) { o.Redis = s.redis.Addr })) // by another address
	other.redis = s.redis
	other.exec("CREATE TABLE @ ("+columns+")", "INSERT INTO @ VALUES (1, -1, 'other', 1), (2, -1, 'other', 1)")
	answer, err := other.cluster.Restore(other.cluster.Nodes[0], backup, "reason=test&foreign=true")
	if err != nil || answer.Status != http.StatusOK {
		s.t.Fatalf("the restore: %+v, %v", answer, err)
	}
	other.cluster.AwaitWhole()
	return other
}

// beginWithPages is begin on servers of its own, with an adopted cache of the same table. It returns a backup.
func (s *scene) beginWithPages() []byte {
	s.moveToWorld(newWorld(s.t, s.way, 1))
	s.begin()
	s.redis.Do("SET", "page:1", pickled)
	s.quiesce("cache adopt @ --name pages --key 'page:{id}'", 0)
	s.await("pages")
	return s.cluster.Backup(s.cluster.Nodes[0])
}

func stagingFromBackup(s *scene) string {
	backup := s.beginWithPages()
	compared := s.status().Compared.Reconciliation
	staging := s.restoreElsewhere(backup)
	watch := func(length time.Duration) {
		for began := time.Now(); time.Since(began) < length; <-time.After(50 * time.Millisecond) {
			staging.exec("UPDATE @ SET price = price - 1")
			if value := s.get("@:1"); strings.Contains(value, "other") {
				s.t.Fatalf("staging has written %s", value)
			}
		}
	}
	watch(12 * time.Second)
	if cache := staging.awaitWhy("@", "comes from a backup of"); cache.Next != "" {
		s.t.Errorf("staging is advised to stop production: %+v", cache)
	}
	if cache := s.status(); cache.State != api.CacheInStep || cache.Compared.Reconciliation != compared || s.get("page:1") == "" {
		s.t.Errorf("production was disturbed: %+v", cache)
	}
	production := s.cluster.Nodes[0]
	production.Kill()
	s.redis.Do("FLUSHALL")
	staging.withoutNodes(func() {})
	watch(25 * time.Second)
	production.Start()
	s.cluster.AwaitWhole()
	watch(12 * time.Second)
	if outcome := s.judge(changedTable); outcome != healed || staging.status().Reason != api.CacheKeysClaimed {
		s.t.Errorf("production is %s, and staging has %+v", outcome, staging.status())
	}
	return reported
}

func recoveredElsewhere(s *scene) string {
	backup := s.beginWithPages()
	s.cluster.Nodes[0].Kill()
	recovered := s.restoreElsewhere(backup)
	recovered.eventually("the status to print a command", func() bool { return strings.HasSuffix(recovered.status().Next, "--take-over") })
	recovered.run(s.t, recovered.status().Next) // it may end with a question about the keys of the lost rows
	recovered.judge(changedTable)
	recovered.eventually("the other cache to follow without a command", func() bool { return s.get("page:1") == "" })
	s.world = recovered.world
	return reported
}
