package node

import (
	"database/sql"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// Both primaries are switched under a running node, with the servers' default settings.
func TestSwitch_CacheFollowsBothNewPrimaries(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	former, next := services.Own(t), services.Own(t)
	var accounts []*driver.Config
	var admins []*shop
	for _, pair := range []*services.Instance{former, next} {
		cfg, err := driver.ParseDSN(pair.MySQLDSN)
		if err != nil {
			t.Fatal(err)
		}
		db, err := sql.Open("mysql", pair.MySQLDSN)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		admin := &shop{db: db}
		admin.exec(t, "CREATE DATABASE app", "CREATE USER node@'%' IDENTIFIED BY 'pw'", "GRANT ALL ON *.* TO node@'%'",
			"CREATE TABLE app.t (id INT PRIMARY KEY, price INT, note JSON)", "INSERT INTO app.t VALUES (1, 10, '1')")
		cfg.User, cfg.Passwd, cfg.DBName = "node", "pw", "app"
		accounts, admins = append(accounts, cfg), append(admins, admin)
	}
	formerRedis := services.OwnRedis(t)
	source, target := services.NewAddress(t, accounts[0].Addr), services.NewAddress(t, formerRedis.Addr)
	accounts[0].Addr = source.Addr
	s := shopAt(t, services.Services{MySQLDSN: accounts[0].FormatDSN(), RedisAddr: target.Addr})
	s.put(t, "t")
	s.triggers(t, "t")
	row := func(id, price int, note string) string {
		return fmt.Sprintf(`{"id":%d,"price":%d,"note":%s}`, id, price, note)
	}
	for price := 89; price <= 98; price++ { // more commits than the other server will have
		s.exec(t, fmt.Sprint("UPDATE t SET price = ", price))
	}
	s.caches(t, "before", "t", row(1, 98, "1"), "", "")
	s.eventually(t, "the leader knows the source", func() (_ string, known bool) {
		s.node.replica.View(func(st *fsm.State) { _, known = st.Server(fsm.ServerSource, "main") })
		return "", known
	})

	host, port, _ := net.SplitHostPort(next.RedisAddr)
	formerRedis.Do("REPLICAOF", host, port)
	target.Move(next.RedisAddr)
	began := time.Now()
	s.exec(t, "UPDATE t SET price = 99")
	s.caches(t, "after the switch of Redis", "t", row(1, 99, "1"), "", "")
	t.Logf("Redis: %v", time.Since(began))

	// The new server lacks the updates, and has a row of nearly the largest size.
	const size = 8<<20 - 100
	admins[1].exec(t, fmt.Sprintf("INSERT INTO app.t VALUES (2, 1, JSON_QUOTE(REPEAT('x', %d)))", size))
	schema, err := mysql.OpenSchema(mysql.Config{Name: "main", DSN: accounts[1].FormatDSN(), QueryTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer schema.Close()
	if err := schema.CreateOutboxTables(t.Context()); err != nil {
		t.Fatal(err)
	}
	(&shop{schema: schema}).triggers(t, "t")
	admins[0].exec(t, "SET GLOBAL read_only = 1")
	source.Move(accounts[1].Addr)
	began = time.Now()
	admins[1].exec(t, "INSERT INTO app.t VALUES (3, 1, '1')")
	s.eventually(t, "a change on the new server", func() (string, bool) { return "", s.cached(t, "t")[2] != "" })
	t.Logf("MySQL: %v", time.Since(began))
	want := []string{row(1, 10, "1"), row(2, 1, `"`+strings.Repeat("x", size)+`"`), row(3, 1, "1")}
	// With the race detector, comparing that row takes a quarter of a minute on a calm machine.
	harness.Eventually(t, 5*time.Minute, "the cache after the switch of MySQL", func() error {
		var running fsm.Reconciliation
		s.node.replica.View(func(st *fsm.State) { running, _ = st.Unfinished("t") })
		if have := s.cached(t, "t"); !slices.Equal(have, want) {
			return fmt.Errorf("%.50q; reconciliation %d is %q", have, running.ID, running.State)
		}
		return nil
	})
	t.Logf("MySQL, with the reconciliation: %v", time.Since(began))
}
