package capture_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// offers takes the place of delivery, and remembers the images that it gets.
type offers struct {
	mu     sync.Mutex
	images map[fsm.RowRef][]*mapping.Image // in their order
	asOf   time.Time                       // of the last call
	answer func(asOf time.Time) (outdated bool)
}

// takeImages makes the next task offer images.
func (w *world) takeImages() *offers {
	o := &offers{images: map[fsm.RowRef][]*mapping.Image{}}
	w.deliverImages = func(_ context.Context, rows []fsm.RowRef, images []*mapping.Image, asOf time.Time) (rest []fsm.RowRef, outdated bool) {
		o.mu.Lock()
		defer o.mu.Unlock()
		for i, row := range rows {
			o.images[row] = append(o.images[row], images[i])
		}
		o.asOf = asOf
		return nil, o.answer != nil && o.answer(asOf)
	}
	return o
}

func (o *offers) take() (images map[fsm.RowRef][]*mapping.Image) {
	o.mu.Lock()
	defer o.mu.Unlock()
	images, o.images = o.images, map[fsm.RowRef][]*mapping.Image{}
	return images
}

// expectImages reads the log to its end. want has for each offered row its different images, such as ["1"]=1,7 or ["2"]=read.
func (w *world) expectImages(o *offers, want string) {
	w.Helper()
	w.drain()
	var got []string
	for row, images := range o.take() {
		var texts []string
		for _, image := range images {
			texts = append(texts, imageText(image))
		}
		got = append(got, row.PK+"="+strings.Join(slices.Compact(texts), ">"))
	}
	slices.Sort(got)
	if text := strings.Join(got, " "); text != want {
		w.Fatalf("the images are %.300s, want %s", text, want)
	}
}

func imageText(image *mapping.Image) string {
	switch {
	case image == nil:
		return "read"
	case image.Cells == nil:
		return "gone"
	}
	return cellsText(image.Cells)
}

func cellsText(cells []mapping.Cell) string {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		if texts[i] = string(cell.Bytes); cell.Null {
			texts[i] = "NULL"
		}
	}
	return strings.Join(texts, ",")
}

// valuesOf returns a mapping of some columns of a table, after its id.
func valuesOf(table string, columns ...string) mapping.Spec {
	spec := specOf(table)
	for _, name := range columns {
		spec.Columns = append(spec.Columns, mapping.ColumnSpec{Name: name})
	}
	return spec
}

// imageWorld follows the values of a mapping with images.
func imageWorld(t *testing.T, spec mapping.Spec, statements ...string) (*world, *offers) {
	t.Helper()
	w := newWorld(t, statements...)
	o := w.takeImages()
	w.put(spec)
	w.follow()
	w.confirm(o, spec.Table)
	return w, o
}

// confirm lets the reader see the ids of some tables in the log, after which their rows have images.
func (w *world) confirm(o *offers, tables ...string) {
	w.Helper()
	for _, table := range tables {
		w.exec("INSERT IGNORE INTO "+table+" (id) VALUES (-1)", "DELETE FROM "+table+" WHERE id = -1")
	}
	w.drain()
	o.take()
}

func tablesOf(rules []*mapping.Mapping) (tables []string) {
	for _, rule := range rules {
		tables = append(tables, rule.Spec().Table)
	}
	return tables
}

func TestImages_AreAbsentUntilANewIDOfTheirTableIsConfirmed(t *testing.T) {
	t.Parallel()
	w, o := imageWorld(t, valuesOf("items", "v"), "CREATE TABLE items (id INT PRIMARY KEY, v INT, secret INT)", "INSERT INTO items VALUES (1, 0, 99)")
	w.log.take()
	w.exec("FLUSH LOCAL TABLES items", "UPDATE items SET v = 1")
	w.expectImages(o, `["1"]=read`)
	w.exec("UPDATE items SET v = 2")
	w.expectImages(o, `["1"]=1,2`)
	if _, needs := w.log.take(); len(needs) > 0 {
		t.Errorf("a table that has not changed causes the needs %v", needs)
	}

	w.exec("SET sql_log_bin = 0", "ALTER TABLE items MODIFY secret INT AFTER id", "SET sql_log_bin = 1", "UPDATE items SET v = 3",
		"CREATE INDEX v ON items (v)")
	w.drain()
	for _, image := range o.take()[fsm.RowRef{Mapping: "items", PK: `["1"]`}] {
		if image != nil {
			t.Errorf("after a migration outside the log, the row has the image %s", imageText(image))
		}
	}
	if _, needs := w.log.take(); len(needs) == 0 {
		t.Error("the index has hidden the migration")
	}
}

