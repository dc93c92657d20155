package rediscache

import (
	"fmt"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestMembers_ReplaceTheWholeSetOnEachServerOfACluster(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	cluster := services.OwnCluster(t)
	config := Config{Name: "cache", Kind: Cluster, Addrs: cluster.Addrs}
	patient(&config)
	target, err := open(config)
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()
	for op, kind := range map[mapping.Op]string{mapping.OpMembers: mapping.TypeSet, mapping.OpScoredMembers: mapping.TypeSortedSet} {
		value := func(from, to int) []byte {
			var members []mapping.Member
			for i := from; i < to; i++ {
				members = append(members, mapping.Member{Name: fmt.Sprint("m\"", i)})
				if op == mapping.OpScoredMembers {
					members[i-from].Score = mapping.Score(float64(i)/3 - 1)
				}
			}
			return mapping.EncodeMembers(members)
		}
		for _, key := range []string{kind + ":a", kind + ":b", kind + ":c"} {
			for _, step := range []struct {
				token       uint64
				write, want []byte
			}{{2, value(0, 10_000), value(0, 10_000)}, {3, value(5, 7), value(5, 7)}, {1, value(0, 1), value(5, 7)}} {
				applyAgain(t, target, []string{key}, []Guarded{{Token: step.token, Write: mapping.Write{Key: key, Guard: guardOf(key), Op: op, Value: step.write, TTLMillis: 600_000}}})
				held, err := target.Read(t.Context(), []KeyRequest{{Key: key, Type: kind}})
				if err != nil || held[0].Type != kind || string(held[0].Value) != string(step.want) || held[0].TTLMillis <= 0 {
					t.Fatalf("%s after token %d: %.100s, %v", key, step.token, fmt.Sprint(held), err)
				}
			}
		}
	}
}

func TestMembers_ServerWithoutMemoryReplacesASetWhole(t *testing.T) {
	t.Parallel()
	s := ownServer(t)
	target := openTarget(t, s, nil)
	s.do(t, "SADD", "set", "old")
	s.do(t, "SET", "text", "of another program")
	write := func(key string) Guarded {
		return Guarded{Token: 1, Write: mapping.Write{Key: key, Guard: guardOf(key), Op: mapping.OpMembers, Value: []byte(`["new"]`)}}
	}
	expectOutcome(t, apply(t, begin(t, target), write("text")), OutcomeWrongType)
	s.do(t, "CONFIG", "SET", "maxmemory", "1")
	if _, err := begin(t, target).Apply(t.Context(), []Guarded{write("set")}); err != nil || fmt.Sprint(s.control.SMembers(t.Context(), "set").Val()) != "[new]" {
		t.Errorf("got the members %v, %v; want [new]", s.do(t, "SMEMBERS", "set"), err)
	}
}
