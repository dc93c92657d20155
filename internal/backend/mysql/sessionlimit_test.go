package mysql_test

import (
	"errors"
	"sync"
	"testing"

	"github.com/go-sql-driver/mysql"

	source "github.com/quiescehq/quiesce/internal/backend/mysql"
)

// limitedAccount returns the DSN of a new account with a clause of limits.
func (f fixture) limitedAccount(limits string) string {
	f.Helper()
	cfg, err := mysql.ParseDSN(f.dsn)
	if err != nil {
		f.Fatal(err)
	}
	cfg.User, cfg.Passwd = "l"+cfg.DBName[max(0, len(cfg.DBName)-28):], "pw"
	account := "'" + cfg.User + "'@'%'"
	f.exec("CREATE TABLE o (id INT PRIMARY KEY)", "CREATE USER "+account+" IDENTIFIED BY 'pw' WITH "+limits, "GRANT SELECT ON o TO "+account)
	f.Cleanup(func() { _, _ = f.db.Exec("DROP USER " + account) })
	return cfg.FormatDSN()
}

func TestSessionLimit_PoolsOfAnAccountShareItsSessions(t *testing.T) {
	t.Parallel()
	config := source.Config{Name: "shop", DSN: newFixture(t).limitedAccount("MAX_USER_CONNECTIONS 5"), Sharing: &source.Sharing{}}

	// The first pool gets all sessions before the second one wants any.
	for _, pool := range []*source.Source{open(t, config), open(t, config)} {
		var callers sync.WaitGroup
		for range 16 {
			callers.Go(func() {
				if _, err := pool.Pool().ExecContext(t.Context(), "DO SLEEP(0.02)"); err != nil {
					t.Error(err)
				}
			})
		}
		callers.Wait()
	}
}

func TestSessionLimit_LimitPerHourClosesNoConnection(t *testing.T) {
	t.Parallel()
	pool := open(t, source.Config{Name: "shop", DSN: newFixture(t).limitedAccount("MAX_CONNECTIONS_PER_HOUR 1")})
	if err := pool.Ping(t.Context()); err != nil {
		t.Fatal(err)
	}

	if _, err := pool.FollowAddress(t.Context()); !errors.Is(err, source.ErrAccountLimit) {
		t.Errorf("got %v for a second login, want the limit", err)
	}
	if err := pool.Ping(t.Context()); err != nil {
		t.Errorf("the pool has lost its only connection: %v", err)
	}
}
