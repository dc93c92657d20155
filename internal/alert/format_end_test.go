package alert

import (
	"testing"
	"time"
)

func TestAlertOf_EndsInThePastButNotBeforeItsStart(t *testing.T) {
	t.Parallel()
	now := time.Now().UTC()
	for lasted, wantAgo := range map[time.Duration]time.Duration{time.Hour: 5 * time.Second, time.Second: time.Second} {
		a := alertOf(Notice{Kind: Lag, State: Resolved, At: now, began: now.Add(-lasted)}, time.Minute)
		if ago := now.Sub(a.EndsAt); ago != wantAgo {
			t.Errorf("an alert that lasted %s ended %s ago, want %s", lasted, ago, wantAgo)
		}
	}
}
