package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/text"
)

const (
	// passedMax limits the barriers that are remembered while repeats wait.
	passedMax = 256

	// stuckAfter is how long a server may be silent, or a transaction with prepared events open, before quick barriers stop
	// waiting for it. The servers are asked each second.
	stuckAfter = 3 * time.Second

	// Codes of package outbox.
	blockedByLock = "source_locked"
	failureBusy   = "target_busy" // as while the keys with a prefix are being removed
)

// barrier follows the changes that were committed before a moment on their way to Redis.
type barrier struct {
	moment   time.Time
	marks    []mark // for each source
	prepared uint64 // the last token at its first step: prepared events up to it may belong to earlier commits

	read   uint64 // the last token when all those changes had been read: fan-outs up to it may belong to them
	reread bool   // the marks were taken anew after those fan-outs had ended

	// Set when all those changes, and all repairs, are events in the state.
	logged   time.Time
	loggedMs uint64 // cluster time

	waitsOn *finding // what held it back at its last step
	wrong   *finding // why keys were known to be wrong at any of its steps; it does not wait for their repair

	// A quick barrier relies on the regular checks of servers and tables, and on the one reader that its cache's way needs. Any
	// other one has them all look again.
	quick    bool
	revision uint64 // of the mapping, if it is quick
	ended    bool   // it is quick, and waitsOn is final
}

// mark is that of a source's relay at the moment of a barrier.
type mark struct {
	source     string
	number     uint64
	at         time.Time // in place of the number, for a quick barrier
	replicated bool      // the source is a replica, and has applied those changes; the number is from then
}

// barriers has those of one revision of a mapping.
type barriers struct {
	revision  uint64
	spec      mapping.Spec
	since     time.Time // when this leader began to follow it
	delivered time.Time // of the last one that passed
	current   time.Time // of the last one that passed while no key was wrong or awaited room
	next      *barrier
	passed    []passed // the last one that has settled, and later ones
	hasPassed bool     // at least one regular barrier has passed
	stopped   bool     // the cache has left its keys to another cache
}

// passed is a barrier that has passed: all changes from before moment had been settled in the log at the cluster time.
type passed struct {
	moment time.Time
	at     uint64
}

// departure lets the barriers that begin together share their marks, because each mark makes a reader ask its source.
type departure struct {
	moment time.Time
	marks  map[string]uint64 // by source; they are taken after that moment
}

func newDeparture() departure { return departure{moment: time.Now(), marks: map[string]uint64{}} }

func (t *Task) newBarrier(m fsm.Mapping, d departure) *barrier {
	b := &barrier{moment: d.moment}
	for _, source := range m.AllSources() {
		if _, taken := d.marks[source]; !taken {
			d.marks[source] = t.Relays.Mark(source)
		}
		b.marks = append(b.marks, mark{source: source, number: d.marks[source]})
	}
	return b
}

// notLookedAt holds a quick barrier back until its first step.
var notLookedAt = behind(api.CacheCatchingUp, "the wait was over before the leader had read the latest changes", "")

// newQuickBarrier returns a barrier that asks nothing of any server. The readers must be hurried after its moment.
func newQuickBarrier(m fsm.Mapping, moment time.Time) *barrier {
	b := &barrier{moment: moment, quick: true, revision: m.Revision, waitsOn: notLookedAt}
	for _, source := range m.AllSources() {
		b.marks = append(b.marks, mark{source: source, at: moment})
	}
	return b
}

// advance moves a barrier that is not quick, and records what it shows about its cache. It reports whether it has passed.
func (t *Task) advance(v view, m fsm.Mapping, b *barrier) bool {
	all := t.barriersOf(m)
	f := t.basicFacts(v, m)
	all.stopped = f.Claim.Stopped
	missed := f.missedChanges(Repair{})
	if missed != nil && !missed.onlyLater {
		all.delivered = time.Time{}
		all.withdraw()
	}
	if wrong := f.wrongKeys(); wrong != nil {
		b.wrong = wrong
		all.withdraw()
	}
	b.waitsOn = t.follow(f, b, missed)
	if b.waitsOn != nil {
		return false
	}
	if b.moment.After(all.delivered) {
		all.delivered = b.moment
	}
	if b.moment.After(all.current) && b.wrong == nil && !f.awaitsRoom() {
		all.current = b.moment
		all.notePassed(v, m, b.moment)
	}
	return true
}

