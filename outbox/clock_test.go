package outbox_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/outbox"
)

// If the clock of Redis was set back, or its clock is behind that of the previous primary, there are invalidates with
// times in the future. Their keys must wait until that time, because a row that is read now may be older than the
// invalidate. The wait costs no attempts, and other keys do not wait.
func TestClock_InvalidateOfAClockThatWasAheadHoldsUpItsKeyAlone(t *testing.T) {
	t.Parallel()
	w := shared(t)
	const ahead, count = 1_500, 20
	w.fill(t, count)
	end := w.redisMillis(t) + ahead
	w.redis(t, fmt.Sprintf("HSET %s b %d", w.guard(1), end))
	task := w.task(t)
	lead(t, task)
	w.enqueueAll(t, count)
	harness.Until(t, "all others are delivered", func() bool { return w.log.pending(mappingName) <= 1 })
	harness.Until(t, "the event says what it waits for", func() bool {
		e, ok := w.log.event(row(1))
		return ok && e.Failure == outbox.ClassFenced && e.Attempts == 0 || !ok && w.redisMillis(t) > end
	})
	w.drained(t)
	if now := w.redisMillis(t); now <= end {
		t.Errorf("written %d ms before the invalidate", end-now)
	}
	w.agree(t, count)
	if b := breaker(task, "target"); b.LastClass != "" {
		t.Errorf("the target is blamed: %+v", b)
	}
}

// redisMillis returns the time of Redis.
func (w *world) redisMillis(t testing.TB) int64 {
	t.Helper()
	reply := w.redis(t, `EVAL "local t=redis.call('TIME') return t[1]*1000+math.floor(t[2]/1000)" 0`)
	n, err := strconv.ParseInt(strings.TrimPrefix(reply, ":"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// The clock of Redis jumps past the deadline between Begin and Apply. The running writes are refused, as late packets
// of a dead leader would be, and their rows are read again. No event loses an attempt. For the script, a changed clock
// and passed time are the same, so here the time passes.
func TestClock_JumpAheadInMidBatchIsReadAgain(t *testing.T) {
	t.Parallel()
	const count = 40
	servers := services.Require(t)
	w := newWorld(t, servers.MySQLDSN, servers.RedisAddr, servers.Prefix, time.Second)
	w.fill(t, count)
	var first sync.Once
	late := make(chan []rediscache.Outcome, 1)
	steps := w.steps()
	steps.beforeApply = func(ctx context.Context, _ []rediscache.Guarded) {
		first.Do(func() {
			w.exec(t, "UPDATE items SET n = n + 1") // the rows that were read are old now
			began := w.redisMillis(t)
			harness.Until(t, "the deadline has passed", func() bool { return w.redisMillis(t) > began+time.Second.Milliseconds() })
		})
	}
	steps.afterApply = func(_ []rediscache.Guarded, outcomes []rediscache.Outcome, err error) error {
		select {
		case late <- outcomes:
		default:
		}
		return err
	}
	task := w.task(t)
	w.enqueueAll(t, count)
	lead(t, task)
	for i, o := range <-late {
		if o != rediscache.OutcomeTooLate {
			t.Fatalf("outcome %d is %v, want %v", i, o, rediscache.OutcomeTooLate)
		}
	}
	w.drained(t)
	w.agree(t, count)
	if m := counted(t, task); m.Dead != 0 || m.Failed != 0 {
		t.Errorf("%+v", m)
	}
}
