package stopping

import (
	"os"
	"path/filepath"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// home is the folder of this suite, with the programs that the cases stop.
const home = "cluster_test/restart/stopping"

// checkout returns a folder with the sources of a commit and the programs of the cases, or "" for the current sources.
func checkout(t harness.T, commit string) string {
	t.Helper()
	if commit == "" {
		return ""
	}
	sources := harness.Checkout(t, commit)
	for _, program := range []string{shop, worker} {
		to := filepath.Join(sources, program)
		if err := os.RemoveAll(to); err != nil {
			t.Fatal(err)
		}
		if err := os.CopyFS(to, os.DirFS(filepath.Join(harness.Root(t), program))); err != nil {
			t.Fatal(err)
		}
	}
	return sources
}

// build builds a program. The build cache of one checkout of a commit also works for the next one.
func build(t harness.T, sources, folder string) (path string) {
	t.Helper()
	if sources == "" {
		return harness.Build(t, "", folder)
	}
	return harness.Build(t, sources, folder, "-trimpath")
}
