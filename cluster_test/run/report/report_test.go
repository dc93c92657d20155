package main

import (
	"bytes"
	"os/exec"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestReport_CountsEveryTestAndShowsEveryFailure(t *testing.T) {
	tier.Full(t)
	tier.Servers(t)
	run := exec.Command("go", "test", "-json", "-count=2", "./testdata/mixed", "./testdata/killed", "./testdata/absent")
	run.Env = append(run.Environ(), "QUIESCE_TEST_TIER=quick")
	events, _ := run.Output() // some of those tests fail on purpose

	var printed strings.Builder
	readEvents(bytes.NewReader(events), newPrinter(&printed).add)
	harness.Result{Output: printed.String()}.Want(t, 0, "the sum is wrong", "UNFINISHED: TestEndsItsBinary", "last words", "directory not found",
		"call tier.Full in the test itself", "!all is well", "!=== RUN")

	total := newSummary()
	readEvents(bytes.NewReader(events), total.add)
	const want = "1 passed, 6 failed, 3 skipped (scripts/test.sh --full runs 1; make nightly runs 1; -v shows what is missing for 1)"
	if got := total.lastLine(); got != want {
		t.Errorf("the last line is %q, want %q", got, want)
	}
}
