package capture

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/coalesce"
)

// States of a source's reader.
const (
	StateIdle    = "idle" // no mapping is captured
	StateRunning = "running"
	StatePaused  = "paused"
	StateFull    = "full"    // the outbox is full: changes wait in the binary log
	StateFailing = "failing" // see Fault
)

// Status is the state of one source's reader.
type Status struct {
	Source      string
	State       string // empty while this node does not lead
	Fault, Mend string // why the log is not read, and what to do

	Keys, Needs uint64 // that this process has logged

	Behind      time.Duration // age of the oldest change that may be unread
	BehindBytes uint64
	Retention   time.Duration // after which the server purges its log; 0: never, or not read yet; negative: unknown
}

// sourceState is the part of a source's state that outlives a run.
type sourceState struct {
	marked  chan struct{}
	hurried chan struct{}
	begun   atomic.Uint32               // number of requests for the head that have begun
	drained atomic.Uint32               // the last of them up to whose answer the log was read and logged
	heads   coalesce.Group[binlog.Head] // for Filter, which a new leader calls for each mapping

	mu      sync.Mutex
	status  Status
	current time.Time         // earlier changes are logged
	unfit   map[string]string // mappings that cannot be captured, with the reason

	readAsOf time.Time            // see Task.ReadAsOf
	readFor  map[string]uint64    // the revisions of the mappings for which that holds
	heldAt   map[string]time.Time // takes the place of readAsOf for the mappings whose tables are being migrated

	tableFaults map[string]tableFault // by mapping
	filter      string                // see binlog.Head.Filter

	whyRead     func(mapping string) string // of the last stream; nil before the first
	partialRows string                      // see binlog.Head.PartialRows
}

// tableFault is why a table prevents the capture of a mapping, and what to do. Both are empty if none does.
type tableFault struct{ why, next string }

func (p *sourceState) wake() {
	select {
	case p.marked <- struct{}{}:
	default:
	}
}

func (p *sourceState) update(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (p *sourceState) set(state, fault, remedy string) {
	p.update(func() {
		p.status.State, p.status.Fault, p.status.Mend = state, fault, remedy
		if state == "" || state == StateIdle {
			p.current, p.unfit, p.tableFaults, p.status.BehindBytes = time.Time{}, nil, nil, 0
			p.whyRead = nil
		}
	})
}

func (p *sourceState) show() (s Status) {
	p.update(func() {
		if s = p.status; !p.current.IsZero() {
			s.Behind = max(0, time.Since(p.current))
		}
	})
	return s
}

// Status returns the state of each reader, sorted by name.
func (t *Task) Status() []Status {
	var out []Status
	for _, name := range slices.Sorted(maps.Keys(t.states)) {
		out = append(out, t.states[name].show())
	}
	return out
}

// HasSeenSince reports whether the binlog account of a source has answered a request that was sent after a time.
func (t *Task) HasSeenSince(source string, since time.Time) (seen bool) {
	if p := t.states[source]; p != nil {
		p.update(func() { seen = p.readAsOf.After(since) })
	}
	return seen
}

// Fault returns why the changes of a mapping whose way is binlog do not arrive, and what to do. Both are empty if they do,
// and for other mappings.
func (t *Task) Fault(m fsm.Mapping) (fault, next string) {
	for _, source := range m.AllSources() {
		if fault, next := t.faultAt(source, m); fault != "" {
			return fault, next
		}
	}
	return "", ""
}

func (t *Task) faultAt(source string, m fsm.Mapping) (fault, next string) {
	p := t.states[source]
	if p == nil {
		fault, next = "source "+source+" has no binlog account on this node", "give it binlog.dsn in the configuration of each node"
	} else {
		s := p.show()
		p.update(func() {
			fault, next = p.unfit[m.Name], "quiesce mapping check "+m.Name
			if found := p.tableFaults[m.Name]; found.why != "" {
				fault, next = found.why, found.next
			}
		})

		switch {
		case s.Fault != "" && s.Mend != "":
			fault, next = s.Fault, s.Mend
		case s.Fault != "":
			fault = s.Fault
		case s.nearPurge():
			fault, next = s.purgeWarning(), "quiesce outbox stats"
		}
	}

	if fault == "" || !captured(m) {
		return "", ""
	}
	return fault, next
}

// Filter returns the setting by which a source leaves databases out of its binary log, or "". With one, the log may lack DDL.
// It asks the server only while the log is not being read.
func (t *Task) Filter(ctx context.Context, source string) (setting string) {
	p := t.states[source]
	if p == nil {
		return ""
	}

	running := false
	p.update(func() { running, setting = p.status.State == StateRunning, p.filter })
	if running {
		return setting
	}

	if head, err := p.heads.Do(ctx, "", t.Sources[source].Look); err == nil { // otherwise Fault says why
		return head.Filter()
	}
	return setting
}

// CapturesAll reports whether the source has a binlog account, and no mapping of another way.
func (t *Task) CapturesAll(source string) bool {
	all := t.Serves(source)
	t.Log.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			all = all && (!m.Uses(source) || m.Captured != "" || captured(m))
			return all
		})
	})
	return all
}

func (s Status) nearPurge() bool {
	return s.Retention > 0 && s.Behind > max(s.Retention/2, time.Minute)
}

func (s Status) purgeWarning() string {
	if s.Retention == binlog.RetentionNone {
		return fmt.Sprintf("the binary log is read %v late, and the server purges it as soon as it can", s.Behind.Round(time.Second))
	}
	return fmt.Sprintf("the binary log is read %v late, and the server purges it after %v", s.Behind.Round(time.Second), s.Retention)
}

// captured reports whether a mapping's way is binlog.
func captured(m fsm.Mapping) bool {
	return mapping.SpecOf(m.Spec).Way == mapping.WayBinlog
}
