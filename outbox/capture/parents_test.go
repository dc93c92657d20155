package capture_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	usersTable    = "CREATE TABLE users (id INT PRIMARY KEY, name VARCHAR(20) DEFAULT '', last_login INT DEFAULT 0)"
	articlesTable = "CREATE TABLE articles (id INT PRIMARY KEY, user_id INT DEFAULT 1, KEY by_user (user_id))"
	ofFirstUser   = `articles["1"] articles["2"]`
)

// withParent returns the mapping of articles, whose values have some columns of a parent.
func withParent(table string, on map[string]string, columns ...string) mapping.Spec {
	parent := mapping.Parent{Table: table, On: on}
	for _, name := range columns {
		parent.Columns = append(parent.Columns, mapping.ColumnSpec{Name: name})
	}
	spec := specOf("articles")
	spec.Parents = []mapping.Parent{parent}
	return spec
}

func blogWorld(t *testing.T, mode mapping.Mode, columns ...string) *world {
	t.Helper()
	w := newWorld(t, usersTable, articlesTable, fill("users", 2), "INSERT INTO articles VALUES (1, 1), (2, 1), (3, 2), (4, 9), (5, NULL)")
	spec := withParent("users", map[string]string{"user_id": "id"}, columns...)
	spec.Mode = mode
	w.put(spec)
	w.start()
	w.skip()
	return w
}

func (w *world) fansOut() (waits bool) {
	w.log.View(func(s *fsm.State) { _, waits = s.FanOutUpTo("articles", s.Token()) })
	return waits
}

func TestParents_OnlyChangesThatMatterNameTheChildren(t *testing.T) {
	t.Parallel()
	for _, mode := range []mapping.Mode{mapping.WriteThrough, mapping.Invalidate} {
		t.Run(string(mode), func(t *testing.T) {
			t.Parallel()
			w := blogWorld(t, mode, "name")
			w.expectAfter("UPDATE users SET last_login = 1", "")
			w.expectAfter("UPDATE users SET name = 'Ada' WHERE id = 1", ofFirstUser)
			w.expectAfter("SET binlog_row_image = MINIMAL;UPDATE users SET last_login = 2;UPDATE users SET name = 'Bo' WHERE id = 2", `articles["3"]`)
			w.expectAfter("UPDATE users SET id = 9 WHERE id = 2", `articles["3"] articles["4"]`)
			w.expectAfter("DELETE FROM users WHERE id = 9", `articles["4"]`)
			w.expectAfter("INSERT INTO users (id) VALUES (2), (7)", `articles["3"]`)
			w.expectAfter("ALTER TABLE users ADD COLUMN age INT", "")
			w.expectAfter("UPDATE users SET age = 1", "")
			w.exec("TRUNCATE users")
			w.expect("", "articles", "TRUNCATE for table users")
		})
	}
}

// An XA commit makes the cascades of all databases on its server fall back, so this test has a server of its own.
func TestParents_ChangeInAnXATransactionNamesTheChildren(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w, _ := ownWorld(t, usersTable, articlesTable, fill("users", 2), "INSERT INTO articles VALUES (1, 1), (2, 1), (3, 2)")
	w.put(withParent("users", map[string]string{"user_id": "id"}, "name"))
	w.start()
	w.skip()
	w.expectAfter("XA START 'x';UPDATE users SET name = 'Al' WHERE id = 1;XA END 'x';XA PREPARE 'x';XA COMMIT 'x'", ofFirstUser)
}

func TestParents_AllColumnsCountUnlessTheNamedOnesAreThere(t *testing.T) {
	t.Parallel()
	w := blogWorld(t, mapping.Invalidate)
	w.expectAfter("UPDATE users SET last_login = 1 WHERE id = 1", ofFirstUser)

	w = blogWorld(t, mapping.Invalidate, "name")
	w.exec("ALTER TABLE users RENAME COLUMN name TO full_name")
	w.expect("", "articles", "ALTER for table users")
	w.expectAfter("UPDATE users SET full_name = 'Ada' WHERE id = 1", ofFirstUser)
}

func TestParents_ThatACascadeChangesNameTheirChildren(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "CREATE TABLE teams (id INT PRIMARY KEY)", fill("teams", 3),
		"CREATE TABLE users (id INT PRIMARY KEY, team INT, club INT, FOREIGN KEY (team) REFERENCES teams (id) ON DELETE CASCADE ON UPDATE CASCADE, "+
			"FOREIGN KEY (club) REFERENCES teams (id) ON DELETE SET NULL)",
		articlesTable, "INSERT INTO users VALUES (1, 1, 3), (2, 2, 3)", "INSERT INTO articles VALUES (1, 1), (2, 1), (3, 2)")
	w.put(withParent("users", map[string]string{"user_id": "id"}, "team"))
	w.start()
	w.expect("")
	w.expectAfter("DELETE FROM teams WHERE id = 3", "")
	w.expectAfter("UPDATE teams SET id = 8 WHERE id = 2", `articles["3"]`)
	w.expectAfter("DELETE FROM teams WHERE id = 1", ofFirstUser)
}

