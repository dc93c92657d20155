package catalog

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// countedOutbox counts the questions that reach the server.
type countedOutbox struct {
	*mysql.OutboxSource
	counts, comparisons, readings, listings, lists atomic.Int64
}

func (o *countedOutbox) BegunDDL(ctx context.Context) (mysql.DDLCount, time.Time, error) {
	o.counts.Add(1)
	return o.OutboxSource.BegunDDL(ctx)
}

func (o *countedOutbox) ChangedSince(ctx context.Context, reading mysql.Storage, tables []string) ([]string, bool) {
	o.comparisons.Add(1)
	return o.OutboxSource.ChangedSince(ctx, reading, tables)
}

func (o *countedOutbox) TriggerVersions(ctx context.Context) (map[string]bool, error) {
	o.listings.Add(1)
	return o.OutboxSource.TriggerVersions(ctx)
}

func (o *countedOutbox) Storage(ctx context.Context) (mysql.Storage, error) {
	o.readings.Add(1)
	return o.OutboxSource.Storage(ctx)
}

// checkedCache is the cache m of the table t, with triggers. Its checks run only when the test says so.
type checkedCache struct {
	triggered
	state   *tableWorld
	source  *mysql.Source
	counted *countedOutbox
	checks  *TableChecks
}

func newCheckedCache(t *testing.T, dsn string) *checkedCache {
	t.Helper()
	c := &checkedCache{triggered: newTriggered(t, dsn, "id BIGINT PRIMARY KEY"), state: &tableWorld{Log: solo.New("n1")}}
	c.counted = &countedOutbox{OutboxSource: c.outbox}
	spec := mapping.Spec{Source: "s", Table: "t", PrimaryKey: []string{"id"}, Target: "c", Key: "t:{id}", Mode: mapping.WriteThrough,
		Encoding: mapping.JSON, Columns: []mapping.ColumnSpec{{Name: "id"}}, Way: mapping.WayTrigger}
	c.applyTriggers(spec)

	var err error
	c.source, err = mysql.Open(c.config)
	c.check(err)
	t.Cleanup(func() { c.source.Close() })
	columns, err := c.source.ColumnsOf(t.Context(), spec)
	c.check(err)

	put := fsm.PutMapping{Name: "m", Source: "s", Target: "c", Table: "t"}
	put.Spec, _ = json.Marshal(spec)
	put.Columns, _ = json.Marshal(columns)
	c.state.Must(t, put)
	c.expectNeedOfNewLeader("the first check", "")
	return c
}

// expectNeedOfNewLeader lets a new leader check the cache, and then ends its need. An empty cause means that it has none.
func (c *checkedCache) expectNeedOfNewLeader(after, cause string) {
	c.Helper()
	c.checks = NewTableChecks(Servers{Outboxes: map[string]*mysql.OutboxSource{"s": c.outbox}}, c.state, slog.New(slog.DiscardHandler))
	c.checks.sources["s"], c.checks.outboxes["s"] = c.source, c.counted
	harness.Until(c.T, "the cache is checked", func() bool {
		c.checks.Round(c.Context())
		return c.isChecked()
	})
	c.expectNeed(after, cause)
}

func (c *checkedCache) expectNeed(after, cause string) {
	c.Helper()
	var need fsm.Need
	var needed bool
	c.state.View(func(s *fsm.State) { need, needed = s.NeedOf("m") })
	if needed != (cause != "") || !strings.Contains(string(need.Cause), cause) {
		c.Fatalf("after %s, the cache needs a repair because %q, want %q", after, need.Cause, cause)
	}
	if needed {
		c.state.endNeed(c.T)
	}
}

func (c *checkedCache) isChecked() bool { return !c.checks.Way(c.checks.record("m")).Checked.IsZero() }

// serveLooks lets the present leader look for DDL until the test ends.
func (c *checkedCache) serveLooks() {
	var serving sync.WaitGroup
	serving.Go(func() { c.checks.serveDDLLooks(c.Context(), "s") })
	c.Cleanup(serving.Wait)
}

// awaitLook does what a barrier does.
func (c *checkedCache) awaitLook() {
	c.Helper()
	moment := time.Now()
	harness.Until(c.T, "a look has ended", func() bool {
		c.checks.LookForDDL("s", moment)
		return !c.checks.Way(c.checks.record("m")).DDLLook.SeenAsOf.Before(moment)
	})
}

