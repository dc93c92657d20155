package rediscache

import (
	"errors"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestSwitch_ConnectionsLeaveTheFormerPrimary(t *testing.T) {
	t.Parallel()
	former, next := services.OwnRedis(t), services.OwnRedis(t)
	address := services.NewAddress(t, former.Addr)
	target, err := open(Config{Name: "cache", Addr: address.Addr})
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()
	for _, batch := range []Batch{begin(t, target), begin(t, target), begin(t, target)} {
		batch.Close()
	}
	former.Do("REPLICAOF", "127.0.0.1", portOf(next.Addr))
	address.Move(next.Addr)
	if _, err := target.Begin(t.Context(), nil); !errors.Is(err, ErrNotPrimary) {
		t.Fatalf("the first batch after the switch: %v", err)
	}
	expectOutcome(t, apply(t, begin(t, target), set("k", 1, "v")), OutcomeApplied)
	if got := next.Do("GET", "k"); got != "v" {
		t.Errorf("the new primary has %v", got)
	}
}

func TestSwitch_IdentityAloneFindsAClustersNewPrimary(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, cluster := clusterWorld(t)
	target := w.open(t, nil)
	before := identityOf(t, target)
	cluster.Failover(0)
	harness.Until(t, "the new primaries answer", func() bool {
		now, err := target.Identity(t.Context())
		return err == nil && now.Role == RolePrimary && now.Life != before.Life
	})
}

func TestApply_CommandThatScriptsMayNotUseIsTheServersFault(t *testing.T) {
	t.Parallel()
	for _, options := range [][]string{{"--user", "default", "on", "nopass", "~*", "+@all", "-set"}, {"--rename-command", "SET", "PUT"}} {
		target, err := open(Config{Name: "cache", Addr: services.OwnRedis(t, options...).Addr})
		if err != nil {
			t.Fatal(err)
		}
		defer target.Close()
		if _, err := begin(t, target).Apply(t.Context(), []Guarded{set("k", 1, "v")}); !errors.Is(err, ErrDenied) {
			t.Errorf("%s: got %v, want %v", options, err, ErrDenied)
		}
	}
}
