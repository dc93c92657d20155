package rediscache

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

func TestRunSearches_FindTogetherWhatTheServerFindsForEachAlone(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	heads := []string{"order", "user", "us", "a-z", "a]b", "^x", `b\s`, "a*b", "a?b", "[ab]", "é", "è", "{tag}", "ab"}
	for _, head := range heads {
		server.Do("MSET", head, 1, head+":1", 1, head+":1:json", 1, head+"s:2", 1)
	}
	target, err := open(Config{Name: "cache", Addr: server.Addr})
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()

	patterns := []string{"*:json", "user:*:json", "us*:*", "order"}
	for _, head := range heads {
		patterns = append(patterns, plainInPattern.Replace(head)+":*")
	}
	sets := [][]string{patterns, patterns[1:]}
	for _, one := range patterns {
		sets = append(sets, []string{one})
		for _, other := range patterns {
			sets = append(sets, []string{one, other})
		}
	}

	for _, set := range sets {
		got := make([][]string, len(set))
		var searches []*Search
		for i, pattern := range set {
			searches = append(searches, &Search{Pattern: pattern, Take: func(key string) bool {
				got[i] = append(got[i], key)
				return true
			}})
		}
		scanner := Scanner{Target: target}
		if err := scanner.RunSearches(t.Context(), searches, time.Minute); err != nil {
			t.Fatal(err)
		}
		scanner.Close()

		for i, pattern := range set {
			want := server.Keys(pattern)
			slices.Sort(want)
			if slices.Sort(got[i]); len(want) == 0 || !slices.Equal(got[i], want) {
				t.Errorf("among %q, %s has found %q with the scan of %s, want %q", set, pattern, got[i], scanner.Pattern, want)
			}
		}
	}
}

func TestRunSearches_GoOnForTheOthersWhenOneIsOver(t *testing.T) {
	t.Parallel()
	const keys = 3_000
	server := services.OwnRedis(t)
	server.Do("EVAL", fmt.Sprintf("for i = 1, %d do redis.call('MSET', 'user:' .. i, 1, 'order:' .. i, 1) end return 1", keys), 0)
	target, err := open(Config{Name: "cache", Addr: server.Addr})
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()

	users, orders := 0, map[string]bool{}
	scanner := Scanner{Target: target}
	defer scanner.Close()
	err = scanner.RunSearches(t.Context(), []*Search{
		{Pattern: "user:*", Take: func(string) bool { users++; return false }},
		{Pattern: "order:*", Take: func(key string) bool { orders[key] = true; return true }},
	}, time.Minute)

	if err != nil || users != 1 || len(orders) != keys || scanner.Pattern != "order:*" {
		t.Errorf("got %d users and %d orders, last with the pattern %s, and %v; want 1 and %d", users, len(orders), scanner.Pattern, err, keys)
	}
}
