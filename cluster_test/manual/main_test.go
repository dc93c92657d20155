package manual

import (
	"os"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func TestMain(m *testing.M) {
	harness.Isolate()
	harness.LetChildrenReceiveSignals()
	os.Exit(harness.Main(m))
}
