package browser

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/chromedp/chromedp"
	_ "github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const (
	enter  = "\r"
	masked = "wholesale-4711"
)

type world struct {
	harness.Shell
	*tab
	figures map[string]int
	servers *services.Instance
	cluster *harness.Cluster
	ui      *harness.Process
}

func newWorld(r *checks.Run) *world {
	folder := filepath.Join(harness.Root(r), ".data", "page")
	w := &world{Shell: harness.Shell{Dir: r.TempDir()}, figures: r.Figures, servers: services.Own(r)}
	w.Must(r, `mkdir bin; ln -s "$1" bin/quiesce; rm -rf "$2"; mkdir -p "$2"`, harness.Build(r, "", "cmd/quiesce"), folder)
	w.cluster = harness.Start(r, harness.Options{Settings: map[string]string{"http_tls": w.certificate(r)},
		MySQL: w.servers.MySQLDSN, Outbox: w.servers.MySQLDSN, Binlog: w.servers.MySQLDSN, Redis: w.servers.RedisAddr})
	addrs := []string{w.cluster.URL(w.cluster.Leader())} // first, so that the page has to leave it when it dies
	for _, n := range w.cluster.Others(w.cluster.Leader()) {
		addrs = append(addrs, w.cluster.URL(n))
	}
	w.Shell = w.With(append(w.cluster.Env(), harness.Path(w.Dir+"/bin"))...)
	w.ui = w.Start(r, `exec quiesce --addrs "$1" ui`, strings.Join(addrs, ","))
	var link []string
	harness.Eventually(r, patience, "a link", func() error {
		if link = regexp.MustCompile(`(http://\S+/)(enter\S+)\n`).FindStringSubmatch(w.ui.Output()); link == nil {
			return os.ErrNotExist
		}
		return nil
	})
	w.tab = newTab(r, folder)
	w.base = link[1]
	w.open(r, link[2])
	return w
}

