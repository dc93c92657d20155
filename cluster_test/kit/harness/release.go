package harness

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"

	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// LastRelease is the newest release, to which a cluster must be able to go back.
const LastRelease = "630e1642"

// LastReleaseStaff is the folder in which that release has the test application of cluster_test/clients/libraries/staff.
const LastReleaseStaff = "cluster_test/clients/libraries/staff"

// commitFile is the file in a checkout that has the full id of its commit.
const commitFile = ".commit"

// otherSources lets releases be built one at a time. They share most dependencies, which simultaneous builds would each compile.
var otherSources sync.Mutex

// Checkout returns a folder with the sources of a commit of this repository, for Build. The tests of a run share it, so that
// each of its programs is compiled once.
func Checkout(t T, commit string) string {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	return built.once(t, "commit "+commit, "sources", func(sources string) error {
		archive := filepath.Join(t.TempDir(), "sources.tar")
		if out, err := exec.Command("git", "-C", Root(t), "archive", "--prefix=sources/", "-o", archive, commit).CombinedOutput(); err != nil {
			return fmt.Errorf("cannot read commit %s (in a shallow clone, run git fetch --unshallow): %w\n%s", commit, err, out)
		}
		if out, err := exec.Command("tar", "-xf", archive, "-C", filepath.Dir(sources)).CombinedOutput(); err != nil {
			return fmt.Errorf("cannot unpack commit %s: %w\n%s", commit, err, out)
		}
		return recordCommit(archive, sources)
	})
}

// BuildAgainst builds a program of the present sources with the SDK of a checkout, and returns its path.
func BuildAgainst(t T, sources, folder string) string {
	t.Helper()
	inside := filepath.Join("present", folder)
	built.once(t, "copy "+filepath.Join(sources, inside), "copy", func(string) error {
		return os.CopyFS(filepath.Join(sources, inside), os.DirFS(filepath.Join(Root(t), folder)))
	})
	return Build(t, sources, inside)
}

// recordCommit takes the id from the archive, because a name such as HEAD means another commit tomorrow.
func recordCommit(archive, sources string) error {
	file, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer file.Close()

	ask := exec.Command("git", "get-tar-commit-id")
	ask.Stdin = file
	id, err := ask.Output()
	if err != nil {
		return fmt.Errorf("cannot read the commit of %s: %w", archive, err)
	}
	return os.WriteFile(filepath.Join(sources, commitFile), id, 0o600)
}

// buildOther builds a program of other sources than the present ones. The binaries of a commit are kept for later runs.
func buildOther(t T, sources, folder, binary string, more []string) error {
	otherSources.Lock()
	defer otherSources.Unlock()
	compile := func(to string) error { return build(t, filepath.Join(sources, folder), to, append(more, ".")...) }

	// Tests copy programs of their own into a checkout, and may pass overlays. The commit determines neither.
	commit, err := os.ReadFile(filepath.Join(sources, commitFile))
	if err != nil || !strings.HasPrefix(folder, "cmd/") || len(more) > 0 {
		return compile(binary)
	}

	cache := cmp.Or(os.Getenv("QUIESCE_CACHE"), filepath.Join(Root(t), ".data", "packages"))
	variant := sha256.Sum256(fmt.Appendln(nil, folder, linkerFlags(), runtime.Version(), runtime.GOOS, runtime.GOARCH))
	kept, err := filepath.Abs(filepath.Join(cache, "releases", strings.TrimSpace(string(commit)), fmt.Sprintf("%.4x", variant), programName(folder)))
	if err != nil {
		return err
	}

	// The rename keeps other runs from starting half a binary.
	if _, err := os.Stat(kept); errors.Is(err, fs.ErrNotExist) {
		partial := fmt.Sprint(kept, ".", os.Getpid())
		if err := compile(partial); err != nil {
			return err
		}
		if err := os.Rename(partial, kept); err != nil {
			return err
		}
	}
	return os.Symlink(kept, binary)
}
