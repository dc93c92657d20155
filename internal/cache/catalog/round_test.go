package catalog

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func (o *countedOutbox) ListTriggers(ctx context.Context) (mysql.TriggerList, error) {
	o.lists.Add(1)
	return o.OutboxSource.ListTriggers(ctx)
}

// addCache adds another cache of the table t, without its triggers.
func (c *checkedCache) addCache(name string) {
	m := c.checks.record("m")
	c.state.Must(c.T, fsm.PutMapping{Name: name, Source: "s", Target: "c", Table: "t", Spec: m.Spec, Columns: m.Columns})
}

func (c *checkedCache) createTriggersOf(name string) {
	c.applyTriggersOf(name, mapping.SpecOf(c.checks.record(name).Spec))
}

func (c *checkedCache) faultOf(name string) string { return c.checks.Way(c.checks.record(name)).Fault }

func TestRound_ReadsASourceOnceForAllCaches(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair := services.Own(t)
	c := newCheckedCache(t, pair.MySQLDSN)
	const caches = 60
	for i := range caches {
		c.addCache(fmt.Sprint("m", i))
		c.createTriggersOf(fmt.Sprint("m", i))
	}
	c.exec("DROP TRIGGER quiesce_m1_au")

	statements := func() (n int) {
		c.check(c.db.QueryRow("SHOW GLOBAL STATUS LIKE 'Com_select'").Scan(new(string), &n))
		return n
	}
	selects, lists, readings := statements(), c.counted.lists.Load(), c.counted.readings.Load()
	c.checks.Round(t.Context())
	selects, lists, readings = statements()-selects, c.counted.lists.Load()-lists, c.counted.readings.Load()-readings
	if lists != 1 || readings != 1 || selects > caches {
		t.Errorf("a round made %d lists of triggers, %d readings of ids and %d SELECTs, want 1, 1 and fewer than caches", lists, readings, selects)
	}

	for i := range caches { // m10 begins like m1
		name := fmt.Sprint("m", i)
		if fault := c.faultOf(name); strings.Contains(fault, "only 2 of its 3") != (name == "m1") {
			t.Errorf("%s has the fault %q, but only m1 has lost a trigger", name, fault)
		}
	}
}

func TestRound_DoesNotJudgeAChangedCacheByItsEarlierList(t *testing.T) {
	t.Parallel()
	c := newCheckedCache(t, services.Own(t).MySQLDSN)
	c.addCache("late")
	listed, began := c.checks.record("late"), time.Now()
	c.checks.check(t.Context(), c.checks.record("m"), began)

	c.createTriggersOf("late")
	m := c.checks.record("late")
	c.state.Must(t, fsm.PutMapping{Name: "late", Source: "s", Target: "c", Table: "t", Spec: append(m.Spec, ' '), Columns: m.Columns})
	c.checks.check(t.Context(), listed, began)
	if fault := c.faultOf("late"); fault != "" {
		t.Errorf("a cache that got its triggers during the round has the fault %q", fault)
	}
}
