package mysql_test

import (
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// blockedTable is the table t on a server of its own, beside the table other.
type blockedTable struct {
	fixture
	m        *mapping.Mapping
	sessions *sql.DB
}

func newBlockedTable(t *testing.T) blockedTable {
	f := fixtureOn(t, services.Own(t).MySQLDSN)
	f.exec("CREATE TABLE t (id INT PRIMARY KEY, v INT)", "INSERT INTO t VALUES (1, 0)", "CREATE TABLE other (id INT PRIMARY KEY)")
	return blockedTable{fixture: f, m: f.compile("t", []string{"id"}, "v"), sessions: services.Open(t, f.dsn)}
}

// begin returns an open transaction that has read a table, and the id of its session.
func (b blockedTable) begin(table string) (tx *sql.Tx, session string) {
	b.Helper()
	tx, err := b.sessions.BeginTx(b.Context(), nil)
	if err != nil {
		b.Fatal(err)
	}
	if err := tx.QueryRow("SELECT CONNECTION_ID(), COUNT(*) FROM "+table+" WHERE id > 0").Scan(&session, new(int)); err != nil {
		b.Fatal(err)
	}
	return tx, session
}

// migrate starts a statement, which ends with the test at the latest.
func (b blockedTable) migrate(statement string) {
	var migration sync.WaitGroup
	migration.Go(func() { _, _ = b.sessions.Exec(statement) })
	b.Cleanup(migration.Wait)
}

// awaitMigration waits until the statement that begins with a word meets a condition on PROCESSLIST.
func (b blockedTable) awaitMigration(word, condition string) {
	b.Helper()
	harness.Until(b.T, condition, func() bool {
		return b.number(fmt.Sprintf("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE INFO LIKE '%s %%' AND %s", word, condition)) > 0
	})
}

// suspects reads the locked table, and returns the sessions that the source then names as possible holders.
func (b blockedTable) suspects() []string {
	b.Helper()
	for range 2 {
		if _, err := b.source.ReadRow(b.Context(), b.m, []string{"1"}); !errors.Is(err, mysql.ErrLocked) {
			b.Fatalf("the read returned %v, want ErrLocked", err)
		}
	}
	_, holders, _ := strings.Cut(b.source.Blockers(b.m.Spec().TableName()), ";")
	return regexp.MustCompile(`\d+`).FindAllString(holders, -1)
}

const waitsForLock = "STATE LIKE '%metadata lock'"

func TestBlockers_IncludeATransactionThatBeganDuringAnOnlineAlter(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	b := newBlockedTable(t)
	_, bystander := b.begin("other")
	first, _ := b.begin("t")
	b.migrate("ALTER TABLE t ADD INDEX (v), ALGORITHM=INPLACE, LOCK=NONE")
	b.awaitMigration("ALTER", waitsForLock+" AND TIME >= 3")

	// This read queues behind the ALTER, so it gets its lock as soon as the ALTER goes online, and holds up its end.
	began := make(chan string, 1)
	var reader sync.WaitGroup
	reader.Go(func() {
		defer close(began)
		_, session := b.begin("t")
		began <- session
	})
	b.awaitMigration("SELECT CONNECTION_ID(),", waitsForLock)
	if err := first.Commit(); err != nil {
		t.Fatal(err)
	}
	holder := <-began
	reader.Wait()
	b.awaitMigration("ALTER", waitsForLock)

	if got, want := b.suspects(), []string{bystander, holder}; !slices.Equal(got, want) {
		t.Errorf("got the sessions %v, want %v, because the server does not tell them apart", got, want)
	}

	// A transaction that begins during the wait cannot be its cause.
	time.Sleep(3 * time.Second)
	b.begin("other")
	time.Sleep(3 * time.Second) // the source asks every five seconds
	if got, want := b.suspects(), []string{bystander, holder}; !slices.Equal(got, want) {
		t.Errorf("later got the sessions %v, want %v", got, want)
	}
}

func TestBlockers_OfAStatementThatLocksOnceAreOlderThanIt(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	b := newBlockedTable(t)
	_, holder := b.begin("t")
	b.migrate("TRUNCATE t")
	b.awaitMigration("TRUNCATE", waitsForLock+" AND TIME >= 3")
	b.begin("other")

	if got := b.suspects(); !slices.Equal(got, []string{holder}) {
		t.Errorf("got the sessions %v, want only %s", got, holder)
	}
}
