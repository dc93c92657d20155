package firstuse

import (
	"fmt"
	"html"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// mistake is a command, and what its answer must say.
type mistake struct {
	script string
	code   int
	says   string
}

func (u *user) makes(mistakes []mistake) {
	u.t.Helper()
	for _, m := range mistakes {
		if err := u.answers(m.script, m.code, m.says); err != nil {
			u.t.Error(err)
		}
	}
}

func TestMistakes_InTheAddressesAreNamedBeforeAnythingStarts(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	for _, command := range []string{"quiesce-node init --yes", "timeout 60 quiesce-node dev --port 0"} {
		mysql := func(url string) string { return command + ` --redis "$R" --mysql "` + url + `" </dev/null` }
		redis := func(url string) string { return command + ` --mysql "$M" --redis "` + url + `"` }
		u.makes([]mistake{
			{mysql("mysql://admin:wrong@$DB/shop"), 1, "MySQL refuses the user name or the password in --mysql; correct them"},
			{mysql("mysql://admin@$DB/shop"), 1, "MySQL refuses the user name or the password in --mysql"},
			{mysql("${M}s"), 1, "MySQL has no database of the name in --mysql; check its spelling"},
			{mysql("mysql://app:app@$DB/shops"), 1, "the account in --mysql may not use its database, or MySQL has no such database"},
			{mysql("${M%/shop}"), 64, "--mysql names no database; add that after the host"},
			{mysql("mysql://app:app@$NOBODY/shop"), 1, "no MySQL listens at the address in --mysql; check the host and the port"},
			{mysql("postgres://app:app@$DB/shop"), 64, "it is the URL of another kind of server"},
			{mysql("$M?sslMode=VERIFY_IDENTITY"), 1, "--mysql"}, // MySQL's own certificate is not trusted, and MariaDB has none
			{mysql("$M?trustCertificateKeyStoreUrl=file:x.jks"), 64, "is about TLS, and cannot be honoured; name PEM files"},
			{redis("$CACHE"), 1, "Redis needs a password; add it to --redis"},
			{redis("redis://:wrong@$CACHE"), 1, "Redis refuses the user name or the password in --redis; correct them"},
			{redis("$NOBODY"), 1, "no Redis listens at the address in --redis; check the host and the port"},
			{redis("$R/99"), 1, "Redis has no database of the number in --redis"},
			{command + ` --mysql "$M"`, 64, "--mysql and --redis"},
		})
	}
	u.makes([]mistake{
		{"quiesce-node", 64, "a node needs a configuration. Write one with quiesce-node init"},
		{"quiesce-node check", 64, "name the node's configuration with --config FILE"},
		{`quiesce-node init --mysql "$M" --redis "$R" --nodes a,b`, 64, "name one, or three to survive the loss of one"},
		{`quiesce-node init --mysql "$M" --redis "$R" --nodes a,b,c`, 64, "names this machine only, and the nodes are on several"},
		{`printf 'sources:\n  main:\n    dsn: postgres://db/shop\n' >f; quiesce-node check f`, 64, `line 3: source "main": dsn: DSN invalid: it is the URL`},
		{`mkdir -p project/data; quiesce-node init project --yes --mysql "$M" --redis "$R"`, 64, "has data already, which init did not make"},
		{"test ! -e quiesce-node", 0, ""},
	})
}

func TestMistakes_InTheConfigurationAreNamedByEveryCommand(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	app, cache := "mysql://app:app@"+u.addr, "redis://:"+escapedPassword+"@"+u.redis.Addr
	u.exec("CREATE USER blind@'%' IDENTIFIED BY 'b'; GRANT INSERT ON shop.* TO blind@'%'")
	c := harness.Start(t, harness.Options{Nodes: 1, Settings: map[string]string{
		"sources": fmt.Sprintf(`{main: {dsn: "%[1]s/shop"}, password: {dsn: "mysql://app:x@%[2]s/shop"}, database: {dsn: "%[1]s/shops"},
  port: {dsn: "mysql://app:app@%[3]s/shop"}, log: {dsn: "%[1]s/shop", binlog: {dsn: "mysql://app:x@%[2]s/shop"}},
  blind: {dsn: "mysql://blind:b@%[2]s/shop"}}`, app, u.addr, harness.FreeAddr(t)),
		"targets": fmt.Sprintf(`{cache: {addr: %q}, open: {addr: %q}}`, cache, u.redis.Addr),
	}})
	u.Shell = u.With(append(c.Env(), "CONFIG="+c.Nodes[0].Config())...)
	add := func(source, target string) string {
		return "quiesce --timeout 3s cache add orders --way outbox --source " + source + " --target " + target
	}
	u.makes([]mistake{
		{add("password", "cache"), 69, "quiesce: MySQL refuses the user name or the password in sources.password.dsn; correct them"},
		{add("database", "cache"), 69, "quiesce: the account in sources.database.dsn may not use its database"},
		{add("port", "cache"), 69, "quiesce: no MySQL listens at the address in sources.port.dsn; check the host and the port"},
		{add("blind", "cache"), 64, "grant it SELECT"},
		{add("main", "open"), 1, "Redis needs a password; add it to targets.open"},
		{strings.Replace(add("log", "cache"), "outbox", "binlog", 1), 64, "MySQL refuses the user name or the password in sources.log.binlog.dsn"},
		{add("main", "cache") + " --table order", 64, "orders"},
		{"quiesce source ls", 0, "MySQL refuses the user name or the password in sources.password.dsn"},
		{"quiesce target ls", 0, "Redis needs a password; add it to targets.open"},
		{"quiesce why cluster", 0, "n1 cannot reach the source password"},
		{add("port", "cache"), 69, "n1.yaml` tries the settings of node n1"},
		{"quiesce why orders", 1, "for a cache, run quiesce why cache/orders"},
		{`quiesce-node check "$CONFIG"`, 1, "in sources.password.dsn; correct them there, or in the password file that it names. " +
			"If they are correct, check that the account may log in from this host, and that no anonymous account takes precedence " +
			"(user app at " + u.addr},
		{"QUIESCE_TOKEN= quiesce cache status", 67, "the cluster asks for an access token"},
	})
	plan := func(source, target, table string) string {
		return "plan?way=outbox&source=" + source + "&target=" + target + "&table=" + table
	}
	for _, m := range []struct{ screen, says string }{
		{"servers", "MySQL refuses the user name or the password in sources.password.dsn"},
		{"servers", "Redis needs a password; add it to targets.open"},
		{"tables", "the account in sources.database.dsn may not use its database"},
		{"tables", "no MySQL listens at the address in sources.port.dsn"},
		{plan("password", "cache", "orders"), "MySQL refuses the user name or the password in sources.password.dsn"},
		{plan("blind", "cache", "orders"), "grant it SELECT"},
		{plan("main", "open", "orders"), "Redis needs a password; add it to targets.open"},
		{plan("main", "cache", "order"), "it has: orders"},
		{"plan?way=binlog&source=log&target=cache&table=orders", "MySQL refuses the user name or the password in sources.log.binlog.dsn"},
		{"adopt?source=main&target=open&table=orders", "Redis needs a password; add it to targets.open"},
	} {
		if page := u.screen(c, m.screen); !strings.Contains(page, m.says) || strings.Contains(page, password) {
			t.Errorf("the screen %q lacks %q, or has the password:\n%s", m.screen, m.says, page)
		}
	}
}

// screen returns the text of one screen of the web page.
func (u *user) screen(c *harness.Cluster, path string) string {
	u.t.Helper()
	answer, err := c.Send(u.t.Context(), c.Nodes[0], harness.Request{Method: http.MethodGet, Path: "/ui/" + path, Limit: harness.ReadyWithin})
	must(u.t, err)
	return html.UnescapeString(string(answer.Body))
}

func TestMistakes_AChangedPasswordIsNamedByTheStatusUntilTheFileHasIt(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.want(`quiesce-node init --yes --mysql "$M" --redis "$R" --port `+freePort(t), 0)
	node := u.start("quiesce-node --config quiesce-node/node.yaml", "ready=true")
	u.withEnv("quiesce-node")
	u.want("quiesce cache add orders", 0)

	u.redis.Do("CONFIG", "SET", "requirepass", "another")
	u.await("quiesce why cache/orders", 0, "Redis refuses the user name or the password in targets.cache")
	u.redis.Do("CLIENT", "KILL", "TYPE", "normal")
	for end := time.Now().Add(12 * time.Second); time.Now().Before(end); time.Sleep(time.Second) { // longer than the checks' intervals
		if status := u.Must(t, "quiesce cache status orders"); strings.Contains(status, "the Redis account") {
			t.Fatalf("the status blames the rights of an account that has all of them:\n%s", status)
		}
	}
	u.redis.Do("CONFIG", "SET", "requirepass", password)
	u.followsAChange("desk")

	var account string
	must(t, u.db.QueryRow(`SELECT user FROM mysql.user WHERE user LIKE 'quiesce\_%'`).Scan(&account))
	u.exec("ALTER USER " + account + "@'%' IDENTIFIED BY 'another'")
	const refusal = "MySQL refuses the user name or the password in sources.main."
	u.await("quiesce cache status orders", 0, refusal)
	u.servers.StopMySQL()
	u.servers.StartMySQL()
	u.await("quiesce why cache/orders", 0, refusal)
	u.await("quiesce key check orders 1", 69, refusal)
	node.AwaitOutput(u.t, refusal)

	// As docs/security.md says, the node needs only the new lines in its file.
	u.Must(t, `sed -i 's/^mysql.main=.*/mysql.main=another/' quiesce-node/passwords`)
	u.followsAChange("chair")
	u.redis.Do("CONFIG", "SET", "requirepass", "another")
	u.await("quiesce why cache/orders", 0, "Redis refuses")
	u.Must(t, `sed -i 's/^redis.cache=.*/redis.cache=another/' quiesce-node/passwords`)
	u.await("quiesce cache status orders --check", 0)
}
