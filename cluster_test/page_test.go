package cluster_test

import (
	"bufio"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/services"
)

// viewer is a browser without scripts.
type viewer struct {
	t    *testing.T
	base string
	http *http.Client
}

func newViewer(t *testing.T, base string, roots *x509.CertPool) viewer {
	jar, _ := cookiejar.New(nil)
	return viewer{t, base, &http.Client{Jar: jar, Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots}}}}
}

// open sends a form, or a GET without one. header has names and values.
func (v viewer) open(path, form string, header ...string) *http.Response {
	v.t.Helper()
	method := http.MethodGet
	if form != "" {
		method = http.MethodPost
	}
	r, err := http.NewRequestWithContext(v.t.Context(), method, v.base+path, strings.NewReader(form))
	if err != nil {
		v.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	r.Host = r.Header.Get("Host")
	answer, err := v.http.Do(r)
	if err != nil {
		v.t.Fatal(err)
	}
	v.t.Cleanup(func() { _ = answer.Body.Close() })
	return answer
}

// sees checks the status and texts of an answer, and returns its body. A text after "!" must be absent.
func (v viewer) sees(answer *http.Response, status int, texts ...string) string {
	v.t.Helper()
	body, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != status {
		v.t.Fatalf("%s: status %d, want %d (%v): %s", answer.Request.URL, answer.StatusCode, status, err, body)
	}
	if policy := answer.Header.Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
		v.t.Errorf("%s has the policy %q", answer.Request.URL, policy)
	}
	for _, text := range texts {
		if text, absent := strings.CutPrefix(text, "!"); strings.Contains(string(body), text) == absent {
			v.t.Errorf("%s: %q should be there: %v\n%s", answer.Request.URL, text, !absent, body)
		}
	}
	return string(body)
}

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
	t.Parallel()
	files := services.NewCertificates(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Settings: map[string]string{"http_tls": fmt.Sprintf("{cert: %q, key: %q}", files.Cert, files.Key)}})
	pem, err := os.ReadFile(files.Cert)
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(pem) {
		t.Fatal(err)
	}
	holdForPage(c, "worker", "shop/cart", "mail/outbox", "bank/vault")
	secret := tokenForPage(t, c, "ada", "operate:shop/*", "read:mail/*")
	v := newViewer(t, "https://"+c.Nodes[0].HTTPAddr+"/ui/", roots)

	v.sees(v.open("locks", ""), 401, `name="token"`, "!shop/cart")
	v.sees(v.open("history", ""), 401, "!samples")
	v.sees(v.open("do", "do=force&on=shop/cart&reason=x"), 401)
	v.sees(v.open("sign-in", "token=qt1.zz."+strings.Repeat("A", 43)), 401, "does not know this token")
	v.sees(v.open("sign-in", "token="+secret, "Sec-Fetch-Site", "cross-site"), 403)
	answer := v.open("sign-in", "token="+secret)
	cookie := answer.Request.Response.Cookies()[0]
	if !cookie.HttpOnly || !cookie.Secure || cookie.SameSite != http.SameSiteStrictMode || strings.Contains(secret, cookie.Value) {
		t.Errorf("the cookie is %v", cookie)
	}
	v.sees(answer, 200, "Overview", "need the right read:*", "!<figure")
	v.sees(v.open("history", ""), 403, "!samples")
	v.sees(v.open("locks", ""), 200, "shop/cart", "mail/outbox", "!bank")
	v.sees(v.open("lock?name=bank/vault", ""), 200, "this needs read:bank/vault", "!worker")
	v.sees(v.open("activity", ""), 200, "this needs read:*", "!tokens.")

	v.sees(v.open("do", "do=force&on=mail/outbox&reason=x"), 403, "this needs operate:mail/outbox")
	v.sees(v.open("do", "do=force&on=shop/cart&reason=x", "Origin", "https://other.example"), 403)
	v.sees(v.open("do?do=force&on=shop/cart&reason=x", ""), 405)
	v.sees(v.open("confirm?do=force&on=shop/cart", ""), 200, "loses shop/cart at once", "is held by worker")
	v.sees(v.open("do", "do=force&on=shop/cart&reason=stuck"), 200, "shop/cart is free.")
	var audit api.Audit
	c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/audit?prefix=shop/"}, &audit)
	if len(audit.Entries) != 1 || audit.Entries[0].Token != "ada" || audit.Entries[0].Reason != "stuck" {
		t.Errorf("the audit log has %+v", audit.Entries)
	}

	events := bufio.NewScanner(v.open("locks", "", "Accept", "text/event-stream").Body)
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

	v.sees(v.open("sign-in", "token="+tokenForPage(t, c, "bob", "read:*")), 200, "<figure")
	u, _ := url.Parse(v.base)
	kept := v.http.Jar.Cookies(u)
	v.sees(v.open("sign-out", "x"), 401)
	v.sees(v.open("locks", "", "Cookie", kept[0].String()), 401, "!bank")
}

