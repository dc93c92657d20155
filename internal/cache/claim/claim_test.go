package claim

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const claimsKey = "qg:marker:claims"

// cluster is the leader of a cluster with one source and one target. The test makes its steps.
type cluster struct {
	*Keeper
	t     *testing.T
	log   *solo.Log
	redis *services.RedisServer
	watch *watch
}

func newCluster(t *testing.T, redis *services.RedisServer, id, database string) *cluster {
	source, err := mysql.Open(mysql.Config{Name: "main", DSN: "u@unix(" + t.TempDir() + "/nobody)/" + database})
	must(t, err)
	target, err := rediscache.Open(rediscache.Config{Name: "cache", Addr: redis.Addr})
	must(t, err)
	t.Cleanup(func() { _, _ = source.Close(), target.Close() })
	c := &cluster{t: t, log: solo.New("n1"), redis: redis}
	c.Keeper = &Keeper{Log: namedLog{c.log, id}, Logger: slog.New(slog.DiscardHandler), Mappings: &mapping.Cache{},
		Sources: map[string]*mysql.Source{"main": source}, Targets: map[string]rediscache.Target{"cache": target}}
	c.elect()
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// elect begins a term whose leader remembers nothing.
func (c *cluster) elect() {
	c.views.Clear()
	c.watch = c.newWatch("cache")
}

func (c *cluster) look() {
	c.watch.looked = time.Time{}
	c.watch.step(c.t.Context())
}

func (c *cluster) rule(key string, mode mapping.Mode) (*mapping.Mapping, []mapping.Column) {
	id := mapping.NewColumn("id", "int", false)
	id.KeyPart = 1
	spec := mapping.Spec{Source: "main", Target: "cache", Table: "orders", PrimaryKey: []string{"id"}, Key: key, Mode: mode}
	if mode != mapping.Invalidate {
		spec.Encoding = mapping.JSON
		spec.Columns = []mapping.ColumnSpec{{Name: "id"}}
	}
	rule, err := mapping.Compile(spec, 1, []mapping.Column{id})
	must(c.t, err)
	return rule, []mapping.Column{id}
}

// add declares the cache orders without any check, and looks.
func (c *cluster) add(key string, mode mapping.Mode) {
	rule, columns := c.rule(key, mode)
	spec, err := json.Marshal(rule.Spec())
	must(c.t, err)
	described, err := json.Marshal(columns)
	must(c.t, err)
	c.log.Must(c.t, fsm.PutMapping{Name: "orders", Source: "main", Target: "cache", Table: "orders", Spec: spec, Columns: described})
	<-time.After(time.Until(time.Now().Truncate(time.Second).Add(time.Second))) // claims are ordered by whole seconds
	c.look()
}

func (c *cluster) record() fsm.Mapping {
	m := fsm.Mapping{Name: "orders", Target: "cache"}
	c.log.View(func(s *fsm.State) {
		if stored, exists := s.Mapping(m.Name); exists {
			m = stored
		}
	})
	return m
}

func (c *cluster) holds() bool { return c.Holds(c.record()) }

func (c *cluster) needsRepair() (needed bool) {
	c.log.View(func(s *fsm.State) { _, needed = s.NeedOf("orders") })
	return needed
}

// age makes the last renewal of the cluster's claims older.
func (c *cluster) age(by time.Duration) {
	c.redis.Do("HINCRBY", claimsKey, "renewed:"+c.owner("cache"), -int(by.Seconds()))
}

// meet returns two clusters that write the same keys, of which the first had them earlier.
func meet(t *testing.T) (older, younger *cluster) {
	redis := services.OwnRedis(t)
	older = newCluster(t, redis, "production", "shop")
	younger = newCluster(t, redis, "a staging", "copy")
	older.add("order:{id}", mapping.WriteThrough)
	younger.add("order:{id}", mapping.WriteThrough)
	older.look()
	return older, younger
}

func TestClaims_RivalsAreCachesThatCanHaveTheSameKey(t *testing.T) {
	t.Parallel()
	redis := services.OwnRedis(t)
	other := newCluster(t, redis, "production", "shop")
	c := newCluster(t, redis, "staging", "copy")
	for _, x := range []struct {
		theirs, own mapping.Mode
		key         string
		rivals      int
	}{
		{mapping.WriteThrough, mapping.WriteThrough, "order:{id}", 1},
		{mapping.WriteThrough, mapping.WriteThrough, "order:1{id}", 1},
		{mapping.WriteThrough, mapping.WriteThrough, "order:eu:{id}", 0},
		{mapping.WriteThrough, mapping.Invalidate, "order:{id}", 1},
		{mapping.Invalidate, mapping.WriteThrough, "order:{id}", 1},
		{mapping.Invalidate, mapping.Invalidate, "order:{id}", 0},
	} {
		other.add("order:{id}", x.theirs)
		rule, _ := c.rule(x.key, x.own)
		if rivals, err := c.Rivals(t.Context(), "orders", rule); err != nil || len(rivals) != x.rivals {
			t.Errorf("%+v: got %v, %v; want %d rivals", x, rivals, err, x.rivals)
		}
	}
	other.age(livingFor)
	rule, _ := c.rule("order:{id}", mapping.WriteThrough)
	if rivals, _ := c.Rivals(t.Context(), "orders", rule); len(rivals) != 1 || rivals[0].Living() {
		t.Errorf("the claim of a lost cluster: %v", rivals)
	}
}

func TestClaims_YoungerCacheStops(t *testing.T) {
	t.Parallel()
	older, younger := meet(t)
	if older.holds() || !younger.holds() {
		t.Fatalf("the older one has stopped: %v, the younger one: %v", older.holds(), younger.holds())
	}
	rival, _ := older.Rival(fsm.Mapping{Name: "orders", Target: "cache"})
	if !strings.Contains(rival.Rival, "copy.orders") || !rival.RivalStopped || !older.needsRepair() {
		t.Errorf("the older one says %+v, and is repaired: %v", rival, older.needsRepair())
	}

	younger.TakeOver("orders")
	younger.look()
	older.look()
	younger.look()
	if !older.holds() || younger.holds() || !younger.needsRepair() {
		t.Errorf("after a takeover, the older one has stopped: %v, the younger one: %v", older.holds(), younger.holds())
	}
}

func TestClaims_StoppedCacheStaysStopped(t *testing.T) {
	t.Parallel()
	older, younger := meet(t)
	for _, event := range []struct {
		name    string
		happens func()
	}{
		{"the other cluster is down", func() { older.age(time.Hour); younger.watch.caches["orders"].rivalSeen = time.Time{} }},
		{"it gets a new leader", younger.elect},
		{"Redis is flushed", func() { older.redis.Do("FLUSHALL") }},
		{"the other cluster stays down", younger.lookLater},
		{"it gets a new leader after another flush", func() { older.redis.Do("FLUSHALL"); younger.elect(); younger.lookLater() }},
		{"the other cluster puts its claim back", older.look},
	} {
		event.happens()
		younger.look()
		if !younger.holds() || older.holds() {
			t.Fatalf("%s: the older one has stopped: %v, the younger one: %v", event.name, older.holds(), younger.holds())
		}
	}

	older.log.Must(t, fsm.DeleteMapping{Name: "orders", Force: true})
	older.look()
	younger.watch.caches["orders"].rivalSeen = time.Now().Add(-putBackWithin)
	younger.look()
	if younger.holds() || !younger.needsRepair() {
		t.Error("it does not take the keys that have become free")
	}
	younger.log.Must(t, fsm.DeleteMapping{Name: "orders", Force: true})
	younger.look()
	if keys := older.redis.Keys("*"); len(keys) > 0 {
		t.Errorf("%v is left", keys)
	}
}

func TestClaims_HoldUntilTheFirstLook(t *testing.T) {
	t.Parallel()
	c := newCluster(t, services.OwnRedis(t), "production", "shop")
	if !c.holds() {
		t.Error("a new leader would write keys that may be another cache's")
	}
	c.redis.Do("ACL", "SETUSER", "default", "resetkeys", "~order:*")
	c.add("order:{id}", mapping.WriteThrough)
	if _, unseen := c.Rival(fsm.Mapping{Name: "orders", Target: "cache"}); c.holds() || !unseen {
		t.Errorf("an account that may not use the claims: held %v, unseen %v", c.holds(), unseen)
	}
}

func TestClaims_RestoredClusterGoesOnWithItsOwn(t *testing.T) {
	t.Parallel()
	redis := services.OwnRedis(t)
	lost := newCluster(t, redis, "lost", "shop")
	restored := newCluster(t, redis, "restored", "shop")
	lost.add("order:{id}", mapping.WriteThrough)
	restored.log.Must(t, fsm.ObserveServer{Kind: fsm.ServerSource, Name: "main/life", Identity: "db:3306/7"}) // the lost one had not seen it yet
	restored.add("order:{id}", mapping.WriteThrough)
	if restored.holds() {
		t.Error("it has stopped for its own former claim")
	}
	lost.age(replacedAfter + time.Second)
	restored.look()
	if all := fmt.Sprint(redis.HGetAll(claimsKey)); restored.holds() || strings.Contains(all, "lost") {
		t.Errorf("the former claim is not replaced: %s", all)
	}
}

func TestClaims_CopyOfAClusterThatStillRunsStops(t *testing.T) {
	t.Parallel()
	redis := services.OwnRedis(t)
	original := newCluster(t, redis, "original", "shop")
	copied := newCluster(t, redis, "copy", "shop")
	original.add("order:{id}", mapping.WriteThrough)
	copied.add("order:{id}", mapping.WriteThrough)
	original.look()
	copied.look()
	if original.holds() || !copied.holds() {
		t.Errorf("the original has stopped: %v, the copy: %v", original.holds(), copied.holds())
	}
}

func TestClaims_AreKeptInAFullRedisWithTheFieldsOfLaterReleases(t *testing.T) {
	t.Parallel()
	redis := services.OwnRedis(t)
	const later = `"later/cache":[{"cluster":"later","cache":"users","keys":[{"literals":["user:",""],"alphabets":[""]}],"shards":7}]`
	redis.Do("HSET", claimsKey, "version", "1", "claims", "{"+later+"}", "renewed:later/cache", strconv.FormatInt(time.Now().Unix(), 10))
	redis.Do("CONFIG", "SET", "maxmemory", 1)
	c := newCluster(t, redis, "production", "shop")
	c.add("order:{id}", mapping.WriteThrough)
	if text := redis.HGet(claimsKey, "claims"); !strings.Contains(text, later) || !strings.Contains(text, "production") {
		t.Errorf("the claims are %s", text)
	}
	others, err := c.OfOthers(t.Context(), "orders", []string{"user:1", "order:1"})
	if err != nil || len(others) != 1 || !others["user:1"] || !c.ClaimedElsewhere("cache", "user:1") || c.ClaimedElsewhere("cache", "order:1") {
		t.Errorf("the keys of others are %v: %v", others, err)
	}
}

// restore gives the cache of a cluster the claim that the restore of another one's backup leaves.
func (c *cluster) restore(origin, source, target string) {
	c.log.Must(c.t, fsm.ObserveTable{Mapping: "orders", Claim: &fsm.Claim{Origin: origin, Source: source, Target: target, Idle: true}})
	c.elect()
}

// restoredFrom returns a running original, and a cluster with a real MySQL that has restored its backup.
func restoredFrom(t *testing.T, sameSource bool, target func(*services.RedisServer) string) (original, restored *cluster) {
	redis := services.OwnRedis(t)
	restored = newCluster(t, redis, "restored", "shop")
	source, err := mysql.Open(mysql.Config{Name: "main", DSN: services.Require(t).MySQLDSN})
	must(t, err)
	t.Cleanup(func() { _ = source.Close() })
	restored.Sources["main"] = source
	position, err := source.Position(t.Context())
	must(t, err)
	restored.add("order:{id}", mapping.WriteThrough)
	redis.Do("FLUSHALL")
	original = newCluster(t, redis, "original", source.Database())
	original.add("order:{id}", mapping.WriteThrough)
	restored.restore("original", map[bool]string{true: position.Life, false: "elsewhere/3306/1"}[sameSource], target(redis))
	return original, restored
}

func sameRedis(r *services.RedisServer) string { return r.Addr + "=an earlier life\n" }

// lookLater looks as if much time had passed since Redis lost its claims.
func (c *cluster) lookLater() {
	c.look()
	c.watch.emptySince = c.watch.emptySince.Add(-time.Hour)
	c.look()
}

func (c *cluster) rival() observe.Claim {
	rival, _ := c.Rival(c.record())
	return rival
}

func TestClaims_CopyNeverWritesWhateverHappensToTheOriginal(t *testing.T) {
	t.Parallel()
	original, copied := restoredFrom(t, false, sameRedis)
	flush := func() { original.redis.Do("FLUSHALL") }
	events := []func(){flush, original.look, original.elect, copied.elect, copied.lookLater, func() { original.age(time.Minute) }}
	r := rand.New(rand.NewPCG(1, 2))
	for step := range 200 {
		events[r.IntN(len(events))]()
		copied.look()
		claims := original.redis.HGet(claimsKey, "claims")
		if !copied.holds() || original.rival() != (observe.Claim{}) || original.needsRepair() || strings.Contains(claims, "restored") {
			t.Fatalf("at step %d the copy has %+v, and the original %+v", step, copied.rival(), original.rival())
		}
	}
	flush()
	copied.elect()
	copied.lookLater()
	if rival := copied.rival(); !rival.RivalSilent {
		t.Errorf("nobody is told to take over: %+v", rival)
	}
	copied.TakeOver("orders")
	copied.look()
	if copied.holds() || !copied.needsRepair() {
		t.Errorf("after a takeover it has %+v", copied.rival())
	}
}

func TestClaims_RestoredClusterBeginsWhenTheOriginalIsSilentAndGivesWayToIt(t *testing.T) {
	t.Parallel()
	for name, otherServers := range map[string]bool{"the same MySQL": false, "other servers": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			target := sameRedis
			if otherServers {
				target = func(*services.RedisServer) string { return "10.0.0.8:6379=a life\n" }
			}
			original, restored := restoredFrom(t, !otherServers, target)
			restored.lookLater()
			original.redis.Do("FLUSHALL")
			restored.look()
			if !restored.holds() {
				t.Fatal("it has not waited for the original")
			}
			restored.lookLater()
			if restored.holds() {
				t.Fatalf("it does not begin: %+v", restored.rival())
			}
			original.elect()
			for range 2 {
				<-time.After(time.Second) // renewals have whole seconds
				original.look()
				restored.look()
			}
			original.redis.Do("FLUSHALL")
			restored.elect()
			restored.lookLater()
			original.look()
			if original.holds() || !restored.holds() {
				t.Errorf("the original has %+v, and the restored cluster %+v", original.rival(), restored.rival())
			}
		})
	}
}

// namedLog is the log of one of several clusters.
type namedLog struct {
	*solo.Log
	id string
}

func (l namedLog) ClusterID() string { return l.id }
