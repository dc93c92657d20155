package lifecycle

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/bystanders"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// A busy table is written and read all the time, also while something happens to it. After each write, the test records all its
// rows, so it knows every state that the table has had. The writer changes only the hot rows. Events change the cold rows, so that
// no later write hides a change that was lost.

const (
	hotRows   = 8
	busyRows  = 32
	hotOwners = 2
	busyEvery = 60 * time.Millisecond
)

// keyColumns are the columns of which a busy table's keys can be made.
var keyColumns = []string{"id", "slug", "cat", "owner"}

// busyRow has the columns of a row as texts, and the column n of its owner as "parent".
type busyRow map[string]string

// declaration is the entry of a busy table in its file.
type declaration struct {
	keys    []string // the column of each template; a cache that Quiesce writes has one
	parent  bool
	keep    bool   // the bystanders
	columns string // of a cache that Quiesce writes
}

// loaded is the value that a reader stores.
type loaded struct {
	Deploy int // at the beginning of its load
	Rows   []busyRow
}

type busyTable struct {
	*scene
	adopted, ownsPrefix bool
	db                  *sql.DB
	client              *client.Client
	reader              *redisquiesce.Cache
	declared            declaration

	declaresKeep bool // its operator protects the planted keys in the file, instead of answering each repair

	writing sync.Mutex // is held from a write until its state is recorded
	states  [][]busyRow

	mu     sync.Mutex
	deploy int            // counts the files that were applied
	since  map[string]int // the deploy from which the keys of a column, or the parents, have been covered without a break
	events []string
	passed int   // true barriers that were judged
	behind error // of the last barrier
	wrong  bool
}

// newClient returns an application's client.
func (s *scene) newClient() *client.Client {
	printed := strings.Fields(s.quiesce("token new @", 0))
	token := slices.MaxFunc(printed, func(a, b string) int { return len(a) - len(b) })
	c, err := client.New(client.Config{Addrs: s.cluster.Addrs(), Token: token})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(c.Close)
	return c
}

func (s *scene) newReader() *redisquiesce.Cache {
	reader, err := redisquiesce.NewCache(services.GoRedis(s.redis))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { reader.Close() })
	return reader
}

// applyEntry applies a file that declares the cache of the scene's table.
func (s *scene) applyEntry(entry string) harness.Result {
	file := filepath.Join(s.t.TempDir(), "caches.yaml")
	if err := os.WriteFile(file, []byte(s.named("name: @\ncaches:\n  @: {"+entry+"}\n")), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return s.try("apply --yes -f '" + file + "'")
}

func newBusyTable(s *scene, adopted, ownsPrefix bool) *busyTable {
	b := &busyTable{scene: s, adopted: adopted, ownsPrefix: ownsPrefix, db: admin(s.t, s.pair), client: s.newClient(), reader: s.newReader(),
		since: map[string]int{}}
	b.db.SetMaxIdleConns(3)
	s.exec("CREATE TABLE @_owners (id INT PRIMARY KEY, n INT NOT NULL)",
		"CREATE TABLE @ (id INT NOT NULL PRIMARY KEY, n INT NOT NULL, secret INT NOT NULL, cat INT NOT NULL, owner INT NOT NULL, "+
			"slug VARCHAR(20) NOT NULL UNIQUE, KEY (cat), FOREIGN KEY (owner) REFERENCES @_owners (id) ON DELETE CASCADE)")
	b.restock(1, busyRows)

	b.plantAmongTemplates()
	b.declare(declaration{keys: []string{"id"}, columns: "id, n"})
	b.plantAmongTemplates()
	b.checkPlanted(b.events...)
	return b
}

// restock inserts the rows of a range that are missing.
func (b *busyTable) restock(first, last int) {
	var owners, rows []string
	for id := first; id <= last; id++ {
		owner := 1 + id%hotOwners
		if id > hotRows {
			owner = 1 + hotOwners + id%4
		}
		owners = append(owners, fmt.Sprintf("(%d, $)", owner))
		rows = append(rows, fmt.Sprintf("(%d, $, %d, %d, %d, 's%[1]d')", id, -id, 100+(id-1)/4, owner))
	}
	b.write("INSERT IGNORE INTO @_owners (id, n) VALUES %s", strings.Join(owners, ", "))
	b.write("INSERT IGNORE INTO @ (id, n, secret, cat, owner, slug) VALUES %s", strings.Join(rows, ", "))
}

// write runs a statement, in which $ stands for a number that no earlier statement has had.
func (b *busyTable) write(format string, arguments ...any) {
	b.writing.Lock()
	defer b.writing.Unlock()
	statement := strings.ReplaceAll(fmt.Sprintf(format, arguments...), "$", fmt.Sprint(1000+len(b.states)))
	b.insist(func() error {
		_, err := b.db.Exec(b.named(statement))
		return err
	})
	var rows []busyRow
	b.insist(func() (err error) {
		rows, err = b.rows(context.Background())
		return err
	})
	b.states = append(b.states, rows)
}

// insist repeats a statement that has met DDL, as the server asks its clients to.
func (b *busyTable) insist(statement func() error) {
	const deadlock, definitionChanged = 1213, 1412
	for {
		err := statement()
		refusal, refused := errors.AsType[*mysql.MySQLError](err)
		switch {
		case err == nil:
			return
		case !refused || refusal.Number != deadlock && refusal.Number != definitionChanged:
			b.t.Fatalf("got %v, want success, a deadlock or a changed table definition", err)
		}
	}
}

func (b *busyTable) rows(ctx context.Context) (all []busyRow, err error) {
	rows, err := b.db.QueryContext(ctx, b.named("SELECT t.id, t.n, cat, owner, slug, o.n FROM @ t JOIN @_owners o ON o.id = owner ORDER BY t.id"))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var id, n, cat, owner, slug, parent string
		if err := rows.Scan(&id, &n, &cat, &owner, &slug, &parent); err != nil {
			return nil, err
		}
		all = append(all, busyRow{"id": id, "n": n, "cat": cat, "owner": owner, "slug": slug, "parent": parent})
	}
	return all, rows.Err()
}

