package querycache

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

func TestNote_CountsTheRemovalsThatFoundKeys(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	r := newRig(t, rediscache.Config{Addr: server.Addr}, nameBytesMax)
	for times := range uint64(emptiedOften) {
		if r.notes("ignore_changes") || r.notes("has emptied") != (times > 0) {
			t.Fatalf("after %d times, the note is %q", times, r.Note("cache", []string{prefix}))
		}
		fill(server, 3)
		r.clear()
		r.clear()
	}
	if !r.notes("orm[1]: 30 times in the last 10 minutes") || !r.notes("ignore_changes") {
		t.Errorf("the note is %q", r.Note("cache", []string{prefix}))
	}
}

func TestTally_ForgetsOldRemovals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var emptied tally
		for _, want := range []uint64{2, 4, 4} {
			emptied.add()
			emptied.add()
			if got := emptied.recent(); got != want {
				t.Errorf("it has counted %d, want %d", got, want)
			}
			time.Sleep(6 * time.Minute)
		}
	})
}
