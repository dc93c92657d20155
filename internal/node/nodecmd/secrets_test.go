package nodecmd

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/cluster/clusterkey"
	"github.com/quiescehq/quiesce/internal/node"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/node/config/configtest"
)

const canary = "c4n4ry"

func TestSecrets_TokenInPlaceOfItsFileIsNotShown(t *testing.T) {
	text := token.Token{ID: 7}.String()
	t.Setenv(token.Env, "")
	t.Setenv(token.EnvFile, text)
	if _, err := token.FromEnv(); err == nil || strings.Contains(err.Error(), text) {
		t.Errorf("%v", err)
	}
}

// The servers refuse the passwords, callers use wrong tokens, and the key file becomes unreadable. No output of the
// node may have any of these secrets.
func TestSecrets_AreInNoLogAnswerOrMetric(t *testing.T) {
	t.Parallel()
	mysql, redis := services.Require(t), services.OwnRedis(t, "--user", "app", "on", ">another", "~*", "+@all")
	account, server, _ := strings.Cut(mysql.MySQLDSN, "@")
	user, _, _ := strings.Cut(account, ":")
	line := clusterkey.New()
	keyFile := configtest.File(t, line)
	key, err := clusterkey.Parse(line)
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Load([]string{"-dev", "-http-addr", "127.0.0.1:0", "-log-level", "debug", "-cluster-key", keyFile, "-config", configtest.File(t, fmt.Sprintf(`
sources: {main: {dsn: "%s:c4n4ry@%s", outbox: {dsn: "%[1]s:c4n4ry@%[2]s"}}}
targets: {cache: {addr: %q, username: app, password: c4n4ry}}
webhooks: [{url: "http://127.0.0.1:1/c4n4ry", secret: c4n4ry}]
`, user, server, redis.Addr))}, configtest.Env(), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	logs, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer logs.Close()
	said := func() string { b, _ := os.ReadFile(logs.Name()); return string(b) }
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(said())
		}
	})
	n, err := node.Open(cfg, "test", node.NewLogger(cfg, logs), func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	addr := n.HTTPAddr()
	go func() { ended <- n.Run(ctx) }()
	administrator, stranger := key.Admin(), key.Admin()
	copy(stranger.Secret[:], canary)
	var answers strings.Builder
	call := func(as token.Token, method, path, body string) []byte {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), method, "https://"+addr+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		transport := &http.Transport{DisableKeepAlives: true}
		answer, err := token.Fixed(as).Transport(transport).RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		content, _ := io.ReadAll(answer.Body)
		fmt.Fprintf(&answers, "%s %s: %d %s\n", method, path, answer.StatusCode, content)
		return content
	}
	harness.Until(t, "the node is ready", func() bool { return bytes.Contains(call(administrator, "GET", "/readyz", ""), []byte(`"ok"`)) })
	var ca bytes.Buffer
	roots := x509.NewCertPool()
	if code := keyCommand([]string{"ca", keyFile, "10.0.0.1"}, &ca, &ca); code != 0 || !roots.AppendCertsFromPEM(ca.Bytes()) {
		t.Errorf("exit code %d: %s", code, &ca)
	}
	if conn, err := tls.Dial("tcp", addr, &tls.Config{RootCAs: roots}); err != nil {
		t.Errorf("a client that knows no pins: %v", err)
	} else {
		_ = conn.Close()
	}
	const spec = `{"source":"main","table":"t","target":"cache","key":"t:{id}"}`
	call(administrator, "PUT", "/v1/mappings/m", spec)
	call(administrator, "POST", "/v1/mappings/m/check", spec)
	var document struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal(call(administrator, "GET", "/openapi.json", ""), &document); err != nil {
		t.Fatal(err)
	}
	looked := 0
	for path, methods := range document.Paths {
		if methods["get"] == nil || strings.Contains(path, "{") || path == "/v1/events" || path == "/v1/backup" {
			continue
		}
		looked++
		call(administrator, "GET", path, "")
		call(stranger, "GET", path, "")
	}
	if err := os.WriteFile(keyFile, []byte(line+"\n"+canary), 0o600); err != nil {
		t.Fatal(err)
	}
	harness.Until(t, "the key file is refused", func() bool { return strings.Contains(said(), "cluster key file is not used") })
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	for _, want := range []string{"denied", "quiesce_", "none of this node's"} { // otherwise no secret was ever wrong, and the test proves nothing
		if !strings.Contains(answers.String()+said(), want) {
			t.Errorf("%q was never said", want)
		}
	}
	all := answers.String() + said()
	for _, secret := range []string{canary, strings.TrimSpace(line), strings.Split(administrator.String(), ".")[2], strings.Split(stranger.String(), ".")[2]} {
		if at := strings.Index(all, secret); at >= 0 || looked < 10 {
			t.Errorf("after %d lists, a secret is in: …%s", looked, all[max(0, at-200):min(len(all), max(0, at)+50)])
		}
	}
}

// An error about a secret must not have the secret.
func TestSecrets_AreInNoErrorOfTheStart(t *testing.T) {
	t.Parallel()
	key := strings.TrimSpace(clusterkey.New())
	for name, text := range map[string]string{
		"no address":       configtest.WithStores(`dsn: "u:c4n4ry"`, `addr: "a:1"`),
		"no database":      configtest.WithStores(`dsn: "u:c4n4ry@tcp(a:1)/"`, `addr: "a:1"`),
		"account in addr":  configtest.WithStores(`dsn: "u@tcp(a:1)/b"`, `addr: "u:c4n4ry@a:port"`),
		"another setting":  configtest.WithStores(`dsn: "u@tcp(a:1)/b"`, `addr: "a:1", db: c4n4ry`),
		"from a variable":  configtest.WithStores(`dsn: "u@tcp(a:1)/b"`, `addr: "a:1", db: "${env:CANARY}"`),
		"begins with *":    configtest.WithStores(`dsn: "u@tcp(a:1)/b"`, `addr: "a:1", password: *c4n4ry`),
		"comma, no quotes": configtest.WithStores(`dsn: "u@tcp(a:1)/b"`, `addr: "a:1", password: a,c4n4ry`),
		"key":              configtest.Good + "cluster_key: " + configtest.File(t, key+canary) + "\n",
		"key for its path": configtest.Good + "cluster_key: " + key + "\n",
	} {
		t.Run(name, func(t *testing.T) { // one after the other, because some get as far as listening on the same port
			text := strings.Replace(text, "/var/lib/quiesce", t.TempDir(), 1)
			var out bytes.Buffer
			if code := run([]string{"-config", configtest.File(t, text)}, configtest.Env("CANARY", canary), &out, &out); code != exitUsage || strings.Contains(out.String(), canary) || strings.Contains(out.String(), key) {
				t.Errorf("exit code %d: %s", code, &out)
			}
		})
	}
}
