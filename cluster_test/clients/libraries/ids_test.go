package libraries

import (
	"context"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"uuid"

	gofrs "github.com/gofrs/uuid/v5"
	google "github.com/google/uuid"
	"github.com/oklog/ulid/v2"
	"github.com/rs/xid"
	"github.com/segmentio/ksuid"
	"github.com/shopspring/decimal"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// idTable is a table with an id of some type and a counter, whose keys are adopted.
type idTable struct {
	*blog
	name, template string
}

func (b *blog) newIDTable(name, columnType, spelling string) idTable {
	b.exec("CREATE TABLE " + name + " (id " + columnType + " PRIMARY KEY, n INT NOT NULL DEFAULT 0)")
	return idTable{b, name, name + ":{id" + spelling + "}"}
}

func (x idTable) declaration() string {
	return fmt.Sprintf("  %s: {adopt: ['%s']}\n", x.name, x.template)
}

// counterOf inserts a row with the id stored, and returns a function that reads its counter through a typed cache.
func counterOf[K comparable](x idTable, template string, key K, stored any, options ...redisquiesce.TypedOption) (read func() (n int, isHit bool)) {
	x.exec("INSERT INTO "+x.name+" (id) VALUES (?)", stored)
	options = append(options, redisquiesce.CheckShare(0), redisquiesce.MaxStale(0))
	counters, err := redisquiesce.NewTyped(x.cache, template, time.Hour, func(context.Context, K) (int, error) {
		return x.number("SELECT n FROM "+x.name+" WHERE id = ?", stored), nil
	}, options...)
	must(x, err)

	return func() (int, bool) {
		hits := x.cache.Stats().Hits
		n, err := counters.Get(x.Context(), key)
		must(x, err)
		return n, x.cache.Stats().Hits > hits
	}
}

func (x idTable) wantInvalidation(what string, read func() (int, bool), wantCached bool) {
	x.Helper()
	x.barrier()
	before, _ := read()
	if _, isHit := read(); isHit != wantCached {
		x.Errorf("%s under %s is cached: %t, want %t", what, x.template, isHit, wantCached)
	}

	x.exec("UPDATE " + x.name + " SET n = n + 1")
	x.barrier()
	if n, _ := read(); n != before+1 {
		x.Errorf("%s under %s has the value %d after an update, want %d", what, x.template, n, before+1)
	}
}

func wantCached[K comparable](x idTable, key K, stored any) {
	x.Helper()
	x.wantInvalidation(fmt.Sprintf("a %T", key), counterOf(x, x.template, key, stored), true)
}

func wantUncached[K comparable](x idTable, key K, stored any) {
	x.Helper()
	x.wantInvalidation(fmt.Sprintf("a %T", key), counterOf(x, x.template, key, stored), false)
}

// wantEveryUUIDCached takes the function with which a loader converts a UUID for the table's column.
func wantEveryUUIDCached(x idTable, stored func(uuid.UUID) any) {
	type userID uuid.UUID
	type structKey struct{ ID uuid.UUID }
	for _, check := range []func(uuid.UUID){
		func(id uuid.UUID) { wantCached(x, id, stored(id)) },
		func(id uuid.UUID) { wantCached(x, google.UUID(id), stored(id)) },
		func(id uuid.UUID) { wantCached(x, gofrs.UUID(id), stored(id)) },
		func(id uuid.UUID) { wantCached(x, sql.Null[uuid.UUID]{V: id, Valid: true}, stored(id)) },
		func(id uuid.UUID) { wantCached(x, structKey{id}, stored(id)) },
		func(id uuid.UUID) { wantCached(x, userID(id), stored(id)) },
		func(id uuid.UUID) {
			read := counterOf(x, "page:"+x.template, id, stored(id), redisquiesce.DependsOn(x.template))
			x.wantInvalidation("a dependency", read, true)
		},
	} {
		check(uuid.New())
	}
}

func TestTyped_UpdateInvalidatesTheKeyOfEveryTypeOfID(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.startNodes(1)
	b := w.blog(nodes.Config())

	file := "name: ids\ncaches:\n"
	table := func(columnType, spelling string) idTable {
		x := b.newIDTable(fmt.Sprint("t", strings.Count(file, "\n")), columnType, spelling)
		file += x.declaration()
		return x
	}
	char36, char32, char26, roomy := table("CHAR(36)", ""), table("CHAR(32)", ""), table("CHAR(26)", ""), table("VARCHAR(191)", "")
	binary, binaryAsUUID, binaryAsHex := table("BINARY(16)", ""), table("BINARY(16)", ":uuid"), table("BINARY(16)", ":HEX")
	varbinary, varbinaryAsText, binary12 := table("VARBINARY(64)", ""), table("VARBINARY(64)", ":text"), table("BINARY(12)", "")
	price, swapped := table("DECIMAL(10,2)", ""), table("BINARY(16)", ":uuid_swapped")
	texts := []idTable{char36}
	if strings.Contains(services.Value[string](t, w.db, "SELECT VERSION()"), "MariaDB") {
		texts = append(texts, table("UUID", ""))
	}
	shell := nodes.Shell()
	shell.Write(t, "ids.yaml", file)
	shell.Must(t, "quiesce apply -f ids.yaml --yes")

	for _, x := range texts {
		wantEveryUUIDCached(x, func(id uuid.UUID) any { return id.String() })
	}
	for _, x := range []idTable{binary, binaryAsUUID, binaryAsHex} {
		wantEveryUUIDCached(x, func(id uuid.UUID) any { return id[:] })
	}
	wantEveryUUIDCached(char32, func(id uuid.UUID) any { return hex.EncodeToString(id[:]) })

	// These ids go to the driver as they are.
	u, k, x, l := uuid.New(), ksuid.New(), xid.New(), ulid.Make()
	for _, table := range []idTable{roomy, varbinaryAsText} {
		wantCached(table, u, u.String())
		wantCached(table, k, k)
		wantCached(table, x, x)
	}
	wantCached(binary, l, l)
	wantCached(varbinary, l, l)

	// The loader converts these.
	wantCached(char26, l, l.String())
	inLowerCase := ulid.Make()
	wantCached(char26, inLowerCase, strings.ToLower(inLowerCase.String()))
	wantCached(binary12, x, x.Bytes())
	wantCached(price, "1.50", "1.5")

	// These columns have room for several forms.
	for _, table := range []idTable{roomy, varbinary} {
		id := uuid.New()
		wantCached(table, id, id.String())
	}
	wantCached(varbinary, k, k)
	wantCached(varbinary, u, u[:])
	wantCached(roomy, l, l.String())
	wantCached(roomy, uuid.Max(), strings.Repeat("f", 32))
	wantCached(roomy, [16]byte(k[:16]), uuid.UUID(k[:16]).String())
	wantCached(swapped, u, slices.Concat(u[6:8], u[4:6], u[:4], u[8:]))
	wantCached(swapped, l, l)

	// The leader never spells these so.
	wantUncached(binary, u.String(), u[:])
	wantUncached(price, "2.5", "2.5")

	_, err := redisquiesce.NewTyped(b.cache, price.template, time.Hour, func(context.Context, decimal.Decimal) (int, error) { return 0, nil })
	if !errors.Is(err, redisquiesce.ErrValue) {
		t.Errorf("a decimal key gets the error %v, want a refusal", err)
	}
}

func TestTyped_LearnsTheColumnOfKeysThatAreAdoptedAfterItsStart(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.startNodes(1)
	x, id := w.blog(nodes.Config()).newIDTable("late", "BINARY(16)", ""), uuid.New()
	read := counterOf(x, x.template, id, id[:])

	nodes.Shell().Must(t, "quiesce cache adopt late --key '"+x.template+"'")
	x.wantInvalidation("a UUID, before its column is known", read, true)

	harness.Until(t, "the value to need no other key", func() bool {
		x.redis.Del(t.Context(), "late:"+id.String())
		_, isHit := read()
		return isHit
	})
	x.wantInvalidation("a UUID", read, true)
}

func TestTyped_AndEventsFollowAColumnThatGetsRoomForDashes(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.startNodes(1)
	x, id := w.blog(nodes.Config()).newIDTable("widened", "VARCHAR(32)", ""), google.New()
	nodes.Shell().Must(t, "quiesce cache adopt widened --way direct --key '"+x.template+"'")
	x.exec("ALTER TABLE widened MODIFY id VARCHAR(64)")

	read := counterOf(x, x.template, id, id)
	read()
	if _, isHit := read(); !isHit {
		t.Fatal("the value is not cached")
	}

	for i, change := range []client.Change{{PK: id}, {OldKey: id}, {OldKey: id, PK: google.New()}} {
		x.exec("UPDATE widened SET n = n + 1")
		change.Mapping = "widened"
		_, err := x.app.Sync(nil).Enqueue(t.Context(), change)
		must(t, err)
		harness.Until(t, fmt.Sprint("the new value after ", change), func() bool {
			n, _ := read()
			return n == i+1
		})
	}
}

func TestTyped_CachesAValueWithAnIDOfBytesUnderItsText(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.startNodes(1)
	x, id := w.blog(nodes.Config()).newIDTable("roomy", "VARCHAR(191)", ""), ulid.Make()
	nodes.Shell().Must(t, "quiesce cache adopt roomy --key '"+x.template+"'")

	type row struct{ ID ulid.ULID }
	loads := 0
	rows, err := redisquiesce.NewTyped(x.cache, x.template, time.Hour, func(context.Context, string) (row, error) {
		loads++
		return row{id}, nil
	}, redisquiesce.CheckShare(0), redisquiesce.MaxStale(0))
	must(t, err)
	for range 2 {
		_, err := rows.Get(t.Context(), id.String())
		must(t, err)
	}
	if loads != 1 {
		t.Errorf("two reads have taken %d loads, want 1", loads)
	}
}

func TestEnqueueTx_InvalidatesTheKeyOfAUUID(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	must(t, client.CreateOutboxTables(t.Context(), w.db))
	nodes := harness.Start(t, harness.Options{Nodes: 1, MySQL: w.dsn, Outbox: w.dsn, Redis: w.server.Addr})
	b, id := w.blog(nodes.Config()), uuid.New()

	for x, stored := range map[idTable]any{
		b.newIDTable("texts", "CHAR(36)", ""):                  id.String(),
		b.newIDTable("digits", "CHAR(32)", ""):                 hex.EncodeToString(id[:]),
		b.newIDTable("roomy_texts", "VARCHAR(191)", ""):        id.String(),
		b.newIDTable("roomy_digits", "VARCHAR(36)", ""):        hex.EncodeToString(id[:]),
		b.newIDTable("bytes", "BINARY(16)", ""):                id[:],
		b.newIDTable("swapped", "BINARY(16)", ":uuid_swapped"): slices.Concat(id[6:8], id[4:6], id[:4], id[8:]),
		b.newIDTable("undeclared", "BINARY(16)", ""):           slices.Concat(id[6:8], id[4:6], id[:4], id[8:]),
		b.newIDTable("binary_texts", "VARBINARY(36)", ":text"): id.String(),
	} {
		nodes.Shell().Must(t, "quiesce cache adopt "+x.name+" --way outbox --key '"+x.template+"'")
		read := counterOf(x, x.template, id, stored)
		for i, change := range []client.Change{{PK: id}, {OldKey: id, PK: uuid.New()}, {OldKey: uuid.New(), PK: id}} {
			read()
			if _, isHit := read(); !isHit {
				t.Fatalf("%s is not cached", x.template)
			}

			tx, err := w.db.Begin()
			must(t, err)
			_, err = tx.Exec("UPDATE " + x.name + " SET n = n + 1")
			must(t, err)
			change.Mapping = x.name
			_, err = b.app.EnqueueTx(t.Context(), tx, "main", change)
			must(t, errors.Join(err, tx.Commit()))

			b.barrier()
			if n, _ := read(); n != i+1 {
				t.Errorf("%s has the value %d after the event %v, want %d", x.template, n, change, i+1)
			}
		}
	}
}

func TestTyped_IsNotStaleAfterAMigrationThatGivesIDsAnotherForm(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.startNodes(1)
	x, id := w.blog(nodes.Config()).newIDTable("migrated", "CHAR(32)", ""), uuid.New()
	nodes.Shell().Must(t, "quiesce cache adopt migrated --key '"+x.template+"'")
	x.exec("INSERT INTO migrated (id) VALUES (?)", hex.EncodeToString(id[:]))

	const maxStale = 5 * time.Second // a shorter one makes a busy machine load for every read
	counters, err := redisquiesce.NewTyped(x.cache, x.template, time.Hour, func(context.Context, uuid.UUID) (int, error) {
		return x.number("SELECT n FROM migrated"), nil
	}, redisquiesce.CheckShare(0), redisquiesce.MaxStale(maxStale))
	must(t, err)
	read := func() (n int, isHit bool) {
		hits := x.cache.Stats().Hits
		n, err := counters.Get(t.Context(), id)
		must(t, err)
		return n, x.cache.Stats().Hits > hits
	}

	x.exec("ALTER TABLE migrated MODIFY id CHAR(36)")
	x.exec("UPDATE migrated SET id = ?", id.String())

	// The bound is the subject, so the last read comes just after it.
	x.barrier()
	harness.Until(t, "a hit", func() bool {
		_, isHit := read()
		return isHit
	})
	for want := 1; want <= 2; want++ {
		x.exec("UPDATE migrated SET n = n + 1")
		time.Sleep(maxStale + 100*time.Millisecond)
		if n, _ := read(); n != want {
			t.Fatalf("the value is %d after MaxStale, want %d", n, want)
		}
	}
}