func TestDDL_IsSeenByTheNextLookWhichIsSharedAndCheap(t *testing.T) {
	t.Parallel()
	c := newCheckedCache(t, services.Own(t).MySQLDSN)
	c.exec("CREATE TABLE other (id INT PRIMARY KEY)")

	moment := time.Now()
	for range 100 {
		c.checks.LookForDDL("s", moment)
	}
	c.serveLooks()
	harness.Until(t, "a look has ended", func() bool { return !c.checks.Way(c.checks.record("m")).DDLLook.SeenAsOf.IsZero() })
	if got := c.counted.counts.Load(); got != 1 {
		t.Errorf("100 callers have caused %d looks, want 1", got)
	}

	comparisons := c.counted.comparisons.Load()
	c.exec("INSERT INTO t VALUES (1)")
	c.awaitLook()
	if got := c.counted.comparisons.Load() - comparisons; got != 0 {
		t.Errorf("without DDL, a look has asked for the ids %d times", got)
	}

	for _, step := range []struct{ table, cause string }{{"other", ""}, {"t", "its table was truncated"}, {"quiesce_outbox", "quiesce_outbox was truncated"}} {
		c.exec("TRUNCATE " + step.table)
		c.awaitLook()
		if isHarmless := step.cause == ""; c.isChecked() != isHarmless {
			t.Errorf("after a TRUNCATE of %s, the cache counts as checked: %t", step.table, c.isChecked())
		}

		harness.Until(t, "the cache is checked", func() bool {
			c.checks.round(t.Context(), c.checks.urgent)
			return c.isChecked()
		})
		c.expectNeed("a TRUNCATE of "+step.table, step.cause)
	}
}

func TestDDL_ThatHidesChangesLeavesTheCacheUnchecked(t *testing.T) {
	t.Parallel()
	dsn := services.Own(t).MySQLDSN
	c := newCheckedCache(t, dsn)
	isMariaDB := strings.Contains(services.Value[string](t, c.db, "SELECT VERSION()"), "MariaDB")
	spec := mapping.SpecOf(c.checks.record("m").Spec)
	c.exec("CREATE TABLE other (id BIGINT PRIMARY KEY)")
	c.serveLooks()

	const create = "CREATE TABLE t (id BIGINT PRIMARY KEY)"
	const partition = "ALTER TABLE t PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (9), PARTITION b VALUES LESS THAN MAXVALUE)"
	for _, step := range []struct {
		before, statements string
		isMariaDBs         bool
	}{
		{before: partition, statements: "ALTER TABLE t TRUNCATE PARTITION a"},
		{statements: "ALTER TABLE t EXCHANGE PARTITION a WITH TABLE other"},
		{statements: "ALTER TABLE t DROP PARTITION a"},
		{statements: "RENAME TABLE t TO aside, other TO t, aside TO other"},
		{statements: "ALTER TABLE t RENAME TO aside; ALTER TABLE other RENAME TO t"},
		{statements: "DROP TABLE t; " + create},
		{statements: "CREATE OR REPLACE TABLE t (id BIGINT PRIMARY KEY)", isMariaDBs: true},
		{statements: "DROP TRIGGER quiesce_m_au"},
		{statements: "CREATE OR REPLACE TRIGGER quiesce_m_ad AFTER DELETE ON t FOR EACH ROW SET @n = 1", isMariaDBs: true},
		{statements: "DROP TABLE t"},
	} {
		if step.isMariaDBs && !isMariaDB {
			continue
		}
		if step.before != "" {
			c.exec(step.before)
		}
		c.applyTriggers(spec)
		harness.Until(t, "the cache is checked", func() bool {
			c.checks.Round(t.Context())
			c.awaitLook()
			return c.isChecked()
		})

		c.exec(strings.Split(step.statements, "; ")...)
		c.awaitLook()
		if c.isChecked() {
			t.Errorf("after %s, the cache still counts as checked", step.statements)
		}
	}
}

