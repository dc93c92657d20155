package install

import (
	"database/sql"
	"fmt"
	"net"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const applicationTables = 30

// team runs a whole application from the deb, on servers that it shares with others.
type team struct {
	*user
	servers *services.Instance
	redis   *services.RedisServer
	db      *sql.DB
	server  server
	before  string // what the servers held before Quiesce came
}

func newTeam(t harness.T, d dist) *team {
	x := &team{user: newUser(t), servers: services.Own(t), redis: services.OwnRedis(t)}
	var err error
	if x.db, err = sql.Open("mysql", x.servers.MySQLAdminDSN+"?multiStatements=true"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = x.db.Close() })
	x.exec(t, "CREATE DATABASE library; CREATE DATABASE billing; CREATE TABLE billing.fees (id INT PRIMARY KEY); INSERT INTO billing.fees VALUES (1)")
	for i := range applicationTables {
		x.exec(t, fmt.Sprintf("CREATE TABLE library.shelf_%d (id INT PRIMARY KEY, title TEXT, pages INT); INSERT INTO library.shelf_%[1]d VALUES (1, 'Emma', 474)", i))
	}
	x.redis.Do("MSET", "login:ada", "1", "book:1", "pickled")
	x.before = x.contents(t)
	deb := d.path("linux_"+runtime.GOARCH, "deb")
	x.Must(t, `mkdir -p var/lib/dpkg; dpkg --root "$PWD" --log dpkg.log --force-not-root --force-bad-path --install "$1"`, deb)
	if booted := boot(t, deb); booted != nil {
		x.server = booted
	} else {
		x.server = &withoutSystemd{Shell: x.Shell, whole: t}
	}
	return x
}

func (x *team) exec(t harness.T, statements string) {
	services.Exec(t, x.db, statements)
}

// contents lists the accounts, tables and triggers of MySQL, and the keys of Redis.
func (x *team) contents(t harness.T) string {
	var objects string
	err := x.db.QueryRowContext(t.Context(), `SELECT CONCAT_WS(' ', (SELECT GROUP_CONCAT(user ORDER BY user) FROM mysql.user),
		(SELECT COUNT(*) FROM information_schema.TABLES), (SELECT COUNT(*) FROM information_schema.TRIGGERS))`).Scan(&objects)
	if err != nil {
		t.Fatal(err)
	}
	keys := x.redis.Keys("*")
	slices.Sort(keys)
	return fmt.Sprint(objects, keys)
}

func (x *team) setsUpService(t harness.T) {
	_, port, _ := net.SplitHostPort(harness.FreeAddrs(t, 2))
	x.server.configure(t, "init", "--service", "--yes", "--port", port, "--mysql", x.servers.MySQLAdminDSN+"library", "--redis", "redis://"+x.redis.Addr)
	x.Write(t, "env", x.server.read(t, "/etc/quiesce/env"))
	x.Shell = x.With("BASH_ENV=" + x.Dir + "/env")
	x.server.start(t)
	x.Must(t, "quiesce node ready") // which asks only once
}

func (x *team) writeFile(t harness.T, tables int, settings string) {
	file := "name: library\nservices: {web: {replicas: 2}}\ncaches:\n  books: {table: shelf_0, adopt: ['book:{id}']}\n"
	for i := range tables {
		file += fmt.Sprintf("  shelf_%d: {%s}\n", i, settings)
	}
	x.Write(t, "library.yaml", file)
}

func (x *team) holds(t harness.T, key, want string) {
	if got := x.redis.Get(key); got != want {
		t.Errorf("%s is %q, and should be %q", key, got, want)
	}
}

func (x *team) appliesFile(t harness.T) {
	x.writeFile(t, applicationTables, "exclude: [pages]")
	x.Must(t, "quiesce apply -f library.yaml --yes; quiesce diff -f library.yaml")
	x.holds(t, "shelf_29:1", `{"id":1,"title":"Emma"}`)

	x.writeFile(t, applicationTables-1, "columns: [id, title, pages]") // an excluded column returns only if it is named
	x.Must(t, "quiesce apply -f library.yaml --prune --keys --yes; quiesce export | quiesce diff -f -")
	x.holds(t, "shelf_28:1", `{"id":1,"title":"Emma","pages":474}`)
	x.holds(t, "shelf_29:1", "")
}

func (x *team) addsDatabase(t harness.T) {
	x.server.configure(t, "add", "--yes", "--mysql", x.servers.MySQLAdminDSN+"billing")
	x.server.stop(t)
	x.server.start(t)
	x.Must(t, "quiesce cache add fees --source billing; quiesce diff -f library.yaml")
	x.holds(t, "fees:1", `{"id":1}`)
}

func (x *team) uninstalls(t harness.T) {
	out := x.Must(t, "quiesce uninstall --yes")
	x.server.stop(t)
	x.exec(t, strings.Join(regexp.MustCompile(`(?m)^    DROP .*`).FindAllString(out, -1), "\n"))
	harness.Eventually(t, 2*time.Minute, "the last guards to expire", func() error {
		if after := x.contents(t); after != x.before {
			return fmt.Errorf("the servers had %s, and have %s", x.before, after)
		}
		return nil
	})
}
