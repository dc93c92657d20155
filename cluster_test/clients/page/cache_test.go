package page

import (
	"database/sql"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/cluster_test/kit/viewer"
)

// confirmation returns the form that confirms the plan for some settings, after it has checked the texts of that plan.
func confirmation(v viewer.Viewer, settings string, texts ...string) string {
	v.T.Helper()
	page := v.Sees(v.Open("plan?"+settings, ""), 200, texts...)
	shown := regexp.MustCompile(`name="shown" value="(\w+)"`).FindStringSubmatch(page)
	if shown == nil {
		v.T.Fatalf("the plan cannot be confirmed: %s", page)
	}
	return settings + "&shown=" + shown[1]
}

func TestPage_AddsTheCacheThatItHasShown(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	servers := services.Require(t)
	db, err := sql.Open("mysql", servers.MySQLDSN)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	exec := func(statement string) {
		t.Helper()
		services.Exec(t, db, statement)
	}
	cache := redis.NewClient(&redis.Options{Addr: servers.RedisAddr})
	defer cache.Close()
	const table = "<img>& Users"
	exec("CREATE TABLE `" + table + "` (id INT PRIMARY KEY, name TEXT, password TEXT)")
	exec("INSERT INTO `" + table + "` VALUES (1, '<img/src=x>', 'hunter2')")
	exec("CREATE TABLE logs (line TEXT)")
	exec("CREATE TABLE notes (id INT PRIMARY KEY)")
	dsn := servers.MySQLDSN
	c := harness.Start(t, harness.Options{Nodes: 1, Open: true, MySQL: dsn, Binlog: dsn, Outbox: dsn, Redis: servers.RedisAddr})
	v := viewer.New(t, "http://"+c.Nodes[0].HTTPAddr+"/ui/", nil)

	v.Sees(v.Open("servers", ""), 200, "main", "cache", ">answers<", "!unreachable")
	v.Sees(v.Open("tables", ""), 200, html.EscapeString(table), "logs", "!<img>", "!problem")
	v.Sees(v.Open("tables?prefix=NO", ""), 200, "notes", "!logs")
	v.Sees(v.Open("plan?source=main&table=logs", ""), 200, "has no primary key", `!name="shown"`)
	v.Sees(v.Open("plan?source=main&table=gone", ""), 200, "has no table", `!name="shown"`)
	v.Sees(v.Open("plan?source=main&table=notes&ttl=soon", ""), 200, "The expiry must be", `!name="shown"`)

	settings := url.Values{"source": {"main"}, "table": {table}, "name": {"users"}, "key": {servers.Prefix + "u:{id}"}, "ttl": {"7d"}}.Encode()
	form := confirmation(v, settings, servers.Prefix+"u:1", "&lt;img/src=x&gt;", "password is left out, because it looks secret", "Cache password", "After 7 days", "binary log",
		`name="exclude" value="name"`, `!name="exclude" value="password"`, "!hunter2", "!<img/", "!cannot create them", "!problem")
	confirmation(v, settings+"&include=password", `name="include" value="password" checked`, "***", "!hunter2", "password looks secret, and everybody")
	v.Sees(v.Open("plan", form, "Origin", "https://other.example"), 403)
	v.Sees(v.Open("plan", settings), 400)
	v.Sees(v.Open("plan", form+"&exclude=password"), 200, "This is the new plan", "!looks secret")
	form = confirmation(v, settings+"&exclude=password")
	exec("ALTER TABLE `" + table + "` ADD salary INT")
	v.Sees(v.Open("plan", form), 200, "This is the new plan", "<code>salary</code>")
	v.Sees(v.Open("caches", ""), 200, "No cache yet")

	form = confirmation(v, settings+"&exclude=password&exclude=salary")
	v.Sees(v.Open("plan", form), 200, "The cache was added.", html.EscapeString(table), servers.Prefix+"u:{id}", "After 7 days", "!problem")
	harness.Eventually(t, time.Minute, "the key", func() error {
		if got := cache.Get(t.Context(), servers.Prefix+"u:1").Val(); got != `{"id":1,"name":"<img/src=x>"}` {
			return fmt.Errorf("the key holds %q", got)
		}
		return nil
	})
	v.Await("caches", "first fill: 1 written")
	v.Sees(v.Open("plan", form), 200, "!This is the new plan", "exists already", `!name="shown"`)
	v.Sees(v.Open("tables", ""), 200, `href="cache?name=users"`, "!quiesce_")
	v.Sees(v.Open("plan?change=1&name=users&source=main&key=&was_excluded=password&table="+url.QueryEscape(table), ""), 200, "password looks secret")
	v.Sees(v.Open("activity", ""), 200, "Added or changed a cache", "Listed the tables of a source")

	if err := cache.LPush(t.Context(), servers.Prefix+"u:77", "another program's").Err(); err != nil {
		t.Fatal(err)
	}
	exec("INSERT INTO `" + table + "` (id) VALUES (77)")
	v.Await("cache?name=users", `href="row?name=users&amp;pk=77"`)
	v.Sees(v.Open("dead-letters?name=users", ""), 200, "pk=77", "wrong type", "!problem")
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/pause",
		Body: api.PauseOutbox{OutboxScope: api.OutboxScope{Target: "cache"}, Reason: "moving Redis"}}, nil)
	v.Sees(v.Open("cache?name=users", ""), 200, "All deliveries to cache are paused", "made by anonymous", "moving Redis")
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/resume", Body: api.OutboxScope{Target: "cache"}}, nil)

	settings = url.Values{"source": {"main"}, "table": {"notes"}, "way": {"trigger"}, "key": {servers.Prefix + "n:{id}"}}.Encode()
	form = confirmation(v, settings, "this page cannot create them", "quiesce cache add notes<", "CREATE TABLE", "TRIGGER", "no row to show")
	v.Sees(v.Open("plan", form), 200, "only after this command has created its triggers", "quiesce cache add notes<")
	c.Command(t, 0, "--timeout", "1m", "cache", "add", "notes", "--mysql", dsn)
	exec("INSERT INTO notes VALUES (5)")
	harness.Eventually(t, time.Minute, "the key", func() error { return cache.Get(t.Context(), servers.Prefix+"n:5").Err() })
}

