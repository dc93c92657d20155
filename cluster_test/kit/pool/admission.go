package pool

import (
	"os"
	"runtime"
	"strconv"
	"strings"
)

const (
	// EnvWeights has the weights of a binary's tests in shares, such as "*=2 TestBusy=7". The star stands for all other tests.
	EnvWeights = "QUIESCE_TEST_WEIGHTS"

	// SharesPerCPU is the weight of a test that keeps one CPU busy.
	SharesPerCPU = 10

	// A weight is an average, so the pool keeps the other shares of each CPU as headroom for bursts.
	sharesOfferedPerCPU = 8
	weightDefault       = 2
)

func sharesOffered() int { return sharesOfferedPerCPU * runtime.GOMAXPROCS(0) }

// weightOf returns the shares that a test or one of its subtests needs.
func weightOf(test string) int {
	topLevel, _, _ := strings.Cut(test, "/")
	weight := weightDefault
	for entry := range strings.FieldsSeq(os.Getenv(EnvWeights)) {
		name, number, _ := strings.Cut(entry, "=")
		if shares, err := strconv.Atoi(number); err == nil && (name == "*" || name == topLevel) {
			weight = shares
		}
	}

	// A test that needed every share would leave the machine idle until the slowest of the others has ended.
	return min(weight, sharesOffered()*2/3)
}

// admission has the locks that a test has collected so far, by their kind.
type admission map[string][]func()

// advance takes the locks that are free, and reports whether the test now has a slot and its shares.
//
// Only the test at the head of the line collects shares. Otherwise two heavy tests could each keep a half for ever, and light tests
// would overtake both. The way to the head leads through the second place, so that one binary cannot keep the head to itself.
func (a admission) advance(shares int) (admitted bool, err error) {
	if len(a["head"]) == 0 {
		for _, place := range []string{"second", "head"} {
			if has, err := a.collect(place, 1, 1); !has {
				return false, err
			}
		}
		a.release("second")
	}

	if has, err := a.collect("slot", 1, Size()); !has {
		return false, err
	}
	if has, err := a.collect("share", shares, sharesOffered()); !has {
		return false, err
	}

	a.release("head")
	return true, nil
}

// collect takes free locks of a kind, and reports whether it has the wanted number.
func (a admission) collect(kind string, wanted, existing int) (bool, error) {
	for len(a[kind]) < wanted {
		path, release, err := lease(kind, existing)
		if path == "" {
			return false, err
		}
		a[kind] = append(a[kind], release)
	}
	return true, nil
}

func (a admission) release(kind string) {
	for _, release := range a[kind] {
		release()
	}
	delete(a, kind)
}

func (a admission) releaseAll() {
	for kind := range a {
		a.release(kind)
	}
}
