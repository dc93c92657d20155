package querycache

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	tallyMinutes = 10

	// emptiedOften is reached by one change a minute, because a change and its repeats empty a prefix three times.
	emptiedOften = 3 * tallyMinutes
)

// tally counts how often a prefix was emptied recently. It is safe for concurrent use.
type tally struct {
	mu      sync.Mutex
	seconds []second // oldest first
}

// second has the removals of one second, so that their rate does not determine the size of a tally.
type second struct {
	began time.Time
	times uint64
}

func (t *tally) add() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.seconds) == 0 || time.Since(t.seconds[len(t.seconds)-1].began) >= time.Second {
		t.expire()
		t.seconds = append(t.seconds, second{began: time.Now()})
	}
	t.seconds[len(t.seconds)-1].times++
}

func (t *tally) recent() (times uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expire()
	for _, s := range t.seconds {
		times += s.times
	}
	return times
}

func (t *tally) expire() {
	t.seconds = slices.DeleteFunc(t.seconds, func(s second) bool { return time.Since(s.began) > tallyMinutes*time.Minute })
}

func emptiedNote(prefix string, times uint64) string {
	note := fmt.Sprintf("the leader has emptied the prefix %s %s in the last %d minutes", prefix, text.Count(times, "time"), tallyMinutes)
	if times >= emptiedOften {
		note += "; if a column that no cached value shows causes that, list it under ignore_changes"
	}
	return note
}
