package page

import (
	"bufio"
	"crypto/rand"
	"crypto/x509"
	"database/sql"
	"encoding/hex"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/cluster_test/kit/viewer"
)

func holdForPage(c *harness.Cluster, holder string, names ...string) {
	var session struct{ ID string }
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Body: map[string]any{"name": holder, "ttl_ms": 300_000}}, &session)
	for _, name := range names {
		c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/locks/acquire", Body: api.AcquireLocks{Session: session.ID, Locks: []api.LockWanted{{Name: name}}}}, &api.Acquired{})
	}
}

func tokenForPage(t *testing.T, c *harness.Cluster, name string, rights ...string) string {
	var fresh token.Token
	rand.Read(fresh.Secret[:])
	hash := fresh.Hash()
	var made api.TokenVersion
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/tokens", Body: api.NewToken{Name: name, Rights: rights, Hash: hex.EncodeToString(hash[:])}}, &made)
	var err error
	if fresh.ID, err = strconv.ParseUint(made.ID, 36, 64); err != nil {
		t.Fatal(err)
	}
	return fresh.String()
}

func TestPage_ViewerSeesAndDoesOnlyWhatItsTokenMay(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	files := services.NewCertificates(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Settings: map[string]string{"http_tls": fmt.Sprintf("{cert: %q, key: %q}", files.Cert, files.Key)}})
	pem, err := os.ReadFile(files.Cert)
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(pem) {
		t.Fatalf("got %q, %v; want a PEM certificate", pem, err)
	}
	holdForPage(c, "worker", "shop/cart", "mail/outbox", "bank/vault")
	secret := tokenForPage(t, c, "ada", "operate:shop/*", "read:mail/*")
	v := viewer.New(t, "https://"+c.Nodes[0].HTTPAddr+"/ui/", roots)

	v.Sees(v.Open("locks", ""), 401, `name="token"`, "!shop/cart")
	v.Sees(v.Open("locks", "", "Host", "quiesce.example"), 401, `name="token"`)
	v.Sees(v.Open("history", ""), 401, "!samples")
	v.Sees(v.Open("do", "do=force&on=shop/cart&reason=x"), 401)
	v.Sees(v.Open("sign-in", "token=qt1.zz."+strings.Repeat("A", 43)), 401, "does not know this token")
	v.Sees(v.Open("sign-in", "token="+secret, "Sec-Fetch-Site", "cross-site"), 403)
	answer := v.Open("sign-in", "token="+secret)
	cookie := answer.Request.Response.Cookies()[0]
	if !cookie.HttpOnly || !cookie.Secure || cookie.SameSite != http.SameSiteStrictMode || strings.Contains(secret, cookie.Value) {
		t.Errorf("the cookie is %v", cookie)
	}
	v.Sees(answer, 200, "Overview", "need the right read:*", "!<figure")
	v.Sees(v.Open("history", ""), 403, "!samples")
	v.Sees(v.Open("locks", ""), 200, "shop/cart", "mail/outbox", "!bank")
	v.Sees(v.Open("lock?name=bank/vault", ""), 200, "this needs read:bank/vault", "!worker")
	v.Sees(v.Open("activity", ""), 200, "this needs read:*", "!tokens.")

	v.Sees(v.Open("do", "do=force&on=mail/outbox&reason=x"), 403, "this needs operate:mail/outbox")
	v.Sees(v.Open("do", "do=force&on=shop/cart&reason=x", "Origin", "https://other.example"), 403)
	v.Sees(v.Open("do?do=force&on=shop/cart&reason=x", ""), 405)
	v.Sees(v.Open("confirm?do=force&on=shop/cart", ""), 200, "loses shop/cart at once", "is held by worker")
	v.Sees(v.Open("do", "do=force&on=shop/cart&reason=stuck"), 200, "shop/cart is free.")
	var audit api.Audit
	c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/audit?prefix=shop/"}, &audit)
	if len(audit.Entries) != 1 || audit.Entries[0].Token != "ada" || audit.Entries[0].Reason != "stuck" {
		t.Errorf("the audit log has %+v", audit.Entries)
	}

	events := bufio.NewScanner(v.Open("locks", "", "Accept", "text/event-stream").Body)
	await := func(text string) {
		t.Helper()
		for events.Scan() {
			if strings.Contains(events.Text(), "bank") {
				t.Errorf("the stream has a name that the token may not read: %s", events.Text())
			}
			if strings.Contains(events.Text(), text) {
				return
			}
		}
		t.Fatalf("the stream ended without %q: %v", text, events.Err())
	}
	await("mail/outbox")
	holdForPage(c, "worker", "bank/door", "shop/till")
	await("shop/till")
	c.Must(harness.Request{Method: http.MethodDelete, Path: "/v1/tokens/ada"}, &struct{}{})
	await("does not know this token")

	v.Sees(v.Open("sign-in", "token="+tokenForPage(t, c, "bob", "read:*")), 200, "<figure")
	u, _ := url.Parse(v.Base)
	kept := v.HTTP.Jar.Cookies(u)
	v.Sees(v.Open("sign-out", "x"), 401)
	v.Sees(v.Open("locks", "", "Cookie", kept[0].String()), 401, "!bank")
}