func (w *world) whyRead(name string) (why string) {
	w.log.View(func(s *fsm.State) { m, _ := s.Mapping(name); why, _ = w.task.WhyRead(m) })
	return why
}

func TestImages_AreOnlyWhatWasCommitted(t *testing.T) {
	t.Parallel()
	w, o := imageWorld(t, valuesOf("items", "v"), itemsTable, "CREATE TABLE plain (id INT) ENGINE MyISAM")
	other, takenBack := "DO 0", `["1"]=1,2`
	if w.mariaDB { // after a write to a table without transactions, it logs the change that is taken back
		other, takenBack = "INSERT INTO plain VALUES (1)", `["1"]=read`
	}
	for _, c := range []struct{ statements, want string }{
		{"INSERT INTO items VALUES (1, 5), (2, 6)", `["1"]=1,5 ["2"]=2,6`},
		{"BEGIN; UPDATE items SET v = 99 WHERE id = 1; DO SLEEP(0.05); UPDATE items SET v = 7 WHERE id = 1; COMMIT", `["1"]=1,7`},
		{"UPDATE items SET id = 3 WHERE id = 2", `["2"]=gone ["3"]=3,6`},
		{"BEGIN; DELETE FROM items WHERE id = 3; INSERT INTO items VALUES (3, 8), (4, 0); DELETE FROM items WHERE id = 4; COMMIT", `["3"]=3,8 ["4"]=gone`},
		{"REPLACE INTO items VALUES (3, 9)", `["3"]=3,9`},
		{"BEGIN; UPDATE items SET v = 1 WHERE id = 1; SAVEPOINT a; UPDATE items SET v = 99 WHERE id = 1; ROLLBACK TO a; COMMIT", `["1"]=1,1`},
		{"BEGIN; UPDATE items SET v = 2 WHERE id = 1; SAVEPOINT a; " + other + "; UPDATE items SET v = 99 WHERE id = 1; ROLLBACK TO a; COMMIT",
			takenBack},
		{"SET binlog_row_image = MINIMAL; INSERT INTO items (id) VALUES (5); DELETE FROM items WHERE id = 3", `["3"]=gone ["5"]=read`},
		{"SET binlog_row_image = MINIMAL; UPDATE items SET v = 4 WHERE id = 5", `["5"]=5,4`},
	} {
		w.exec(strings.Split(c.statements, "; ")...)
		w.expectImages(o, c.want)
	}
}

// An XA commit makes the cascades of all databases on its server fall back, so this test has a server of its own.
func TestImages_OfAnXATransactionAreAbsent(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w, _ := ownWorld(t, itemsTable, "INSERT INTO items VALUES (1, 0)")
	o := w.takeImages()
	w.put(valuesOf("items", "v"))
	w.follow()
	w.confirm(o, "items")
	w.exec("XA START 'x'", "UPDATE items SET v = 3 WHERE id = 1", "XA END 'x'", "XA PREPARE 'x'", "XA COMMIT 'x'")
	w.expectImages(o, `["1"]=read`)
}

func TestImages_OfALargeTransactionAreFinalOrAbsent(t *testing.T) {
	t.Parallel()
	const kept, tooMany = 2 * fsm.EventsBatchMax, 6 * fsm.EventsBatchMax // the stream keeps ten batches, and each row changes twice
	w, o := imageWorld(t, valuesOf("items", "v"), itemsTable, fill("items", tooMany))
	for i, rows := range []int{kept, tooMany} {
		change := func(v int) string { return fmt.Sprintf("UPDATE items SET v = %d WHERE id <= %d", v, rows) }
		w.exec("BEGIN", change(-1), change(i+1), "COMMIT")
		w.drain()
		offered := o.take()
		for row, images := range offered {
			for _, image := range images {
				if text := imageText(image); rows == kept && !strings.HasSuffix(text, ",1") || rows == tooMany && text != "read" {
					t.Fatalf("of %d rows, %s has the image %s", rows, row.PK, text)
				}
			}
		}
		if len(offered) != rows {
			t.Errorf("%d of %d rows were offered", len(offered), rows)
		}
	}
}

