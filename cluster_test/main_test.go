package cluster_test

import (
	"errors"
	"os"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

var errOther = errors.New("it is not as it should be")

// TestMain runs the tests. If a test has started this binary as another process, it runs the work of that process
// instead.
func TestMain(m *testing.M) {
	if holding := os.Getenv(envHolder); holding != "" {
		os.Exit(playHolder(holding))
	}
	harness.Isolate()
	harness.LetChildrenReceiveSignals()
	os.Exit(harness.Main(m))
}
