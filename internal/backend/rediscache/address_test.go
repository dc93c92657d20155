package rediscache

import (
	"errors"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestApply_GuardOfAnotherClusterSupersedesNothing(t *testing.T) {
	t.Parallel()
	as := func(cluster string) Batch {
		target := openTarget(t, shared, nil)
		target.WriteAs(func() string { return cluster })
		return begin(t, target)
	}
	former, own, released := as("former"), as("own"), as("")
	key, other := keyOf(t, "k"), keyOf(t, "other")
	apply(t, former, set(key, 500, "former"))
	expectOutcome(t, apply(t, own, set(key, 7, "own"), set(key, 6, "older")), OutcomeApplied, OutcomeSuperseded)
	if got := shared.get(t, key); got != "own" {
		t.Errorf("the value is %q", got)
	}
	apply(t, released, set(other, 500, "of any cluster")) // an earlier release leaves no writer in the guard
	expectOutcome(t, apply(t, own, set(other, 7, "lower"), set(other, 500, "same")), OutcomeForeignGuard, OutcomeApplied)
}

func openAt(t *testing.T, config Config) *redisTarget {
	config.Name = "cache"
	target, err := open(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = target.Close() })
	return target
}

func followed(t *testing.T, target *redisTarget) Identity {
	t.Helper()
	err := target.FollowAddress(t.Context())
	id, errAsked := target.Identity(t.Context())
	if err = errors.Join(err, errAsked); err != nil {
		t.Fatal(err)
	}
	return id
}

func TestFollowAddress_LeavesAServerThatStillAnswers(t *testing.T) {
	t.Parallel()
	a, b := services.OwnRedis(t), services.OwnRedis(t)
	address := services.NewAddress(t, a.Addr)
	target := openAt(t, Config{Addr: address.Addr})
	for _, server := range []*services.RedisServer{a, b, b, a} {
		address.Move(server.Addr)
		if got := followed(t, target).Servers[0].RunID; got != server.Info("server", "run_id") {
			t.Fatalf("it does not use %s", server.Addr)
		}
	}
}

func TestFollowAddress_AsksTheSentinelsAndDoesNotWaitForAFrozenOne(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	set := services.OwnSentinels(t)
	target := openAt(t, Config{Kind: Sentinel, MasterName: set.Name, Addrs: set.Addrs})
	followed(t, target)
	set.Failover()
	if got := followed(t, target).Servers[0].Addr; got != set.Primary.Addr {
		t.Errorf("it uses %s, and the sentinels name %s", got, set.Primary.Addr)
	}
	set.Sentinels[0].Freeze()
	defer set.Sentinels[0].Thaw()
	followed(t, target)
	if !stillAsking(target) {
		t.Error("it has waited for the frozen sentinel")
	}
}

// stillAsking reports whether a question to a server has outlived its call.
func stillAsking(target *redisTarget) bool {
	ended := make(chan struct{})
	go func() { target.fleet.late.Wait(); close(ended) }()
	select {
	case <-ended:
		return false
	case <-time.After(10 * time.Millisecond):
		<-ended
		return true
	}
}

func TestFollowAddress_SeesMovedSlotsAndDoesNotWaitForFrozenNodes(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := services.OwnCluster(t)
	target := openAt(t, Config{Kind: Cluster, Addrs: []string{c.Replicas[0].Addr, c.Replicas[1].Addr, c.Addrs[0]}})
	before := followed(t, target)
	markers, err := target.Markers(t.Context(), "id", nil)
	if err != nil {
		t.Fatal(err)
	}
	key := markers[0].Key
	to := (c.Owner(key) + 1) % 3
	c.BeginMigration(key, to)
	_, err = target.Markers(t.Context(), "id", []string{key})
	if moving, is := errors.AsType[*SlotMovingError](err); !is || moving.Slot != int(slotOf(key)) {
		t.Errorf("a marker whose slot is half moved: %v", err)
	}
	followed(t, target)
	c.Migrate(key, to)
	was, _ := before.At(c.Primaries[to].Addr)
	if now, _ := followed(t, target).At(c.Primaries[to].Addr); now.Slots == was.Slots {
		t.Error("it has not seen that a server got a slot")
	}
	for _, frozen := range c.Replicas[:2] {
		frozen.Freeze()
		defer frozen.Thaw()
	}
	for target.fleet.candidates()[0] != c.Replicas[0].Addr {
		target.fleet.turn++
	}
	if followed(t, target); !stillAsking(target) {
		t.Error("it has waited for the frozen replicas")
	}
}

// The caller of Identity repeats the writes that another server lacks. They must not take an open connection to the former one.
func TestIdentity_OfAnotherServerEndsTheConnectionsToTheFormerOne(t *testing.T) {
	t.Parallel()
	former, next := services.OwnRedis(t), services.OwnRedis(t)
	address := services.NewAddress(t, former.Addr)
	target := openAt(t, Config{Addr: address.Addr})
	followed(t, target)
	busy := begin(t, target)
	address.Move(next.Addr)
	if id, err := target.Identity(t.Context()); err != nil || id.Servers[0].RunID != next.Info("server", "run_id") {
		t.Fatalf("control: a new connection does not lead to the next server: %v", err)
	}
	busy.Close()
	apply(t, begin(t, target), set("k", 1, "v"))
	if next.Do("EXISTS", "k") != int64(1) {
		t.Error("the write went to the former server")
	}
}
