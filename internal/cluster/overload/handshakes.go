package overload

import (
	"container/list"
	"errors"
	"runtime"
	"runtime/metrics"
	"slices"
	"sync"
	"time"
)

const (
	waitingMax = 4_096
	// waitMax is as long as the SDK waits for a handshake. A shorter time would only make clients dial again sooner.
	waitMax = 10 * time.Second
	// orderlyFor is how long the oldest handshake of a kind may have waited while they are still served in the order of their
	// arrival. After that the newest goes first: its client still waits, and will stop dialing once it has a connection.
	orderlyFor = 250 * time.Millisecond

	// A handshake gives way to other goroutines only so often, so that a node that is always busy still accepts clients.
	yieldsMax = 5
	yieldFor  = time.Millisecond
)

// ErrShed means that a handshake will not be computed. Its connection must be closed.
var ErrShed = errors.New("the node has no time for this handshake")

// Handshakes gives turns to the TLS handshakes of clients. Each kind of client has a queue, and the queues are served in rotation.
type Handshakes struct {
	monitor *Monitor
	busy    func() bool // reports whether other goroutines wait for a processor

	mu      sync.Mutex
	free    int      // turns
	queues  []*queue // none is empty, and the first is served next
	waiting int
}

type queue struct {
	kind    int
	waiters list.List // of *waiter, oldest first
}

type waiter struct {
	since   time.Time
	verdict chan bool // receives once, when the waiter has left its queue; true means that it has a turn
	queue   *queue
	place   *list.Element // nil when it has left its queue
}

// NewHandshakes returns the turns for a node with some processors.
func NewHandshakes(processors int, monitor *Monitor) *Handshakes {
	return &Handshakes{monitor: monitor, busy: goroutinesWait, free: max(1, processors/2)}
}

// Begin waits for a turn, which the caller must end with End, or returns ErrShed. Clients with the same software should have the
// same kind. gone reports whether the client has closed its connection.
func (h *Handshakes) Begin(kind int, gone func() bool) error {
	w := h.enqueue(kind)
	limit := time.AfterFunc(waitMax, func() { h.expire(w) })
	admitted := <-w.verdict
	limit.Stop()
	if !admitted {
		h.monitor.Shed(Handshake)
		return ErrShed
	}
	h.monitor.Waited(time.Since(w.since))
	if gone() {
		h.End()
		h.monitor.Skipped(Handshake)
		return ErrShed
	}
	h.giveWay()
	return nil
}

// End passes a turn on.
func (h *Handshakes) End() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.queues) == 0 {
		h.free++
		return
	}
	q := h.queues[0]
	h.queues = append(h.queues[1:], q)
	next := q.oldest()
	if time.Since(next.since) > orderlyFor {
		next = q.newest()
	}
	h.dismissLocked(next, true)
}

func (h *Handshakes) enqueue(kind int) *waiter {
	w := &waiter{since: time.Now(), verdict: make(chan bool, 1)}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.free > 0 {
		h.free--
		w.verdict <- true
		return w
	}

	if h.waiting == waitingMax {
		longest := slices.MaxFunc(h.queues, func(a, b *queue) int { return a.waiters.Len() - b.waiters.Len() })
		h.dismissLocked(longest.oldest(), false)
	}

	at := slices.IndexFunc(h.queues, func(q *queue) bool { return q.kind == kind })
	if at < 0 {
		at = len(h.queues)
		h.queues = append(h.queues, &queue{kind: kind})
	}
	w.queue = h.queues[at]
	w.place = w.queue.waiters.PushBack(w)
	h.waiting++
	return w
}

func (h *Handshakes) expire(w *waiter) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if w.place != nil {
		h.dismissLocked(w, false)
	}
}

// dismissLocked takes a waiter out of its queue, with or without a turn.
func (h *Handshakes) dismissLocked(w *waiter, admitted bool) {
	w.queue.waiters.Remove(w.place)
	w.place = nil
	h.waiting--
	if w.queue.waiters.Len() == 0 {
		h.queues = slices.DeleteFunc(h.queues, func(q *queue) bool { return q == w.queue })
	}
	w.verdict <- admitted
}

func (q *queue) oldest() *waiter { return q.waiters.Front().Value.(*waiter) }
func (q *queue) newest() *waiter { return q.waiters.Back().Value.(*waiter) }

// giveWay lets other work go first. Go's scheduler has no priorities, and would even prefer the goroutine that was just given a turn.
func (h *Handshakes) giveWay() {
	runtime.Gosched()
	for i := 0; i < yieldsMax && h.busy(); i++ {
		time.Sleep(yieldFor)
		runtime.Gosched()
	}
}

func goroutinesWait() bool {
	runnable := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(runnable)
	return runnable[0].Value.Uint64() > 0
}
