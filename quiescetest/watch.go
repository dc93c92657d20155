package quiescetest

import (
	"sync"

	"github.com/quiescehq/quiesce/fsm"
)

type topic struct{ table, key string }

// watches has the open watches by table and row, and behaves like that of a real node: a change only wakes the watches
// of its row and its table, and several changes may cause one wake-up.
type watches struct {
	mu  sync.Mutex
	set map[topic]map[*watch]struct{}
}

type watch struct {
	c     chan struct{}
	topic topic
	set   *watches
}

func (w *watch) close() {
	w.set.mu.Lock()
	defer w.set.mu.Unlock()
	delete(w.set.set[w.topic], w)
	if len(w.set.set[w.topic]) == 0 {
		delete(w.set.set, w.topic)
	}
}

func newWatches() *watches { return &watches{set: map[topic]map[*watch]struct{}{}} }

func (ws *watches) add(table, key string) (wake <-chan struct{}, stop func()) {
	w := &watch{c: make(chan struct{}, 1), topic: topic{table, key}, set: ws}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.set[w.topic] == nil {
		ws.set[w.topic] = map[*watch]struct{}{}
	}
	ws.set[w.topic][w] = struct{}{}
	return w.c, w.close
}

func (ws *watches) wake(changes []fsm.Change) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, c := range changes {
		ws.wakeLocked(topic{table: c.Table})
		ws.wakeLocked(topic{table: c.Table, key: c.Key})
	}
}

func (ws *watches) wakeLocked(t topic) {
	for w := range ws.set[t] {
		select {
		case w.c <- struct{}{}:
		default: // a wake-up is already waiting
		}
	}
}