// advanceQuick moves a quick barrier, and ends it if it has passed or cannot pass soon.
func (t *Task) advanceQuick(f *Facts, b *barrier) {
	obstacle := cmp.Or(f.missedChanges(Repair{}), f.paused())
	b.wrong = cmp.Or(b.wrong, f.wrongKeys())
	b.waitsOn = cmp.Or(t.follow(f, b, obstacle), b.wrong, f.withoutRoom())
	b.ended = b.waitsOn == nil || !b.waitsOn.brief
}

// follow returns what holds a barrier back, or nil if it has passed. No barrier passes while its cache has an obstacle.
func (t *Task) follow(f *Facts, b *barrier, obstacle *finding) *finding {
	if b.prepared == 0 {
		b.prepared = f.State.Token()
	}
	if obstacle != nil {
		b.logged = time.Time{} // a repair brings more events
		b.read = 0
		b.reread = false
		b.wrong = nil
		return obstacle
	}
	if b.logged.IsZero() {
		if found := t.unlogged(f, b); found != nil {
			return found
		}
		b.logged = time.Now()
		b.loggedMs = f.State.Now()
	}
	return t.undelivered(f, b)
}

// unlogged returns why a change from before the barrier may not be an event yet.
func (t *Task) unlogged(f *Facts, b *barrier) (found *finding) {
	m := f.Mapping
	for i := range b.marks {
		if unread := t.unread(f, b, &b.marks[i]); unread != nil {
			return unread
		}
	}
	if len(f.Spec.Parents) > 0 && !b.reread {
		return t.childrenUnlogged(f, b)
	}
	isOwn := func(row fsm.RowRef) bool { return row.Mapping == m.Name }
	f.State.AllPrepared(0, func(p fsm.Prepared) bool {
		earlier := p.ID <= b.prepared
		if earlier && slices.ContainsFunc(p.Events, isOwn) {
			found = behind(api.CacheTransactionOpen, "a transaction with prepared events has not ended yet", "")
			found.brief = f.since(p.CreatedAt) < stuckAfter
		}
		return earlier && found == nil
	})
	return found
}

// childrenUnlogged goes on with unlogged for a cache with parents. It waits until their children have been looked up. A lookup misses
// a child that has left its parent meanwhile, and that child's own change may lie after the marks. So the source is then read again.
func (t *Task) childrenUnlogged(f *Facts, b *barrier) *finding {
	if b.read == 0 {
		b.read = f.State.Token()
	}
	if fanOut, waits := f.State.FanOutUpTo(f.Mapping.Name, b.read); waits {
		return t.fanningOut(f, fanOut)
	}
	b.reread = true
	for i := range b.marks {
		t.markAgain(f, b, &b.marks[i])
	}
	return t.unlogged(f, b)
}

func (t *Task) fanningOut(f *Facts, fanOut fsm.FanOut) *finding {
	found := behind(api.CacheEventsPending, "a parent row has changed, and Redis has not received all of its children yet", "quiesce outbox stats")
	if f.State.Pending(f.Mapping.Name) == 0 {
		found.why += "; if this lasts, the leader's log says why"
		found.next = ""
	}
	found.brief = t.Blocked(f.Mapping.Name) == "" && f.since(fanOut.At) < stuckAfter
	return cmp.Or(f.paused(), found)
}

// unread returns why a change of one source from before a barrier may not have been read yet.
func (t *Task) unread(f *Facts, b *barrier, of *mark) *finding {
	source := t.Servers.Seen(fsm.ServerSource, of.source)
	if found := t.unanswered(f, b, of.source, source); found != nil {
		return found
	}
	if source.Replicates && !of.replicated { // the changes have reached the source only after the first mark
		t.markAgain(f, b, of)
	}
	read, stuck := t.hasRead(f, b, of)
	if read {
		return nil
	}
	unread := behind(api.CacheChangesUnread, "the latest changes have not been read from source "+of.source+" yet", "quiesce outbox stats")
	unread.brief = !stuck
	return cmp.Or(f.paused(), unread)
}

func (t *Task) markAgain(f *Facts, b *barrier, of *mark) {
	of.replicated = true
	if b.quick {
		of.at = time.Now()
		t.Relays.Hurry(of.source, f.Way.Name)
	} else {
		of.number = t.Relays.Mark(of.source)
	}
}

