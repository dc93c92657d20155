package replica

import (
	"testing"
	"time"
)

func TestLessor_SleepsUntilASessionCanExpire(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		deadlines []uint64
		want      time.Duration
	}{{nil, time.Second}, {[]uint64{60_000}, time.Second}, {[]uint64{60_000, 299}, 300 * time.Millisecond}, {[]uint64{0}, expiryInterval}} {
		ls := newLessor(nil, newLeadership(1)) // its clock stands at 0
		for i, deadline := range c.deadlines {
			ls.leases[string(rune('a'+i))] = &lease{deadline: deadline}
		}
		if got := ls.untilDue(); got != c.want {
			t.Errorf("deadlines %v: %s, want %s", c.deadlines, got, c.want)
		}
	}
}