func TestPage_CommandLineLetsOneBrowserIn(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	holdForPage(c, "worker", "shop/cart")
	if answer, err := c.Send(t.Context(), c.Nodes[0], harness.Request{Method: http.MethodGet, Path: "/ui/sign-in"}); err != nil || !strings.Contains(string(answer.Body), "quiesce ui") || strings.Contains(string(answer.Body), "<input") {
		t.Errorf("a node without http_tls must not ask for a token: %s, %v", answer.Body, err)
	}
	ui := harness.Exec(t, harness.Build(t, "", "cmd/quiesce"), filepath.Join(t.TempDir(), "log"), c.Env(), "ui")
	var link []string
	harness.Eventually(t, time.Minute, "a link", func() error {
		if link = regexp.MustCompile(`(http://127\.0\.0\.1:\d+/\w+/)(enter\S+)\n`).FindStringSubmatch(ui.Output()); link == nil {
			return fmt.Errorf("it printed %q", ui.Output())
		}
		return nil
	})
	first, second := viewer.New(t, link[1], nil), viewer.New(t, link[1], nil)
	first.Sees(first.Open("enter?secret=wrong", ""), 401)
	first.Sees(first.Open(link[2], "", "Host", "other.example"), 403)
	first.Sees(first.Open(link[2], ""), 200, "Overview", "<figure", "!problem")
	first.Sees(first.Open("do", "do=force&on=shop/cart&reason=x", "Origin", "http://127.0.0.1:1"), 403)
	second.Sees(second.Open(link[2], ""), 401, "A link works once")
	second.Sees(second.Open("do", "do=force&on=shop/cart&reason=x"), 401)
	first.Sees(first.Open("locks", ""), 200, "shop/cart")
	if err := ui.Signal(syscall.SIGINT); err != nil || ui.Wait(t, time.Minute) != 0 {
		t.Errorf("Ctrl-C: %v: %s", err, ui.Output())
	}
}

