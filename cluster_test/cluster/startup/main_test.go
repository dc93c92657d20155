package startup

import (
	"os"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// TestMain runs the tests. If a test has started this binary as another process, it runs the work of that process instead.
func TestMain(m *testing.M) {
	if errno := os.Getenv(envDenied); errno != "" {
		os.Exit(playDenied(errno))
	}

	harness.Isolate()
	harness.LetChildrenReceiveSignals()
	os.Exit(harness.Main(m))
}

// envDenied makes this test binary start another program, for which the system refuses to reserve disk space. Its value
// is the errno.
const envDenied = "QUIESCE_TEST_DENIED"