func TestImages_AreBoundedInBytes(t *testing.T) {
	t.Parallel()
	w, o := imageWorld(t, valuesOf("files", "body"), "CREATE TABLE files (id INT PRIMARY KEY, body LONGTEXT)", fill("files", 10))
	w.exec("UPDATE files SET body = REPEAT('x', 1 << 20) WHERE id <= 2")
	w.drain()
	if images := o.take()[fsm.RowRef{Mapping: "files", PK: `["1"]`}]; len(images) != 1 || len(imageText(images[0])) != len("1,")+1<<20 {
		t.Errorf("a row of 1 MB has %d images, or another one", len(images))
	}
	w.exec("UPDATE files SET body = REPEAT('y', 1 << 20)")
	w.drain()
	for row, images := range o.take() {
		if images[0] != nil {
			t.Errorf("%s of a transaction with 10 MB has an image", row.PK)
		}
	}
}

func TestImages_RowThatACascadeChangesIsRead(t *testing.T) {
	t.Parallel()
	w, o := imageWorld(t, valuesOf("items", "v"), "CREATE TABLE parents (id INT PRIMARY KEY)", "INSERT INTO parents VALUES (1), (2)",
		"CREATE TABLE items (id INT PRIMARY KEY, v INT, FOREIGN KEY (v) REFERENCES parents (id) ON DELETE SET NULL)")
	w.exec("INSERT INTO items VALUES (1, 2), (2, 2)")
	w.expectImages(o, `["1"]=1,2 ["2"]=2,2`)
	w.exec("BEGIN", "UPDATE items SET v = 1 WHERE id = 1", "DELETE FROM parents WHERE id = 1", "COMMIT")
	w.drain()
	_, needs := w.log.take() // if no snapshot is old enough, the table is reconciled, and the keys become events
	images := o.take()[fsm.RowRef{Mapping: "items", PK: `["1"]`}]
	if len(images) == 0 && len(needs) == 0 {
		t.Error("the row was not offered")
	}
	for _, image := range images {
		if text := imageText(image); text != "read" && text != "1,NULL" { // a server may log the cascade
			t.Errorf("the row has the image %s", text)
		}
	}
}

func TestImages_HaveTheColumnsThatTheirRowsHadOrAreAbsent(t *testing.T) {
	t.Parallel()
	w, o := imageWorld(t, valuesOf("items", "v"), "CREATE TABLE items (id INT PRIMARY KEY, v INT, other INT)")
	w.stop()
	w.exec("INSERT INTO items VALUES (1, 5, 99)", "ALTER TABLE items MODIFY v INT AFTER other")
	w.start()
	w.drain()
	for _, image := range o.take()[fsm.RowRef{Mapping: "items", PK: `["1"]`}] {
		if image != nil {
			t.Errorf("a row from before the description of its table has the image %s", imageText(image))
		}
	}
	w.confirm(o, "items")
	w.exec("UPDATE items SET v = 6")
	w.expectImages(o, `["1"]=1,6`)
	w.exec("ALTER TABLE items ADD COLUMN leading_one INT DEFAULT 98 FIRST")
	w.drain()
	w.confirm(o, "items")
	w.exec("UPDATE items SET v = 7")
	w.expectImages(o, `["1"]=1,7`)
}

func TestImages_AreNoOlderThanTheirTime(t *testing.T) {
	t.Parallel()
	w, o := imageWorld(t, valuesOf("items", "v"), itemsTable, fill("items", 3*fsm.EventsBatchMax))
	w.stop()
	w.exec("UPDATE items SET v = 1", "UPDATE items SET v = 2 WHERE id = 1")
	var times []time.Time
	o.answer = func(asOf time.Time) bool { times = append(times, asOf); return false }
	began := time.Now()
	w.start()
	w.drain()
	if w.stop(); !times[0].IsZero() || times[len(times)-1].Before(began) {
		t.Errorf("the batches of a backlog have the times %v; only the last one reaches an end of the log", times)
	}
}