func TestPage_ShowsTextAsTextInPagesAndWorksWithoutALeader(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Open: true})
	node := c.Follower()
	v := viewer.New(t, "http://"+node.HTTPAddr+"/ui/", nil)
	for _, path := range []string{"", "locks", "services", "rollouts", "caches", "activity"} {
		v.Sees(v.Open(path, ""), 200, "!problem")
	}
	for _, path := range []string{"lock", "service", "instance", "rollout", "cache", "row", "reconciliation", "differences", "confirm"} {
		v.Sees(v.Open(path+"?name=../x%0A&id=7/cancel", ""), 200)
	}
	const markup = `"><img/src=x/onerror=alert(1)>`
	names := []string{markup}
	for i := range 60 {
		names = append(names, fmt.Sprintf("job/%02d", i))
	}
	holdForPage(c, markup, names...)
	escaped, shown := url.QueryEscape(markup), html.EscapeString(markup)
	v.Sees(v.Open("do", "do=revoke&on="+escaped+"&reason="+escaped), 200, "has been asked to release it: "+shown, "!<img/")
	for _, path := range []string{"locks", "activity", "locks?prefix=" + escaped, "confirm?do=force&on=" + escaped} {
		v.Sees(v.Open(path, ""), 200, shown, "!<img/")
	}
	list := v.Sees(v.Open("locks?prefix=job/", ""), 200, "job/49", "!job/50")
	next := regexp.MustCompile(`rel="next" href="([^"]+)"`).FindStringSubmatch(list)
	v.Sees(v.Open("locks"+html.UnescapeString(next[1]), ""), 200, "job/50", "job/59", "!job/49", "!Next page")
	v.Sees(v.Open("locks", "", "Host", "other.example"), 421, "!job/")

	size := 0
	for _, path := range []string{"", "page.css", "page.js", "icon.svg"} {
		size += len(v.Sees(v.Open(path, ""), 200))
	}
	if size > 50_000 {
		t.Errorf("the first page has %d bytes", size)
	}

	c.AwaitSameState()
	for _, other := range c.Others(node) {
		other.Kill()
	}
	harness.Eventually(t, time.Minute, "no leader", func() error {
		if page := v.Sees(v.Open("locks", ""), 200, "job/00"); !strings.Contains(page, "No leader: 1 of 3 nodes answers, and a quorum needs 2.") {
			return fmt.Errorf("the page is %s", page)
		}
		return nil
	})
	v.Sees(v.Open("", ""), 200, "This is the copy of "+node.ID+", as it was", "!problem")
	v.Sees(v.Open("caches", ""), 200, "Only a leader knows", "!No cache yet")
	v.Sees(v.Open("do", "do=force&on=job/00&reason=x"), 503, "nothing was applied")
}

// press sends the form of an action, and returns the id in the address to which it leads.
func press(v viewer.Viewer, form string, texts ...string) string {
	v.T.Helper()
	answer := v.Open("do", form)
	v.Sees(answer, 200, append(texts, `role="status"`, "!problem")...)
	return answer.Request.URL.Query().Get("id")
}

func TestPage_ButtonsOperateLocksAndServices(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1, Open: true})
	v := viewer.New(t, "http://"+c.Nodes[0].HTTPAddr+"/ui/", nil)
	post := func(path string, body, answer any) {
		t.Helper()
		c.Must(harness.Request{Method: http.MethodPost, Path: path, Body: body}, answer)
	}
	c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/services/shop", Body: api.PutService{MinReadyMs: new(uint64)}}, &api.ServiceVersion{})
	var web api.Registered
	post("/v1/instances", api.RegisterInstance{Service: "shop", Name: "web-1", LeaseTTLMs: 300_000}, &web)
	post("/v1/instances/"+web.ID+"/ready", map[string]any{"incarnation": web.Incarnation}, &struct{}{})
	press(v, "do=freeze&on=shop&reason=sale", "Unfreeze")
	id := press(v, "do=restart&on=shop&reason=release", "web-1", "frozen")
	press(v, "do=pause-rollout&on="+id, "Resume")
	press(v, "do=resume-rollout&on="+id, "Pause")
	press(v, "do=cancel-rollout&reason=later&on="+id, "!Pause")
	press(v, "do=unfreeze&on=shop&reason=over", "Freeze")
	post("/v1/instances/"+web.ID+"/drain", api.DrainInstance{Intent: api.IntentRestart}, &struct{}{})
	v.Sees(v.Open("instance?id="+web.ID, ""), 200, "Undo the drain")
	press(v, "do=undo&on="+web.ID, "!Undo the drain")
	var draft api.RolloutStatus
	post("/v1/rollouts", api.RolloutRules{Intent: api.RolloutRestart, Services: []string{"shop"}}, &draft)
	press(v, fmt.Sprint("do=start-rollout&reason=now&on=", draft.ID), "Pause")

	holdForPage(c, "worker", "job")
	var waiter sync.WaitGroup
	defer waiter.Wait()
	waiter.Go(func() {
		_, _ = c.Send(t.Context(), c.Nodes[0], harness.Request{Method: http.MethodPost, Path: "/v1/locks/acquire", Parks: time.Minute,
			Body: api.AcquireLocks{Session: web.Session, WaitMs: 60_000, Locks: []api.LockWanted{{Name: "job"}}}})
	})
	v.Await("lock?name=job", "End the wait")
	numbers := regexp.MustCompile(`name="number" value="(\d+)"`).FindAllStringSubmatch(v.Sees(v.Open("lock?name=job", ""), 200), -1)
	press(v, "do=end-wait&on=job&reason=x&number="+numbers[2][1], "has no waiters")
	press(v, "do=force&on=job&reason=x&number="+numbers[0][1], "job is free")
	holdForPage(c, "successor", "job")
	if answer := v.Open("do", "do=force&on=job&reason=x&number="+numbers[0][1]); answer.StatusCode == http.StatusOK {
		t.Error("a confirmation for one holder was used for the next")
	}
	v.Sees(v.Open("lock?name=job", ""), 200, "is held by successor")

	stream := v.Open("locks", "", "Accept", "text/event-stream")
	c.Nodes[0].Term()
	if _, err := io.ReadAll(stream.Body); err != nil || c.Nodes[0].Wait() != 0 {
		t.Errorf("a node must stop cleanly with a live page: %v", err)
	}
}

