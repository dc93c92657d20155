package reconcile

import (
	"context"
	"hash/maphash"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mysql"
)

// stray is a key that seems to have no row. Like a row that differs, it stays open until it is old enough, and is then
// checked again.
type stray struct {
	suspect // the row to which the key would belong
	key     string
	part    *keyPart

	seen  *strayLook // the second reading, while the key waits for the relay
	asked time.Time
}

// strayLook has the results of reading the row, the key on the primary, and the row again.
type strayLook struct {
	present bool // whether the row existed in either reading
	actual  mapping.Actual
	mark    uint64 // mark of the relay, after the readings
}

// kindOfKey classifies a key without a row.
type kindOfKey int

const (
	keyGone    kindOfKey = iota + 1 // the key no longer exists
	keyForeign                      // the key has a type that the mapping never writes
	keyRight                        // the key has what the mapping writes for a missing row
	keyOrphan
)

// classify classifies a key without a row. If the mapping only invalidates, readers fill its keys with any value.
func (p *reconciliation) classify(tuple []string, actual mapping.Actual) (kindOfKey, error) {
	want := p.mapping.Spec().Encoding.Type()
	switch {
	case actual.Type == mapping.TypeNone:
		return keyGone, nil
	case actual.Type != want && (p.mapping.NeedsRow() || p.mapping.Removes() != ""):
		return keyForeign, nil
	case (p.mapping.Foreign() || !p.mapping.NeedsRow()) && !p.mapping.Spec().OwnsPrefix && p.mapping.Spills(tuple):
		return keyForeign, nil
	case p.mapping.Foreign() && !p.examiner.readable.HoldsRow(actual):
		return keyRight, nil // the application has cached that there is no row
	}
	verdict, err := p.mapping.Compare(tuple, nil, actual)
	switch {
	case err != nil:
		return 0, &failure{"internal: compare: " + err.Error()}
	case !verdict.Differs():
		return keyRight, nil
	}
	return keyOrphan, nil
}

// suspectKeys opens the keys whose rows are missing. It skips keys that SCAN has returned before.
func (k *keyPhase) suspectKeys(ctx context.Context, all []*stray) error {
	since, at := k.revision(), k.log.Now()
	rows, err := k.readRowsBy(ctx, k.bare, suspectsOf(all))
	if err != nil {
		return err
	}
	var strays []*stray
	var keys []string
	for _, s := range all {
		if missing(rows[s.ref.PK]) && k.remember(s.key) {
			strays, keys = append(strays, s), append(keys, s.key)
		}
	}
	actuals, err := k.readKeys(ctx, keys)
	if err != nil {
		return err
	}
	for i, s := range strays {
		kind, err := k.classify(s.suspect.key, actuals[i])
		switch {
		case err != nil:
			return err
		case kind == keyForeign:
			s.part.counts.Foreign++
		case kind == keyOrphan:
			s.open, s.since, s.opened = true, since, at
			s.part.open = append(s.part.open, s)
		}
	}
	return nil
}

func suspectsOf(strays []*stray) []*suspect {
	out := make([]*suspect, len(strays))
	for i, s := range strays {
		out[i] = &s.suspect
	}
	return out
}

// missing reports whether the row does not exist, or is not part of the mapping.
func missing(row *mapping.Row) bool { return row == nil || row.Excluded }

// remember stores a key. It returns false if the key was already stored.
func (k *keyPhase) remember(key string) bool {
	h := maphash.String(k.seed, key)
	if _, twice := k.known[h]; twice {
		return false
	}
	if len(k.known) < strayKeysMax {
		k.known[h] = struct{}{}
	}
	return true
}

// confirmDue reads the open keys that are old enough again, and decides about those for which the relay has read far
// enough.
func (k *keyPhase) confirmDue(ctx context.Context) error {
	now := k.log.Now()
	for now >= k.logged.ConfirmMs {
		due := k.window.due(now-k.logged.ConfirmMs, mysql.BatchRowsMax)
		if len(due) == 0 {
			break
		}
		if err := k.lookAgainAt(ctx, due); err != nil {
			return err
		}
	}
	if err := k.rule(); err != nil {
		return err
	}
	open := k.window.open
	k.progress.update(func(shown *Progress) { shown.Open = open })
	return nil
}

func (k *keyPhase) lookAgainAt(ctx context.Context, strays []*stray) error {
	before, err := k.readRows(ctx, suspectsOf(strays))
	if err != nil {
		return err
	}
	keys := make([]string, len(strays))
	for i, s := range strays {
		keys[i] = s.key
	}
	actuals, err := k.readKeys(ctx, keys)
	if err != nil {
		return err
	}
	after, err := k.readRows(ctx, suspectsOf(strays))
	if err != nil {
		return err
	}
	mark, now := k.mark(), time.Now()
	for i, s := range strays {
		s.seen = &strayLook{present: !missing(before[s.ref.PK]) || !missing(after[s.ref.PK]), actual: actuals[i], mark: mark}
		s.asked = now
	}
	return nil
}

// rule decides about the keys that were read again, except those that the relay may still explain.
func (k *keyPhase) rule() error {
	since, at := k.revision(), k.log.Now()
	for _, part := range k.window.parts {
		left := part.open[:0]
		for _, s := range part.open {
			done := false
			if s.seen != nil {
				var err error
				if done, err = k.ruleOn(s, since, at); err != nil {
					return err
				}
			}
			if !done {
				left = append(left, s)
			}
		}
		k.window.open -= len(part.open) - len(left)
		part.open = left
	}
	return nil
}

// ruleOn returns false for a key that stays open.
func (k *keyPhase) ruleOn(s *stray, since, at uint64) (done bool, err error) {
	relay := k.relay(s.seen.mark)
	if relay == relayBehind && time.Since(s.asked) < k.config.RelayWait {
		return false, nil
	}
	moved := k.ask([]question{{ref: s.ref, since: s.since}})[0]
	kind, err := k.classify(s.suspect.key, s.seen.actual)
	counts := &s.part.counts
	switch {
	case err != nil:
		return false, err
	case kind == keyGone, kind == keyRight:
	case kind == keyForeign:
		counts.Foreign++
	case s.seen.present, moved.pending, relay != relayDone && !k.needed():
		counts.InFlight++
	case moved.still():
		counts.Orphan++
		s.part.found = append(s.part.found, extraKey{ref: s.ref, sample: k.exampleKey(s)})
	case s.rearms == rearmsMax:
		counts.InFlight++
	default:
		s.rearms++
		s.seen, s.since, s.opened = nil, since, at
		return false, nil
	}
	return true, nil
}

// exampleKey returns an orphan key to be shown, if the reconciliation has room for it.
func (k *keyPhase) exampleKey(s *stray) *fsm.Difference {
	if k.samples >= fsm.SamplesMax {
		return nil
	}
	k.samples++
	return &fsm.Difference{PK: s.ref.PK, Key: s.key, Class: classOrphan, Actual: k.mapping.ShowActual(s.seen.actual, fsm.SampleBytesMax)}
}

// classOrphan is the class of examples of keys without a row.
const classOrphan = "orphan"
