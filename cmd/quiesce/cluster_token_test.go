package main

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/internal/cluster/clusterkey"
)

var someTokens = api.Tokens{Page: api.Page{Index: 41}, Tokens: []api.Token{
	{ID: "a1", Name: "ada", Rights: []string{"admin:*"}, Version: 3, Created: time.Date(2026, 2, 3, 4, 5, 6, 0, time.UTC), Secrets: make([]api.TokenSecret, 1)},
	{ID: "b2", Name: "shop", Rights: []string{"use:shop", "read:*"}, Version: 7, Created: time.Date(2026, 2, 4, 4, 5, 6, 0, time.UTC),
		Secrets: []api.TokenSecret{{}, {Created: time.Date(2026, 3, 4, 4, 5, 6, 0, time.UTC)}}}}}

// keyFile writes a new cluster key, and returns its path.
func keyFile(t *testing.T) (string, clusterkey.Ring) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "cluster.key")
	if err := os.WriteFile(path, []byte(clusterkey.New()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ring, err := clusterkey.ReadRing(path, "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	return path, ring
}

// newClosedServer is newServer with a cluster key: it uses TLS, and answers only requests with the administrator's
// token.
func newClosedServer(t *testing.T, ring clusterkey.Ring, answers map[string]any) *server {
	t.Helper()
	s := &server{answers: answers}
	s.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if by, err := token.FromHeader(r.Header.Get("Authorization")); err != nil || !ring.Administrator(by) {
			t.Errorf("%s came without the administrator's token", r.URL)
		}
		s.ServeHTTP(w, r)
	}))
	s.Listener = &clusterkey.Listener{Listener: s.Listener, TLS: clusterkey.AcceptHTTP(func() clusterkey.Ring { return ring }, nil),
		Answer: []byte("HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\nClient sent an HTTP request to an HTTPS server")}
	s.Start()
	t.Cleanup(s.Close)
	return s
}

func TestToken_SecretIsPrintedOnceAndNeverSent(t *testing.T) {
	pool.Parallel(t)
	path, ring := keyFile(t)
	s := newClosedServer(t, ring, map[string]any{"POST /v1/tokens": api.TokenVersion{ID: "b2", Version: 1}, "POST /v1/tokens/shop/renew": api.TokenVersion{ID: "b2", Version: 1}})
	for line, pin := range map[string]token.Pin{
		"token new shop": ring[0].Pin(), "token new shop --no-pin": {}, "token renew shop": ring[0].Pin(), "token renew shop --no-pin": {},
	} {
		text, code := s.quiesce(append([]string{"--key", path}, strings.Fields(line)...)...)
		lines := strings.Split(text, "\n")
		if code != 0 || len(lines) < 3 {
			t.Fatalf("%s: %d %s", line, code, text)
		}
		var sent struct{ Hash string }
		if err := json.Unmarshal([]byte(lines[0][strings.Index(lines[0], "{"):]), &sent); err != nil {
			t.Fatal(err)
		}
		made, err := token.Parse(lines[1])
		if err != nil {
			t.Fatalf("%s: %v: %s", line, err, lines[1])
		}
		if sum := sha256.Sum256(made.Secret[:]); hex.EncodeToString(sum[:]) != sent.Hash || made.Pin != pin || made.ID != 11*36+2 {
			t.Errorf("%s: the token printed is not the one that was made: %s", line, text)
		}
		if secret := strings.Split(lines[1], ".")[2]; strings.Count(text, secret) != 1 {
			t.Errorf("%s: the secret is shown again: %s", line, text)
		}
	}
}

func TestKey_CommandsMayHaveAFlagOfThisNameToo(t *testing.T) {
	pool.Parallel(t)
	path, ring := keyFile(t)
	s := newClosedServer(t, ring, map[string]any{"POST /v1/outbox/dead/replay": api.Replayed{}})
	text, code := s.quiesce("--key", path, "outbox", "dead", "replay", "--mapping", "orders", "--key", "42")
	if code != 0 || !strings.Contains(text, `"pk":["42"]`) {
		t.Errorf("%d %s", code, text)
	}
}