func TestDDL_ThatConcernsNoCacheCausesNoCheck(t *testing.T) {
	t.Parallel()
	c := newCheckedCache(t, services.Own(t).MySQLDSN)
	c.serveLooks()
	c.awaitLook()

	for _, statement := range []string{
		"CREATE TABLE other (id INT PRIMARY KEY)", "ALTER TABLE other FORCE", "TRUNCATE other", "RENAME TABLE other TO t2", "DROP TABLE t2",
		"CREATE TEMPORARY TABLE scratch (id INT)", "TRUNCATE scratch", "DROP TEMPORARY TABLE scratch", "ALTER TABLE t COMMENT 'harmless'",
		"CREATE TRIGGER audit AFTER INSERT ON t FOR EACH ROW SET @n = 1", "DROP TRIGGER audit",
	} {
		readings, listings := c.counted.readings.Load(), c.counted.listings.Load()
		c.exec(statement)
		c.awaitLook()

		if !c.isChecked() || c.counted.readings.Load() > readings {
			t.Errorf("after %s, the cache counts as unchecked, or the look has made a whole reading", statement)
		}
		if hasListed := c.counted.listings.Load() > listings; hasListed != strings.Contains(statement, "TRIGGER") {
			t.Errorf("after %s, the look has listed the triggers: %t", statement, hasListed)
		}
	}
}

// A statement that waits was counted long before its effect, and must not be mistaken for one that has ended meanwhile.
func TestDDL_ThatWaitsCostsNoReadingAndIsSeenWhenItEnds(t *testing.T) {
	t.Parallel()
	dsn := services.Own(t).MySQLDSN
	c := newCheckedCache(t, dsn)
	db := services.Open(t, dsn)
	c.exec("CREATE TABLE other (id BIGINT PRIMARY KEY)")
	c.serveLooks()

	for _, statement := range []string{"DROP TRIGGER quiesce_m_au", "RENAME TABLE t TO aside, other TO t"} {
		c.checks.Round(t.Context())
		c.awaitLook()
		backup, err := db.Begin()
		c.check(err)
		defer backup.Rollback()
		services.Exec(t, backup, "SELECT * FROM t")

		ended := make(chan error, 1)
		go func() {
			_, err := db.Exec(statement)
			ended <- err
		}()
		harness.Until(t, "the statement waits", func() bool {
			_, certain, _ := c.outbox.RunningDDL(t.Context())
			return certain != mysql.DDLCount{}
		})

		c.exec("CREATE TABLE staging (id INT)", "DROP TABLE staging")
		c.awaitLook()
		before := c.counted.comparisons.Load() + c.counted.listings.Load()
		c.awaitLook()
		if got := c.counted.comparisons.Load() + c.counted.listings.Load() - before; got != 0 || !c.isChecked() {
			t.Errorf("while %s waits, a look has made %d readings, and the cache is checked: %t", statement, got, c.isChecked())
		}

		c.check(backup.Rollback())
		c.check(<-ended)
		c.awaitLook()
		if c.isChecked() {
			t.Errorf("after %s, the cache still counts as checked", statement)
		}
	}
}

// The server counts a TRUNCATE while it still waits for its lock.
func TestDDL_ThatHasWaitedForALockIsSeenToo(t *testing.T) {
	t.Parallel()
	dsn := services.Own(t).MySQLDSN
	c := newCheckedCache(t, dsn)
	reader, err := services.Open(t, dsn).Begin()
	c.check(err)
	defer reader.Rollback()
	services.Exec(t, reader, "SELECT * FROM t")

	truncated := make(chan error, 1)
	go func() {
		_, err := c.db.Exec("/* nightly */ truncate`t`")
		truncated <- err
	}()
	harness.Until(t, "the TRUNCATE waits", func() bool {
		possible, _, _ := c.outbox.RunningDDL(t.Context())
		return possible.Tables > 0
	})

	c.serveLooks()
	c.awaitLook()

	c.check(reader.Rollback())
	c.check(<-truncated)
	c.awaitLook()
	if c.isChecked() {
		t.Error("after the TRUNCATE, the cache still counts as checked")
	}
}

