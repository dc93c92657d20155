package outbox_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A server is away for three hours, while new events arrive. Waiting events lose no attempt and do not become dead
// letters, and their age is reported. The server is asked once per pause of its breaker, and everything is delivered
// within two pauses after its return. If each retry had doubled its delay, some events would wait for another hour or
// two.
func TestOutage_ThreeHoursAreForgottenWithinTwoPauses(t *testing.T) {
	tier.Full(t)
	for _, kind := range []string{"target", "source"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { longOutage(t, kind) })
		})
	}
}

func longOutage(t *testing.T, kind string) {
	const (
		length   = 3 * time.Hour
		pause    = 5 * time.Second
		recovery = 2*pause + time.Second
		backlog  = 2_000
		between  = 10 * time.Minute
		atATime  = 100
	)
	var down atomic.Bool
	down.Store(true)
	var asked, entries atomic.Int64
	answer := func(concerned bool, err error) error {
		if !concerned {
			return nil
		}
		asked.Add(1)
		if !down.Load() {
			return nil
		}
		return fmt.Errorf("%w: staged", err)
	}
	target := &fakeTarget{begin: func(int64) error { return answer(kind == "target", rediscache.ErrUnreachable) }}
	source := sourceFunc(func(context.Context, *mapping.Mapping, [][]string) (map[string]*mapping.Row, error) {
		return nil, answer(kind == "source", mysql.ErrUnreachable)
	})
	w := bubble(t, source, target)
	w.cfg.BreakerOpen = pause
	w.log.Intercept(func(ops []fsm.Op, apply solo.Apply) ([]fsm.Result, error) {
		entries.Add(1)
		return apply(ops...), nil
	})
	task := w.task(t)
	resign := lead(t, task)
	w.enqueueAll(t, backlog)
	count := backlog
	for range int(length / between) {
		<-time.After(between)
		w.enqueue(t, rows(count+1, count+1+atATime)...) // new rows
		w.enqueue(t, rows(1, 11)...)                    // and some that already wait
		count += atATime
	}
	m := task.Stats().Mappings[0]
	if m.Pending != count || m.Dead != 0 || m.Delivered != 0 {
		t.Errorf("%d of %d events wait, %d are dead, %d were delivered", m.Pending, count, m.Dead, m.Delivered)
	}
	if age := time.Duration(m.OldestMs) * time.Millisecond; age < length || age > length+time.Minute {
		t.Errorf("the oldest is told to wait for %v", age)
	}
	if spent := attemptsSpent(w); spent != 0 {
		t.Errorf("%d attempts were spent", spent)
	}
	if b := breaker(task, kind); b.State == "closed" || b.LastClass == "" {
		t.Errorf("the breaker is %+v", b)
	}
	if want := int64(length/pause) * 11 / 10; asked.Load() > want || entries.Load() > want {
		t.Errorf("it was asked %d times, with %d entries of the log; want about one of each in %v", asked.Load(), entries.Load(), pause)
	}
	longestWait(t, w, pause)
	down.Store(false)
	<-time.After(recovery)
	synctest.Wait()
	if left := w.log.pending(mappingName); left != 0 || w.log.dead(mappingName) != 0 {
		t.Errorf("%v after the end %d events still wait, %d are dead", recovery, left, w.log.dead(mappingName))
	}
	if m := task.Stats().Mappings[0]; m.OldestMs != 0 || m.Delivered != uint64(count) {
		t.Errorf("after the end: %+v", m)
	}
	resign()
}

// longestWait reports an error if the next attempt of any event is more than most away.
func longestWait(t *testing.T, w *world, most time.Duration) {
	t.Helper()
	now := w.log.Now()
	w.log.View(func(s *fsm.State) {
		s.Events(fsm.RowRef{}, func(e fsm.Event) bool {
			if e.NextAt > now+uint64(most.Milliseconds())+1 {
				t.Errorf("%s is to wait for another %d ms", e.PK, e.NextAt-now)
				return false
			}
			return true
		})
	})
}