func TestToken_WhoMayNotIsToldWhatToDo(t *testing.T) {
	pool.Parallel(t)
	_, ring := keyFile(t)
	other, _ := keyFile(t)
	closed := newClosedServer(t, ring, nil)
	open := newServer(t, map[string]any{
		"GET /v1/locks":    api.Problem{Code: api.CodeTokenInvalid, Detail: "the cluster does not know this token"},
		"GET /v1/services": api.Problem{Code: api.CodeForbidden, Detail: `token "ci" has read:shop; this needs read:*: quiesce token allow ci 'read:*'`},
	})
	for _, c := range []struct {
		server     *server
		line, want string
	}{
		{closed, "status", "the cluster asks for an access token; set QUIESCE_TOKEN, or use --key FILE"},
		{closed, "status --addrs " + strings.Replace(closed.URL, "http:", "https:", 1), "the cluster asks for an access token; set QUIESCE_TOKEN, or use --key FILE"},
		{closed, "status --key " + other, "the access token is of another cluster"},
		{open, "lock ls", "quiesce token renew NAME"},
		{open, "service ls", "quiesce token allow ci 'read:*'"},
	} {
		if text, code := c.server.quiesce(strings.Fields(c.line)...); code != exitForbidden || !strings.Contains(text, c.want) {
			t.Errorf("%s: %d %s", c.line, code, text)
		}
	}
}

func TestToken_WithAPinIsNotSentWithoutTLS(t *testing.T) {
	pool.Parallel(t)
	path, _ := keyFile(t)
	s := newServer(t, map[string]any{"DELETE /v1/tokens/shop": nil})
	if text, code := s.quiesce("--key", path, "token", "rm", "shop"); code != exitUnavailable || strings.Contains(text, "> ") || !strings.Contains(text, "unset QUIESCE_TOKEN") {
		t.Errorf("%d %s", code, text)
	}
}

func TestNodeReady_AsksThisNodeOnce(t *testing.T) {
	pool.Parallel(t)
	for want, answer := range map[string]any{"is ready": api.Health{Status: "ok"}, "is not ready: no leader": api.Problem{Code: api.CodeNotReady, Detail: "no leader"}} {
		began := time.Now()
		text, code := newServer(t, map[string]any{"GET /readyz": answer}).quiesce("node", "ready")
		if !strings.Contains(text, want) || (code == 0) != (want == "is ready") || time.Since(began) > timeoutDefault/2 {
			t.Errorf("%d %s after %s", code, text, time.Since(began))
		}
	}
}

func TestNodeKeys_SaysWhatIsStillToBeDone(t *testing.T) {
	pool.Parallel(t)
	for keys, want := range map[string]string{
		"a;a;a":       "",
		"a b;b a;a b": "there is more than one key",
		"a b;a;a":     "key b is not on n2, n3",
		"a;a;":        "key a is not on n3",
		";;":          "the cluster has no key",
		"a;a;failed":  "n3 cannot be asked",
		"a;a;left":    "",
	} {
		var nodes []api.Node
		for i, of := range strings.Split(keys, ";") {
			n := api.Node{ID: "n" + number(i+1), Status: "alive", Suffrage: "voter", ClusterKeys: strings.Fields(of)}
			switch of {
			case "failed":
				n.Status, n.ClusterKeys = of, nil
			case "left":
				n.Status, n.Suffrage, n.ClusterKeys = of, "", nil
			}
			nodes = append(nodes, n)
		}
		todo := keysOf(nodes).ToDo
		if want == "" && len(todo) != 0 || want != "" && (len(todo) != 1 || !strings.HasPrefix(todo[0], want)) {
			t.Errorf("%q: %q", keys, todo)
		}
	}
}

func TestDeny_TakesWhatIsThereAndLeavesSomething(t *testing.T) {
	pool.Parallel(t)
	have := []string{"use:shop", "read:*"}
	if got, err := deny(have, []string{"read:*"}); err != nil || !slices.Equal(got, have[:1]) {
		t.Errorf("%q %v", got, err)
	}
	for _, asked := range [][]string{{"use:shop/pay"}, have} {
		if got, err := deny(have, asked); err == nil {
			t.Errorf("%q leaves %q", asked, got)
		}
	}
	if !slices.Equal(have, []string{"use:shop", "read:*"}) {
		t.Errorf("the rights that an error names have become %q", have)
	}
}