// certificate writes the one that httptest has for 127.0.0.1, and returns the setting for it.
func (w *world) certificate(t harness.T) string {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	w.Write(t, "cert.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	w.Write(t, "key.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	w.Must(t, "chmod 600 key.pem")
	return fmt.Sprintf("{cert: %q, key: %q}", w.Dir+"/cert.pem", w.Dir+"/key.pem")
}

func (w *world) empty(t harness.T) {
	w.await(t, "Needs attention", "3 of 3 nodes answer")
	w.tour(t, "empty")
	w.press(t, "Caches", enter)
	w.await(t, "quiesce cache add TABLE")
}

// populate adds a cache of 10,000 rows, two services that no platform restarts, and a lock with a waiter.
func (w *world) populate(t harness.T) {
	w.createTables(t)
	rows := make([]string, 10_000)
	for i := range rows {
		rows[i] = fmt.Sprintf("(%d, 'Teapot', 19.90, '%s')", i+1, masked)
	}
	w.exec(t, "CREATE TABLE products (id INT PRIMARY KEY, name VARCHAR(40), price DECIMAL(8,2), cost VARCHAR(40))",
		"INSERT INTO products VALUES "+strings.Join(rows, ","))
	w.Write(t, "products.yaml", "{source: main, target: cache, table: products, primary_key: [id], key: 'product:{id}', mode: write_through, encoding: json, "+
		"columns: [{name: id}, {name: name}, {name: price}, {name: cost, mask: true}]}")
	// With a schedule, a spot check would repair the key that a later check spoils, perhaps before the page has shown it.
	w.Must(t, `quiesce cache add products -f products.yaml --no-schedule --mysql "$1"`, w.servers.MySQLDSN)
	for service, replicas := range map[string]int{"shop": 3, "mailer": 1} {
		w.cluster.Must(harness.Request{Method: http.MethodPut, Path: "/v1/services/" + service, Body: api.PutService{Replicas: uint32(replicas), MinReadyMs: new(uint64), RestartWaitMs: new(uint64(900_000))}}, &api.ServiceVersion{})
		for i := range replicas {
			w.Start(t, `exec quiesce run --service "$1" --name "$2" -- sleep 3600`, service, fmt.Sprint("web-", i+1))
		}
	}
	for range 2 {
		w.Start(t, "exec quiesce lock run billing --wait 1h -- sleep 3600")
	}
}

func (w *world) wrongValue(t harness.T) {
	cache := redis.NewClient(&redis.Options{Addr: w.servers.RedisAddr})
	defer cache.Close()
	var right string
	harness.Eventually(t, patience, "the key", func() (err error) {
		right, err = cache.Get(t.Context(), "product:42").Result()
		return err
	})
	if err := cache.Set(t.Context(), "product:42", strings.Replace(right, "19.90", "17.50", 1), redis.KeepTTL).Err(); err != nil {
		t.Fatal(err)
	}
	unmasked := func() {
		if strings.Contains(must(t, w.tab, chromedp.Evaluate[string]("document.body.innerHTML")), masked) {
			t.Error("the page shows a masked column")
		}
	}
	w.open(t, "cache?name=products")
	w.press(t, "Compare all rows", enter)
	w.await(t, "is done: 10000 rows, 1 difference.")
	w.shoot(t, "reconciliation")
	w.press(t, "See the differences", enter)
	w.await(t, "product:42")
	w.shoot(t, "differences")
	unmasked()
	w.press(t, "product:42", enter)
	w.await(t, "stale", "19.90", "17.50", "***")
	w.shoot(t, "row")
	unmasked()
	w.press(t, "Fix it", enter)
	w.await(t, "equal")
	if got := cache.Get(t.Context(), "product:42").Val(); got != right {
		t.Errorf("Redis has %s, want %s", got, right)
	}
	w.press(t, "Back to the cache", enter)
	w.await(t, "Is a value wrong?")
	w.shoot(t, "cache")
	w.press(t, "id", "43"+enter)
	w.await(t, "product:43", "equal")
}

func (w *world) stuckRollout(t harness.T) {
	w.open(t, "services")
	w.await(t, "3 of 3")
	w.press(t, "shop", enter)
	w.await(t, "web-3")
	w.shoot(t, "service")
	w.press(t, "Restart all", enter)
	w.await(t, "A rollout stops every instance of shop")
	w.press(t, "Reason", "release 2.4"+enter)
	w.await(t, "The rollout has started.", "replacement", "waiting")
	id := must(t, w.tab, chromedp.Evaluate[string](`new URLSearchParams(location.search).get("id")`))
	var why api.Why
	if err := json.Unmarshal([]byte(w.Must(t, "quiesce why rollout/"+id+" -o json")), &why); err != nil || len(why.Children) == 0 {
		t.Fatalf("got %+v, %v; want an explanation with children", why, err)
	}
	w.await(t, why.Text, why.Children[0].Text, why.Children[0].Next)
	w.shoot(t, "rollout")
	w.press(t, "web-1", enter)
	w.await(t, "History")
	w.shoot(t, "instance")
}

func (w *world) commandsAndFilters(t harness.T) {
	w.Must(t, "quiesce outbox pause --target cache --reason 'a new Redis, then `quiesce node rm n1`'")
	w.open(t, "")
	w.await(t, "only when the operator's reason")
	resume := regexp.MustCompile(`quiesce outbox resume --target cache in [^;]*monospace`)
	const commands = `[...document.querySelectorAll("#attention code")].map(c => c.textContent + " in " + getComputedStyle(c).fontFamily).join("; ")`
	if got := must(t, w.tab, chromedp.Evaluate[string](commands)); !resume.MatchString(got) || strings.Contains(got, "node rm") {
		t.Errorf("the commands on the page are: %s", got)
	}
	w.shoot(t, "commands")
	w.Must(t, "quiesce outbox resume --target cache")

	for i := range 12 {
		w.Start(t, fmt.Sprintf("exec quiesce run --service workers --name worker-%02d -- sleep 3600", i))
	}
	harness.Until(t, "the service exists", func() bool { return w.Run(t, "quiesce why workers").Code == 0 })
	w.open(t, "service?name=workers")
	w.await(t, "worker-00", "worker-10", "worker-11", "Name begins with")
	w.press(t, "Name begins with", "worker-1"+enter)
	harness.Until(t, "the filter leaves two instances", func() bool {
		return must(t, w.tab, chromedp.Evaluate[int](`document.querySelectorAll("[data-key=instances] tbody tr").length`)) == 2
	})
	w.shoot(t, "filter")

	w.open(t, "rollouts")
	w.await(t, "restart shop")
	w.press(t, "Name begins with", "work"+enter)
	w.await(t, "No rollout has a service with that prefix.")
}

func (w *world) revoke(t harness.T) {
	holder := func() uint64 {
		var found api.Locks
		w.cluster.Must(harness.Request{Method: http.MethodGet, Path: "/v1/locks?name=billing"}, &found)
		if len(found.Locks) == 0 || len(found.Locks[0].Holders) == 0 {
			return 0
		}
		return found.Locks[0].Holders[0].Token
	}
	first := holder()
	w.open(t, "locks")
	w.press(t, "billing", enter)
	w.await(t, "has 1 waiter and")
	w.shoot(t, "lock")
	w.press(t, "Ask for it back", enter)
	w.await(t, "is asked to release it")
	w.press(t, "Reason", "hangs si")
	w.Start(t, "exec quiesce lock run billing --wait 1h -- sleep 3600")
	w.await(t, "has 2 waiters")
	w.shoot(t, "confirm")
	must(t, w.tab, chromedp.KeyEvent("nce noon"+enter))
	w.await(t, "The holder is asked", "has 1 waiter and")
	if next := holder(); next <= first {
		t.Errorf("token %d holds the lock after %d", next, first)
	}
	w.press(t, "Activity", enter)
	w.await(t, "Asked for a lock back", "hangs since noon")
	w.tour(t, "busy")
}

func (w *world) markup(t harness.T) {
	const name = "<img/src=x/onerror=console.error(1)>"
	w.open(t, "locks")
	w.hold(t, name)
	w.await(t, name)
	if n := must(t, w.tab, chromedp.Evaluate[int](`document.querySelectorAll("main img").length`)); n > 0 {
		t.Error("the name has become an image")
	}

	const commandLike = "a `quiesce cache rm products` b"
	w.hold(t, commandLike)
	w.open(t, "lock?name="+url.QueryEscape(commandLike))
	w.await(t, commandLike+" has no waiters")
	if n := must(t, w.tab, chromedp.Evaluate[int](`document.querySelectorAll("code.command").length`)); n > 0 {
		t.Error("a part of the name has become a command")
	}
}

// signIn also shows that the console is heard: the browser logs the status 401 of the form.
func (w *world) signIn(t harness.T) {
	secret := regexp.MustCompile(`qt1\.[\w.-]+`).FindString(w.Must(t, "quiesce token new viewer read:billing"))
	must(t, w.tab, chromedp.Navigate(w.cluster.URL(w.cluster.Follower())+"/ui"))
	w.shoot(t, "sign-in")
	w.press(t, "Access token", secret+enter)
	w.await(t, "Sign out", "need the right read:*")
	w.press(t, "Locks", enter)
	w.await(t, "billing", "exclusive")
	if n := must(t, w.tab, chromedp.Evaluate[int](`document.querySelectorAll("tbody tr").length`)); n != 1 {
		t.Errorf("the token sees %d locks", n)
	}
	w.shoot(t, "signed-in")
	w.press(t, "billing", enter)
	w.await(t, "Holders")
	w.lacks(t, "Take by force")
	w.press(t, "Caches", enter)
	w.await(t, "None that this token may see.")
	w.lacks(t, "No cache yet")
	if messages := w.messages(); len(messages) != 1 || !strings.Contains(messages[0], "401") {
		t.Errorf("the console has %q", messages)
	}
}

// behindProxy signs in at a linked screen below a path prefix, acts there, and has the sign-in end under the open page.
func (w *world) behindProxy(t harness.T) {
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: w.cluster.Follower().HTTPAddr})
	proxy := httptest.NewTLSServer(http.StripPrefix("/quiesce", node))
	node.Transport = proxy.Client().Transport // the nodes have the proxy's certificate
	defer proxy.Close()
	defer proxy.CloseClientConnections() // a live screen never ends its request

	secret := regexp.MustCompile(`qt1\.[\w.-]+`).FindString(w.Must(t, "quiesce token new operator operate:mailer"))
	must(t, w.tab, chromedp.Navigate(proxy.URL+"/quiesce/ui/service?name=mailer"))
	w.press(t, "Access token", secret+enter)
	w.await(t, "Service mailer", "Sign out")
	w.press(t, "Freeze", enter)
	w.await(t, "gets permission to stop")
	w.press(t, "Reason", "a sale"+enter)
	w.await(t, "The service is frozen.", "Unfreeze")

	// This is what another tab does when it signs out.
	must(t, w.tab, chromedp.Evaluate[bool](`fetch("sign-out", {method: "POST", redirect: "manual"}).then(() => true)`, chromedp.EvalAwaitPromise))
	w.await(t, "Access token")
	w.lacks(t, "mailer")
	w.press(t, "Access token", secret+enter)
	w.await(t, "Service mailer", "Unfreeze")
	w.lacks(t, "The service is frozen.")
	w.press(t, "Unfreeze", enter)
	w.await(t, "as far as the budget allows")
	w.press(t, "Reason", "over"+enter)
	w.await(t, "no longer frozen")

	w.open(t, "activity")
	w.await(t, "Froze a service", "Unfroze a service")
	if messages := w.messages(); len(messages) != 1 || !strings.Contains(messages[0], "401") {
		t.Errorf("the console has %q, want only the status of the first form", messages)
	}
}

