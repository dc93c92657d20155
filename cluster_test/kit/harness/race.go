package harness

import "testing"

// SkipRaceInRaft skips a test if it has the race detector. Raft reads the address of a member without its lock while
// the address changes: hashicorp/raft#681. The read is harmless, because only the member's id is used, which stays the
// same. scripts/test.sh also runs these tests without the detector.
func SkipRaceInRaft(t testing.TB) {
	t.Helper()
	if raceEnabled {
		t.Skip("raft has a data race while the address of a member changes")
	}
}
