package rolling

import (
	"fmt"
	"os"
	"strconv"
	"testing"

	"go.uber.org/goleak"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// roundsVariable sets the number of rounds of the long run. Without it, the long run is skipped: the tests of the
// cluster include a short run.
const roundsVariable = "QUIESCE_ROLLING_ROUNDS"

const (
	rate       = 250 // requests per second
	slowRounds = 5   // a slow round takes a minute, any other ten seconds
)

// last is the report of the long run. TestMain prints it as the last line of the output.
var last Report

func TestMain(m *testing.M) {
	code := harness.Main(m)
	if code == 0 {
		if err := goleak.Find(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	if os.Getenv(roundsVariable) != "" {
		last.OK = last.OK && code == 0
		fmt.Println(last.Line())
	}
	os.Exit(code)
}

func TestRolling_LongRun(t *testing.T) {
	tier.Long(t)
	text := os.Getenv(roundsVariable)
	if text == "" {
		t.Skip("make rolling runs it")
	}
	rounds, err := strconv.Atoi(text)
	if err != nil || rounds < 1 {
		t.Fatalf("%s=%q is no number of rounds", roundsVariable, text)
	}
	last.Rounds = rounds
	last = Run(t, Options{Rounds: rounds, Slow: min(rounds, slowRounds), Rate: rate})
}
