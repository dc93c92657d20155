package tier

import (
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"
)

// envTier is "quick" in a run of scripts/test.sh without options, and "long" in one with --long.
const envTier = "QUIESCE_TEST_TIER"

// T is a test, or a program that acts like one.
type T interface{ Name() string }

// quick has the names of the tests that called Quick.
var quick sync.Map

// Servers skips a test that needs more than Go under go test -short.
func Servers(t T) {
	if test, ok := t.(testing.TB); ok && testing.Short() {
		test.Skip("needs a server or another program: scripts/test.sh runs it")
	}
}

// Full skips a test that is slow, starts processes, or is judged by the wall clock, unless all tests are to run.
func Full(t T) {
	test, ok := t.(testing.TB)
	if !ok || isFull() {
		return
	}
	top, _, _ := strings.Cut(t.Name(), "/")
	if _, chosen := quick.Load(top); !chosen {
		test.Skip("slow, or judged by the clock: scripts/test.sh --full runs it")
	}
}

// Long skips a test of a long suite, unless the long tier was asked for.
func Long(t testing.TB) {
	if !IsLong() {
		t.Skip("takes minutes, or needs other programs: make nightly runs it, and make help names its own target")
	}
}

// IsLong reports whether the long tier was asked for.
func IsLong() bool { return os.Getenv(envTier) == "long" }

// Quick makes scripts/test.sh run a test and its subtests although they start processes.
func Quick(t T) {
	Servers(t)
	quick.Store(t.Name(), true)
}

// Seed returns the seed for a randomized test. It is the same in each run unless all tests are to run.
func Seed() uint64 {
	if isFull() {
		return rand.Uint64()
	}
	return 1
}

func isFull() bool { return !testing.Short() && os.Getenv(envTier) != "quick" }