func TestPage_CommandLineLetsOneBrowserIn(t *testing.T) {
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
	first, second := newViewer(t, link[1], nil), newViewer(t, link[1], nil)
	first.sees(first.open("enter?secret=wrong", ""), 401)
	first.sees(first.open(link[2], "", "Host", "other.example"), 403)
	first.sees(first.open(link[2], ""), 200, "Overview", "<figure", "!problem")
	first.sees(first.open("do", "do=force&on=shop/cart&reason=x", "Origin", "http://127.0.0.1:1"), 403)
	second.sees(second.open(link[2], ""), 401, "A link works once")
	second.sees(second.open("do", "do=force&on=shop/cart&reason=x"), 401)
	first.sees(first.open("locks", ""), 200, "shop/cart")
	if err := ui.Signal(syscall.SIGINT); err != nil || ui.Wait(t, time.Minute) != 0 {
		t.Errorf("Ctrl-C: %v: %s", err, ui.Output())
	}
}

func TestPage_ShowsTextAsTextInPagesAndWorksWithoutALeader(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Open: true})
	node := c.Follower()
	v := newViewer(t, "http://"+node.HTTPAddr+"/ui/", nil)
	for _, path := range []string{"", "locks", "services", "rollouts", "caches", "activity"} {
		v.sees(v.open(path, ""), 200, "!problem")
	}
	for _, path := range []string{"lock", "service", "instance", "rollout", "cache", "row", "reconciliation", "differences", "confirm"} {
		v.sees(v.open(path+"?name=../x%0A&id=7/cancel", ""), 200)
	}
	const markup = `"><img/src=x/onerror=alert(1)>`
	names := []string{markup}
	for i := range 60 {
		names = append(names, fmt.Sprintf("job/%02d", i))
	}
	holdForPage(c, markup, names...)
	escaped, shown := url.QueryEscape(markup), html.EscapeString(markup)
	v.sees(v.open("do", "do=revoke&on="+escaped+"&reason="+escaped), 200, "is asked to give it back: "+shown, "!<img/")
	for _, path := range []string{"locks", "activity", "locks?prefix=" + escaped, "confirm?do=force&on=" + escaped} {
		v.sees(v.open(path, ""), 200, shown, "!<img/")
	}
	list := v.sees(v.open("locks?prefix=job/", ""), 200, "job/49", "!job/50")
	next := regexp.MustCompile(`rel="next" href="([^"]+)"`).FindStringSubmatch(list)
	v.sees(v.open("locks"+html.UnescapeString(next[1]), ""), 200, "job/50", "job/59", "!job/49", "!Next page")
	v.sees(v.open("locks", "", "Host", "other.example"), 421, "!job/")

	size := 0
	for _, path := range []string{"", "page.css", "page.js", "icon.svg"} {
		size += len(v.sees(v.open(path, ""), 200))
	}
	if size > 50_000 {
		t.Errorf("the first page has %d bytes", size)
	}

	c.AwaitSameState()
	for _, other := range c.Others(node) {
		other.Kill()
	}
	harness.Eventually(t, time.Minute, "no leader", func() error {
		if page := v.sees(v.open("locks", ""), 200, "job/00"); !strings.Contains(page, "No leader: 1 of 3 nodes answers, 2 are needed.") {
			return fmt.Errorf("the page is %s", page)
		}
		return nil
	})
	v.sees(v.open("", ""), 200, "This is the copy of "+node.ID+", as it was", "!problem")
	v.sees(v.open("caches", ""), 200, "Only a leader knows", "!No cache yet")
	v.sees(v.open("do", "do=force&on=job/00&reason=x"), 503, "nothing was applied")
}
