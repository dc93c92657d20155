package rediscache

import "time"

// In a Redis Cluster, no key can name the epoch, because a script may only use the keys of one slot. A timed epoch needs no key. Redis
// refuses each write that arrives after its deadline, so a process is the only writer once the deadlines of all stray writes have
// passed. A stray write is one of a former leader, or one that got no response. Until then, guards order the writes.
//
// A timed epoch depends on the servers' clocks just as a guard does, so it begins after as many deadlines as a guard must live.

// timedEpochID is the id of every timed epoch. It is not sent to Redis.
const timedEpochID = "timed"

func (b *redisBatch) HasTimedEpochs() bool { return b.layout.owner != nil }

func (b *redisBatch) EnterTimedEpoch(lateWritesBegunBefore time.Time) {
	since := lateWritesBegunBefore.Add(guardPerDeadline * b.target.config.Deadline)
	hasBegun := !lateWritesBegunBefore.IsZero() && time.Now().After(since)
	b.target.epochs.awaited.Store(!hasBegun)
	if hasBegun {
		b.timed = epoch{id: timedEpochID, since: since}
	}
}

// epoch returns the epoch of the batch.
func (b *redisBatch) epoch() epoch {
	if b.HasTimedEpochs() {
		return b.timed
	}
	return b.parts[0].epoch
}
