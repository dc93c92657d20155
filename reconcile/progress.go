package reconcile

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

// Progress is the present activity of a reconciliation on this leader. The replicated record has its counts up to the
// last checkpoint.
type Progress struct {
	Reconciliation uint64
	Mapping        string
	Phase          fsm.ReconciliationPhase
	Rows           uint64        // compared by this leader, including unconfirmed ones
	RowsPerSecond  float64       // average of the last seconds, including waits
	Estimate       uint64        // estimated number of rows to compare; 0: unknown
	ETA            time.Duration // remaining time for the rows, at the present rate; 0: unknown
	Open           int           // differences that await confirmation
	ChunkRows      int           // size of the next read
	Waiting        string        // what it waits for, as a code such as target_unreachable; empty while it works
	Throttled      string        // why it has paused because of load, with the figures, such as "threads_running 31 > 25"; otherwise empty
}

// waitConfirming is shown while it only waits until differences are old enough.
const waitConfirming = "confirming"

// waitRelay is shown while only the relay of an outbox table can still explain the differences.
const waitRelay = "relay"

// waitTurn is shown while the largest allowed number of other reconciliations is working.
const waitTurn = "turn"

// lane is one of the two goroutines of a reconciliation, which wait for different things.
type lane int

const (
	laneJudge lane = iota
	laneScan
	lanes
)

// The rate is calculated from at most rateMarks marks, with rateEvery between them.
const (
	rateMarks = 20
	rateEvery = 500 * time.Millisecond
)

// progress is written by the goroutines of a reconciliation, and may be read by any goroutine.
type progress struct {
	stalled   [lanes]atomic.Bool // the lane fails again and again
	wantsTurn atomic.Bool        // it is within a long scan

	mu      sync.Mutex
	shown   Progress
	before  uint64 // rows that were compared before this leader began
	marks   []rateMark
	waiting [lanes]string
	pace    string    // the rate of removals, as Throttled shows it
	pacedAt time.Time // when it last waited for that rate
}

// rateMark is the number of compared rows at one moment.
type rateMark struct {
	at   time.Time
	rows uint64
}

// begin sets the number of rows from which to count.
func (p *progress) begin(before, estimate uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.before, p.shown.Rows, p.shown.Estimate, p.marks = before, 0, estimate, []rateMark{{at: time.Now()}}
}

// compared adds compared rows.
func (p *progress) compared(rows int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.shown.Rows += uint64(rows)
	p.mark(time.Now())
}

// mark keeps one mark for each half second, and none that is older than ten seconds.
func (p *progress) mark(now time.Time) {
	if n := len(p.marks); n == 0 || now.Sub(p.marks[n-1].at) >= rateEvery {
		p.marks = append(p.marks, rateMark{at: now, rows: p.shown.Rows})
	}
	for len(p.marks) > 1 && now.Sub(p.marks[1].at) >= rateMarks*rateEvery {
		p.marks = p.marks[1:]
	}
}

// throttle stores the load for which the reconciliation pauses, or "" if it does not pause.
func (p *progress) throttle(reason string) {
	p.update(func(shown *Progress) { shown.Throttled = reason })
}

// paced notes that the reconciliation waits for its rate of removals.
func (p *progress) paced(pace string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pace, p.pacedAt = pace, time.Now()
}

func (p *progress) isPaced() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.pacedAt) < pacedFor
}

func (p *progress) update(f func(shown *Progress)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(&p.shown)
}

// wait stores what a lane waits for, and reports whether that has changed.
func (p *progress) wait(l lane, code string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	fresh := p.waiting[l] != code
	p.waiting[l] = code
	return fresh
}

func (p *progress) snapshot(now time.Time) Progress {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mark(now)
	out := p.shown
	if now.Sub(p.pacedAt) < pacedFor {
		out.Throttled = p.pace
	}
	if elapsed := now.Sub(p.marks[0].at).Seconds(); elapsed > 0 {
		out.RowsPerSecond = float64(out.Rows-p.marks[0].rows) / elapsed
	}
	if done := p.before + out.Rows; out.Estimate > done && out.RowsPerSecond >= 1 {
		out.ETA = time.Duration(float64(out.Estimate-done) / out.RowsPerSecond * float64(time.Second))
	}
	for _, code := range p.waiting {
		if out.Waiting == "" || out.Waiting == waitConfirming && code != "" {
			out.Waiting = code
		}
	}
	return out
}

// Progress returns the reconciliations of this leader, oldest first: those that work, and those that wait for their
// turn or their window. It is empty on a node that does not lead.
func (t *Task) Progress() []Progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make([]Progress, 0, len(t.under)+len(t.standing))
	now := time.Now()
	for _, p := range t.under {
		out = append(out, p.snapshot(now))
	}
	for id, p := range t.standing {
		if t.under[id] == nil {
			out = append(out, p)
		}
	}
	slices.SortFunc(out, func(a, b Progress) int { return cmp.Compare(a.Reconciliation, b.Reconciliation) })
	return out
}

// isStalled reports whether a reconciliation only waits for a failure to pass, or for its rate of removals.
func (p *progress) isStalled() bool {
	return p.stalled[laneJudge].Load() || p.stalled[laneScan].Load() || p.isPaced()
}

// track adds a reconciliation to Progress until the returned function is called.
func (t *Task) track(record fsm.Reconciliation) (*progress, func()) {
	p := &progress{shown: Progress{Reconciliation: record.ID, Mapping: record.Mapping, Phase: record.Phase, Estimate: record.Estimate}}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.under[record.ID] = p
	return p, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.under, record.ID)
	}
}
