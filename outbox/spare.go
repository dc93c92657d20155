package outbox

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// spareWithin limits the comparison of a batch, because first removals wait behind it.
const spareWithin = 300 * time.Millisecond

// markRepeats marks the events that deliver a change again.
func (d *delivery) markRepeats() {
	if d.offer != nil {
		for i := range d.items {
			d.items[i].repeated = d.offer.again
		}
		return
	}

	if d.rule.mapping.Spec().RepeatAfter() == 0 {
		return
	}
	d.run.log.View(func(s *fsm.State) {
		for i := range d.items {
			it := &d.items[i]
			repeat, _ := s.Repeat(rowOf(it.event))
			it.repeated = repeat.Token == it.event.Token
		}
	})
}

// spare leaves those keys of repeated events alone that have the present row, which saves their readers a miss. If anything
// cannot be read in time, the keys are removed as usual.
func (d *delivery) spare(ctx context.Context) {
	rule := d.rule.mapping.Compared()
	source := d.rule.source
	anyRepeated := slices.ContainsFunc(d.items, func(it item) bool { return it.repeated })
	if rule == nil || source == nil || d.rule.waits || !anyRepeated {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, spareWithin)
	defer cancel()
	cached := d.readRepeated(ctx, rule)
	if len(cached) == 0 {
		return
	}

	var tuples [][]string
	for _, c := range cached {
		if len(tuples) == 0 || !slices.Equal(tuples[len(tuples)-1], c.item.tuple) {
			tuples = append(tuples, c.item.tuple)
		}
	}

	// The rows are read after the keys and after the token was issued, so they are at least as new as the change.
	rows, err := source.ReadRows(ctx, rule, tuples)
	if err != nil {
		return
	}

	examiner := forms.NewExaminer(rule, forms.Rules{})
	for _, c := range cached {
		if !examiner.Right(c.key, rows[mapping.EncodeKey(c.item.tuple)], c.value) {
			continue
		}
		c.item.keys = slices.DeleteFunc(c.item.keys, func(key string) bool { return key == c.key })
		if len(c.item.keys) == 0 {
			c.item.state = itemSuperseded
		}
	}
}

// cachedKey is a key that a reader has filled again.
type cachedKey struct {
	item  *item
	key   string
	value mapping.Actual
}

// readRepeated returns the present keys of repeated events whose values can be compared, or nothing after an error.
func (d *delivery) readRepeated(ctx context.Context, rule *mapping.Mapping) (cached []cachedKey) {
	var requests []rediscache.KeyRequest
	for _, it := range d.open() {
		if !it.repeated || rule.CheckTuple(it.tuple) != nil {
			continue
		}
		for _, key := range rule.DistinctKeys(it.tuple) {
			cached = append(cached, cachedKey{item: it, key: key})
			requests = append(requests, rediscache.KeyRequest{Key: key, Type: rule.Spec().Encoding.Type(), LikelyAbsent: true})
		}
	}

	values, err := d.rule.target.Read(ctx, requests)
	if err != nil {
		return nil
	}

	for i := range cached {
		cached[i].value = values[i]
	}
	return slices.DeleteFunc(cached, func(c cachedKey) bool { return c.value.Type == mapping.TypeNone })
}
