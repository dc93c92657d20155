package mysql_test

import (
	"errors"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	source "github.com/quiescehq/quiesce/internal/backend/mysql"
)

func TestFollowAddress_TakesTheSessionOfAnIdleConnectionAtTheLimitOfTheAccount(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	cfg, err := mysql.ParseDSN(f.dsn)
	if err != nil {
		t.Fatal(err)
	}
	cfg.User, cfg.Passwd = "l"+cfg.DBName[max(0, len(cfg.DBName)-28):], "pw"
	account := "'" + cfg.User + "'@'%'"
	f.exec("CREATE TABLE o (id INT PRIMARY KEY)", "CREATE USER "+account+" IDENTIFIED BY 'pw' WITH MAX_USER_CONNECTIONS 1",
		"GRANT SELECT ON o TO "+account)
	t.Cleanup(func() { _, _ = f.db.Exec("DROP USER " + account) })
	holder, other := open(t, source.Config{Name: "shop", DSN: cfg.FormatDSN()}), open(t, source.Config{Name: "shop", DSN: cfg.FormatDSN()})
	if err := holder.Ping(t.Context()); err != nil {
		t.Fatal(err)
	}

	if _, err := other.FollowAddress(t.Context()); !errors.Is(err, source.ErrAccountLimit) {
		t.Errorf("got %v without a connection to give up, want the limit", err)
	}
	harness.Eventually(t, harness.ReadyWithin, "the probe gets the only session", func() error {
		_, err := holder.FollowAddress(t.Context())
		return err
	})
}
