package modproxy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	serverModule = "github.com/quiescehq/quiesce"
	sdkModule    = serverModule + "/client"
	grpcModule   = sdkModule + "/grpcquiesce"
	version      = "v0.0.1"
)

// release is an environment for go commands, in which the working tree is published as a version.
type release []string

func newRelease(t *testing.T) release {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	proxy := t.TempDir()
	Publish(t, proxy, sdkModule, version, Sources(t, "../../../client"))
	Publish(t, proxy, serverModule, version, requiringTheSDK(t, "../../.."))
	Publish(t, proxy, grpcModule, version, requiringTheSDK(t, "../../../client/grpcquiesce"))

	cache, present := harness.GoEnv(t, "GOMODCACHE"), harness.GoEnv(t, "GOPROXY")
	// The version must not stay in the module cache of the user. With -trimpath, the build cache can be used although
	// the modules are in another folder.
	return append(os.Environ(), "GOWORK=off", "GOFLAGS="+harness.GoEnv(t, "GOFLAGS")+" -trimpath -mod=mod -modcacherw", "GOSUMDB=off",
		"GOMODCACHE="+t.TempDir(), "GOPROXY=file://"+proxy+",file://"+cache+"/cache/download,"+present)
}

// requiringTheSDK returns the files of a module, with a go.mod that requires the released SDK.
func requiringTheSDK(t *testing.T, dir string) map[string]string {
	t.Helper()
	files, goMod := Sources(t, dir), filepath.Join(t.TempDir(), "go.mod")
	if err := os.WriteFile(goMod, []byte(files["go.mod"]), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "../../../scripts/release.sh", version, goMod).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	text, err := os.ReadFile(goMod)
	if err != nil {
		t.Fatal(err)
	}
	files["go.mod"] = string(text)
	return files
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
	t.Run("a new module imports one package", r.importsEachPackage)
	t.Run("go install", r.installs)
}

// importsEachPackage begins each module without requirements, so that go mod tidy has to find all of them.
func (r release) importsEachPackage(t *testing.T) {
	builds := func(t *testing.T, imports ...string) {
		app := r.tidyModule(t, imports...)
		r.run(t, app, "build", "-mod=readonly", "-o", os.DevNull, ".")
	}
	for _, path := range slices.Concat(publicPackages(t, "../../../client"), publicPackages(t, "../../../client/grpcquiesce")) {
		t.Run(strings.TrimPrefix(path, serverModule+"/"), func(t *testing.T) { builds(t, path) })
	}

	// A service also imports gRPC itself, whose requirements can conflict with those of the adapter.
	t.Run("beside gRPC", func(t *testing.T) { builds(t, grpcModule, "google.golang.org/grpc") })

	// This package brings the server's libraries, which take minutes to compile. Their versions must still fit together.
	t.Run("quiescetest", func(t *testing.T) {
		app := r.tidyModule(t, serverModule+"/quiescetest")
		r.run(t, app, "list", "-mod=readonly", "-deps", ".")
	})
}

// tidyModule returns the folder of a new application with these imports, after go mod tidy.
func (r release) tidyModule(t *testing.T, imports ...string) string {
	t.Helper()
	var source strings.Builder
	for _, path := range imports {
		fmt.Fprintf(&source, "import _ %q\n", path)
	}

	app := newModule(t, "", "package main\n"+source.String()+"func main() {}\n")
	r.run(t, app, "mod", "tidy")
	return app
}

// publicPackages returns the packages of the module in dir that an application can import.
func publicPackages(t *testing.T, dir string) []string {
	t.Helper()
	list := exec.CommandContext(t.Context(), "go", "list", "-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`, "./...")
	list.Dir, list.Env = dir, append(os.Environ(), "GOWORK=off")
	out, err := list.Output()
	if err != nil || len(out) == 0 {
		t.Fatalf("go list finds no packages in %s: %v", dir, err)
	}
	return slices.DeleteFunc(strings.Fields(string(out)), func(path string) bool { return strings.Contains(path+"/", "/internal/") })
}

// newModule returns the folder of an application with one source file.
func newModule(t *testing.T, requirements, source string) string {
	t.Helper()
	app := t.TempDir()
	for name, text := range map[string]string{"go.mod": "module shop\n\ngo 1.27.0\n\n" + requirements, "main.go": source} {
		if err := os.WriteFile(filepath.Join(app, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return app
}

// addsTheSDK checks that an application which adds the SDK keeps its other modules as they are.
func (r release) addsTheSDK(t *testing.T) {
	requirements := "require (\n\tgithub.com/go-sql-driver/mysql v1.8.0\n\tgithub.com/redis/go-redis/v9 v9.24.1\n\t" + sdkModule + " " + version + "\n)\n"
	app := newModule(t, requirements, `package main

import (
	_ "github.com/go-sql-driver/mysql"
	_ "github.com/redis/go-redis/v9"

	_ "github.com/quiescehq/quiesce/client"
	_ "github.com/quiescehq/quiesce/client/fence"
	_ "github.com/quiescehq/quiesce/client/redisquiesce"
)

func main() {}
`)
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
