package harness

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/util/tempo"
)

const (
	buildTimeout = time.Hour       // only for a build that hangs: one that shares the machine with tests can take many minutes
	buildGrace   = 5 * time.Second // for a compiler that still runs after its build was interrupted

	// envPrograms names a folder in which the test binaries of one run share the programs that they build.
	envPrograms = "QUIESCE_TEST_PROGRAMS"

	// EnvBuilt is set once a run has built its programs. A later build fails, because a compiler would starve the running nodes.
	EnvBuilt = "QUIESCE_TEST_BUILT"
)

// built holds the programs under test. Each is built once, by the first test that needs it.
var built programs

type programs struct {
	mu    sync.Mutex
	users int // number of running Main and Run calls; the last one deletes the folder
	dir   string
	known map[string]*builtProgram
}

type builtProgram struct {
	once sync.Once // one for each program, so that a test waits only for the program that it needs
	path string
	err  error
}

func (b *programs) open() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.users++
}

func (b *programs) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.users--; b.users == 0 && b.dir != "" {
		_ = os.RemoveAll(b.dir)
		b.dir, b.known = "", nil
	}
}

// once returns the path of a program, and calls make if it does not exist yet.
func (b *programs) once(t T, key, name string, make func(path string) error) string {
	t.Helper()
	p, err := b.program(key, name)
	if err != nil {
		t.Fatal(err)
	}
	p.once.Do(func() {
		if os.Getenv(envPrograms) == "" {
			p.err = make(p.path)
		} else {
			p.err = first(p.path, make)
		}
	})
	if p.err != nil {
		t.Fatal(p.err)
	}
	return p.path
}

// first calls make, unless another process has already built the program at path.
func first(path string, make func(path string) error) error {
	done, err := os.OpenFile(path+".done", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer done.Close() // also releases the lock
	if err := syscall.Flock(int(done.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	if info, err := done.Stat(); err != nil || info.Size() > 0 {
		return err
	}
	if err := make(path); err != nil {
		return err
	}
	_, err = done.WriteString("done")
	return err
}

// program returns the program with a key, or creates a folder for it.
func (b *programs) program(key, name string) (p *builtProgram, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if p = b.known[key]; p != nil {
		return p, nil
	}
	if shared := os.Getenv(envPrograms); shared != "" {
		p = &builtProgram{path: filepath.Join(shared, fmt.Sprintf("%x", sha256.Sum256([]byte(key))), name)}
		if b.known == nil {
			b.known = map[string]*builtProgram{}
		}
		b.known[key] = p
		return p, os.MkdirAll(filepath.Dir(p.path), 0o700)
	}
	if b.dir == "" {
		if b.dir, err = os.MkdirTemp("", "quiesce-node-"); err != nil {
			return nil, err
		}
		b.known = map[string]*builtProgram{}
	}
	p = &builtProgram{path: filepath.Join(b.dir, fmt.Sprint(len(b.known)), name)}
	if err = os.Mkdir(filepath.Dir(p.path), 0o700); err != nil {
		return nil, err
	}
	b.known[key] = p
	return p, nil
}

// Main runs the tests of a package that uses this one. Call it from TestMain.
func Main(m *testing.M) int {
	pool.Use()
	built.open()
	defer built.close()
	return m.Run()
}

// Build builds the program in a folder of the sources, such as cmd/node, and returns its path. sources is the root of a
// checkout of this repository, or "" for the present one. More arguments are passed to go build.
func Build(t T, sources, folder string, more ...string) string {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	if sources == "" {
		sources = Root(t)
	}
	return built.once(t, fmt.Sprintf("%q", append(more, sources, folder)), programName(folder), func(binary string) error {
		if sources != Root(t) {
			return buildOther(t, sources, folder, binary, more)
		}
		return build(t, filepath.Join(sources, folder), binary, append(more, ".")...)
	})
}

// BuildNode builds the present node. It has the race detector if race is true and the test has the detector too.
func BuildNode(t T, race bool) string {
	t.Helper()
	if race && raceEnabled {
		return Build(t, "", "cmd/node", "-race")
	}
	return Build(t, "", "cmd/node")
}

func programName(folder string) string {
	name := path.Base(folder)
	if strings.HasPrefix(name, "quiesce") {
		return name
	}
	return "quiesce-" + name
}

// BuildAll builds all programs below a folder of the present sources, and returns the folder with the binaries. Each
// binary has the name of its source folder.
func BuildAll(t T, folder string) string {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	return built.once(t, folder+"/...", "programs", func(programs string) error {
		return build(t, filepath.Join(Root(t), folder), programs+"/", "./...")
	})
}

// build runs go build in a folder, which may belong to another module.
func build(t T, folder, to string, more ...string) error {
	if os.Getenv(EnvBuilt) != "" {
		return fmt.Errorf("%s %q was not built before the tests began; add it to cluster_test/run/programs", folder, more)
	}

	ctx, cancel := Within(t, buildTimeout)
	defer cancel()
	// -buildvcs=false: otherwise go build fails in a checkout of another user, as in a container.
	command := exec.CommandContext(ctx, "go", append([]string{"build", "-buildvcs=false", linkerFlags(), "-o", to}, more...)...)
	command.Dir, command.WaitDelay = folder, buildGrace
	command.Env = append(os.Environ(), "GOWORK="+workspaceOf(t, folder))
	if out, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", folder, err, out)
	}
	return nil
}

func linkerFlags() string {
	linker := "-ldflags=-s -w" // a build without debug information takes half the time
	if testing.Testing() && !tier.IsLong() {
		linker += " " + tempo.LinkerFlag
	}
	return linker
}

// workspaceOf returns GOWORK for a build. In the workspace, the programs of the main module reuse the packages that were compiled
// for the tests. Any other program is built with its own go.mod.
func workspaceOf(t T, folder string) string {
	folder, _ = filepath.Abs(folder) // without a working directory, the build fails anyway
	for ; folder != Root(t); folder = filepath.Dir(folder) {
		if _, err := os.Stat(filepath.Join(folder, "go.mod")); err == nil || folder == filepath.Dir(folder) {
			return "off"
		}
	}
	return filepath.Join(folder, "go.work")
}

// Root returns the root folder of the present sources, which contains this file. A binary that was built with -trimpath
// does not know the path, so it must have been started in that folder or below it, as every test is.
func Root(t T) string {
	t.Helper()
	const sources = "cluster_test/kit/harness/build.go"
	_, here, _, _ := runtime.Caller(0)
	if filepath.IsAbs(here) {
		return strings.TrimSuffix(here, "/"+sources)
	}
	for dir := startedIn; ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, sources)); err == nil {
			return dir
		}
		if dir == filepath.Dir(dir) {
			t.Fatalf("the sources are not in %s or above it; start the program there, or build it without -trimpath", startedIn)
		}
	}
}

var startedIn, _ = os.Getwd()