func TestParents_AreFoundByValuesOfEachType(t *testing.T) {
	t.Parallel()
	for columnType, values := range map[string][2]string{
		"BIGINT UNSIGNED":                  {"18446744073709551615", "18446744073709551615"},
		"DECIMAL(8,2)":                     {"-12.5", "-12.50"},
		"VARCHAR(20)":                      {`'Zoë''s \\ "x"'`, `'ZOE''S \\ "X"'`},
		"CHAR(5) CHARACTER SET latin1":     {"'é€'", "'É€ '"},
		"BINARY(4)":                        {"x'ff00'", "x'ff000000'"},
		"DATETIME(3)":                      {"'2026-01-02 03:04:05.060'", "'2026-01-02 03:04:05.06'"},
		"VARCHAR(600) CHARACTER SET ascii": {"REPEAT('x', 600)", ""},
	} {
		t.Run(columnType, func(t *testing.T) {
			t.Parallel()
			key := "tenant INT, code " + columnType
			w := newWorld(t, "CREATE TABLE users ("+key+", name TEXT, PRIMARY KEY (tenant, code))",
				"CREATE TABLE articles (id INT PRIMARY KEY, "+key+", KEY (code, tenant))")
			if values[1] != "" {
				w.exec("INSERT INTO articles VALUES (1, 1, " + values[1] + "), (2, 2, " + values[1] + ")")
			}
			rule := w.put(withParent("users", map[string]string{"tenant": "tenant", "code": "code"}, "name"))
			w.start()
			w.expect("")
			w.exec("INSERT INTO users VALUES (1, " + values[0] + ", 'Ada')")
			if values[1] == "" {
				w.expect("", "articles", "too long")
				return
			}
			w.expect(`articles["1"]`)
			for id, want := range map[string]string{"1": `{"id":1,"users":{"name":"Ada"}}`, "2": `{"id":2,"users":null}`} {
				row := must(w.source.ReadRow(t.Context(), rule, []string{id}))
				if got := string(must(rule.Render(row.Key, row, 0)).Value); got != want {
					t.Errorf("the value is %s, want %s", got, want)
				}
			}
		})
	}
}

func TestParents_ManyChildrenHoldNothingBackAndOutlastTheLeader(t *testing.T) {
	t.Parallel()
	const children = 4_500
	w := newWorld(t, usersTable, articlesTable, fill("users", 2), fill("articles", children), "INSERT INTO articles VALUES (0, 2)")
	w.lookupsWithin = time.Minute // after a slow lookup, the second parent would rightly wait for the backlog, which nobody delivers here
	w.put(withParent("users", map[string]string{"user_id": "id"}, "name"))
	w.start()
	w.expect("")
	pending := func() (n int) {
		w.log.View(func(s *fsm.State) { n = s.Pending("articles") })
		return n
	}
	w.exec("UPDATE users SET name = 'Ada' WHERE id = 1")
	harness.Until(w, "the first page is logged", func() bool { return pending() > 0 })
	w.expectAfter("UPDATE users SET name = 'Bo' WHERE id = 2", `articles["0"]`)
	if n := pending(); n != 1_001 || !w.fansOut() {
		t.Fatalf("%d events wait, and not one page with the other parent's child", n)
	}

	w.stop()
	var mu sync.Mutex
	var keys []string
	w.log.View(func(s *fsm.State) {
		s.Events(fsm.RowRef{}, func(e fsm.Event) bool { keys = append(keys, e.PK); return true })
	})
	w.settleAll()
	w.deliver = func(_ context.Context, rows []fsm.RowRef, _ uint64) []fsm.RowRef {
		mu.Lock()
		defer mu.Unlock()
		for _, row := range rows {
			keys = append(keys, row.PK)
		}
		return nil
	}
	w.start()
	harness.Until(w, "the fan-out has ended", func() bool { return !w.fansOut() })
	w.stop()
	if distinct := len(slices.Compact(slices.Sorted(slices.Values(keys)))); len(keys) != children+1 || distinct != children+1 {
		t.Errorf("%d keys were delivered, of which %d differ", len(keys), distinct)
	}
}

