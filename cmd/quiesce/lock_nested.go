package main

import (
	"encoding/json"
	"slices"

	"github.com/quiescehq/quiesce/client/api"
)

// warnIfNested warns of a wait for a lock that the lock run around this one holds. The cluster cannot see that
// deadlock, because it does not know that the holder waits for this process.
func (r *lockRun) warnIfNested() {
	var around []api.Grant
	if r.wait == 0 || json.Unmarshal([]byte(r.cli.getenv(envLocks)), &around) != nil {
		return
	}
	for _, held := range around {
		if slices.Contains(r.names, held.Name) {
			r.say("this command already runs under lock %q ($%s), and may wait for itself: leave out the inner lock run", held.Name, envLocks)
		}
	}
}
