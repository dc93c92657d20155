// Package openapi generates clients from /openapi.json with common tools, and checks that they work.
package openapi

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// transcript is what each program in testdata prints, if its client works.
const transcript = `worker-1 took the lock report
worker-2 did not: lock_held
worker-1 holds the lock report
worker-1 released the lock report
the services that begin with sh: shop
`

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestGoClient_ByOapiCodegen(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	p := newProgram(t, "testdata/go")
	p.run("go", "tool", "oapi-codegen", "-generate", "types,client", "-package", "quiesce", "-o", "quiesce/client.go", "openapi.json")
	p.run("go", "build", "-trimpath", "-o", "worker", ".") // with -trimpath, the build cache works for every folder
	p.prints(transcript, "./worker", p.url)
}

// This test downloads the TypeScript compiler, so make check leaves it out.
func TestTypeScriptClient_ByOpenapiTypescript(t *testing.T) {
	t.Parallel()
	tier.Long(t)
	if _, err := exec.LookPath("npm"); err != nil {
		t.Fatalf("install Node.js 26 or later, which brings npm: %v", err)
	}
	p := newProgram(t, "testdata/typescript")
	p.run("npm", "ci", "--no-audit", "--no-fund")
	p.run("npx", "openapi-typescript", "openapi.json", "-o", "quiesce.d.ts")
	p.run("npx", "tsc", "--noEmit")
	p.prints(transcript, "node", "worker.ts", p.url)
}

// program is a copy of a folder, with the API document of a running cluster.
type program struct {
	t        *testing.T
	dir, url string
}

func newProgram(t *testing.T, sources string) *program {
	t.Helper()
	tier.Servers(t)
	c := harness.Start(t, harness.Options{Open: true, Settings: map[string]string{"election_timeout": "5s"}}) // generated clients cannot check pins, and do not retry
	for _, name := range []string{"shop", "billing"} {
		c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/services/" + name, Body: api.PutService{}}, nil)
	}
	node := c.Follower()
	document, err := c.Send(t.Context(), node, harness.Request{Method: http.MethodGet, Path: "/openapi.json", Limit: harness.ReadyWithin})
	if err != nil {
		t.Fatal(err)
	}
	p := &program{t: t, dir: t.TempDir(), url: c.URL(node)}
	if err := os.CopyFS(p.dir, os.DirFS(sources)); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(p.dir, "openapi.json"), document.Body, 0o600); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *program) run(name string, arguments ...string) string {
	p.t.Helper()
	command := exec.CommandContext(p.t.Context(), name, arguments...)
	command.Dir, command.Env = p.dir, append(os.Environ(), "GOWORK=off")
	return harness.Finish(p.t, command).Want(p.t, 0)
}

func (p *program) prints(want, name string, arguments ...string) {
	p.t.Helper()
	if got := p.run(name, arguments...); got != want {
		p.t.Errorf("%s prints\n%s\nwant\n%s", name, got, want)
	}
}
