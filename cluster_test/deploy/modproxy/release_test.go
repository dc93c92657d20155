package modproxy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	serverModule = "github.com/quiescehq/quiesce"
	sdkModule    = serverModule + "/client"
	version      = "v0.0.1"
)

// release is an environment for go commands, in which the working tree is published as a version.
type release []string

func newRelease(t *testing.T) release {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	goMod := filepath.Join(t.TempDir(), "go.mod")
	text, err := os.ReadFile("../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	server, sdk := Sources(t, "../../.."), Sources(t, "../../../client")
	if err := os.WriteFile(goMod, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "../../../scripts/release.sh", version, goMod).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if text, err = os.ReadFile(goMod); err != nil {
		t.Fatal(err)
	}
	server["go.mod"] = string(text)
	proxy := t.TempDir()
	Publish(t, proxy, serverModule, version, server)
	Publish(t, proxy, sdkModule, version, sdk)
	cache, present := harness.GoEnv(t, "GOMODCACHE"), harness.GoEnv(t, "GOPROXY")
	// The version must not stay in the module cache of the user. With -trimpath, the build cache can be used although
	// the modules are in another folder.
	return append(os.Environ(), "GOWORK=off", "GOFLAGS="+harness.GoEnv(t, "GOFLAGS")+" -trimpath -mod=mod -modcacherw", "GOSUMDB=off",
		"GOMODCACHE="+t.TempDir(), "GOPROXY=file://"+proxy+",file://"+cache+"/cache/download,"+present)
}

// run runs a go command. If no module proxy can be reached, the test is skipped.
func (r release) run(t *testing.T, dir string, arguments ...string) {
	t.Helper()
	command := exec.CommandContext(t.Context(), "go", arguments...)
	command.Dir, command.Env = dir, r
	out, err := command.CombinedOutput()
	if err == nil {
		return
	}
	probe := exec.CommandContext(t.Context(), "go", "list", "-m", "-versions", "github.com/redis/go-redis/v9")
	probe.Env = append(os.Environ(), "GOWORK=off", "GOFLAGS=-mod=mod")
	probe.Dir = t.TempDir()
	if answer, unreachable := probe.CombinedOutput(); unreachable != nil {
		t.Skipf("no module proxy answers: %s", answer)
	}
	t.Fatalf("go %s: %v\n%s", strings.Join(arguments, " "), err, out)
}

func TestRelease_IsAddedToApplicationsAndInstalledByItsVersion(t *testing.T) {
	tier.Full(t)
	r := newRelease(t)
	t.Run("an application keeps its drivers", r.addsTheSDK)
	t.Run("go install", r.installs)
}

// addsTheSDK checks that an application which adds the SDK keeps its other modules as they are.
func (r release) addsTheSDK(t *testing.T) {
	app := t.TempDir()
	for name, text := range map[string]string{
		"go.mod": "module shop\n\ngo 1.27.0\n\nrequire (\n\tgithub.com/go-sql-driver/mysql v1.8.0\n\tgithub.com/redis/go-redis/v9 v9.24.1\n\t" + sdkModule + " " + version + "\n)\n",
		"main.go": `package main

import (
	_ "github.com/go-sql-driver/mysql"
	_ "github.com/redis/go-redis/v9"

	_ "github.com/quiescehq/quiesce/client"
	_ "github.com/quiescehq/quiesce/client/fence"
	_ "github.com/quiescehq/quiesce/client/redisquiesce"
)

func main() {}
`} {
		if err := os.WriteFile(filepath.Join(app, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r.run(t, app, "mod", "tidy")
	r.run(t, app, "build", "-o", os.DevNull, ".")
	modules, err := os.ReadFile(filepath.Join(app, "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"mysql v1.8.0\n", "go-redis/v9 v9.24.1\n", "go 1.27.0\n"} {
		if !strings.Contains(string(modules), want) {
			t.Errorf("%q is not in its go.mod any more:\n%s", want, modules)
		}
	}
	sums, err := os.ReadFile(filepath.Join(app, "go.sum"))
	if err != nil {
		t.Fatal(err)
	}
	for _, stranger := range []string{"raft", "gin-gonic", "huma", "prometheus", "grpc", "gobreaker", "goleak", "quiescehq/quiesce v"} {
		if strings.Contains(string(sums), stranger) {
			t.Errorf("%s is in its go.sum", stranger)
		}
	}
	t.Logf("%d lines in go.sum", strings.Count(string(sums), "\n"))
}

// installs compiles both programs only for make rehearsal, because the empty module cache makes that take minutes. Even
// without compiling, go install refuses programs that cannot be installed by their version.
func (r release) installs(t *testing.T) {
	bin, install := t.TempDir(), []string{"install"}
	whole := os.Getenv("QUIESCE_REHEARSAL") != ""
	if !whole {
		install = append(install, "-n")
	}
	append(r, "GOBIN="+bin).run(t, bin, append(install, serverModule+"/cmd/quiesce@"+version, serverModule+"/cmd/node@"+version)...)
	if !whole {
		return
	}
	for _, command := range [][]string{{"quiesce", "version"}, {"node", "-version"}} {
		out, err := exec.CommandContext(t.Context(), filepath.Join(bin, command[0]), command[1:]...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), strings.TrimPrefix(version, "v")) {
			t.Errorf("%v: %v: %s", command, err, out)
		}
	}
}
