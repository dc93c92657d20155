package conformance

import (
	"os"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }
