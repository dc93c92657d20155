package firstuse

import (
	"database/sql"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

func TestMain(m *testing.M) {
	os.Exit(harness.Main(m))
}

// password needs escaping in a URL, in YAML and in a shell.
const (
	password        = `p@ss/w#rd $x"1`
	escapedPassword = "p%40ss%2Fw%23rd%20%24x%221"
)

// user has a shell with both programs, a database shop with a table orders, and a Redis with a password. In the shell,
// $M and $R are their URLs, and $DB and $CACHE their addresses.
type user struct {
	harness.Shell
	t       *testing.T
	servers *services.Instance
	db      *sql.DB
	redis   *services.RedisServer
	addr    string // of MySQL
}

func newUser(t *testing.T) *user {
	u := &user{t: t, servers: services.Own(t), redis: services.OwnRedis(t, "--requirepass", password)}
	account, err := mysql.ParseDSN(u.servers.MySQLAdminDSN)
	must(t, err)
	account.MultiStatements, u.addr = true, account.Addr
	u.db, err = sql.Open("mysql", account.FormatDSN())
	must(t, err)
	t.Cleanup(func() { _ = u.db.Close() })
	u.exec(`CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY, item TEXT); INSERT INTO shop.orders VALUES (1, 'lamp');
		CREATE USER admin@'%' IDENTIFIED BY '` + password + `'; GRANT ALL ON *.* TO admin@'%' WITH GRANT OPTION;
		CREATE USER app@'%' IDENTIFIED BY 'app'; GRANT SELECT, INSERT, UPDATE, DELETE ON shop.* TO app@'%'`)
	home := t.TempDir()
	for _, name := range []string{"quiesce", "quiesce-node"} {
		must(t, os.Symlink(harness.Build(t, "", "cmd/"+name), filepath.Join(home, name+"~")))
	}
	u.Shell = harness.Shell{Dir: home, Env: []string{harness.Path(home + "/bin"), "HOME=" + home, "DB=" + u.addr, "CACHE=" + u.redis.Addr,
		"M=mysql://admin:" + escapedPassword + "@" + u.addr + "/shop", "R=redis://:" + escapedPassword + "@" + u.redis.Addr,
		"NOBODY=" + harness.FreeAddr(t)}}
	u.Must(t, "mkdir bin; mv quiesce~ bin/quiesce; mv quiesce-node~ bin/quiesce-node")
	return u
}

func (u *user) exec(statements string) {
	u.t.Helper()
	services.Exec(u.t, u.db, statements)
}

// answers returns an error unless a script exits with the code and prints all the parts, and no password.
func (u *user) answers(script string, code int, parts ...string) error {
	out, got := u.Try(u.t, script)
	for _, part := range parts {
		if !strings.Contains(out, part) {
			return fmt.Errorf("$ %s\nlacks %q in:\n%s", script, part, out)
		}
	}
	if got != code || strings.Contains(out, password) || strings.Contains(out, escapedPassword) {
		return fmt.Errorf("$ %s\nexits with %d, want %d and no password:\n%s", script, got, code, out)
	}
	u.t.Logf("$ %s\n%s", script, out)
	return nil
}

func (u *user) want(script string, code int, parts ...string) {
	u.t.Helper()
	must(u.t, u.answers(script, code, parts...))
}

func (u *user) await(script string, code int, parts ...string) {
	u.t.Helper()
	harness.Eventually(u.t, harness.ReadyWithin, "the answer", func() error { return u.answers(script, code, parts...) })
}

func (u *user) start(script, ready string) *harness.Process {
	u.t.Helper()
	p := u.Start(u.t, "exec "+script)
	p.AwaitOutput(u.t, ready)
	return p
}

// followsAChange changes the row, and checks its key.
func (u *user) followsAChange(item string) {
	u.t.Helper()
	u.exec("UPDATE shop.orders SET item = '" + item + "'")
	u.want("quiesce cache wait orders", 0)
	if got := u.redis.Get("orders:1"); got != `{"id":1,"item":"`+item+`"}` {
		u.t.Errorf("Redis has %q", got)
	}
}

func (u *user) accounts() int {
	return services.Value[int](u.t, u.db, `SELECT COUNT(*) FROM mysql.user WHERE user LIKE 'quiesce\_%'`)
}

func freePort(t *testing.T) string {
	_, port, _ := net.SplitHostPort(harness.FreeAddrs(t, 3))
	return port
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