// hold takes locks for ten minutes.
func (w *world) hold(t harness.T, names ...string) {
	var session struct{ ID string }
	w.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Body: map[string]any{"name": "importer", "ttl_ms": api.SessionTTLMaxMs}}, &session)
	var batch api.Batch
	for len(names) > 0 {
		wanted := api.AcquireLocks{Session: session.ID}
		for ; len(names) > 0 && len(wanted.Locks) < api.LocksMax; names = names[1:] {
			wanted.Locks = append(wanted.Locks, api.LockWanted{Name: names[0]})
		}
		body, _ := json.Marshal(wanted)
		batch.Ops = append(batch.Ops, api.BatchOp{Op: api.OpAcquire, Body: body})
	}
	w.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/batch", Body: batch, Limit: time.Minute}, &struct{}{})
}

// backups gives a follower a backup folder that it cannot write, and then mends that.
func (w *world) backups(t harness.T) {
	w.open(t, "")
	w.await(t, "No node writes automatic backups.")
	w.Write(t, "backups", "a file in the place of the folder")
	node := w.cluster.Follower()
	node.Settings["backup"] = fmt.Sprintf("{dir: %q, every: 5s}", w.Dir+"/backups")
	node.Write()
	node.Kill()
	node.Start()
	w.await(t, "The backups of "+node.ID+" fail: not a directory.")
	w.shoot(t, "backups-failing")
	w.Must(t, "rm backups")
	w.cluster.AwaitReady()
}

