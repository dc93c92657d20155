package outbox

import (
	"testing"
	"time"
)

func TestTimedEpoch_OutlastsAFailedWriteToASingleRedis(t *testing.T) {
	t.Parallel()
	began := time.Now().Add(-time.Hour)
	for _, isCluster := range []bool{false, true} {
		r := &run{strayBefore: began}
		r.noteStrays(&report{applied: true, isTimed: isCluster, targetFault: &faultTooLate})
		if hasEnded := r.strayBefore.After(began); hasEnded != isCluster {
			t.Errorf("after a failed write with isCluster=%v, got hasEnded=%v", isCluster, hasEnded)
		}
	}
}
