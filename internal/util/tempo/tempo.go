// Package tempo lets tests with real nodes shorten the intervals that they would otherwise sit out.
//
// Only the linker can turn this on, so it is no setting for users. Package cluster_test/kit/harness does so, except for the long suites,
// the demo and the benchmarks. Use [Of] for the time between two rounds of work. Never use it for a timeout, which a busy machine would
// exceed, or for a value that a node stores or prints.
package tempo

import "time"

// LinkerFlag builds a program with short intervals.
const LinkerFlag = "-X=github.com/quiescehq/quiesce/internal/util/tempo.shortened=yes"

const (
	shortenedFrom = 5 * time.Second
	divisor       = 3
)

// shortened is empty unless the program was linked with LinkerFlag.
var shortened string

// Of returns the interval. In a program that was built for tests, it returns a third of an interval of 5 seconds or more.
func Of(interval time.Duration) time.Duration {
	if shortened == "" || interval < shortenedFrom {
		return interval
	}
	return interval / divisor
}