// An event holds 8 KiB. The key columns are too long for that together, and each child needs three events.
func TestParents_ChildrenWithSeveralEventsEachFitIntoTheLog(t *testing.T) {
	t.Parallel()
	const children = 700
	w := newWorld(t, usersTable, fill("users", 2), articlesTable, fill("articles", children),
		"ALTER TABLE articles ADD a VARCHAR(3000) BINARY, ADD b VARCHAR(3000) BINARY, ADD c VARCHAR(3000) BINARY",
		"UPDATE articles SET a = RPAD(id, 3000, 'x'), b = a, c = a")
	spec := withParent("users", map[string]string{"user_id": "id"}, "name")
	spec.Mode, spec.Key, spec.Keys, spec.KeyColumns = mapping.Invalidate, "", []string{"a:{a}", "b:{b}", "c:{c}"}, []string{"a", "b", "c"}
	w.put(spec)
	w.lookupsWithin = time.Minute // the session first finds all of them itself
	w.start()
	w.skip()

	w.exec("UPDATE users SET name = 'Ada' WHERE id = 1")
	keys := map[string]bool{}
	harness.Until(w, "each key of each child has had an event", func() bool {
		var pending int
		w.log.View(func(s *fsm.State) {
			pending = s.Pending("articles")
			s.Events(fsm.RowRef{}, func(e fsm.Event) bool { keys[e.PK] = true; return true })
		})
		if pending >= 1_000 { // the next page waits for these events, so none is settled unseen
			w.settleAll()
		}
		return len(keys) == 3*children
	})
	w.expectNeeds()
}

// Nobody delivers events here, so the fan-outs stall after their first page.
func TestParents_ThatAreTooManyToWaitForCauseARepairThatSparesOrphans(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, usersTable, articlesTable, fill("users", 1_000), "INSERT INTO users (id) SELECT a.id * 1000 + b.id FROM users a, users b WHERE a.id < 110",
		"INSERT INTO articles SELECT id, id FROM users")
	w.put(withParent("users", map[string]string{"user_id": "id"}, "name"))
	w.lookupsWithin = time.Nanosecond // a fast machine would find many children at once, and the other parents would fit
	w.start()
	w.expect("")

	w.exec("UPDATE users SET name = 'Ada'")
	w.expectNeeds("articles", "delivered too slowly")
	w.log.View(func(s *fsm.State) {
		if need, isNeeded := s.NeedOf("articles"); !isNeeded || need.Damage().HasAny(fsm.DamageRowsGone) {
			t.Errorf("the need %+v lets a repair delete keys without a row", need)
		}
	})
}

func (w *world) settleAll() {
	var c fsm.SettleEvents
	w.log.View(func(s *fsm.State) {
		s.Events(fsm.RowRef{}, func(e fsm.Event) bool {
			m, _ := s.Mapping(e.Mapping)
			c.Events = append(c.Events, fsm.Settlement{Row: fsm.RowRef{Mapping: e.Mapping, PK: e.PK}, Revision: m.Revision, Token: e.Token})
			return true
		})
	})
	w.log.Must(w, c)
}

func TestParents_LockedTableOfChildrenHoldsNothingBack(t *testing.T) {
	t.Parallel()
	w := blogWorld(t, mapping.WriteThrough, "name")
	w.exec(itemsTable)
	w.skip()
	w.put(specOf("items"))
	w.skip()
	locker := must(w.db.Conn(t.Context()))
	defer locker.Close()
	must(locker.ExecContext(t.Context(), "LOCK TABLES articles WRITE"))
	w.expectAfter("UPDATE users SET name = 'Ada' WHERE id = 1;INSERT INTO items (id) VALUES (1)", `items["1"]`)
	if !w.fansOut() {
		t.Fatal("the parent's change was lost")
	}
	must(locker.ExecContext(t.Context(), "UNLOCK TABLES"))
	harness.Until(w, "the fan-out has ended", func() bool { return !w.fansOut() })
	w.log.View(func(s *fsm.State) {
		if n := s.Pending("articles"); n != 2 {
			t.Errorf("%d children have events", n)
		}
	})
}

func TestParents_DroppedIndexCausesAReconciliationThatNamesIt(t *testing.T) {
	t.Parallel()
	w := blogWorld(t, mapping.WriteThrough, "name")
	w.exec("ALTER TABLE articles DROP INDEX by_user", "UPDATE users SET name = 'Ada'")
	harness.Until(w, "the mapping needs a reconciliation", func() (needed bool) {
		w.log.View(func(s *fsm.State) {
			need, _ := s.NeedOf("articles")
			needed = strings.HasSuffix(string(need.Cause), "ALTER TABLE `articles` ADD INDEX (`user_id`)")
		})
		return needed && !w.fansOut()
	})
}

