//go:build race

package harness

// raceEnabled reports whether the tests have the race detector: see Options.Race.
const raceEnabled = true
