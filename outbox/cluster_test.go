package outbox_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/outbox"
)

// clustered is a world whose target is a Redis Cluster. The deadline of its batches is long, so that a test can act
// during one.
func clustered(t testing.TB) (*world, *services.RedisCluster) {
	t.Helper()
	return clusteredWith(t, time.Minute)
}

func clusteredWith(t testing.TB, deadline time.Duration) (*world, *services.RedisCluster) {
	t.Helper()
	servers := services.Require(t)
	w := newWorld(t, servers.MySQLDSN, servers.RedisAddr, servers.Prefix, 0)
	cluster := services.OwnCluster(t)
	target, err := rediscache.Open(rediscache.Config{Name: targetName, Kind: rediscache.Cluster, Addrs: cluster.Addrs, Deadline: deadline, GuardTTL: 4 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	closeAll(t, w.target.Close)
	w.target = target // the world closes it
	w.servers.Targets = map[string]outbox.Target{targetName: outbox.Redis(target)}
	return w, cluster
}

// A slot moves to another server after a batch has read its rows and before it writes them. The old server answers with
// a redirect, which is not followed. That ends the batch for the keys of this server only. Their rows are read again,
// and in the end every key equals its row.
func TestDelivery_SlotThatMovesInMidBatchLeavesEveryKeyRight(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const count = 90
	w, cluster := clustered(t)
	w.fill(t, count)
	task := w.task(t)
	resign := lead(t, task)
	w.enqueueAll(t, count)
	w.drained(t)
	w.agree(t, count)
	resign()

	w.exec(t, "UPDATE items SET v = CONCAT('second ', id), n = n + 1")
	from := cluster.Owner(w.key(1))
	byServer := map[int]int{}
	for id := 1; id <= count; id++ {
		byServer[cluster.Owner(w.key(id))]++
	}
	if len(byServer) < 2 {
		t.Fatalf("all keys live on one server: %v", byServer)
	}
	reached, proceed := make(chan struct{}), make(chan struct{})
	var first sync.Once
	var outcomes map[string]rediscache.Outcome
	var failed error
	steps := w.steps()
	steps.beforeApply = func(context.Context, []rediscache.Guarded) { first.Do(func() { close(reached); <-proceed }) }
	steps.afterApply = func(writes []rediscache.Guarded, found []rediscache.Outcome, err error) error {
		if outcomes == nil {
			failed, outcomes = err, map[string]rediscache.Outcome{}
			for i, o := range found {
				outcomes[writes[i].Write.Key] = o
			}
		}
		return err
	}
	w.cfg.BatchesMax, w.cfg.BreakerFailures = 1, 2 // a fault of one server must not stop the deliveries to the others
	w.enqueueAll(t, count)
	task = w.task(t)
	resign = lead(t, task)
	<-reached
	to := (from + 1) % len(cluster.Primaries)
	cluster.Migrate(w.key(1), to)
	w.exec(t, "UPDATE items SET v = 'third' WHERE id = 1") // the batch has read the row before, so sending its write again would write the old value
	close(proceed)
	w.drained(t)
	resign()
	w.agree(t, count)
	if failed == nil || outcomes[w.key(1)] != rediscache.OutcomeUnknown {
		t.Errorf("the batch that met the redirect answered %v for the key that moved, and %v: the test shows nothing", outcomes[w.key(1)], failed)
	}
	settled := 0
	for _, o := range outcomes {
		if o == rediscache.OutcomeApplied {
			settled++
		}
	}
	if others := count - byServer[from]; settled < others {
		t.Errorf("%d keys of that batch were written, though %d live on other servers", settled, others)
	}
	if dead, spent := w.log.dead(mappingName), attemptsSpent(w); dead != 0 || spent != 0 {
		t.Errorf("%d dead letters, %d attempts", dead, spent)
	}
	if owner := cluster.Owner(w.key(1)); owner != to {
		t.Errorf("the key is on server %d, not on %d", owner, to)
	}
}

// Braces in a key determine its slot. The guard must always be in the same slot, because a script can only access one.
func TestDelivery_KeysWithBracesAreGuardedInTheirSlot(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, cluster := clustered(t)
	w.exec(t, "ALTER TABLE items MODIFY v VARCHAR(100) COLLATE utf8mb4_bin NOT NULL, ADD UNIQUE (v)")
	names := []string{"plain", "{", "}", "{}", "}{", "a{b", "a}b", "{a}", "a{b}c", "a{}b", "{}{a}", "{{a}}", "a{b{c}d}", "{a}{b}", "a}{b}", "{ä}"}
	for _, name := range names {
		w.exec(t, "INSERT INTO items (id, v, n) VALUES ((SELECT COUNT(*) + 1 FROM (SELECT id FROM items) had), ?, 1)", name)
	}
	for i, template := range []string{"b:{v}", "b:{{shop}}:{v}", "{v}:b"} {
		t.Run(template, func(t *testing.T) {
			name := fmt.Sprintf("braces-%d", i)
			spec := w.spec()
			spec.KeyColumns, spec.Key, spec.GuardPrefix = []string{"v"}, template, fmt.Sprintf("g%d:", i)
			w.putMapping(t, name, spec)
			resign := lead(t, w.task(t))
			for _, text := range names {
				ref := named(text)
				ref.Mapping = name
				w.enqueue(t, ref)
			}
			harness.Until(t, "all is delivered", func() bool { return w.log.pending(name) == 0 })
			resign()
			if dead := w.log.dead(name); dead != 0 {
				t.Fatalf("%d dead letters", dead)
			}
			rule := w.rule(t, name)
			for id, text := range names {
				key := rule.Keys([]string{text})[0]
				guard := rule.Guard(key)
				if one, other := cluster.Primaries[0].Do("CLUSTER", "KEYSLOT", key), cluster.Primaries[0].Do("CLUSTER", "KEYSLOT", guard); one != other {
					t.Errorf("%s is in slot %v, its guard %s in %v", key, one, guard, other)
				}
				read, err := w.target.Read(t.Context(), []rediscache.KeyRequest{{Key: key, Type: mapping.TypeString}, {Key: guard, Type: mapping.TypeHash}})
				if err != nil {
					t.Fatal(err)
				}
				if want := value(id+1, text, 1); string(read[0].Value) != want || len(read[1].Fields) == 0 {
					t.Errorf("%s holds %q, want %q; its guard has %d fields", key, read[0].Value, want, len(read[1].Fields))
				}
			}
		})
	}
}

// rule returns the mapping as the state has it.
func (w *world) rule(t testing.TB, name string) *mapping.Mapping {
	t.Helper()
	var record fsm.Mapping
	w.log.View(func(s *fsm.State) { record, _ = s.Mapping(name) })
	var spec mapping.Spec
	var columns []mapping.Column
	if err := errors.Join(json.Unmarshal(record.Spec, &spec), json.Unmarshal(record.Columns, &columns)); err != nil {
		t.Fatal(err)
	}
	rule, err := mapping.Compile(spec, record.Revision, columns)
	if err != nil {
		t.Fatal(err)
	}
	return rule
}