func TestParents_OfAMappingThatHasJustLostThemLeaveNoFanOut(t *testing.T) {
	t.Parallel()
	w := newWorld(t, usersTable, articlesTable, fill("users", 2), fill("articles", 1_500))
	w.put(withParent("users", map[string]string{"user_id": "id"}, "name"))
	w.start()
	w.expect("")
	release := w.hold("UPDATE users SET name = 'Ada'")
	w.put(specOf("articles"))
	release()
	if w.skip(); w.fansOut() {
		t.Error("nothing would end this fan-out")
	}
}

func TestParents_ChildrenAreLookedUpOnlyOnThePrimary(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, _ := ownWorld(t, usersTable, articlesTable)
	rule := w.put(withParent("users", map[string]string{"user_id": "id"}, "name"))
	query := mysql.ChildQuery{Of: rule.Parents()[0], Parents: [][]string{{"1"}}, Limit: 10}
	w.exec("SET GLOBAL read_only = ON")
	if _, err := w.source.Children(t.Context(), rule, query); !errors.Is(err, mysql.ErrNotPrimary) {
		t.Errorf("the error is %v", err)
	}
}

func TestParents_OutsideThePrimaryKeyNeedWholeRowsInTheLog(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, _ := ownWorld(t, usersTable, articlesTable, "SET GLOBAL binlog_row_image = MINIMAL")
	for referred, want := range map[string]int{"id": 0, "last_login": 1} {
		if found := w.findings(withParent("users", map[string]string{"user_id": referred}, "name"), mysql.LevelError); len(found) != want {
			t.Errorf("for a reference to %s: %q", referred, found)
		}
	}
}

func TestParents_PagesFollowAPrimaryKeyOfSeveralColumns(t *testing.T) {
	t.Parallel()
	w := newWorld(t, usersTable, fill("users", 2), "CREATE TABLE numbers (id INT PRIMARY KEY)", fill("numbers", 50),
		"CREATE TABLE articles (kind ENUM('z', 'a'), id VARCHAR(9), user_id INT, PRIMARY KEY (kind, id), KEY (user_id))",
		"INSERT INTO articles SELECT 1 + id % 2, CONCAT(IF(id % 3, 'a', 'B'), id), 1 FROM numbers")
	spec := withParent("users", map[string]string{"user_id": "id"}, "name")
	spec.PrimaryKey = []string{"kind", "id"}
	spec.Key = "article:{kind}:{id}"
	spec.Fold = mapping.FoldLower
	rule := w.put(spec)
	query := mysql.ChildQuery{Of: rule.Parents()[0], Parents: [][]string{{"1"}}, Limit: 7, Paged: true}
	seen := map[string]bool{}
	for pages := 1; ; pages++ {
		children := must(w.server.Children(t.Context(), "articles", rule, query))
		for _, key := range children.Keys {
			seen[key.Key] = true
		}
		if query.After = children.Cursor; query.After == nil {
			if pages != 8 || len(seen) != 50 || !seen[`["z","b6"]`] {
				t.Errorf("%d pages have %v", pages, seen)
			}
			return
		}
	}
}

// A full page has fewer keys than rows here. If it passed for the last one, the remaining children would stay stale.
func TestParents_PagesContinuePastChildrenWithoutAKey(t *testing.T) {
	t.Parallel()
	w := newWorld(t, usersTable, fill("users", 2), articlesTable, fill("articles", 30),
		"ALTER TABLE articles ADD slug VARCHAR(20) BINARY", "UPDATE articles SET user_id = 1, slug = IF(id > 10, id, NULL)")
	spec := withParent("users", map[string]string{"user_id": "id"}, "name")
	spec.Mode, spec.Key, spec.Keys, spec.KeyColumns = mapping.Invalidate, "", []string{"article:{slug}"}, []string{"slug"}
	rule := w.put(spec)

	query := mysql.ChildQuery{Of: rule.Parents()[0], Parents: [][]string{{"1"}}, Limit: 7, Paged: true}
	var keysPerPage []int
	for range 10 {
		children := must(w.server.Children(t.Context(), "articles", rule, query))
		keysPerPage = append(keysPerPage, len(children.Keys))
		if query.After = children.Cursor; query.After == nil {
			break
		}
	}

	if want := []int{0, 4, 7, 7, 2}; !slices.Equal(keysPerPage, want) {
		t.Errorf("the pages have %v keys, want %v", keysPerPage, want)
	}
}
