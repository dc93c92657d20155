package redisquiesce

import (
	"bytes"
	"context"
	"time"
)

// With InMemory, a read asks Redis about each key as it would without, but it may ask for only the header of a value of which it has a
// copy. If the header is unchanged, the copy is what a GET would have returned. Otherwise a second round trip fetches the new value.
//
// A header alone does not tell all fills apart. Two loads can have the same time in their headers, because each process estimates the
// clock of Redis, and then their 14 random bits are equal once in 16,384 times. So the reader also fetches the id of the fill, which
// follows the header (header.go). The values of earlier SDKs and of AllowStale have none. Such a copy is compared whole, until Redis has
// kept its value for compareWholeFor. Any load that replaces it afterwards begins later, and has a later time in its header.

const (
	compareWholeFor = 10 * driftMaxMs * time.Millisecond

	// getRangePauseMax limits how long whole values are fetched before a refused GETRANGE is tried again.
	getRangePauseMax = 10 * time.Second

	// smallBytesMax is the size up to which a value is always fetched whole. That costs hardly more than its header, and a change
	// needs no second round trip.
	smallBytesMax = 1 << 10

	// largeBytesMin is the size from which a value gets a pipeline of its own, so that it delays no other. Its readers wait for a fetch
	// to end instead of sending another one. That can add a round trip, which costs more than fetching a smaller value twice.
	largeBytesMin = 32 << 10
)

// read returns what Redis had in each place at some time after the call.
func (c *Cache) read(ctx context.Context, l *lookup, places []place) []answer {
	if !c.usesMemory() {
		return c.getInTime(ctx, l, places)
	}

	askedAt := time.Now()
	copies := make([]item, len(places))
	asked := make([]place, len(places))
	for i, p := range places {
		if p.isWholeString() {
			copies[i], _ = c.memory.items.GetIfPresent(itemKey{key: p.key})

			// The bytes of a Fetch may look like a header by chance.
			p.header = copies[i].isKnownByHeader && l.isTyped() && !c.withoutGetRange.applies()
			p.size = copies[i].size
		}
		if !p.isWholeString() {
			p.size = sizeSmall
		}
		asked[i] = p
	}
	answers := c.getInTime(ctx, l, asked)

	var changed []int
	for i, p := range places {
		switch {
		case !p.isWholeString() || answers[i].err != nil:
		case !asked[i].header:
			c.memory.compare(p.key, copies[i], &answers[i], askedAt)
		case !c.memory.compareHeader(p.key, copies[i], &answers[i]):
			changed = append(changed, i)
		}
	}
	if len(changed) > 0 {
		c.readChanged(ctx, l, places, copies, answers, changed)
	}
	return answers
}

func (p place) isWholeString() bool { return p.field == "" && !p.header }

func sizeOf(value []byte) size {
	switch {
	case len(value) <= smallBytesMax:
		return sizeSmall
	case len(value) < largeBytesMin:
		return sizeMedium
	}
	return sizeLarge
}

// compare takes the answer for a whole value. It marks that answer if the copy was current, and otherwise replaces the copy.
func (m *memory) compare(key string, kept item, a *answer, askedAt time.Time) {
	hasCopy := !kept.at.IsZero()
	switch {
	case a.word != wordHit:
		if hasCopy {
			m.items.Invalidate(itemKey{key: key})
		}
	case !hasCopy || !bytes.Equal(kept.value, a.value):
		fresh := item{value: a.value, at: time.Now(), size: sizeOf(a.value)}
		fresh.isKnownByHeader = fresh.size != sizeSmall && hasFillID(a.value)
		m.keep(itemKey{key: key}, fresh)
	default:
		a.local = true
		needsTime := !kept.isKnownByHeader && kept.size != sizeSmall && hasHeader(kept.value)
		if needsTime && askedAt.Sub(kept.at) >= compareWholeFor {
			kept.isKnownByHeader = true
			m.keep(itemKey{key: key}, kept)
		}
	}
}

// compareHeader turns the answer for a header into that for the whole value. It returns false if that takes another round trip.
func (m *memory) compareHeader(key string, kept item, a *answer) bool {
	if a.word == wordHit && bytes.Equal(a.value, kept.value[:identityBytes]) {
		*a = answer{word: wordHit, value: kept.value, local: true}
		return true
	}

	m.items.Invalidate(itemKey{key: key})
	if isMissing := a.word == wordHit && len(a.value) == 0; isMissing {
		*a = answer{}
		return true
	}
	return false
}

// readChanged replaces the answers at some positions by those for the whole values.
func (c *Cache) readChanged(ctx context.Context, l *lookup, places []place, copies []item, answers []answer, positions []int) {
	whole := make([]place, len(positions))
	for i, at := range positions {
		whole[i] = place{key: places[at].key, size: copies[at].size}
	}

	for i, a := range c.getInTime(ctx, l, whole) {
		at := positions[i]
		if a.err == nil {
			c.memory.compare(whole[i].key, item{}, &a, time.Time{})
			if answers[at].word == wordUnsupported {
				c.noteRefusedGetRange()
			}
		}
		answers[at] = a
	}
}

// noteRefusedGetRange is called if Redis has refused GETRANGE and then answered a GET. A proxy that has lost its server for a moment looks
// just like a server that lacks the command. So whole values are fetched only for as long again as the refusals have lasted.
func (c *Cache) noteRefusedGetRange() {
	if isNew := c.withoutGetRange.begin(min(c.withoutGetRange.age(), getRangePauseMax)); isNew {
		c.o.log.Warn("Redis refuses GETRANGE, so the cache fetches whole values instead of their headers; if this lasts, allow that command")
	}
}

// getInTime is get within Redis's part of the caller's time. One pipeline has a timeout of its own, which usually comes first.
func (c *Cache) getInTime(ctx context.Context, l *lookup, places []place) []answer {
	if len(places) <= pipelineMax && time.Until(l.redisDeadline) > c.o.answer {
		return c.get(ctx, places)
	}

	ctx, cancel := l.redisBudget(ctx)
	defer cancel()
	return c.get(ctx, places)
}
