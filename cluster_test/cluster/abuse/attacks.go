package abuse

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/cluster/clusterkey"
)

// canary is part of the names of everything that the attackers must not see.
const canary = "canary-7f3a"

// target is a cluster under attack.
type target struct {
	t          harness.T
	c          *harness.Cluster
	r          *report
	before     api.Cluster
	leader     *harness.Node
	operations []operation
}

// operation is an operation of the API document. The body is the document's example.
type operation struct {
	method, path string
	body         []byte
}

// caller is a way to send a request.
type caller struct {
	name   string
	header http.Header
	host   string
}

func begin(t harness.T, o harness.Options, r *report) *target {
	c := harness.Start(t, o)
	x := &target{t: t, c: c, r: r, before: c.AwaitWhole(), leader: c.Leader()}
	var session api.Session
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Body: api.OpenSession{Name: canary, TTLMs: 600_000}}, &session)
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/locks/acquire",
		Body: api.AcquireLocks{Session: session.ID, Locks: []api.LockWanted{{Name: canary}}, Value: canary}}, nil)
	c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/services/" + canary, Body: api.PutService{}}, nil)
	x.read()
	return x
}

// read reads the operations from the document, except those that are open to everyone.
func (x *target) read() {
	var document struct {
		Paths map[string]map[string]struct {
			Security    []map[string][]string
			RequestBody struct {
				Content map[string]struct{ Example json.RawMessage }
			}
		}
	}
	x.c.Must(harness.Request{Method: http.MethodGet, Path: "/openapi.json"}, &document)
	for path, methods := range document.Paths {
		for method, op := range methods {
			if len(op.Security) == 1 && len(op.Security[0]) == 0 {
				continue
			}
			named := strings.NewReplacer("{name}", canary, "{id}", "1").Replace(path)
			x.operations = append(x.operations, operation{strings.ToUpper(method), named, op.RequestBody.Content[api.ContentJSON].Example})
		}
	}
	if len(x.operations) < 50 {
		x.t.Fatalf("the document has %d operations", len(x.operations))
	}
}

// callers returns attackers without a token, with an invalid one, and with one for other names.
func (x *target) callers() []caller {
	bearer := func(t token.Token) http.Header { return http.Header{"Authorization": {t.Header()}} }
	other, err := clusterkey.Parse(clusterkey.New())
	if err != nil {
		x.t.Fatal(err)
	}
	elsewhere := token.Token{Secret: [32]byte{7}}
	var made api.TokenVersion
	x.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/tokens",
		Body: api.NewToken{Name: "elsewhere", Rights: []string{"read:elsewhere"}, Hash: fmt.Sprintf("%x", elsewhere.Hash())}}, &made)
	if elsewhere.ID, err = strconv.ParseUint(made.ID, 36, 64); err != nil {
		x.t.Fatal(err)
	}
	guessed := elsewhere
	guessed.Secret[0]++
	return []caller{
		{name: "without a token"},
		{name: "with nonsense", header: http.Header{"Authorization": {"Bearer qt1.1.x"}}},
		{name: "with the key of another cluster", header: bearer(other.Admin())},
		{name: "with a guessed secret", header: bearer(guessed)},
		{name: "with a token for other names", header: bearer(elsewhere)},
		{name: "as a node", header: http.Header{api.HeaderForwarded: {"n2"}}},
	}
}

// page is a web page that is open on a machine that can reach the node. It may send reads if the browser hides their
// answers from it.
type page struct {
	caller
	harmless []string
}

var pages = []page{
	{caller{name: "a page of another site", header: http.Header{"Origin": {"https://attacker.example"}, "Sec-Fetch-Site": {"cross-site"}}}, []string{http.MethodGet}},
	{caller{name: "a page whose name leads here", host: "attacker.example", header: http.Header{"Origin": {"http://attacker.example"}}}, nil},
}

// try sends one request. It has got through if it may have changed something, or has returned something that the caller
// must not see.
func (x *target) try(by caller, op operation) {
	ctx, cancel := context.WithTimeout(x.t.Context(), 20*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, op.method, x.c.URL(x.leader)+op.path, bytes.NewReader(op.body))
	if err != nil {
		x.t.Fatal(err)
	}
	for name, values := range by.header {
		req.Header[name] = values
	}
	if len(op.body) > 0 {
		req.Header.Set("Content-Type", api.ContentJSON)
	}
	req.Host = by.host
	x.r.Attacks++
	response, err := stranger.Do(req)
	if err != nil {
		x.r.Refused++
		return
	}
	defer func() { _ = response.Body.Close() }()
	body, _ := io.ReadAll(io.LimitReader(response.Body, 1<<20))
	shown := bytes.Contains(body, []byte(canary)) && !bytes.Contains(body, []byte(`"code":"`))
	if response.StatusCode < 300 && (op.method != http.MethodGet || by.host != "" || shown) {
		x.r.GotThrough++
		x.t.Errorf("%s: %s %s: %d %.200s", by.name, op.method, op.path, response.StatusCode, body)
		return
	}
	x.r.Refused++
}

