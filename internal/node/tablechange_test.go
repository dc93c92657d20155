package node

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/node/config"
)

// shop is a leading node in memory, with a real database and a real cache.
type shop struct {
	node   *Node
	db     *sql.DB
	schema *mysql.Schema
	prefix string
}

func newShop(t *testing.T) *shop {
	t.Helper()
	return shopAt(t, services.Require(t))
}

func shopAt(t *testing.T, server services.Services) *shop {
	t.Helper()
	cfg := config.DevDefaults()
	cfg.HTTPAddr, cfg.LogLevel = "127.0.0.1:0", "warn"
	cfg.Reconcile = config.ReconcileConfig{ReconciliationsMax: 16, ThreadsRunningMax: 1_000, TargetLatencyMax: time.Minute} // many tables change at once, and the machine may be busy
	cfg.Sources = map[string]config.SourceConfig{"main": {DSN: server.MySQLDSN, Outbox: config.OutboxConfig{DSN: server.MySQLDSN}}}
	cfg.Targets = map[string]config.TargetConfig{"cache": {Addr: server.RedisAddr}}
	if err := cfg.Validate(); err != nil {
		t.Fatal(err)
	}
	n, err := Open(cfg, "test", NewLogger(cfg, io.Discard), func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	s := &shop{node: n, prefix: server.Prefix}
	if s.db, err = sql.Open("mysql", server.MySQLDSN); err != nil {
		t.Fatal(err)
	}
	if s.schema, err = mysql.OpenSchema(mysql.Config{Name: "main", DSN: server.MySQLDSN, QueryTimeout: 20 * time.Second}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		s.db.Close()
		s.schema.Close()
	})
	if err := s.schema.CreateOutboxTables(ctx); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *shop) exec(t *testing.T, statements ...string) {
	t.Helper()
	services.ExecAll(t, s.db, statements...)
}

// put declares the mapping of a table, as the API does.
func (s *shop) put(t *testing.T, table string) {
	t.Helper()
	spec := mapping.Spec{Source: "main", Table: table, PrimaryKey: []string{"id"}, Target: "cache", Key: s.prefix + table + ":{id}", Mode: mapping.WriteThrough, Encoding: mapping.JSON,
		Columns: []mapping.ColumnSpec{{Name: "id"}, {Name: "price"}, {Name: "note"}}}
	raw, err := json.Marshal(spec)
	if err != nil {
		t.Fatal(err)
	}
	var checked catalog.Checked
	s.eventually(t, "the mapping fits", func() (string, bool) {
		checked, err = catalog.NewMappings(s.node.present.Load().servers.catalogServers(), s.node.replica, &mapping.Cache{}, nil).Check(t.Context(), table, raw)
		return fmt.Sprint(err), err == nil
	})
	s.eventually(t, "the mapping is in the log", func() (string, bool) {
		_, err := s.node.replica.Propose(t.Context(), fsm.Op{Command: fsm.PutMapping{Name: table, Source: "main", Target: "cache", Table: table, Spec: raw, Columns: checked.Columns}})
		return fmt.Sprint(err), err == nil
	})
}

