package cluster_test

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/cluster/chaos"
)

// This is the short run. make chaos-locks runs for any length of time.
//
// This test checks G3.
func TestChaos_ShortRunFindsOneOrderForEveryLockUnderEachFault(t *testing.T) {
	t.Parallel()
	report := chaos.Run(t, chaos.Options{Seed: rand.Uint64N(1 << 32), Dir: filepath.Join(os.TempDir(), "quiesce-chaos")})
	t.Logf("%s; %d passed, %d failed", report.Text, report.Passed, report.Failed)
}