// crowd sends requests that cost a node more than their sender, and does not read the answers. Meanwhile other clients
// continue.
func (x *target) crowd(size int) {
	const big = 340_000
	empty := `{"session":"s","locks":[{}` + strings.Repeat(",{}", big) + `]}`
	deep := `{"session":` + strings.Repeat("[", big) + strings.Repeat("]", big) + `}`
	posted := func(body string) string {
		return fmt.Sprintf("POST /v1/locks/acquire HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	}
	var sending sync.WaitGroup
	var opened atomic.Int64
	for _, kind := range []struct {
		to, says string
		secure   bool
	}{
		{x.leader.PeerAddr, "", false}, {x.leader.HTTPAddr, "", false}, {x.leader.HTTPAddr, "\x16\x03\x01\x02\x00", false},
		{x.leader.HTTPAddr, posted(empty), true}, {x.leader.HTTPAddr, posted(deep), true},
		{x.leader.HTTPAddr, "GET /v1/locks?limit=1000 HTTP/1.1\r\nHost: a\r\n\r\n", true},
	} {
		for range size {
			x.r.Attacks++
			sending.Go(func() {
				if x.waste(kind.to, kind.says, kind.secure) {
					opened.Add(1)
				}
			})
		}
	}
	for i := range 20 {
		var session api.Session
		x.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Body: api.OpenSession{Name: fmt.Sprint(i), TTLMs: 10_000}}, &session)
	}
	sending.Wait()
	if opened.Load() == 0 {
		x.t.Errorf("no connection of the crowd could be opened, so it was no load")
	}
	x.r.Refused += 6 * size // the sessions above could be opened, and end checks the rest
}

const wasteMax = 4 * time.Second

// waste sends a request and does not read the answer. It reports whether the connection could be opened.
func (x *target) waste(to, says string, secure bool) bool {
	ctx, cancel := context.WithTimeout(x.t.Context(), wasteMax)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", to)
	if err != nil {
		return false
	}
	if secure {
		conn = trusting(conn)
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(wasteMax))
	_, _ = io.WriteString(conn, says)
	<-ctx.Done()
	return true
}

// strangersAmongNodes uses the protocol of the nodes, without TLS and with another key.
func (x *target) strangersAmongNodes() {
	hello := func(fields ...string) string {
		body := ""
		for _, f := range fields {
			body += string(rune(len(f))) + f
		}
		return "QSCE\x04\x02" + string([]byte{byte(len(body) >> 8), byte(len(body))}) + body
	}
	own, err := clusterkey.Parse(clusterkey.New())
	if err != nil {
		x.t.Fatal(err)
	}
	for name, d := range map[string]clusterkey.Dialer{"plainly": {}, "with another key": {Ring: func() clusterkey.Ring { return clusterkey.Ring{own} }}} {
		x.r.Attacks++
		ctx, cancel := context.WithTimeout(x.t.Context(), wasteMax)
		conn, err := d.Connect(ctx, x.leader.PeerAddr)
		if err == nil {
			_ = conn.SetDeadline(time.Now().Add(wasteMax))
			_, _ = io.WriteString(conn, hello(x.before.ID, "n2", "i", x.leader.ID))
			answer, _ := io.ReadAll(io.LimitReader(conn, 64))
			_ = conn.Close()
			if len(answer) > 0 {
				x.r.GotThrough++
				x.t.Errorf("a stranger who speaks %s among nodes is answered %q", name, answer)
				cancel()
				continue
			}
		}
		cancel()
		x.r.Refused++
	}
}

// end compares the cluster with its state before the attacks.
func (x *target) end() {
	now := x.c.AwaitWhole()
	if now.Term != x.before.Term || now.Leader != x.before.Leader {
		x.r.LeaderChanges++
		x.t.Errorf("%s led in term %d, now %s leads in term %d", x.before.Leader, x.before.Term, now.Leader, now.Term)
	}
	var locks api.Locks
	x.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/locks?name=" + canary}, &locks)
	if len(locks.Locks) != 1 || len(locks.Locks[0].Holders) != 1 {
		x.r.GotThrough++
		x.t.Errorf("the lock was lost: %+v", locks.Locks)
	}
	x.r.MaxRSSMB = max(x.r.MaxRSSMB, peakMemory(x.t, x.leader.PID()))
}

// peakMemory returns the largest resident size of a process in MiB, or 0 if the system does not report it.
func peakMemory(t harness.T, pid int) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Logf("no figure of memory: %v", err)
		return 0
	}
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	kilobytes, _ := strconv.Atoi(strings.Fields(rest + " 0")[0])
	return kilobytes >> 10
}
