package rediscache

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const sessionCount = 3_000

// crowded returns a server that holds sessions and has a limit of memory, and a function that requires that none was evicted.
func crowded(t *testing.T, policy string, options ...string) (s *server, requireSessions func()) {
	s = ownServer(t, append([]string{"--maxmemory-policy", policy, "--maxmemory", "8mb"}, options...)...)
	s.do(t, "EVAL", "for i = 1, ARGV[1] do redis.call('SET', 'session:' .. i, string.rep('s', 300), 'EX', 3600) end return 1", 0, sessionCount)
	return s, func() {
		t.Helper()
		if left := len(s.do(t, "KEYS", "session:*").([]any)); left != sessionCount {
			t.Errorf("%d of %d sessions are left", left, sessionCount)
		}
		s.do(t, "SET", "of the application", "v")
	}
}

// flood applies writes for the keys 0 to n-1, and counts those that found no room.
func flood(t *testing.T, target *redisTarget, n int, write func(key string) Guarded) (leftOut int) {
	for first := 0; first < n; first += 500 {
		var writes []Guarded
		for i := first; i < first+500; i++ {
			writes = append(writes, write(fmt.Sprint("row:", i)))
		}
		outcomes := applyAlone(t, target, writes...)
		leftOut += len(slices.DeleteFunc(outcomes, func(o Outcome) bool { return o != OutcomeNoRoom }))
	}
	return leftOut
}

func TestRoom_NoWriteTakesTheLastOfIt(t *testing.T) {
	t.Parallel()
	value := strings.Repeat("v", 1_000)
	for name, write := range map[string]func(string) Guarded{
		"strings":        func(key string) Guarded { return sole(set(key, 7, value)) },
		"large strings":  func(key string) Guarded { return sole(set(key, 7, strings.Repeat(value, 4))) },
		"guarded hashes": func(key string) Guarded { return hash(key, 7, text("a", value)) },
	} {
		for _, policy := range []string{"volatile-lru", "allkeys-lru", "noeviction"} {
			t.Run(name+" with "+policy, func(t *testing.T) {
				t.Parallel()
				s, requireSessions := crowded(t, policy)
				const rows = 10_000
				if leftOut := flood(t, leader(t, s, nil), rows, write); leftOut == 0 || leftOut > rows-500 {
					t.Errorf("%d of %d keys were left out", leftOut, rows)
				}
				requireSessions()
			})
		}
	}
}

func TestRoom_GuardsOfRemovalsDoNotTakeIt(t *testing.T) {
	t.Parallel()
	s, requireSessions := crowded(t, "volatile-lru")
	flood(t, leader(t, s, nil), 50_000, func(key string) Guarded { return del(key, 7) })
	requireSessions()
}

func TestRoom_KeyThatWouldOutgrowItIsRemoved(t *testing.T) {
	t.Parallel()
	s, requireSessions := crowded(t, "volatile-lru")
	target := leader(t, s, nil)
	const rows = 5_000
	flood(t, target, rows, func(key string) Guarded { return sole(set(key, 7, "small")) })
	large := strings.Repeat("v", 2_000)
	leftOut := flood(t, target, rows, func(key string) Guarded { return sole(set(key, 8, large)) })
	requireSessions()
	keys := s.do(t, "KEYS", "row:*").([]any)
	if leftOut == 0 || len(keys) != rows-leftOut {
		t.Errorf("%d keys were left out, and %d of %d exist", leftOut, len(keys), rows)
	}
	for _, key := range keys {
		if s.get(t, key.(string)) != large {
			t.Fatalf("%s has its old value", key)
		}
	}
}

func TestRoom_KeyThatIsLeftOutStillEndsAReadersLease(t *testing.T) {
	t.Parallel()
	s, _ := crowded(t, "noeviction")
	target := leader(t, s, nil)
	flood(t, target, 10_000, func(key string) Guarded { return sole(set(key, 7, strings.Repeat("v", 1_000))) })
	s.do(t, "HSET", guardOf("leased"), "l", "a reader")
	expectAll(t, applyAlone(t, target, sole(set("leased", 8, strings.Repeat("v", 60_000)))), OutcomeNoRoom)
	if guard := s.fields(t, guardOf("leased")); guard["l"] != "" {
		t.Errorf("the reader can still store its old row: %v", guard)
	}
}

func TestRoom_IsTakenIfTheUserLetsRedisEvict(t *testing.T) {
	t.Parallel()
	s, _ := crowded(t, "allkeys-lru")
	target := leader(t, s, func(c *Config) { c.WhenFull = WhenFullEvict })
	if leftOut := flood(t, target, 10_000, func(key string) Guarded { return sole(set(key, 7, strings.Repeat("v", 1_000))) }); leftOut > 0 {
		t.Errorf("%d keys were left out", leftOut)
	}
}