// hasRead reports whether a source has been read up to a mark. stuck means that its reader is known to make no progress.
func (t *Task) hasRead(f *Facts, b *barrier, of *mark) (read, stuck bool) {
	if !b.quick {
		return t.Relays.Drained(of.source, of.number), false
	}
	asOf, stuck := t.Relays.ReadAsOf(of.source, f.Way.Name, f.Mapping)
	return !asOf.Before(of.at), stuck
}

// unanswered returns a finding unless the target and a source have answered late enough for a barrier. For a quick one, their
// regular answers to this leader suffice. But only a new answer shows that a replica has applied what it had received.
func (t *Task) unanswered(f *Facts, b *barrier, name string, source Server) (found *finding) {
	target := t.Servers.Seen(fsm.ServerTarget, f.Mapping.Target)
	followedSince := t.barriersOf(f.Mapping).since
	needed := b.moment
	if b.quick {
		needed = laterOf(followedSince, time.Now().Add(-stuckAfter))
	}
	targetSilent := target.At.Before(needed)
	sourceSilent := source.At.Before(needed) || source.Replicates && source.At.Before(b.moment)
	var answered time.Time
	switch {
	case targetSilent && target.Refusal != "":
		return behind(api.CacheTargetSilent, target.Refusal, f.checkCommand())
	case sourceSilent && source.Refusal != "":
		return behind(api.CacheSourceSilent, source.Refusal, f.checkCommand())
	case targetSilent:
		found = silent(api.CacheTargetSilent, fsm.ServerTarget, f.Mapping.Target, target)
		answered = target.At
	case sourceSilent:
		found = silent(api.CacheSourceSilent, fsm.ServerSource, name, source)
		answered = source.At
	default:
		return nil
	}
	found.brief = time.Since(laterOf(answered, followedSince)) < stuckAfter
	return found
}

// checkCommand returns the command that tries the settings of this node, on its machine.
func (f *Facts) checkCommand() string {
	return "quiesce-node check --config " + text.Shell(cmp.Or(f.ConfigFile, "FILE"))
}

func laterOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func silent(reason string, kind fsm.ServerKind, name string, server Server) *finding {
	if server.Silent != "" {
		return behind(reason, fmt.Sprintf("waiting for %s %s, whose %s", kind, name, server.Silent), "")
	}
	found := behind(reason, fmt.Sprintf("waiting for %s %s to answer as a primary", kind, name), fmt.Sprintf("quiesce %s ls", kind))
	found.routine = true
	return found
}

// undelivered returns why an event from before the barrier is not in Redis yet. The event of a row that changes all the
// time is always pending, so a delivery that began later counts, too.
func (t *Task) undelivered(f *Facts, b *barrier) (found *finding) {
	name := f.Mapping.Name
	f.State.DueEventsBut(name, func(fsm.RowRef) bool { return false }, func(e fsm.Event) bool {
		if e.EnqueuedAt > b.loggedMs || t.Deliveries.DeliveredSince(fsm.RowRef{Mapping: e.Mapping, PK: e.PK}, b.logged) {
			return true
		}
		pending := text.Count(uint64(f.State.Pending(name)), "change")
		found = behind(api.CacheEventsPending, "Redis has not received "+pending+" yet", "quiesce outbox stats")
		blocked := t.Blocked(name)
		found.brief = blocked == "" && t.deliveredSoon(f, e)
		switch {
		case blocked == blockedByLock:
			found.why += "; another MySQL session holds a lock on the table"
		case e.Failure != "":
			found.why += "; the last attempt failed with " + e.Failure
			found.next = "quiesce outbox ls --mapping " + name
			if f.Mapping.Sharded() {
				found.why += " (" + e.Detail + ")"
			}
		}
		found = cmp.Or(f.paused(), found)
		return false
	})
	return found
}

// deliveredSoon reports whether a pending event is neither put off nor failing. The event of a row that changes all the time keeps
// its last failure, which says nothing if the row has been delivered lately.
func (t *Task) deliveredSoon(f *Facts, e fsm.Event) bool {
	if e.NextAt > f.NowMs+uint64(stuckAfter.Milliseconds()) {
		return false
	}
	hasFailed := e.Failure != "" && e.Failure != failureBusy
	return !hasFailed || t.Deliveries.DeliveredSince(fsm.RowRef{Mapping: e.Mapping, PK: e.PK}, time.Now().Add(-time.Second))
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
