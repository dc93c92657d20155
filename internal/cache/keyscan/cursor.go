package keyscan

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	stepsPerSecond = 2

	retryMin = 500 * time.Millisecond
	retryMax = 10 * time.Second
)

// place is a position among the keys of a target.
type place struct {
	cursor uint64 // 0 before the first key, and after the last
	life   string // see rediscache.Scanner
}

// stretch is a batch with the part of the keys that it covers.
type stretch struct {
	Batch
	from, to place
	prefix   string // of all keys that were asked for
	examined uint64
}

// cursor moves through the keys of a target, pass after pass. It belongs to one goroutine.
type cursor struct {
	at   place
	pass Pass

	movedAt  time.Time // when the last step began
	examined uint64    // in that step
	failures int       // in a row
	failedAt time.Time
}

// untilDue returns how long the cursor must stand still to keep to a rate.
func (c *cursor) untilDue(perSecond uint64) time.Duration {
	switch {
	case perSecond == 0:
		return pollEvery
	case c.failures > 0:
		return pause.Doubled(retryMin, retryMax, c.failures-1) - time.Since(c.failedAt)
	}
	return timeFor(c.examined, perSecond) - time.Since(c.movedAt)
}

func timeFor(names, perSecond uint64) time.Duration {
	return time.Duration(names) * time.Second / time.Duration(perSecond)
}

// step scans the next keys with a prefix. It ends with the pass at the latest.
func (c *cursor) step(ctx context.Context, target rediscache.Sweeper, prefix string, perSecond uint64, take func(stretch)) {
	scanner := rediscache.Scanner{Target: target, Pattern: mapping.PrefixPattern(prefix), Cursor: c.at.cursor, Life: c.at.life}
	defer scanner.Close()

	c.movedAt, c.examined = time.Now(), 0
	err := scanner.Run(ctx, func(scanned rediscache.Scanned) bool {
		if c.at.cursor == 0 || c.at.life != scanned.Life {
			c.at = place{}
			c.pass = Pass{Began: c.movedAt}
		}
		from := c.at
		c.at = place{scanned.Cursor, scanned.Life}
		c.pass.Looked += scanned.Looked
		c.pass.Size = scanner.Size

		// Each call counts in full, so that a nearly empty target is not asked all the time.
		examined := max(scanned.Looked, rediscache.SweepKeysMax)
		c.examined += examined

		batch := Batch{Pass: c.pass, Keys: scanned.Keys, IsLast: scanned.Cursor == 0}
		take(stretch{Batch: batch, from: from, to: c.at, prefix: prefix, examined: examined})
		return c.examined < perSecond/stepsPerSecond
	})

	switch {
	case err == nil:
		c.failures = 0
	case ctx.Err() == nil:
		c.failures++
		c.failedAt = time.Now()
		take(stretch{Batch: Batch{Err: err}})
	}
}

// skip moves the cursor over a stretch that another one has scanned, and returns its batch as a part of this cursor's pass. The cursor
// must stand at the beginning of that stretch, or before the first key.
func (c *cursor) skip(s stretch) Batch {
	began := c.pass.Began
	switch {
	case s.from.cursor == 0:
		began = s.Began
	case c.at.cursor == 0:
		began = time.Time{}
	}

	s.Began = began
	c.at, c.pass = s.to, s.Pass
	c.movedAt, c.examined = time.Now(), s.examined
	return s.Batch
}
