package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/text"
)

// passedMax limits the barriers that are remembered while repeats wait.
const passedMax = 256

// barrier follows the changes that were committed before a moment on their way to Redis.
type barrier struct {
	moment   time.Time
	marks    []mark // for each source
	prepared uint64 // the last token at its first step: prepared events up to it may belong to earlier commits

	// Set when all those changes, and all repairs, are events in the state.
	logged   time.Time
	loggedMs uint64 // cluster time

	waitsOn *finding // what held it back at its last step
}

// mark is that of a source's relay at the moment of a barrier.
type mark struct {
	source     string
	number     uint64
	replicated bool // the source is a replica, and has applied those changes; the number is from then
}

// barriers has those of one revision of a mapping.
type barriers struct {
	revision  uint64
	delivered time.Time // of the last one that passed
	current   time.Time // of the last one that passed while no key awaited room
	next      *barrier
	passed    []passed // the last one that has settled, and later ones
}

// passed is a barrier that has passed: all changes from before moment had been settled in the log at the cluster time.
type passed struct {
	moment time.Time
	at     uint64
}

func (t *Task) newBarrier(m fsm.Mapping) *barrier {
	b := &barrier{moment: time.Now()}
	for _, source := range m.AllSources() {
		b.marks = append(b.marks, mark{source: source, number: t.Relays.Mark(source)})
	}
	return b
}

// advance reports whether the barrier has passed.
func (t *Task) advance(v view, m fsm.Mapping, b *barrier) bool {
	all := t.barriersOf(m)
	f := t.basicFacts(v, m)
	if b.prepared == 0 {
		b.prepared = v.Token()
	}
	b.waitsOn = f.missedChanges(Repair{})
	if b.waitsOn != nil {
		b.logged = time.Time{} // the repair brings more events
		if !b.waitsOn.onlyLater {
			all.delivered = time.Time{}
			all.current = time.Time{}
			all.passed = nil
		}
		return false
	}
	if b.logged.IsZero() {
		b.waitsOn = t.unlogged(f, b)
		if b.waitsOn != nil {
			return false
		}
		b.logged = time.Now()
		b.loggedMs = v.Now()
	}
	b.waitsOn = t.undelivered(f, b)
	if b.waitsOn != nil {
		return false
	}
	if b.moment.After(all.delivered) {
		all.delivered = b.moment
	}
	if b.moment.After(all.current) && !f.awaitsRoom() {
		all.current = b.moment
		all.notePassed(v, m, b.moment)
	}
	return true
}

// unlogged returns why a change from before the barrier may not be an event yet.
func (t *Task) unlogged(f *Facts, b *barrier) (found *finding) {
	m := f.Mapping
	for i := range b.marks {
		if unread := t.unread(f, b.moment, &b.marks[i]); unread != nil {
			return unread
		}
	}
	isOwn := func(row fsm.RowRef) bool { return row.Mapping == m.Name }
	f.State.AllPrepared(0, func(p fsm.Prepared) bool {
		earlier := p.ID <= b.prepared
		if earlier && slices.ContainsFunc(p.Events, isOwn) {
			found = behind(api.CacheTransactionOpen, "a transaction with prepared events has not ended yet", "")
		}
		return earlier && found == nil
	})
	return found
}

// unread returns why a change of one source from before a moment may not have been read yet.
func (t *Task) unread(f *Facts, moment time.Time, of *mark) *finding {
	target := t.Servers.Seen(fsm.ServerTarget, f.Mapping.Target)
	source := t.Servers.Seen(fsm.ServerSource, of.source)
	targetSilent := target.At.Before(moment)
	sourceSilent := source.At.Before(moment)
	switch {
	case targetSilent && target.Refusal != "":
		return behind(api.CacheTargetSilent, target.Refusal, "quiesce-node check --config FILE")
	case sourceSilent && source.Refusal != "":
		return behind(api.CacheSourceSilent, source.Refusal, "quiesce-node check --config FILE")
	case targetSilent:
		return silent(api.CacheTargetSilent, fsm.ServerTarget, f.Mapping.Target, target)
	case sourceSilent:
		return silent(api.CacheSourceSilent, fsm.ServerSource, of.source, source)
	}
	if source.Replicates && !of.replicated { // the changes have reached the source only after the first mark
		of.number = t.Relays.Mark(of.source)
		of.replicated = true
	}
	if t.Relays.Drained(of.source, of.number) {
		return nil
	}
	unread := behind(api.CacheChangesUnread, "the latest changes have not been read from source "+of.source+" yet", "quiesce outbox stats")
	return cmp.Or(f.paused(), unread)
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
		switch {
		case t.TableLocked(name):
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
