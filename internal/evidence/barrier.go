package evidence

import (
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/text"
	"github.com/quiescehq/quiesce/outbox"
)

// barrier follows the changes that were committed before a moment on their way to Redis.
type barrier struct {
	moment   time.Time
	mark     uint64 // of the relay, at that moment
	prepared uint64 // the last token at its first step: prepared events up to it may belong to earlier commits

	replicated bool // the source is a replica, and has applied those changes; the mark is from then

	// Set when all those changes, and all repairs, are events in the state.
	logged   time.Time
	loggedMs uint64 // cluster time

	waits *finding // what held it back at its last step
}

func (t *Task) newBarrier(m fsm.Mapping) *barrier {
	return &barrier{moment: time.Now(), mark: t.Relays.Mark(m.Source)}
}

// advance reports whether the barrier has passed.
func (t *Task) advance(v view, m fsm.Mapping, b *barrier) bool {
	p := t.progressOf(m)
	if b.prepared == 0 {
		b.prepared = v.Token()
	}
	if b.waits = t.fault(v, m); b.waits != nil {
		b.logged = time.Time{} // the repair brings more events
		if !b.waits.later {
			p.current, p.passed = time.Time{}, nil
		}
		return false
	}
	if b.logged.IsZero() {
		if b.waits = t.unlogged(v, m, b); b.waits != nil {
			return false
		}
		b.logged, b.loggedMs = time.Now(), v.Now()
	}
	if b.waits = t.undelivered(v, m, b); b.waits != nil {
		return false
	}
	if b.moment.After(p.current) {
		p.current = b.moment
		p.notePassed(v, m, b.moment)
	}
	return true
}

func behind(reason, next, format string, args ...any) *finding {
	return &finding{state: api.CacheBehind, reason: reason, why: fmt.Sprintf(format, args...), next: next}
}

// unlogged returns why a change from before the barrier may not be an event yet.
func (t *Task) unlogged(v view, m fsm.Mapping, b *barrier) (waits *finding) {
	target, source := t.Servers.Seen(fsm.ServerTarget, m.Target), t.Servers.Seen(fsm.ServerSource, m.Source)
	switch {
	case target.At.Before(b.moment) && target.Refusal != "":
		return behind(api.CacheTargetSilent, "quiesce-node check", "%s", target.Refusal)
	case source.At.Before(b.moment) && source.Refusal != "":
		return behind(api.CacheSourceSilent, "quiesce-node check", "%s", source.Refusal)
	case target.At.Before(b.moment) && target.Silent != "":
		return behind(api.CacheTargetSilent, "", "waiting for target %s, whose %s", m.Target, target.Silent)
	case target.At.Before(b.moment):
		return behind(api.CacheTargetSilent, "quiesce target ls", "waiting for target %s to answer as a primary", m.Target)
	case source.At.Before(b.moment) && source.Silent != "":
		return behind(api.CacheSourceSilent, "", "waiting for source %s, whose %s", m.Source, source.Silent)
	case source.At.Before(b.moment):
		return behind(api.CacheSourceSilent, "quiesce source ls", "waiting for source %s to answer as a primary", m.Source)
	}
	if source.Replicates && !b.replicated { // the changes have reached the source only after the first mark
		b.mark = t.Relays.Mark(m.Source)
		b.replicated = true
	}
	if !t.Relays.Drained(m.Source, b.mark) {
		return paused(v, m, behind(api.CacheChangesUnread, "quiesce outbox stats", "the latest changes have not been read from source %s yet", m.Source))
	}
	v.AllPrepared(0, func(p fsm.Prepared) bool {
		if p.ID > b.prepared {
			return false
		}
		for _, row := range p.Events {
			if row.Mapping == m.Name {
				waits = behind(api.CacheTransactionOpen, "", "a transaction with prepared events has not ended yet")
				return false
			}
		}
		return true
	})
	return waits
}

// undelivered returns why an event from before the barrier is not in Redis yet. The event of a row that changes all the
// time is always pending, so a delivery that began later counts, too.
func (t *Task) undelivered(v view, m fsm.Mapping, b *barrier) (waits *finding) {
	v.DueEventsBut(m.Name, func(fsm.RowRef) bool { return false }, func(e fsm.Event) bool {
		if e.EnqueuedAt > b.loggedMs || t.Deliveries.DeliveredSince(fsm.RowRef{Mapping: e.Mapping, PK: e.PK}, b.logged) {
			return true
		}
		pending := text.Count(uint64(v.Pending(m.Name)), "change")
		waits = behind(api.CacheEventsPending, "quiesce outbox stats", "Redis has not received %s yet", pending)
		switch {
		case t.Deliveries.Share(m.Name).Blocked == outbox.BlockedSourceLocked:
			waits.why += "; another MySQL session holds a lock on the table"
		case e.Failure != "":
			waits = behind(api.CacheEventsPending, "quiesce outbox ls --mapping "+m.Name, "%s; the last attempt failed with %s", waits.why, e.Failure)
		}
		waits = paused(v, m, waits)
		return false
	})
	return waits
}

// paused returns the pause that holds a mapping back, if there is one.
func paused(v view, m fsm.Mapping, otherwise *finding) *finding {
	names := map[fsm.PauseScope]string{fsm.PauseMapping: m.Name, fsm.PauseSource: m.Source, fsm.PauseTarget: m.Target}
	v.Pauses(func(p fsm.Pause) bool {
		if p.Scope == fsm.PauseAll {
			otherwise = behind(api.CachePaused, "quiesce outbox resume --all", "the outbox is paused")
		} else if names[p.Scope] == p.Name {
			otherwise = behind(api.CachePaused, fmt.Sprintf("quiesce outbox resume --%s %s", p.Scope, text.Shell(p.Name)), "%s %s is paused", p.Scope, p.Name)
		}
		return true
	})
	return otherwise
}