func TestPage_ShowsAValueBeforeAndAfterAMigration(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	servers, cache := services.Require(t), services.OwnRedis(t)
	db := services.Open(t, servers.MySQLDSN)
	services.ExecAll(t, db, "CREATE TABLE quiesce_marker (reader INT UNSIGNED NOT NULL PRIMARY KEY, commits BIGINT UNSIGNED NOT NULL)",
		"CREATE TABLE products (id INT PRIMARY KEY, price DOUBLE)", "INSERT INTO products VALUES (1, 5)")
	c := harness.Start(t, harness.Options{Nodes: 1, Open: true, MySQL: servers.MySQLDSN, Binlog: servers.MySQLDSN, Redis: cache.Addr})
	v := viewer.New(t, "http://"+c.Nodes[0].HTTPAddr+"/ui/", nil)
	c.Command(t, 0, "--timeout", "1m", "cache", "add", "products")
	v.Sees(v.Open("cache?name=products", ""), 200, "!See what becomes of the values")

	services.Exec(t, db, "ALTER TABLE products MODIFY price DECIMAL(12,2)")
	v.Await("cache?name=products", "See what becomes of the values")
	const settings = "change=1&name=products&source=main&table=products&key="
	form := confirmation(v, settings, "column price is now decimal(12,2), was double; in products:1, 5 becomes 5.00")

	// The viewer has not seen this format, although the specification is the same.
	services.Exec(t, db, "ALTER TABLE products MODIFY price DECIMAL(12,3)")
	v.Sees(v.Open("plan", form), 200, "This is the new plan", "5 becomes 5.000")
	v.Sees(v.Open("plan", confirmation(v, settings)), 200, "The cache was changed.")
}

