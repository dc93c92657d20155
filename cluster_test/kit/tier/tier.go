package tier

import (
	"math/rand/v2"
	"os"
	"runtime"
	"strings"
	"testing"
)

// envTier is "quick" in a run of scripts/test.sh without options, "full" with --full alone, and "long" in a long suite.
const envTier = "QUIESCE_TEST_TIER"

// RunByAttribute is the attribute in the output of go test that names the command which runs a skipped test.
const RunByAttribute = "run-by"

// These commands run the tests that the quick tier skips.
const (
	FullRun = "scripts/test.sh --full"
	Nightly = "make nightly"
)

// BuildStepAttribute marks a function that go test runs, but that only prepares the tests.
const BuildStepAttribute = "build-step"

// T is a test, or a program that acts like one.
type T interface{ Name() string }

// Servers skips a test that needs more than Go under go test -short.
func Servers(t T) {
	if test, ok := t.(testing.TB); ok && testing.Short() {
		skip(test, "needs a server or another program", "scripts/test.sh without -short")
	}
}

// Full skips a test that is slow, or is judged by the wall clock, unless all tests are to run. The test fails if the caller is a helper
// or a subtest, because its reader would then not see that it is skipped.
func Full(t testing.TB) {
	t.Helper()
	if !strings.HasSuffix(callersCaller(), "."+t.Name()) {
		t.Fatal("call tier.Full in the test itself, and not in a helper or a subtest")
	}
	if !IsFull() {
		skip(t, "slow, or judged by the clock", FullRun)
	}
}

// Extra skips a test that has to compile much other code, such as a framework or a further release.
// scripts/test.sh --extras finds this call in the source, so it must stand in the test itself.
func Extra(t testing.TB) {
	t.Helper()
	if !strings.HasSuffix(callersCaller(), "."+t.Name()) {
		t.Fatal("call tier.Extra in the test itself, and not in a helper or a subtest")
	}
	if !IsFull() || os.Getenv(envTier) == "full" {
		skip(t, "compiles much other code, and is part of make extras", Nightly)
	}
}

// Long skips a test of a long suite, unless the long tier was asked for.
func Long(t testing.TB) {
	if !IsLong() {
		skip(t, "part of a long suite, whose target is in make help", Nightly)
	}
}

// BuildStep keeps a function that only builds or fetches programs out of the count of tests, unless it fails. Call it first.
func BuildStep(t testing.TB) { t.Attr(BuildStepAttribute, "true") }

// IsLong reports whether the long tier was asked for.
func IsLong() bool { return os.Getenv(envTier) == "long" }

// Seed returns the seed for a randomized test. It is the same in each run unless all tests are to run.
func Seed() uint64 {
	if IsFull() {
		return rand.Uint64()
	}
	return 1
}

// IsFull reports whether the slow tests are to run. A test with a short form plays it if they are not.
func IsFull() bool { return !testing.Short() && os.Getenv(envTier) != "quick" }

// Choose returns the short form of a test's size or cases in the quick tier, and otherwise the full one.
func Choose[V any](short, full V) V {
	if IsFull() {
		return full
	}
	return short
}

func skip(t testing.TB, reason, command string) {
	t.Attr(RunByAttribute, command)
	t.Skipf("%s: %s runs it", reason, command)
}

// callersCaller returns the full name of the function that has called the caller.
func callersCaller() string {
	const inner = 3 // the frames of runtime.Callers, of this function, and of its caller
	counters := make([]uintptr, 1)
	runtime.Callers(inner, counters)
	frame, _ := runtime.CallersFrames(counters).Next()
	return frame.Function
}
