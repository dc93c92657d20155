package instances

import (
	"os"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// TestMain runs the tests. If a test has started this binary as another process, it runs the work of that process instead.
func TestMain(m *testing.M) {
	if fault := os.Getenv(envRelease); fault != "" {
		os.Exit(playRelease(fault))
	}

	harness.Isolate()
	harness.LetChildrenReceiveSignals()
	os.Exit(harness.Main(m))
}
