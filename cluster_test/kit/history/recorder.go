package history

import (
	"sync"
	"time"
)

// Recorder records a history.
type Recorder struct {
	began time.Time

	mu     sync.Mutex
	ops    []*Op
	leases map[string]lease
}

// lease is what a client knows about its session's lease. sent is when it sent the last acknowledged keepalive.
type lease struct {
	ttl  time.Duration
	sent int64
}

// NewRecorder begins a history, whose times count from began. Histories with the same began can be compared.
func NewRecorder(began time.Time) *Recorder {
	return &Recorder{began: began, leases: map[string]lease{}}
}

// Now returns the current time of the history.
func (r *Recorder) Now() int64 { return int64(time.Since(r.began)) }

// Begin records that an operation is being sent. Until End, its outcome is unknown.
func (r *Recorder) Begin(o Op) *Op {
	r.mu.Lock()
	defer r.mu.Unlock()
	o.ID, o.Call, o.Return = len(r.ops)+1, r.Now(), Never
	r.ops = append(r.ops, &o)
	return &o
}

// End records the answer to an operation. The function answer sets its fields.
func (r *Recorder) End(o *Op, answer func(o *Op)) {
	now := r.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	answer(o)
	o.Return = now
	if o.Outcome == Unknown {
		o.Return = Never
	}
}

// Also records a second operation whose result was in the same answer: a parked acquire also shows the state of its
// ticket.
func (r *Recorder) Also(of *Op, o Op) *Op {
	now := r.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	o.ID, o.Client, o.Session, o.Call, o.Return = len(r.ops)+1, of.Client, of.Session, of.Call, now
	r.ops = append(r.ops, &o)
	return &o
}

// Add records an operation that has just been answered.
func (r *Recorder) Add(o Op) {
	now := r.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	o.ID, o.Return = len(r.ops)+1, now
	r.ops = append(r.ops, &o)
}

// Renewed records that a keepalive, or the opening of a session, was acknowledged. sent is when it was sent.
func (r *Recorder) Renewed(session string, ttl time.Duration, sent int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leases[session] = lease{ttl: ttl, sent: max(sent, r.leases[session].sent)}
}

// History returns what was recorded so far.
func (r *Recorder) History() History {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := History{EarliestEnd: map[string]int64{}}
	for _, o := range r.ops {
		h.Ops = append(h.Ops, *o)
	}
	for session, l := range r.leases {
		h.EarliestEnd[session] = l.sent + int64(l.ttl)
	}
	return h
}

// History is a set of operations, with the earliest time at which each session may expire. A session without such a
// time never expires.
type History struct {
	Ops         []Op
	EarliestEnd map[string]int64
}