func TestPage_AdoptsOnlyTheChosenKeys(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	servers, cache := services.Require(t), services.OwnRedis(t)
	db, err := sql.Open("mysql", servers.MySQLDSN)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	exec := func(statement string) {
		t.Helper()
		services.Exec(t, db, statement)
	}
	exec("CREATE TABLE quiesce_marker (reader INT UNSIGNED NOT NULL PRIMARY KEY, commits BIGINT UNSIGNED NOT NULL)")
	exec("CREATE TABLE products (id INT PRIMARY KEY, name TEXT)")
	exec("INSERT INTO products VALUES (1, 'a lamp'), (2, 'a desk')")
	cache.Do("MSET", "<b>product:1", "a lamp", "<b>product:2", "a desk", "lock:product:1", "x", "lock:product:2", "y")
	cache.Do("EXPIRE", "<b>product:1", 3600)
	cache.Do("EXPIRE", "<b>product:2", 3600)
	c := harness.Start(t, harness.Options{Nodes: 1, Open: true, MySQL: servers.MySQLDSN, Binlog: servers.MySQLDSN, Redis: cache.Addr})
	v := viewer.New(t, "http://"+c.Nodes[0].HTTPAddr+"/ui/", nil)

	v.Sees(v.Open("tables", ""), 200, `href="adopt?source=main&amp;table=products"`)
	v.Sees(v.Open("adopt?source=main&table=gone", ""), 200, "has no table")
	v.Await("adopt?source=main&table=products", "seem to cache")
	v.Sees(v.Open("adopt?source=main&table=products", ""), 200, `value="&lt;b&gt;product:{id}"`, "2 of 2 hold the column name", "only in Redis",
		"!<b>product", "!checked", "!a lamp")
	v.Sees(v.Open("plan?source=main&table=products&template=", ""), 200, "choose at least one template", `!name="shown"`)
	settings := url.Values{"source": {"main"}, "table": {"products"}, "template": {"<b>product:{id}", ""}}.Encode()
	form := confirmation(v, settings, "no key is invalidated now", "Adopt the cache", "quiesce cache adopt products", "!Keys expire",
		"a table swap", `name="owns_prefix"> Every key of these templates is a cached row`)
	confirmation(v, settings+"&owns_prefix=on", "--owns-prefix=true", "!a table swap")
	v.Sees(v.Open("plan", form), 200, "The cache was added.")
	v.Await("caches", "settled as of")

	exec("UPDATE products SET name = 'a shade' WHERE id = 1")
	harness.Eventually(t, time.Minute, "the removal", func() error {
		if keys := cache.Exists("<b>product:1", "<b>product:2", "lock:product:1", "lock:product:2"); keys != 3 {
			return fmt.Errorf("Redis has %d of the keys", keys)
		}
		return nil
	})
	v.Sees(v.Open("row?name=products&pk=2", ""), 200, "not compared")

	// A key without a row may be a draft, so only a confirmed deletion removes it.
	const draft = "<b>product:88"
	cache.Do("SET", draft, "a draft")
	v.Sees(v.Open("row?name=products&pk=88", ""), 200, "Delete the keys…", `action="confirm"`, "!Fix it")
	v.Open("do", "do=fix&on=products&pk=88")
	v.Sees(v.Open("row?name=products&pk=88", ""), 200, "None in the last", "!has waited")
	v.Sees(v.Open("confirm?do=delete-keys&on=products&pk=88", ""), 200, "such as a draft", `name="pk" value="88"`, "product:88</code>", "!problem")
	v.Sees(v.Open("do", "do=delete-keys&on=products&pk=88"), 200, "The keys were queued for deletion.")
	harness.Eventually(t, time.Minute, "the deletion", func() error {
		if cache.Exists(draft) > 0 {
			return fmt.Errorf("Redis still has %s", draft)
		}
		return nil
	})
}

func TestPage_WorksBehindAProxyThatAddsAPrefix(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1, Open: true})
	holdForPage(c, "worker", "job")
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.Nodes[0].HTTPAddr})
	proxy := httptest.NewServer(http.StripPrefix("/quiesce", node))
	defer proxy.Close()
	v := viewer.New(t, proxy.URL+"/quiesce/", nil)
	v.Sees(v.Open("", "", "Accept", "text/html,application/xhtml+xml,*/*;q=0.8"), 200, "Needs attention")
	v.Sees(v.Open("ui", ""), 200, "Needs attention")
	v.Sees(v.Open("ui/do", "do=force&on=job&reason=x"), 200, "job is free.")
	if answer := v.Open("", "", "Accept", "text/html, image/gif, */*"); answer.Header.Get("Content-Type") != api.ContentJSON {
		t.Errorf("a program gets %s", answer.Header.Get("Content-Type"))
	}
}

func TestBackups_MissingAndFailingOnesShowInStatusWhyAndThePage(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Open: true})
	v := viewer.New(t, "http://"+c.Nodes[0].HTTPAddr+"/ui/", nil)
	says := func(inCommands, onPage string) {
		t.Helper()
		c.Await("the status", func() error { return checks.LacksPart(c.Command(t, 0, "status"), inCommands) })
		c.Await("the explanation", func() error { return checks.LacksPart(c.Command(t, 0, "why", "cluster"), inCommands) })
		v.Await("", onPage)
	}
	says("No node writes automatic backups.", "No node writes automatic backups.")
	v.Await("", `class="card good">Nothing.`)

	folder, node := filepath.Join(t.TempDir(), "backups"), c.Follower()
	if err := os.WriteFile(folder, nil, 0o600); err != nil { // a file is in the place of the folder
		t.Fatal(err)
	}
	node.Kill()
	node.Settings["backup"] = fmt.Sprintf("{dir: %q, every: 2s}", folder)
	node.Write()
	node.Start()
	c.AwaitReady()
	failure := "The backups of " + node.ID + " fail: not a directory."
	says(failure, failure)
	v.Sees(v.Open("", ""), 200, "!Nothing.", "!No node writes", "!"+folder)

	if err := os.Remove(folder); err != nil {
		t.Fatal(err)
	}
	says(node.ID+" writes automatic backups. Its last backup is", `class="card good">Nothing.`)
	v.Await("", "ago: not a directory")
}