func TestDDL_ThatStillWaitsHoldsUpNoLookAndHidesNoOther(t *testing.T) {
	t.Parallel()
	dsn := services.Own(t).MySQLDSN
	c := newCheckedCache(t, dsn)
	c.exec("CREATE TABLE other (id INT PRIMARY KEY)")
	c.serveLooks()
	c.awaitLook()

	backup, err := services.Open(t, dsn).Begin()
	c.check(err)
	defer backup.Rollback()
	services.Exec(t, backup, "SELECT * FROM other")
	truncated := make(chan error, 1)
	go func() {
		_, err := services.Open(t, dsn).Exec("TRUNCATE other")
		truncated <- err
	}()
	harness.Until(t, "the TRUNCATE waits", func() bool {
		_, certain, _ := c.outbox.RunningDDL(t.Context())
		return certain.Tables == 1
	})

	comparisons := c.counted.comparisons.Load()
	c.awaitLook()
	if got := c.counted.comparisons.Load() - comparisons; got != 0 || !c.isChecked() {
		t.Errorf("beside a waiting TRUNCATE, a look has read the ids %d times, and the cache is checked: %t", got, c.isChecked())
	}

	c.exec("TRUNCATE t")
	c.checks.LookForDDL("s", time.Now())
	harness.Until(t, "a look compares the ids", func() bool { return c.counted.comparisons.Load() > comparisons })
	c.check(backup.Rollback())
	c.check(<-truncated)
	c.awaitLook()
	if c.isChecked() {
		t.Error("after its own TRUNCATE, the cache still counts as checked")
	}
}

func TestOutboxTable_CausesARepairIfEmptiedButNotAfterAnUpgradeOrARestart(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair := services.Own(t)
	c := newCheckedCache(t, pair.MySQLDSN)

	c.state.Must(t, fsm.ObserveTable{Mapping: "m", OutboxID: new(string)}) // as earlier releases leave the record
	c.expectNeedOfNewLeader("an upgrade", "")

	c.exec("INSERT INTO t VALUES (1)", "TRUNCATE quiesce_outbox")
	c.expectNeedOfNewLeader("a TRUNCATE", "quiesce_outbox was truncated")

	c.exec("DROP TABLE quiesce_outbox")
	c.exec(mysql.OutboxTables...)
	c.state.Must(t, observe.OutboxReturned("m", "it was missing"))
	c.state.endNeed(t)
	c.expectNeedOfNewLeader("the repair that the relay has asked for", "")

	pair.StopMySQL()
	pair.StartMySQL()
	c.expectNeedOfNewLeader("a restart", "")
}

// MySQL cannot list the ids of any table while DDL waits for a lock on one.
func TestDDL_OfOtherTablesHoldsUpNoLookWhileAnAlterWaits(t *testing.T) {
	t.Parallel()
	dsn := services.Own(t).MySQLDSN
	c := newCheckedCache(t, dsn)
	c.exec("CREATE TABLE staging (id INT PRIMARY KEY)", "CREATE TABLE other (id INT PRIMARY KEY)", "CREATE TABLE e (id INT PRIMARY KEY)")
	c.state.Must(t, fsm.PutMapping{Name: "e", Source: "s", Target: "c", Table: "e", Spec: []byte(`{"source":"s","table":"e","way":"outbox"}`)})
	c.serveLooks()
	c.awaitLook()
	c.exec("OPTIMIZE TABLE quiesce_outbox") // the next check must serve the look, although it has found other ids
	c.checks.Round(t.Context())

	db := services.Open(t, dsn)
	backup, err := db.Begin()
	c.check(err)
	defer backup.Rollback()
	services.Exec(t, backup, "SELECT * FROM other")
	altered := make(chan error, 1)
	go func() {
		_, err := db.Exec("ALTER TABLE other COMMENT 'migrated'")
		altered <- err
	}()
	harness.Until(t, "the ALTER waits", func() bool {
		return services.Value[int](t, db, "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE = 'Waiting for table metadata lock'") > 0
	})

	for _, statement := range []string{"TRUNCATE staging", "ALTER TABLE e FORCE"} { // e is the table of another cache
		c.exec(statement)
		c.awaitLook()
		if !c.isChecked() {
			t.Errorf("after %s, the cache no longer counts as checked", statement)
		}
	}

	c.check(backup.Rollback())
	c.check(<-altered)
	c.exec("TRUNCATE t")
	c.awaitLook()
	if c.isChecked() {
		t.Error("after its own TRUNCATE, the cache still counts as checked")
	}
}

