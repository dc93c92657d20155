package lifecycle

import (
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/bystanders"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// A site is an application with one table and one cache. It spells its keys with its own code, and remembers each key that it has
// used. It does one thing at a time, so no slow reader can excuse a stale key.

const siteRows = 15

// siteRow is a row as the application's driver returns it.
type siteRow struct {
	id, n int
	k     sql.NullString
}

// siteKeys is the way in which a site caches its table.
type siteKeys struct {
	entry   string // of the cache in its file
	written bool   // Quiesce writes the values; otherwise the application stores opaque ones

	// of returns the keys that the application reads for some rows, each with the rows that its value shows.
	of func(s *site, rows []siteRow) map[string][]siteRow
}

type site struct {
	*scene
	dice   *rand.Rand
	client *client.Client
	column keyColumn
	cached siteKeys

	spell     spelling        // only a deploy changes it
	used      map[string]bool // the keys that the application has read since its last deploy
	changedAt time.Time
	events    []string
	helped    bool // a person has taken a step

	usesNewForm bool // the application spells its keys as a migration has changed them
}

// open creates the table, declares its cache, and returns when all keys are in Redis.
func (s *site) open(column keyColumn, cached siteKeys) {
	s.column, s.cached = column, cached
	s.deploy(column.spell)

	s.exec("CREATE TABLE @ (id INT PRIMARY KEY, k " + column.definition + ", lang CHAR(2) NOT NULL DEFAULT 'en', n INT NOT NULL, " +
		cached.index() + ")")
	for id := 1; id <= siteRows; id++ {
		s.write("INSERT INTO @ (id, k, n) VALUES (?, ?, 1)", id, column.value(id))
	}

	s.read() // an adoption looks at the keys that exist
	s.applyFile()
	s.client = s.newClient()
	s.awaitCurrent()
	s.readForGood()
}

// plantAmongRows stores data that exists only in Redis under keys like those of the rows. The column k must be a text.
func (s *site) plantAmongRows() {
	template := "@:{k}"
	if strings.Contains(s.cached.entry, "{lang}") {
		template += ":en"
	}
	s.plant(bystanders.Template{Text: template, Row: pickled + `{"id":0,"n":1}`})
}

// index returns the unique index on the columns of the key.
func (c siteKeys) index() string {
	if strings.Contains(c.entry, "{lang}") {
		return "UNIQUE KEY (k, lang)"
	}
	return "UNIQUE KEY (k)"
}

func (s *site) applyFile() {
	entry := s.cached.entry + ", way: " + s.way
	if !s.cached.written {
		entry += ", repeat_after_ms: 1000" // the site has no slow reader, and each repair waits this long
	}

	if result := s.applyEntry(entry); result.Code != 0 && result.Code != exitDifferent {
		s.t.Fatalf("%s ends with %d: %s\n  events: %q", result.Command, result.Code, result.Output, s.events)
	}
}

// deploy starts a version of the application, which does not know the keys of the version before.
func (s *site) deploy(spell spelling) {
	s.spell = spell
	s.used = map[string]bool{}
}

func (s *site) note(format string, arguments ...any) {
	s.events = append(s.events, fmt.Sprintf(format, arguments...))
}

// write runs a statement with the application's account.
func (s *site) write(statement string, arguments ...any) {
	services.Exec(s.t, s.appDB, s.named(statement), arguments...)
	s.changedAt = time.Now()
}

// changeRows deletes one row, and updates all others.
func (s *site) changeRows() {
	rows := s.rows()
	id := rows[s.dice.IntN(len(rows))].id

	s.note("row %d is deleted, and the others are updated", id)
	s.write("DELETE FROM @ WHERE id = ?", id)
	s.write("UPDATE @ SET n = n + 1")
}

func (s *site) rows() (all []siteRow) {
	rows, err := s.appDB.QueryContext(s.t.Context(), s.named("SELECT id, n, k FROM @ ORDER BY id"))
	if err != nil {
		s.t.Fatal(err)
	}
	defer rows.Close()

	for rows.Next() {
		var row siteRow
		if err := rows.Scan(&row.id, &row.n, &row.k); err != nil {
			s.t.Fatal(err)
		}
		all = append(all, row)
	}
	if err := rows.Err(); err != nil {
		s.t.Fatal(err)
	}
	return all
}

// load returns each key that the application would read now, with its correct value.
func (s *site) load() map[string]string {
	values := map[string]string{}
	for key, rows := range s.cached.of(s, s.rows()) {
		var objects []string
		for _, row := range rows {
			objects = append(objects, fmt.Sprintf(`{"id":%d,"n":%d}`, row.id, row.n))
		}

		values[key] = strings.Join(objects, ",")
		if !s.cached.written {
			values[key] = pickled + values[key]
		}
	}
	return values
}

// read reads all keys. Like any cache-aside reader, it stores only those that are missing, so it corrects no stale key.
func (s *site) read() {
	for key, value := range s.load() {
		s.used[key] = true
		if s.cached.written {
			continue
		}

		err := services.GoRedis(s.redis).SetArgs(s.t.Context(), key, value, redis.SetArgs{Mode: "NX", TTL: time.Hour}).Err()
		if err != nil && !errors.Is(err, redis.Nil) { // Nil means that the key exists
			s.t.Fatal(err)
		}
	}
}

// readForGood reads all keys when no delayed invalidation is left. Such an invalidation would hide that the next event is missed.
func (s *site) readForGood() {
	if !s.cached.written {
		s.eventually("the delayed invalidations to end", func() bool {
			sinceChange := time.Since(s.changedAt)
			return isYounger(s.status().SettledAgeMs, sinceChange)
		})
	}
	s.read()
}
