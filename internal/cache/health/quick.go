package health

import (
	"cmp"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// quickBarrier is the barrier that an application passes after a write. It relies on the regular checks of servers and tables, and on the
// one reader that its cache's way needs. It ends as soon as it cannot pass in a moment, and is no evidence for the cache's status.
type quickBarrier struct {
	barrier
	revision uint64 // of the mapping
	ended    bool   // waitsOn is final
}

type quickProbe struct{ task *Task }

func (quickProbe) answersNeededFrom(_, followedSince time.Time) time.Time {
	return laterOf(followedSince, time.Now().Add(-stuckAfter))
}

func (p quickProbe) renew(f *Facts, of *mark) {
	of.at = time.Now()
	p.task.Relays.Hurry(of.source, f.Way.Name)
}

func (p quickProbe) hasRead(f *Facts, of *mark) (read, stuck bool) {
	asOf, stuck := p.task.Relays.ReadAsOf(of.source, f.Way.Name, f.Mapping)
	return !asOf.Before(of.at), stuck
}

// notLookedAt holds a quick barrier back until its first step.
var notLookedAt = behind(api.CacheCatchingUp, "the wait was over before the leader had read the latest changes", "")

// newQuickBarrier returns a barrier that asks nothing of any server. The readers must be hurried after its moment.
func (t *Task) newQuickBarrier(m fsm.Mapping, moment time.Time) *quickBarrier {
	b := &quickBarrier{probe: quickProbe{t}, moment: moment, waitsOn: notLookedAt, revision: m.Revision}
	for _, source := range m.AllSources() {
		b.marks = append(b.marks, mark{source: source, at: moment})
	}
	return b
}

// advanceQuick moves a quick barrier, and ends it if it has passed or cannot pass soon.
func (t *Task) advanceQuick(f *Facts, b *quickBarrier) {
	obstacles := f.obstacles(Repair{})
	// Remember wrong keys from any step. Their repair may be enqueued after the events that this barrier awaits, and still be pending.
	b.wrong = cmp.Or(b.wrong, obstacles.wrongKeys)
	b.waitsOn = cmp.Or(t.follow(f, &b.barrier, obstacles.blocking()), b.wrong, obstacles.first())
	b.ended = b.waitsOn == nil || !b.waitsOn.brief
}