func TestDDL_IsSeenInASharedTablespace(t *testing.T) {
	t.Parallel()
	dsn := services.Own(t).MySQLDSN
	c := newCheckedCache(t, dsn)
	if strings.Contains(services.Value[string](t, services.Open(t, dsn), "SELECT VERSION()"), "MariaDB") {
		t.Skip("only MySQL is asked for its tablespaces")
	}
	c.exec("ALTER TABLE t TABLESPACE innodb_system")
	c.expectNeedOfNewLeader("a move to another tablespace", "rebuilt")
	c.serveLooks()
	c.awaitLook()

	c.exec("TRUNCATE t")
	c.awaitLook()
	if c.isChecked() {
		t.Error("after its TRUNCATE, the cache still counts as checked")
	}
}

func TestOutboxTable_CausesNoRepairIfItWasOnlyOptimized(t *testing.T) {
	t.Parallel()
	c := newCheckedCache(t, services.Own(t).MySQLDSN)
	const optimize, cause = "OPTIMIZE TABLE quiesce_outbox", "quiesce_outbox was truncated"

	for _, step := range []struct {
		statements []string
		cause      string
	}{
		{[]string{optimize}, ""},
		{[]string{optimize, optimize}, ""},
		{[]string{"TRUNCATE quiesce_outbox", optimize}, cause},
		{append(append([]string{"DROP TABLE quiesce_outbox"}, mysql.OutboxTables...), optimize), cause},
		{[]string{optimize}, ""},
	} {
		before := c.checks.record("m").OutboxID
		for _, statement := range step.statements {
			c.exec(statement)
			_, err := c.checks.storageOf(t.Context(), "s", time.Now()) // as the check of another cache does
			c.check(err)
		}
		harness.Until(t, "the new id is logged", func() bool {
			c.checks.Round(t.Context())
			return c.checks.record("m").OutboxID != before
		})
		c.expectNeed(step.statements[0], step.cause)
	}
}

func TestOutboxTable_CausesARepairIfItsTruncateHasWaitedDuringACheck(t *testing.T) {
	t.Parallel()
	dsn := services.Own(t).MySQLDSN
	c := newCheckedCache(t, dsn)
	db := services.Open(t, dsn)
	if !strings.Contains(services.Value[string](t, db, "SELECT VERSION()"), "MariaDB") {
		t.Skip("MySQL lets the check wait too")
	}

	writer, err := db.Begin()
	c.check(err)
	defer writer.Rollback()
	services.Exec(t, writer, "INSERT INTO t VALUES (1)")
	truncated := make(chan error, 1)
	go func() {
		_, err := db.Exec("TRUNCATE quiesce_outbox")
		truncated <- err
	}()
	harness.Until(t, "the TRUNCATE waits", func() bool {
		_, certain, _ := c.outbox.RunningDDL(t.Context())
		return certain.Tables == 1
	})
	_, err = c.checks.storageOf(t.Context(), "s", time.Now())
	c.check(err)

	c.check(writer.Commit())
	c.check(<-truncated)
	c.checks.Round(t.Context())
	c.expectNeed("a TRUNCATE that has waited", "quiesce_outbox was truncated")
}

func TestDDL_IsToldApartForNamesThatTheServerEncodes(t *testing.T) {
	t.Parallel()
	dsn := services.Own(t).MySQLDSN
	c := newCheckedCache(t, dsn)
	for _, table := range []string{"order-items", "Größe", "d$x"} {
		c.exec("CREATE TABLE `" + table + "` (id INT PRIMARY KEY) PARTITION BY HASH (id) PARTITIONS 2")
		reading, err := c.outbox.Storage(t.Context())
		c.check(err)
		c.exec("TRUNCATE t")
		if changed, isKnown := c.outbox.ChangedSince(t.Context(), reading, []string{table}); !isKnown || len(changed) > 0 {
			t.Errorf("the id of %s is not current after the TRUNCATE of another table", table)
		}

		c.exec("TRUNCATE `" + table + "`")
		if changed, isKnown := c.outbox.ChangedSince(t.Context(), reading, []string{table}); isKnown && len(changed) == 0 {
			t.Errorf("the id of %s is still current after its TRUNCATE", table)
		}
	}
}
