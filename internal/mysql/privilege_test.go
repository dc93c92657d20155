package mysql_test

import (
	"strings"
	"testing"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/internal/mysql"
)

func TestDatabaseScope_NamesOneDatabase(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("é", 60)
	for _, c := range []struct {
		database       string
		partialRevokes bool
		want           string
	}{
		{"shop", false, "`shop`.*"},
		{"shop_1", false, "`shop\\_1`.*"},
		{"a%b\\c`d", false, "`a\\%b\\\\c``d`.*"},
		{"shop_1%", true, "`shop_1%`.*"},
		{long + "_a_", false, "`" + long + "\\_a_`.*"},
	} {
		if got := mysql.DatabaseScope(c.database, c.partialRevokes); got != c.want {
			t.Errorf("%s, partial_revokes %t: %s, want %s", c.database, c.partialRevokes, got, c.want)
		}
	}
}

// The name of a test's database has an underscore, so the account begins with a grant that has a wildcard.
func TestLacks_ItsGrantTakesNoPrivilegeAway(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.exec("CREATE TABLE t (id INT PRIMARY KEY)")
	reader, _ := f.as("w", "SELECT ON DB.*")
	cfg, err := driver.ParseDSN(reader.dsn)
	if err != nil {
		t.Fatal(err)
	}
	account, err := mysql.OpenAccount(mysql.Config{Name: "shop", DSN: reader.dsn})
	if err != nil {
		t.Fatal(err)
	}
	defer account.Close()
	wanted := []mysql.Privilege{{Name: "TRIGGER"}}
	grants, err := account.Lacks(t.Context(), wanted)
	if err != nil || len(grants) != 1 || !strings.Contains(grants[0], mysql.DatabaseScope(cfg.DBName, false)) {
		t.Fatalf("got %q, %v; want one grant on the database %s", grants, err, cfg.DBName)
	}
	f.exec(grants...)
	account.Reconnect()
	if left, err := account.Lacks(t.Context(), wanted); err != nil || len(left) > 0 {
		t.Errorf("after %q it lacks %q, %v", grants, left, err)
	}
	if err := account.Each(t.Context(), "SELECT id FROM t", nil, func(map[string]string) {}); err != nil {
		t.Errorf("after %q: %v", grants, err)
	}
}
