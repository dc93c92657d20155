package relay

import (
	"testing"
	"time"
)

func TestPace_LeavesTheServerAloneForHalfOfTheTime(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for what, c := range map[string]struct{ server, log, want time.Duration }{
		"a quick step waits for the rest of the interval": {server: ms, log: ms, want: 3 * ms},
		"a slow server rests as long as it has worked":    {server: 400 * ms, want: 400 * ms},
		"it has rested while the log committed":           {server: 400 * ms, log: 100 * ms, want: 300 * ms},
		"a slow log is no reason to wait":                 {server: ms, log: 80 * ms, want: 0},
	} {
		m := &mover{task: &Task{config: Default()}, logTook: c.log}
		if got := m.pace(1, true, c.server+c.log); got != c.want {
			t.Errorf("%s: %s, want %s", what, got, c.want)
		}
	}
}
