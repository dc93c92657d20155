package quiescetest_test

import (
	"log"
	"os"
	"testing"

	"github.com/quiescehq/quiesce/quiescetest"
)

func TestCluster_LeavesTheStandardLoggerAlone(t *testing.T) {
	t.Parallel()
	quiescetest.Start(t)
	if _, isFile := log.Writer().(*os.File); !isFile || log.Flags() != log.LstdFlags {
		t.Errorf("the standard logger writes to a %T with the flags %d, want standard error and %d", log.Writer(), log.Flags(), log.LstdFlags)
	}
}
