package mysql_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/replies"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestOpen_BadDSNIsRefusedWithoutQuotingIt(t *testing.T) {
	t.Parallel()
	for _, dsn := range []string{
		"",
		"app:s3cret@tcp(127.0.0.1:3306)",
		"app:s3cret@tcp(127.0.0.1:3306)/",
		"app:s3cret@tcp(127.0.0.1:3306/shop",
		"app:s3cret@carrier(pigeon)/shop?timeout=s3cret",
		"app:x@tcp(127.0.0.1:3306)/shop?ssl-mode=s3cret",
		"postgres://app:s3cret@127.0.0.1/shop",
		"app:x@tcp(127.0.0.1:3306)/shop?tls=s3cret",
	} {
		source, err := mysql.Open(mysql.Config{Name: "shop", DSN: dsn, QueryTimeout: 20 * time.Second})
		if !errors.Is(err, mysql.ErrDSN) {
			t.Errorf("Open(%q) = %v, want ErrDSN", dsn, err)
		}
		if err != nil && strings.Contains(err.Error(), "s3cret") {
			t.Errorf("error quotes the DSN: %v", err)
		}
		if source != nil {
			source.Close()
		}
	}
}

func TestOpen_ServerThatIsDownIsNoError(t *testing.T) {
	t.Parallel()
	source := open(t, mysql.Config{Name: "shop", DSN: "app:s3cret@tcp(127.0.0.1:1)/shop"})
	_, err := source.Identity(t.Context())
	if !errors.Is(err, mysql.ErrUnreachable) {
		t.Errorf("Identity = %v, want ErrUnreachable", err)
	}
	if strings.Contains(fmt.Sprint(err), "s3cret") {
		t.Errorf("error holds the password: %v", err)
	}
}

// Opening a connection takes several answers, here longer than a call may take. Each call ends in time, and one of them
// gets the connection. Describing a table takes more questions than would fit into one time limit.
func TestOpen_SlowServerIsReachedByLaterCalls(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	f := newFixture(t)
	cfg, err := driver.ParseDSN(f.dsn)
	if err != nil {
		t.Fatal(err)
	}
	f.exec("CREATE TABLE things (id INT PRIMARY KEY)")
	const late, queryTimeout = 700 * time.Millisecond, 2 * time.Second
	distant := replies.New(t, replies.MySQL, cfg.Addr, 0, "")
	distant.Slow(late)
	cfg.Addr, cfg.TLSConfig = distant.Addr, "false" // the proxy reads the packets
	source := open(t, mysql.Config{Name: "shop", DSN: cfg.FormatDSN(), QueryTimeout: queryTimeout})
	failed := 0
	for until := time.Now().Add(time.Minute); ; failed++ {
		began := time.Now()
		_, err := source.ThreadsRunning(t.Context())
		if took := time.Since(began); took > queryTimeout+5*time.Second {
			t.Errorf("a call took %s", took)
		}
		if err == nil {
			break
		}
		if !errors.Is(err, mysql.ErrUnreachable) || time.Now().After(until) {
			t.Fatal(err)
		}
	}
	if failed == 0 {
		t.Error("the first call succeeded, so the server is too fast for this test")
	}
	if columns, err := source.Columns(t.Context(), "things"); err != nil || len(columns) != 1 {
		t.Errorf("%v, %v", columns, err)
	}
}

func TestOpen_WrongPasswordIsDenied(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	cfg, err := driver.ParseDSN(f.dsn)
	if err != nil {
		t.Fatal(err)
	}
	cfg.User, cfg.Passwd = "nobody_known", "s3cret"
	source := open(t, mysql.Config{Name: "shop", DSN: cfg.FormatDSN(), QueryTimeout: 20 * time.Second})
	_, err = source.Identity(t.Context())
	if !errors.Is(err, mysql.ErrDenied) || strings.Contains(err.Error(), "s3cret") {
		t.Errorf("Identity = %v, want ErrDenied without the password", err)
	}
}

// So that it does not reveal which users exist, MySQL picks a random authentication plugin for each unknown name. In 8.4
// one of the three is not loaded, and the server reports that in place of a wrong password.
func TestOpen_EveryUnknownUserIsDenied(t *testing.T) {
	t.Parallel()
	cfg, err := driver.ParseDSN(newFixture(t).dsn)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 30 {
		cfg.User = fmt.Sprint("mistyped", i)
		source := open(t, mysql.Config{Name: "shop", DSN: cfg.FormatDSN(), QueryTimeout: 20 * time.Second})
		_, err := source.Identity(t.Context())
		if !errors.Is(err, mysql.ErrDenied) || mysql.ErrorNumber(err) == 1524 && !strings.Contains(err.Error(), "check the user name") {
			t.Errorf("Identity of %s = %v, want ErrDenied that points to the user", cfg.User, err)
		}
	}
}

// Each server has its own error number for this.
func TestOpen_LockedAccountIsDenied(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	cfg, err := driver.ParseDSN(f.dsn)
	if err != nil {
		t.Fatal(err)
	}
	cfg.User, cfg.Passwd = "l"+cfg.DBName, "pw"
	f.exec("CREATE USER '"+cfg.User+"'@'%' IDENTIFIED BY 'pw'", "ALTER USER '"+cfg.User+"'@'%' ACCOUNT LOCK")
	t.Cleanup(func() { f.db.Exec("DROP USER '" + cfg.User + "'@'%'") })
	if _, err := open(t, mysql.Config{Name: "shop", DSN: cfg.FormatDSN(), QueryTimeout: 20 * time.Second}).Identity(t.Context()); !errors.Is(err, mysql.ErrDenied) {
		t.Errorf("Identity = %v, want ErrDenied", err)
	}
}

func TestSession_IsFixedWhateverTheDSNAndTheServerSay(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	source := open(t, mysql.Config{Name: "shop", DSN: f.dsn + "?parseTime=true&tinyInt1IsBool=true&charset=latin1&interpolateParams=false&loc=Local", QueryTimeout: 20 * time.Second})
	variables := map[string]string{
		"@@autocommit": "1", "@@time_zone": "+00:00", "@@character_set_results": "utf8mb4", "@@character_set_client": "utf8mb4", "@@sql_mode": "STRICT_TRANS_TABLES,NO_ENGINE_SUBSTITUTION",
	}
	id, err := source.Identity(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if id.Flavour == "mariadb" {
		variables["@@tx_isolation"] = "REPEATABLE-READ"
		variables["@@wsrep_sync_wait"] = "1"
	} else {
		variables["@@transaction_isolation"] = "REPEATABLE-READ"
	}
	for variable, want := range variables {
		var got string
		if err := source.Pool().QueryRowContext(t.Context(), "SELECT "+variable).Scan(&got); err != nil || got != want {
			t.Errorf("%s = %q, %v; want %q", variable, got, err, want)
		}
	}
	f.exec("CREATE TABLE flags (flag TINYINT(1))", "INSERT INTO flags VALUES (2)")
	var flag string
	if err := source.Pool().QueryRowContext(t.Context(), "SELECT flag FROM flags").Scan(&flag); err != nil || flag != "2" {
		t.Errorf("a TINYINT(1) of 2 is read as %q, %v", flag, err)
	}
	var prepared, count string
	if err := source.Pool().QueryRowContext(t.Context(), "SELECT ?", "x").Scan(&count); err != nil {
		t.Fatal(err)
	}
	if err := source.Pool().QueryRowContext(t.Context(), "SHOW SESSION STATUS LIKE 'Com_stmt_prepare'").Scan(&prepared, &count); err != nil || count != "0" {
		t.Errorf("prepared statements = %s, %v; want 0: the binary protocol prints values differently", count, err)
	}
}

func TestIdentity_SaysWhoAnswered(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id, err := f.source.Identity(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if id.Version == "" || id.ReadOnly || id.Database == "" || (id.Flavour != "mariadb" && id.Flavour != "mysql") {
		t.Errorf("Identity = %+v", id)
	}
}

func TestColumns_DescribeTheTableAsItIs(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.exec("CREATE TABLE o (v BIGINT UNSIGNED NULL, b INT NOT NULL, doc JSON, txt LONGTEXT, `a``b` SMALLINT, bin VARBINARY(9), e ENUM('unsigned zerofill'), z INT ZEROFILL, PRIMARY KEY (`a``b`, b))")
	got, err := f.source.Columns(t.Context(), "o")
	if err != nil {
		t.Fatal(err)
	}
	byName := make(map[string]mapping.Column)
	for _, c := range got {
		c.Type, c.Collation = "", "" // display widths and defaults differ between the flavours
		byName[c.Name] = c
	}
	for _, want := range []mapping.Column{
		{Name: "v", Kind: mapping.KindInteger, Bits: 64, Unsigned: true, Nullable: true},
		{Name: "b", Kind: mapping.KindInteger, Bits: 32, KeyPart: 2},
		{Name: "a`b", Kind: mapping.KindInteger, Bits: 16, KeyPart: 1},
		{Name: "doc", Kind: mapping.KindJSON, Nullable: true},
		{Name: "txt", Kind: mapping.KindText, Nullable: true},
		{Name: "bin", Kind: mapping.KindBinary, Length: 9, Nullable: true},
		{Name: "e", Kind: mapping.KindText, Nullable: true},
		{Name: "z", Kind: mapping.KindInteger, Bits: 32, Unsigned: true, Nullable: true},
	} {
		if byName[want.Name] != want {
			t.Errorf("column %+v, want %+v", byName[want.Name], want)
		}
	}
	for _, table := range []string{"missing", "O", "o ", "o' OR '1'='1"} {
		if _, err := f.source.Columns(t.Context(), table); !errors.Is(err, mysql.ErrTableChanged) {
			t.Errorf("Columns(%q) = %v, want ErrTableChanged", table, err)
		}
	}
}

func TestCheck_RefusesWhatWouldFailLater(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.exec("CREATE TABLE o (id INT PRIMARY KEY, v INT, secret INT)", "CREATE TABLE slug (name VARCHAR(20) PRIMARY KEY, v INT)", "CREATE TABLE loose (id INT)")
	ok := specOf("o", []string{"id"}, "v")
	checked, err := f.source.Check(t.Context(), ok)
	if err != nil || checked.Sample != nil || len(checked.Columns) != 3 {
		t.Fatalf("Check of an empty table = %+v, %v", checked, err)
	}
	f.exec("INSERT INTO o VALUES (7, 8, 9)")
	if checked, err = f.source.Check(t.Context(), ok); err != nil || checked.Sample == nil || checked.Sample.PK[0] != "7" {
		t.Errorf("Check = %+v, %v; want row 7 as the sample", checked, err)
	}
	for name, spec := range map[string]mapping.Spec{
		"text key": specOf("slug", []string{"name"}, "v"), "no key": specOf("loose", []string{"id"}, "id"), "unknown column": specOf("o", []string{"id"}, "w"), "empty": {},
	} {
		_, err := f.source.Check(t.Context(), spec)
		if _, invalid := errors.AsType[*mapping.InvalidError](err); !invalid {
			t.Errorf("%s: Check = %v, want an InvalidError", name, err)
		}
	}
	if _, err := f.source.Check(t.Context(), specOf("missing", []string{"id"}, "v")); !errors.Is(err, mysql.ErrTableChanged) {
		t.Errorf("missing table: %v, want ErrTableChanged", err)
	}
}

func TestCheck_AccountWithoutTheRightToReadIsDenied(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	cfg, err := driver.ParseDSN(f.dsn)
	if err != nil {
		t.Fatal(err)
	}
	f.exec("CREATE TABLE o (id INT PRIMARY KEY, v INT)")
	user := fmt.Sprintf("u%d", time.Now().UnixNano())
	// With UPDATE alone, information_schema shows the table, but it cannot be read.
	f.exec("CREATE USER "+user+"@'%' IDENTIFIED BY 'pw'", "GRANT UPDATE ON o TO "+user+"@'%'")
	t.Cleanup(func() { f.db.Exec("DROP USER " + user + "@'%'") })
	cfg.User, cfg.Passwd = user, "pw"
	source := open(t, mysql.Config{Name: "shop", DSN: cfg.FormatDSN(), QueryTimeout: 20 * time.Second})
	if _, err := source.Check(t.Context(), specOf("o", []string{"id"}, "v")); !errors.Is(err, mysql.ErrDenied) {
		t.Errorf("Check = %v, want ErrDenied", err)
	}
}