func (b *busyTable) history() [][]busyRow {
	b.writing.Lock()
	defer b.writing.Unlock()
	return b.states
}

func rowsWith(rows []busyRow, column, value string) []busyRow {
	return slices.DeleteFunc(slices.Clone(rows), func(row busyRow) bool { return row[column] != value })
}

// declare applies a file as a deploy would: the application stops relying on what is dropped before, and relies on what is new after.
func (b *busyTable) declare(d declaration) {
	var templates []string
	for _, column := range d.keys {
		templates = append(templates, fmt.Sprintf("'@:%s:{%[1]s}'", column))
	}
	entry := "adopt: [" + strings.Join(templates, ", ") + "]"
	if !b.adopted {
		entry = fmt.Sprintf("key: %s, columns: [%s], owns_prefix: %t", templates[0], d.columns, b.ownsPrefix)
	}
	if d.keep {
		entry += ", keep: ['" + bystanders.KeepPattern + "']"
	}
	covered := slices.Clone(d.keys)
	if d.parent {
		entry += ", parents: [{table: @_owners, as: parent, columns: [n]}]"
		covered = append(covered, "parent")
	}
	b.note(entry)
	b.locked(func() {
		maps.DeleteFunc(b.since, func(name string, _ int) bool { return !slices.Contains(covered, name) })
	})
	if result := b.applyEntry(entry); result.Code != 0 && result.Code != exitDifferent {
		b.t.Fatalf("%s ends with %d: %s\n  events: %q", result.Command, result.Code, result.Output, b.events)
	}
	b.declared = d
	b.locked(func() {
		b.deploy++
		for _, name := range covered {
			b.since[name] = cmp.Or(b.since[name], b.deploy)
		}
	})
}

func (b *busyTable) locked(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

func (b *busyTable) note(event string) { b.locked(func() { b.events = append(b.events, event) }) }

func (b *busyTable) coverage() (since map[string]int, deploy int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.since), b.deploy
}

// repeatedly runs some loops until the returned function is called.
func repeatedly(every time.Duration, steps ...func()) (stop func()) {
	stopped := make(chan struct{})
	var running sync.WaitGroup
	for _, step := range steps {
		running.Go(func() {
			for {
				select {
				case <-stopped:
					return
				case <-time.After(every):
					step()
				}
			}
		})
	}
	return sync.OnceFunc(func() {
		close(stopped)
		running.Wait()
	})
}

func (b *busyTable) writeHotRow() {
	id := 1 + rand.IntN(hotRows)
	switch rand.IntN(12) {
	case 0:
		b.write("DELETE FROM @ WHERE id = %d", id)
	case 1:
		b.restock(1, hotRows)
	case 2:
		b.write("UPDATE @ SET n = $, cat = 201 - cat, slug = 's$' WHERE id = %d", id)
	case 3:
		b.write("UPDATE @_owners SET n = $ WHERE id = %d", 1+id%hotOwners)
	default:
		b.write("UPDATE @ SET n = $ WHERE id = %d", id)
	}
}

// readRows reads the keys of some rows with leases. A load takes a moment, in which its row may change.
func (b *busyTable) readRows(rows []busyRow) {
	since, deploy := b.coverage()
	for _, row := range rows {
		for _, column := range keyColumns {
			if !b.adopted || since[column] == 0 {
				continue
			}
			load := func(ctx context.Context) ([]byte, error) {
				all, err := b.rows(ctx)
				<-time.After(rand.N(10 * time.Millisecond))
				value, _ := json.Marshal(loaded{deploy, rowsWith(all, column, row[column])})
				return append([]byte(opaqueMark), value...), err
			}
			_, _ = b.reader.Fetch(b.t.Context(), b.keyOf(column, row[column]), time.Hour, load) // a load may meet DDL
		}
	}
}

// opaqueMark keeps Quiesce from reading the values, so that no comparison mends what a delivery has lost.
const opaqueMark = "\x00"

func (b *busyTable) keyOf(column, value string) string { return b.table + ":" + column + ":" + value }

func (b *busyTable) latest() []busyRow {
	states := b.history()
	return states[len(states)-1]
}

func (b *busyTable) readSomeRow() {
	if rows := b.latest(); len(rows) > 0 {
		at := min(rand.IntN(len(rows)), rand.IntN(len(rows))) // the hot rows come first
		b.readRows(rows[at : at+1])
	}
}