func TestImages_RowThatChangesAllTheTimeFindsItsWayBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable, "INSERT INTO items VALUES (1, 0)")
	w.config.HeadEvery = time.Hour // so that only the end that is asked for after a read can help
	o := w.takeImages()
	w.put(valuesOf("items", "v"))
	w.follow()
	lastRead, inARow := time.Now(), 0
	o.mu.Lock()
	o.answer = func(asOf time.Time) (outdated bool) {
		inARow++
		if outdated = !asOf.After(lastRead); outdated {
			lastRead, inARow = time.Now(), 0
		}
		return outdated
	}
	o.mu.Unlock()
	harness.Until(w, "five batches in a row have used their images", func() bool {
		must(w.db.Exec("UPDATE items SET v = v + 1"))
		o.mu.Lock()
		defer o.mu.Unlock()
		return inARow >= 5
	})
}

func TestWhyRead_NamesTheObstacle(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	o := w.takeImages()
	const columns = " (id INT PRIMARY KEY, v INT, code INT UNIQUE, f FLOAT, name VARCHAR(9), old VARCHAR(9) CHARSET gbk, twice INT AS (v * 2) VIRTUAL)"
	cases := map[string]struct {
		change func(*mapping.Spec)
		why    string
	}{
		"plain":     {func(*mapping.Spec) {}, ""},
		"floating":  {func(s *mapping.Spec) { s.Columns[1].Name = "f" }, "column f has type float"},
		"chinese":   {func(s *mapping.Spec) { s.Columns[1].Name = "old" }, "column old has character set gbk"},
		"computed":  {func(s *mapping.Spec) { s.Columns[1].Name = "twice" }, "column twice is generated"},
		"by_code":   {func(s *mapping.Spec) { s.KeyColumns, s.Key = []string{"code"}, "by_code:{code}" }, "its keys are not simply made of the primary key"},
		"on_demand": {func(s *mapping.Spec) { s.Mode = mapping.WriteIfPresent }, "its mode is not write_through"},
		"document":  {func(s *mapping.Spec) { s.Embed = embedding("document", "plain", "code").Embed }, "a value has several rows"},
		"filtered": {func(s *mapping.Spec) {
			s.Where = []mapping.Condition{{Column: "name", Op: "=", Value: new(mapping.Literal("a"))}}
		},
			"only MySQL can judge its condition on column name"},
	}
	for table := range cases {
		w.exec("CREATE TABLE " + table + columns)
	}
	for table, c := range cases {
		spec := valuesOf(table, "v")
		c.change(&spec)
		w.put(spec)
	}
	w.follow()
	for _, table := range slices.Sorted(maps.Keys(cases)) {
		w.confirm(o, table)
		w.exec("INSERT INTO " + table + " (id, code) VALUES (1, 1)")
		w.drain()
		images := o.take()[fsm.RowRef{Mapping: table, PK: `["1"]`}]
		if why := w.whyRead(table); why != cases[table].why || len(images) != 1 || (images[0] == nil) != (why != "") {
			t.Errorf("%s has the images %v, and is read because %q, want %q", table, images, why, cases[table].why)
		}
	}
	w.readsRows = true
	w.start()
	w.exec("UPDATE plain SET v = 1")
	w.expectImages(o, "")
	if why := w.whyRead("plain"); why != "sources.main.binlog.read_rows is set" {
		t.Errorf("with the setting, it is read because %q", why)
	}
}

func TestDDL_InTheLogHidesNoneFromOutsideIt(t *testing.T) {
	t.Parallel()
	for unlogged, logged := range map[string]string{
		"MODIFY other INT FIRST": "MODIFY other INT",
		"ADD FOREIGN KEY (other) REFERENCES parents (id) ON DELETE CASCADE": "ADD INDEX (v)",
	} {
		t.Run(logged, func(t *testing.T) {
			w, _ := imageWorld(t, valuesOf("items", "v"), "CREATE TABLE parents (id INT PRIMARY KEY)", "CREATE TABLE items (id INT PRIMARY KEY, v INT, other INT)")
			if strings.Contains(unlogged, "CASCADE") {
				w.skipIfCascadesAreLogged()
			}
			w.log.take()
			w.exec("SET sql_log_bin = 0", "ALTER TABLE items "+unlogged, "SET sql_log_bin = 1", "ALTER TABLE items "+logged)
			w.drain()
			if _, needs := w.log.take(); len(needs) == 0 {
				t.Errorf("%s has gone unnoticed", unlogged)
			}
		})
	}
}
