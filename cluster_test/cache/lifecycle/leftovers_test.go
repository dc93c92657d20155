package lifecycle

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// addAfresh creates a table with nine rows, to which no application writes. The rows bypass the binary log. Otherwise a leader
// that is still reading it for other caches could deliver them after the test has added this one.
func addAfresh(t *testing.T, w *world, table string) *scene {
	s := newScene(t, w, table)
	s.exec("CREATE TABLE @ (id INT PRIMARY KEY, v INT)")
	s.unlogged("INSERT INTO @ VALUES (1, 1), (2, 1), (3, 1), (4, 1), (5, 1), (6, 1), (7, 1), (8, 1), (9, 1)")
	return s
}

func TestCacheAdd_ReportsAKeyWhoseRowIsGone(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, api.WayBinlog, 1)
	for i, flags := range []string{"", "--overwrite", "--owns-prefix", "--owns-prefix --no-schedule", "--encoding hash", "--ttl 1h",
		"--mode write_through_if_present"} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			s := addAfresh(t, w, fmt.Sprint("left", i))
			if flags == "--encoding hash" {
				s.redis.Do("HSET", s.table+":77", "id", 77, "v", 1)
			} else {
				s.redis.Do("SET", s.table+":77", `{"id":77,"v":1}`)
			}
			s.quiesce("cache add @ --dry-run "+flags, 0, "the key @:77 has no row")
			s.quiesce("cache add @ "+flags, 0, "the key @:77 has no row", "warning")
			if cache := s.status(); cache.State != api.CacheDifferent || s.redis.Do("EXISTS", s.table+":77") != int64(1) {
				t.Errorf("the key must stay, and the status must report it: %+v", cache)
			}
		})
	}
	t.Run("after cache rm", func(t *testing.T) {
		t.Parallel()
		s := addAfresh(t, w, "again")
		s.quiesce("cache add @", 0)
		s.quiesce("cache rm @", 0)
		s.exec("DELETE FROM @ WHERE id = 2")
		s.quiesce("cache add @", 0, "removes those without a row", "8 of 8")
		if s.get("@:2") != "" {
			t.Error("the key of the deleted row has stayed")
		}
	})
}

func TestCacheAdd_ChangesTheTypeOnlyOfItsOwnKeysUnasked(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, api.WayBinlog, 1)
	for name, before := range map[string]func(*scene){
		"changed": func(s *scene) { s.quiesce("cache add @", 0) },
		"removed": func(s *scene) { s.quiesce("cache add @", 0); s.quiesce("cache rm @", 0) },
		"adopted": func(s *scene) { s.redis.Do("SET", s.table+":5", pickled); s.quiesce("cache adopt @ --key '@:{id}'", 0) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := addAfresh(t, w, name)
			before(s)
			const add = "cache add @ --mode write_through --encoding hash --columns id,v"
			if name == "adopted" {
				s.quiesce(add, 1, "a Redis string", "nothing was changed", "--overwrite")
				s.quiesce(add+" --overwrite", 0, "are replaced")
			} else {
				s.quiesce(add, 0, "each key becomes a Redis hash")
			}
			s.holds("@", "1", "HGET", s.table+":5", "v")
			s.quiesce("cache add @ --encoding json", 0)
			s.holds("@", `{"id":5,"v":1}`, "GET", s.table+":5")
		})
	}
}

// expiries returns the shortest and the longest time to live among the keys of the nine rows. It is -1 without an expiry.
func (s *scene) expiries() (shortest, longest time.Duration) {
	for id := 1; id <= 9; id++ {
		left := services.GoRedis(s.redis).PTTL(s.t.Context(), fmt.Sprint(s.table, ":", id)).Val()
		if id == 1 || left < shortest {
			shortest = left
		}
		if id == 1 || left > longest {
			longest = left
		}
	}
	return shortest, longest
}

func TestCacheAdd_GivesEveryKeyAChangedExpiry(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, api.WayBinlog, 1)
	for i, flags := range []string{"", "--encoding hash", "--mode write_through_if_present", "--no-schedule --owns-prefix=false"} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			s := addAfresh(t, w, fmt.Sprint("expiring", i))
			readersFill := strings.Contains(flags, "if_present")
			s.quiesce("cache add @ --ttl 1h "+flags, 0, "keys expire 1h after")
			for id := 1; id <= 9 && readersFill; id++ {
				s.redis.Do("SET", fmt.Sprint(s.table, ":", id), fmt.Sprintf(`{"id":%d,"v":1}`, id), "EX", 3600)
			}
			for _, ttl := range []time.Duration{7 * 24 * time.Hour, 30 * time.Minute, 0, 2 * time.Hour} {
				if ttl == 0 && readersFill { // the last writes are repeated after some seconds, and would then have no expiry
					written := time.Now()
					s.eventually("the repeats to be over", func() bool {
						age := s.status().SettledAgeMs
						return age != nil && time.Duration(*age)*time.Millisecond < time.Since(written)-time.Second
					})
				}
				out := s.quiesce(fmt.Sprint("cache add @ --ttl ", ttl, " ", flags), 0)
				shortest, longest := s.expiries()
				right := shortest >= ttl-caseMax && longest <= ttl
				switch {
				case ttl == 0 && readersFill:
					right = shortest > 0 && strings.Contains(out, "readers choose")
				case ttl == 0:
					right = shortest == -1 && longest == -1
				}
				if !right {
					t.Errorf("after --ttl %v the keys live from %v to %v:\n%s", ttl, shortest, longest, out)
				}
			}
		})
	}
}

func TestCacheAdd_PutsAFurtherColumnWhereANewCacheHasIt(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "orders")
	s.create("")
	s.quiesce("cache add @ --columns id,owner", 0)
	s.quiesce("cache add @ --columns id,price,owner", 0, "columns: adds price")
}

func TestCacheAdd_EndsAnExpiryThatHasJitter(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := addAfresh(t, newWorld(t, api.WayBinlog, 1), "jittered")
	s.addFile("@", "{ttl_ms: 3600000, ttl_jitter: 10}", "", "keys expire 54m to 1h after")
	s.quiesce("cache add @ --ttl 500us", 64, "--ttl")
	s.quiesce("cache add @ --ttl 0", 0, "keys never expire")
	if shortest, longest := s.expiries(); shortest != -1 || longest != -1 {
		t.Errorf("the keys live from %v to %v", shortest, longest)
	}
}

// A cache without keys stays unknown, which does not keep it from being current. Here its spot checks need longer than one
// of the command's requests waits.
func TestCacheAdd_OfACacheWithoutKeysSucceedsOnASlowRedis(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := addAfresh(t, newWorld(t, api.WayBinlog, 1), "slow")
	s.target.Delay(150 * time.Millisecond)
	s.quiesce("cache add @ --mode write_through_if_present", 0)
}