func (w *world) manyLocks(t harness.T) {
	w.open(t, "activity")
	for thousand := range 100 {
		names := make([]string, 1_000)
		for i := range names {
			names[i] = fmt.Sprintf("order/%05d", 1_000*thousand+i)
		}
		w.hold(t, names...)
		if thousand == 0 {
			w.figures["list_of_1000_us"] = w.micros(t, "locks")
		}
	}
	w.cluster.AwaitSameState()
	w.figures["list_of_100000_us"] = w.micros(t, "locks")
	w.open(t, "locks")
	w.shoot(t, "many-locks")
	w.press(t, "Next page", enter)
	w.await(t, "order/00060", "First page")
	w.press(t, "Name begins with", "order/9999"+enter)
	w.await(t, "order/99999")
	w.open(t, "")
	w.await(t, "peak")
	w.figures["first_page_bytes"] = must(t, w.tab, chromedp.Evaluate[int](`performance.getEntries().reduce((sum, e) => sum + (e.decodedBodySize ?? 0), 0)`))
	if n := w.figures["first_page_bytes"]; n > 50_000 {
		t.Errorf("the first page has %d bytes", n)
	}
	w.shoot(t, "overview")
}

func (w *world) deaths(t harness.T) {
	w.open(t, "")
	must(t, w.tab, chromedp.Evaluate[bool]("window.kept = true"))
	first := w.cluster.Leader()
	first.Kill()
	w.await(t, "is the leader: 2 of 3 nodes answer", first.ID+" does not answer")
	w.shoot(t, "node-dead")
	w.cluster.Leader().Kill()
	w.await(t, "No leader: 1 of 3 nodes answers, and a quorum needs 2.", "as it was")
	if !must(t, w.tab, chromedp.Evaluate[bool]("window.kept === true")) {
		t.Error("the page was loaded again")
	}
	w.tour(t, "leaderless")
	first.Start()
	w.await(t, "is the leader: 2 of 3 nodes answer")
}

func (w *world) serverGone(t harness.T) {
	w.open(t, "")
	if err := w.ui.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	w.await(t, "does not answer. This picture is from", "another node, or run quiesce ui")
	w.shoot(t, "server-gone")
}