func (s *shop) triggers(t *testing.T, table string) {
	t.Helper()
	plan, err := s.schema.PlanTriggers(t.Context(), mysql.TriggerSpec{Mapping: table, Table: table, PrimaryKey: []string{"id"}, Columns: []string{"id", "price", "note"}})
	if err == nil {
		_, err = s.schema.ApplyTriggers(t.Context(), plan)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (s *shop) eventually(t *testing.T, what string, holds func() (is string, ok bool)) {
	t.Helper()
	harness.UntilExplained(t, what, func() (bool, string) {
		is, ok := holds()
		return ok, is
	})
}

// cached returns the values under the keys of the rows 1, 2 and 3.
func (s *shop) cached(t *testing.T, table string) []string {
	t.Helper()
	var requests []rediscache.KeyRequest
	for id := 1; id <= 3; id++ {
		requests = append(requests, rediscache.KeyRequest{Key: fmt.Sprintf("%s%s:%d", s.prefix, table, id), Type: mapping.TypeString})
	}
	actual, err := s.node.present.Load().servers.targets["cache"].Read(t.Context(), requests)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, a := range actual {
		out = append(out, string(a.Value))
	}
	return out
}

func (s *shop) caches(t *testing.T, what, table string, want ...string) {
	t.Helper()
	s.eventually(t, what, func() (string, bool) {
		have := s.cached(t, table)
		return fmt.Sprintf("%q, want %q", have, want), slices.Equal(have, want)
	})
}

func (s *shop) changed(name string) (changed string) {
	s.node.replica.View(func(st *fsm.State) {
		m, _ := st.Mapping(name)
		changed = string(m.Changed)
	})
	return changed
}

// checks returns the leader's task, so that tests need not wait for its next run.
func (s *shop) checks() *catalog.TableChecks {
	for _, task := range s.node.present.Load().tasks {
		if checks, ok := task.(*catalog.TableChecks); ok {
			return checks
		}
	}
	return nil
}

// tableChange is a change of a table between two writes of an application. Rows 1 and 2 exist before it, and row 3 is
// inserted after it.
type tableChange struct {
	alter string
	write string
	say   string   // the mapping's error until the change is repaired; empty: there is none
	back  string   // undoes the change; empty: the mapping is stored again
	want  []string // the cached values at the end, with fields as in the cache
}

var tableChanges = map[string]tableChange{
	"key wider":        {alter: "MODIFY id BIGINT NOT NULL", write: "price = 5", want: []string{`{"id":1,"price":5,"note":"a"}`, `{"id":2,"price":1,"note":"a"}`, `{"id":3,"price":1,"note":"a"}`}},
	"key renamed":      {alter: "RENAME COLUMN id TO pk", back: "RENAME COLUMN pk TO id", write: "price = 5", say: "column id is gone and pk is new", want: []string{`{"id":1,"price":5,"note":"a"}`, `{"id":2,"price":1,"note":"a"}`, `{"id":3,"price":1,"note":"a"}`}},
	"key made text":    {alter: "MODIFY id VARCHAR(20) COLLATE utf8mb4_bin NOT NULL", write: "price = 5", say: "column id is now varchar(20), was int", want: []string{`{"id":"1","price":5,"note":"a"}`, `{"id":"2","price":1,"note":"a"}`, `{"id":"3","price":1,"note":"a"}`}},
	"value dropped":    {alter: "DROP COLUMN note", back: "ADD COLUMN note VARCHAR(20) DEFAULT 'b'", write: "price = 5", say: "column note is gone", want: []string{`{"id":1,"price":5,"note":"b"}`, `{"id":2,"price":1,"note":"b"}`, `{"id":3,"price":1,"note":"b"}`}},
	"value renamed":    {alter: "RENAME COLUMN price TO cost", back: "RENAME COLUMN cost TO price", write: "note = 'c'", say: "column price is gone and cost is new", want: []string{`{"id":1,"price":1,"note":"c"}`, `{"id":2,"price":1,"note":"a"}`, `{"id":3,"price":1,"note":"a"}`}},
	"value wider":      {alter: "MODIFY price BIGINT DEFAULT 1", write: "price = 5000000000", want: []string{`{"id":1,"price":5000000000,"note":"a"}`, `{"id":2,"price":1,"note":"a"}`, `{"id":3,"price":1,"note":"a"}`}},
	"value longer":     {alter: "MODIFY note TEXT", write: "note = 'a text'", want: []string{`{"id":1,"price":1,"note":"a text"}`, `{"id":2,"price":1,"note":"a"}`, `{"id":3,"price":1,"note":null}`}},
	"value a decimal":  {alter: "MODIFY price DECIMAL(10,2) DEFAULT 1", write: "price = 5.5", say: "column price is now decimal(10,2), was int", want: []string{`{"id":1,"price":5.50,"note":"a"}`, `{"id":2,"price":1.00,"note":"a"}`, `{"id":3,"price":1.00,"note":"a"}`}},
	"value made bytes": {alter: "MODIFY note VARBINARY(20) DEFAULT 'a'", back: "MODIFY note VARCHAR(20) DEFAULT 'a'", write: "note = 'c'", say: "column note is now varbinary(20)", want: []string{`{"id":1,"price":1,"note":"c"}`, `{"id":2,"price":1,"note":"a"}`, `{"id":3,"price":1,"note":"a"}`}},
}

// changing is a change that is under way.
type changing struct {
	tableChange
	table  string
	swap   bool
	before []string // the cached values when the table changes
}

// All writes of the application succeed, nothing is lost, and the cache never has a wrong value. If a mapping stops,
// its error says what to do, and it continues after that. All changes do each step at the same time, because most of
// the time is spent waiting.
func TestTableChange_BetweenTwoWritesOfAnApplication(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	var all []changing
	for name, c := range tableChanges {
		for _, swap := range []bool{false, true} {
			all = append(all, changing{c, strings.ReplaceAll(name, " ", "_") + map[bool]string{true: "_swap"}[swap], swap, []string{`{"id":1,"price":1,"note":"a"}`, `{"id":2,"price":1,"note":"a"}`, ""}})
		}
	}
	for _, c := range all {
		s.exec(t, "CREATE TABLE "+c.table+" (id INT PRIMARY KEY, price INT DEFAULT 1, note VARCHAR(20) DEFAULT 'a', n INT)")
		s.put(t, c.table)
		s.triggers(t, c.table)
		s.exec(t, "INSERT INTO "+c.table+" (id) VALUES (1), (2)")
	}
	for _, c := range all {
		s.caches(t, "before the change", c.table, c.before...)
		s.alter(t, c.table, c.alter, c.swap)
		key := "id"
		if strings.Contains(c.alter, "TO pk") {
			key = "pk"
		}
		s.exec(t, "UPDATE "+c.table+" SET "+c.write+" WHERE "+key+" = '1'", "INSERT INTO "+c.table+" ("+key+") VALUES (3)")
	}
	s.checks().Round(t.Context()) // after a swap the triggers are on the old table, and no event reports that
	for _, c := range all {
		c.heal(t, s)
	}
	s.checks().Round(t.Context())
	for _, c := range all {
		s.caches(t, "in the end", c.table, c.want...)
		if say := s.changed(c.table); say != "" {
			t.Errorf("%s: the mapping still says %q", c.table, say)
		}
	}
}

func (c changing) heal(t *testing.T, s *shop) {
	t.Helper()
	if c.say != "" {
		s.eventually(t, c.table+" says what changed", func() (string, bool) { return s.changed(c.table), strings.Contains(s.changed(c.table), c.say) })
		waiting := slices.Clone(c.before)
		if triggersNameRow := !c.swap && !strings.Contains(c.alter, "TO pk"); triggersNameRow {
			waiting[0] = ""
		}
		s.caches(t, "while the mapping does not fit its table", c.table, waiting...)
		if c.back != "" {
			s.alter(t, c.table, c.back, false)
		} else {
			s.put(t, c.table)
		}
	}
	if c.swap {
		s.triggers(t, c.table)
	}
}

// alter changes a table at once, or by a swap of tables, as tools for online schema changes do.
func (s *shop) alter(t *testing.T, table, change string, swap bool) {
	t.Helper()
	if !swap {
		s.exec(t, "ALTER TABLE "+table+" "+change)
		return
	}
	s.exec(t, "CREATE TABLE "+table+"_new LIKE "+table, "ALTER TABLE "+table+"_new "+change)
	columns := "id, price, note, n"
	if strings.HasPrefix(change, "DROP COLUMN note") {
		columns = "id, price, n"
	}
	s.exec(t, "INSERT INTO "+table+"_new SELECT "+columns+" FROM "+table, "RENAME TABLE "+table+" TO "+table+"_old, "+table+"_new TO "+table)
}
