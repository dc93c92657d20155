package lifecycle

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/oracle"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// Outcomes of a case.
const (
	healed        = "healed"
	reported      = "reported"
	silentlyWrong = "SILENTLY WRONG"
)

// The times within which an event must be noticed.
const (
	lostData     = 5 * time.Second
	changedTable = time.Minute
)

const commandsMax = 4

func (s *scene) keys() []string {
	keys, err := services.GoRedis(s.redis).Keys(s.t.Context(), s.table+":*").Result()
	if err != nil {
		s.t.Fatal(err)
	}
	return keys
}

// difference returns a difference between the table and Redis, or "".
func (s *scene) difference() string {
	m := oracle.Mapping{Table: s.table, ID: "id", Prefix: s.table + ":", Columns: []oracle.Column{idColumn, priceColumn, {Name: "note"}}}
	if s.noteColumn != "" {
		m.Table = s.table + "_renamed"
		s.exec("CREATE OR REPLACE VIEW " + m.Table + " AS SELECT id, price, " + s.noteColumn + " AS note FROM @")
	}
	if s.withOwner {
		m.Columns = append(m.Columns, ownerColumn)
	}
	report, err := oracle.Compare(s.t.Context(), admin(s.t, s.pair), services.GoRedis(s.redis), m)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, d := range report.Differences {
		if d.Have != "" || !s.adopted {
			return describe(d)
		}
	}
	for _, key := range s.keys() {
		if left := services.GoRedis(s.redis).TTL(s.t.Context(), key).Val(); left > 0 {
			return fmt.Sprintf("%s expires in %v", key, left)
		}
	}
	return ""
}

// The columns with numbers.
var (
	idColumn    = oracle.Column{Name: "id", Number: true}
	priceColumn = oracle.Column{Name: "price", Number: true}
	ownerColumn = oracle.Column{Name: "owner", Number: true}
)

func describe(d oracle.Difference) string {
	return fmt.Sprintf("%s is %.80q, and should be %.80q", d.Key, d.Have, d.Want)
}

func (s *scene) status() api.Cache { return s.statusOf("@") }

func (s *scene) statusOf(name string) (cache api.Cache) {
	if out := s.quiesce("cache status "+name+" -o json", 0); json.Unmarshal([]byte(out), &cache) != nil {
		s.t.Fatalf("the status is %s", out)
	}
	cache.Next = harness.Approving(cache.Next)
	return cache
}

// inStep also accepts a cache that readers fill, if the leader only has not seen one of its keys yet, or cannot verify those
// from before the adoption.
func inStep(cache api.Cache) bool {
	return cache.State == api.CacheInStep || cache.Reason == api.CacheNoKeySeen || cache.Reason == api.CacheOldKeys
}

// await does what the status of another cache says, until that is in step.
func (s *scene) await(name string) {
	for began := time.Now(); time.Since(began) < caseMax; <-time.After(500 * time.Millisecond) {
		_, code := s.shell(s.t, s.named("quiesce cache wait "+name+" --timeout 2s"))
		switch cache := s.statusOf(name); {
		case code == 0 && inStep(cache):
			return
		case cache.State == api.CacheUnknown && cache.Next != "":
			s.shell(s.t, cache.Next) // the next status shows whether it has helped
		}
	}
	s.t.Fatalf("got %+v, want a cache that is in step", s.statusOf(name))
}

// judge follows the cache after an event, until it is right. Then it requires that later changes arrive, too.
func (s *scene) judge(noticedWithin time.Duration) (outcome string) {
	event, late := time.Now(), s.late()
	<-time.After(time.Second) // the application writes on
	s.app.without(func() { outcome = s.settle(func() bool { return time.Since(event) > noticedWithin+s.late()-late }) })
	if outcome == silentlyWrong {
		return outcome
	}
	s.app.without(func() {
		s.deliver("UPDATE @ SET price = price + 1")
		if difference := s.difference(); difference != "" {
			s.t.Errorf("after the next change and cache wait: %s", difference)
			outcome = silentlyWrong
		}
	})
	return outcome
}

// settle does what the status says, until the status and the oracle both call the cache right.
func (s *scene) settle(overdue func() bool) string {
	var commands []string
	for began := time.Now(); ; <-time.After(500 * time.Millisecond) {
		due := overdue()
		cache, difference := s.status(), s.difference()
		switch {
		case cache.State == api.CacheInStep && difference == "" && len(commands) == 0:
			return healed
		case cache.State == api.CacheInStep && difference == "":
			return reported
		case cache.State == api.CacheInStep && due:
			s.t.Errorf("in step, but %s", difference)
			return silentlyWrong
		case time.Since(began) > caseMax || len(commands) > commandsMax:
			s.t.Fatalf("after %q: %+v; %s", commands, cache, difference)
		case cache.State != api.CacheUnknown && cache.State != api.CacheDifferent, cache.Next == "", strings.HasPrefix(cache.Next, "quiesce cache wait"):
		case len(commands) > 0 && commands[len(commands)-1] == cache.Next: // the leader has yet to see its effect
			if cache.Reason == api.CacheAwaitsApproval { // or the reconciliation has reached its cap again
				s.shell(s.t, cache.Next)
			}
		case strings.HasPrefix(cache.Next, "GRANT "):
			commands = append(commands, cache.Next)
			services.ExecAll(s.t, admin(s.t, s.pair), strings.Split(cache.Next, "; ")...)
		default:
			commands = append(commands, cache.Next)
			out, code := s.shell(s.t, s.withPrograms(cache.Next))
			if strings.Contains(out, string(api.CodeReconciliationRunning)) && s.status().Next != cache.Next {
				commands = commands[:len(commands)-1] // the cluster began one of its own since the status was read
			} else if code != 0 && code != 65 { // 65: it found the differences
				s.t.Fatalf("%s ends with %d: %s", cache.Next, code, out)
			}
		}
	}
}
