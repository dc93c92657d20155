package health

import (
	"cmp"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	// stuckAfter is how long a server may be silent, or a transaction with prepared events open, before quick barriers stop
	// waiting for it. The servers are asked each second.
	stuckAfter = 3 * time.Second

	// Codes of package outbox.
	blockedByLock = "source_locked"
	failureBusy   = "target_busy" // as while the keys with a prefix are being removed
)

// Every barrier takes the same steps, in this order:
//
//  1. Both servers have answered, so that whatever they have lost is logged as a need or as events.
//  2. Each source has been read up to the barrier's mark. Without the binary log, it was also searched for DDL, which fires no trigger.
//  3. The children of changed parents are known, and transactions with prepared events have ended.
//  4. All events that existed after these steps are delivered.
//
// A regular barrier (regular.go) and a quick barrier (quick.go) differ in how they learn of the first two steps, and in what happens
// when they cannot go on.

// probe is how a barrier learns about servers and sources.
type probe interface {
	// answersNeededFrom returns the earliest time at which the answer of a server counts.
	answersNeededFrom(moment, followedSince time.Time) time.Time
	// renew moves a mark to the present.
	renew(f *Facts, of *mark)
	// hasRead reports whether a source has been read up to a mark. stuck means that its reader is known to make no progress.
	hasRead(f *Facts, of *mark) (read, stuck bool)
}

// barrier follows the changes that were committed before a moment on their way to Redis.
type barrier struct {
	probe    probe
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
}

// mark says how far one source must be read for a barrier.
type mark struct {
	source     string
	number     uint64    // for a regular barrier
	at         time.Time // for a quick barrier
	replicated bool      // the source is a replica, and had applied the changes when the mark was renewed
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

		// Take these times only now. An earlier commit can become an event long after the barrier's moment, and must still be awaited.
		b.logged = time.Now()
		b.loggedMs = f.State.Now()
	}
	return t.undelivered(f, b)
}

// unlogged returns why a change from before the barrier may not be an event yet.
func (t *Task) unlogged(f *Facts, b *barrier) (found *finding) {
	unseen := t.ddlUnseen(f, b) // first, so that its look runs beside the readings
	for i := range b.marks {
		if unread := t.unread(f, b, &b.marks[i]); unread != nil {
			return unread
		}
	}
	if unseen != nil {
		return unseen
	}

	if len(f.Spec.Parents) > 0 && !b.reread {
		return t.childrenUnlogged(f, b)
	}

	// A transaction may have committed before the barrier while its events are still prepared, and so not yet among the pending ones.
	f.State.AllPrepared(0, func(p fsm.Prepared) bool {
		earlier := p.ID <= b.prepared
		if earlier && f.hasEventsIn(p) {
			found = cmp.Or(f.unresolvable(), f.unended(p))
		}
		return earlier && found == nil
	})
	return found
}

// ddlUnseen returns why DDL from before the barrier may not have been noticed yet, and asks for a look.
func (t *Task) ddlUnseen(f *Facts, b *barrier) *finding {
	last := f.Way.DDLLook
	if f.Way.Name == api.WayBinlog || !last.SeenAsOf.Before(b.moment) {
		return nil
	}
	t.Tables.LookForDDL(f.Mapping.Source, b.moment)

	found := behind(api.CacheChangesUnread, "source "+f.Mapping.Source+" has not told yet whether DDL has changed its tables or triggers", "")
	found.brief = last.Failure == ""
	if !found.brief {
		found.why += ": " + last.Failure
	}
	return found
}

// childrenUnlogged goes on with unlogged for a cache with parents. It waits until their children have been looked up. A lookup misses
// a child that has left its parent meanwhile, and that child's own change may lie after the marks. So the source is then read again.
func (t *Task) childrenUnlogged(f *Facts, b *barrier) *finding {
	// Take the token only after the sources are read, or the fan-out of an earlier change could get a later token and not be awaited.
	if b.read == 0 {
		b.read = f.State.Token()
	}
	if fanOut, waits := f.State.FanOutUpTo(f.Mapping.Name, b.read); waits {
		return t.fanningOut(f, fanOut)
	}

	b.reread = true
	for i := range b.marks {
		b.markAgain(f, &b.marks[i])
	}
	return t.unlogged(f, b)
}

func (t *Task) fanningOut(f *Facts, fanOut fsm.FanOut) *finding {
	found := behind(api.CacheEventsPending, "a parent row has changed, and Redis has not received all of its children yet", "quiesce outbox stats")
	found.brief = t.Blocked(f.Mapping.Name) == "" && f.since(fanOut.At) < stuckAfter
	return found
}

// unread returns why a change of one source from before a barrier may not have been read yet.
func (t *Task) unread(f *Facts, b *barrier, of *mark) *finding {
	source := t.Servers.Seen(fsm.ServerSource, of.source)
	// Reading up to the mark is not enough: a server may have lost data, which is only noticed and logged when it responds.
	if found := t.unanswered(f, b, of.source, source); found != nil {
		return found
	}

	if source.Replicates && !of.replicated { // the changes have reached the source only after the first mark
		b.markAgain(f, of)
	}

	read, stuck := b.probe.hasRead(f, of)
	if read {
		return nil
	}

	unread := behind(api.CacheChangesUnread, "the latest changes have not been read from source "+of.source+" yet", "quiesce outbox stats")
	unread.brief = !stuck
	return unread
}

func (b *barrier) markAgain(f *Facts, of *mark) {
	of.replicated = true
	b.probe.renew(f, of)
}

// unanswered returns a finding unless the target and a source have answered late enough for a barrier. Only a new
// answer shows that a replica has applied what it had received.
func (t *Task) unanswered(f *Facts, b *barrier, name string, source observe.Server) (found *finding) {
	target := t.Servers.Seen(fsm.ServerTarget, f.Mapping.Target)
	followedSince := t.barriersOf(f.Mapping).since
	needed := b.probe.answersNeededFrom(b.moment, followedSince)
	targetSilent := target.At.Before(needed)
	sourceSilent := source.At.Before(needed) || (source.Replicates && source.At.Before(b.moment))

	// A new barrier waits a moment even for a healthy server. If it waits for both, the cause is the one that has been silent for longer.
	sourceSilentLonger := sourceSilent && source.At.Before(target.At)

	var answered time.Time
	switch {
	case targetSilent && target.Refusal != "":
		return behind(api.CacheTargetSilent, target.Refusal, f.checkCommand())
	case sourceSilent && source.Refusal != "":
		return behind(api.CacheSourceSilent, source.Refusal, f.checkCommand())
	case targetSilent && !sourceSilentLonger:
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

func silent(reason string, kind fsm.ServerKind, name string, server observe.Server) *finding {
	if server.Silent != "" {
		return behind(reason, fmt.Sprintf("waiting for %s %s, whose %s", kind, name, server.Silent), "")
	}
	found := behind(reason, fmt.Sprintf("waiting for %s %s to respond", kind, name), fmt.Sprintf("quiesce %s ls", kind))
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
			found.why += "; the last attempt failed: " + failureText(e)
			found.next = "quiesce outbox ls --mapping " + name
		}
		return false
	})
	return found
}

// failureText describes the last failure of an event. It leaves out the detail of a row's own failure, which may name its key.
func failureText(e fsm.Event) string {
	return cmp.Or(deadCauses[e.Failure], e.Detail, e.Failure)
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