func TestPage_ButtonsRepairACacheAndMaskedColumnsStayMasked(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	servers := services.Require(t)
	db, err := sql.Open("mysql", servers.MySQLDSN)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	cache := redis.NewClient(&redis.Options{Addr: servers.RedisAddr})
	defer cache.Close()
	for _, statement := range []string{"CREATE TABLE users (id INT PRIMARY KEY, name TEXT, card TEXT)", "INSERT INTO users VALUES (1, '<img/src=x>', 'visa-4711'), (2, 'Bob', 'visa-4712')"} {
		services.Exec(t, db, statement)
	}
	c := harness.Start(t, harness.Options{Nodes: 1, Open: true, MySQL: servers.MySQLDSN, Redis: servers.RedisAddr})
	c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/mappings/users", Body: map[string]any{"source": "main", "target": "cache", "table": "users", "primary_key": []string{"id"},
		"key": servers.Prefix + "{id}", "mode": "write_through", "encoding": "json", "presence": "required",
		"columns": []map[string]any{{"name": "name"}, {"name": "card", "mask": true}}}}, &struct{}{})
	if err := cache.Set(t.Context(), servers.Prefix+"1", `{"name":"Ann","card":"visa-0815"}`, time.Hour).Err(); err != nil {
		t.Fatal(err)
	}
	v := viewer.New(t, "http://"+c.Nodes[0].HTTPAddr+"/ui/", nil)
	v.Sees(v.Open("row?name=users&pk=1", ""), 200, "stale", "Fix it", "***", "&lt;img/src=x&gt;", "!<img/", "!visa")
	id := press(v, "do=compare&on=users")
	v.Await("reconciliation?id="+id, "is done: 2 rows, 2 differences.")
	v.Sees(v.Open("differences?id="+id, ""), 200, servers.Prefix+"1", "!<img/", "!visa")

	press(v, "do=pause-cache&on=users&reason=x", "Resume deliveries")
	press(v, "do=fix&on=users&pk=1", "stale", ": paused", "!visa")
	press(v, "do=resume-cache&on=users", "Pause deliveries")
	v.Await("row?name=users&pk=1", ">equal<")
	press(v, "do=replay&on=users")

	start := func(o api.ReconciliationOptions) string {
		var started api.ReconciliationStarted
		c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/reconciliations", Body: api.StartReconciliation{Mapping: "users", ReconciliationOptions: o}}, &started)
		return fmt.Sprint(started.ID)
	}
	id = start(api.ReconciliationOptions{ConfirmDelayMs: 600_000})
	press(v, "do=pause-reconciliation&on="+id, "It is paused.")
	press(v, "do=resume-reconciliation&on="+id, "!It is paused.")
	press(v, "do=cancel-reconciliation&on="+id, "was cancelled.")
	id = start(api.ReconciliationOptions{Mode: api.ReconciliationRewrite, Cap: new(uint64), ConfirmDelayMs: 1})
	v.Await("reconciliation?id="+id, "Approve")
	press(v, "do=approve&on="+id)
	v.Await("reconciliation?id="+id, "is done")
	v.Await("row?name=users&pk=2", ">equal<")
	press(v, "do=repair&on=users")
	v.Sees(v.Open("caches", ""), 200, "users", "!problem")
}
