package system

import (
	"os"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// Placed is a T whose temporary folders are below another folder.
type Placed struct {
	harness.T
	Parent string
}

// TempDir returns a new folder, which is removed at the end.
func (p Placed) TempDir() string {
	dir, err := os.MkdirTemp(p.Parent, "quiesce-bench-")
	if err != nil {
		p.Fatal(err)
	}
	p.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}
