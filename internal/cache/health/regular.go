package health

import (
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A regular barrier gives a cache its CURRENT AS OF, and serves [Task.Wait]. It accepts only what the servers and all readers of a source
// have said after its moment, and it waits for as long as that takes.

// passedMax limits the barriers that are remembered while repeats wait.
const passedMax = 256

type regularProbe struct{ task *Task }

func (regularProbe) answersNeededFrom(moment, _ time.Time) time.Time { return moment }

func (p regularProbe) renew(_ *Facts, of *mark) { of.number = p.task.Relays.Mark(of.source) }

func (p regularProbe) hasRead(f *Facts, of *mark) (read, stuck bool) {
	if f.Way.Name == api.WayBinlog {
		return p.task.Relays.BinlogDrained(of.source, of.number), false
	}
	return p.task.Relays.OutboxDrained(of.source, of.number), false
}

// barriers tracks how fresh one revision of a cache is: its last passed barriers, and the next one.
type barriers struct {
	revision  uint64
	spec      mapping.Spec
	columns   []byte            // of the record; a migration changes them within a revision
	keyTypes  map[string]string // for those columns
	since     time.Time         // when this leader began to follow it
	delivered time.Time         // of the last barrier that passed
	current   time.Time         // of the last barrier that passed while no key was wrong or awaited room
	currentMs uint64            // the same in cluster time, but never withdrawn; see lastCurrentMs
	next      *barrier
	passed    []passed // the last barrier that has settled, and later ones
	hasPassed bool     // at least one regular barrier has passed
	idle      bool     // the cache comes from the backup of another cluster, and must leave no trace in Redis
}

// passed is a barrier that has passed: all changes from before moment had been settled in the log at the cluster time.
type passed struct {
	moment time.Time
	at     uint64
}

// barrierStart lets the barriers that begin together share their marks, because each mark makes a reader ask its source.
type barrierStart struct {
	moment time.Time
	marks  map[string]uint64 // by source; they are taken after that moment
}

func newBarrierStart() barrierStart {
	return barrierStart{moment: time.Now(), marks: map[string]uint64{}}
}

func (t *Task) newBarrier(m fsm.Mapping, start barrierStart) *barrier {
	b := &barrier{probe: regularProbe{t}, moment: start.moment}
	for _, source := range m.AllSources() {
		if _, taken := start.marks[source]; !taken {
			start.marks[source] = t.Relays.Mark(source)
		}
		b.marks = append(b.marks, mark{source: source, number: start.marks[source]})
	}
	return b
}

// advance moves a regular barrier, and records what it shows about its cache. It reports whether it has passed.
func (t *Task) advance(v view, m fsm.Mapping, b *barrier) bool {
	all := t.barriersOf(m)
	f := t.basicFacts(v, m)
	all.idle = f.Claim.Stopped && f.Claim.Restored

	obstacles := f.obstacles(Repair{})
	// The missed changes may be older than the barriers that have passed, so those no longer show that the cache was current.
	if obstacles.missed != nil && !obstacles.missed.onlyLater {
		all.delivered = time.Time{}
		all.withdraw()
	}
	if obstacles.wrongKeys != nil {
		// The barrier does not await the repair of these keys, so it must not make the cache current even if the finding is gone by then.
		b.wrong = obstacles.wrongKeys
		all.withdraw()
	}

	b.waitsOn = t.follow(f, b, obstacles.blocking())
	if b.waitsOn != nil {
		return false
	}

	if b.moment.After(all.delivered) {
		all.delivered = b.moment
	}
	if b.moment.After(all.current) && b.wrong == nil && obstacles.first() == nil {
		all.current = b.moment
		all.currentMs = v.now - min(v.now, uint64(time.Since(b.moment).Milliseconds()))
		all.notePassed(v, m, b.moment)
	}
	return true
}

// withdraw forgets that the cache was current at some time, because its wrong keys may be older than that.
func (all *barriers) withdraw() {
	all.current = time.Time{}
	all.passed = nil
}

// notePassed remembers a barrier, and forgets those that no waiting repeat needs.
func (all *barriers) notePassed(v view, m fsm.Mapping, moment time.Time) {
	if len(all.passed) == passedMax {
		for i := range passedMax / 2 {
			all.passed[i] = all.passed[2*i]
		}
		all.passed = all.passed[:passedMax/2]
	}

	all.passed = append(all.passed, passed{moment, v.Now()})
	all.passed = slices.Delete(all.passed, 0, max(0, all.lastSettled(v, m)))
}

// lastSettled returns the position of the last barrier whose changes have had all their repeats, or -1.
func (all *barriers) lastSettled(v view, m fsm.Mapping) int {
	rows, oldest := v.Repeats(m.Name)
	if later := slices.IndexFunc(all.passed, func(b passed) bool { return rows > 0 && b.at >= oldest }); later >= 0 {
		return later - 1
	}
	return len(all.passed) - 1
}

func (all *barriers) progress(v view, m fsm.Mapping) progress {
	p := progress{delivered: all.delivered, current: all.current, waitsOn: all.next.waitsOn}
	if at := all.lastSettled(v, m); at >= 0 {
		p.settled = all.passed[at].moment
	}
	return p
}
