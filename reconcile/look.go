package reconcile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/mysql"
	"github.com/quiescehq/quiesce/internal/rediscache"
)

// look is the result of reading a row and its keys once. The verdict is that of the worst key, and at is its index. The
// sums have the digests of existing and expected values.
type look struct {
	verdict          mapping.Verdict
	at               int
	expected, actual mapping.Sum
	leftOut          bool   // the mapping excludes the row, and nothing is cached for it
	why, key         string // for mapping.NotComparable: the reason, and the key if the row has one
}

// matches reports whether nothing needs repair.
func (l look) matches() bool { return !l.verdict.Differs() }

// severity orders the verdicts on the keys of one row.
var severity = [...]int{mapping.NotCached: 1, mapping.Equal: 2, mapping.FormatOnly: 3, mapping.NotComparable: 4, mapping.NoTTL: 5,
	mapping.WrongTTL: 5, mapping.Missing: 6, mapping.Stale: 7, mapping.WrongType: 8}

// withoutKey returns the look for a row without a key. Either a key column is NULL, and the mapping excludes the row,
// or a value has no canonical form.
func withoutKey(row *mapping.Row) look {
	return look{verdict: mapping.NotComparable, leftOut: row.NoKey == "", why: row.NoKey}
}

// comparer compares a key with its row: [mapping.Examiner] by the bytes that Quiesce writes, [forms.Examiner] by their
// meaning.
type comparer interface {
	Examine(key string, row *mapping.Row, actual mapping.Actual) (mapping.Examined, error)
	Differing(row *mapping.Row, actual mapping.Actual) string
}

// examiner compares keys according to the options of one reconciliation.
type examiner struct {
	comparer
	mapping *mapping.Mapping
	fill    bool // an absent key counts as missing even if it may be absent
	others  bool // another program writes the cache, and may write keys that Quiesce would not

	readable *forms.Examiner // of the values of that program that can be read; nil if there are none
}

func newExaminer(m *mapping.Mapping, fill bool) examiner {
	x := examiner{comparer: mapping.NewExaminer(m), mapping: m, fill: fill}
	if m.Foreign() || m.Compared() != nil {
		return x.withForms(forms.Rules{})
	}
	return x
}

// examine compares each key of a row.
func examine(x examiner, row *mapping.Row, keys []string, actuals []mapping.Actual) (look, error) {
	var all look
	for i, key := range keys {
		one, err := examineKey(x, key, row, actuals[i])
		if err != nil {
			return look{}, err
		}
		if severity[one.Verdict] > severity[all.verdict] {
			all.verdict, all.at, all.why, all.key = one.Verdict, i, one.Why, key
		}
		if one.HasExpected {
			all.expected.Add(one.Expected)
		}
		if one.HasActual {
			all.actual.Add(one.Actual)
		}
	}
	all.leftOut = row.Excluded && all.matches() && all.actual.Count == 0
	return all, nil
}

// examineKey compares a key twice, directly and by digest. If the two disagree, one of them has a bug, and the
// reconciliation fails. A string is equal only if its bytes are, so its digest is not calculated again, which would
// take a third of the reconciliation's time. There is one more rule than in the mapping: a row that cannot be rendered
// must have no key, because delivery removes the key before it gives up.
func examineKey(x examiner, key string, row *mapping.Row, actual mapping.Actual) (mapping.Examined, error) {
	if !x.mapping.NeedsRow() {
		return x.unverified(key, row, actual), nil
	}
	if x.mapping.Foreign() && actual.Type != x.mapping.Spec().Encoding.Type() { // another type is not this cache's
		actual = mapping.Actual{Type: mapping.TypeNone}
	}
	seen, err := x.Examine(key, row, actual)
	switch {
	case errors.Is(err, mapping.ErrUnrenderable), errors.Is(err, mapping.ErrTooLarge):
		if actual.Type == mapping.TypeNone || x.others {
			return mapping.Examined{Verdict: mapping.NotComparable, Why: whyUnrenderable(err)}, nil
		}
		seen = mapping.Examined{Verdict: mapping.Stale, HasActual: true, Actual: mapping.Digest(key, actual.Type, actual.Value)}
	case err != nil:
		return mapping.Examined{}, &failure{"internal: compare: " + err.Error()}
	}
	if x.fill && actual.Type == mapping.TypeNone && seen.Verdict == mapping.NotCached {
		return x.absent(key, row)
	}
	sameDigest := seen.HasExpected == seen.HasActual && (!seen.HasExpected || seen.Expected == seen.Actual)
	sameValue := !seen.Verdict.Differs() || seen.Verdict.OnlyExpiry()
	if sameDigest != sameValue {
		return mapping.Examined{}, &failure{fmt.Sprintf("internal: comparison (%s) and digest disagree about key %q", seen.Verdict, key)}
	}
	return seen, nil
}

// whyUnrenderable returns the same reason for all rows of a kind, without the size of the value.
func whyUnrenderable(err error) string {
	if errors.Is(err, mapping.ErrTooLarge) {
		return fmt.Sprintf("the value is larger than %d MiB, the most that is written to a key", mapping.ValueBytesMax>>20)
	}
	return err.Error()
}

// absent returns the result for an absent key in a reconciliation that fills keys: it is missing if the row has a value
// for it.
func (x examiner) absent(key string, row *mapping.Row) (mapping.Examined, error) {
	expected, holds, err := x.mapping.DigestRow(key, row)
	if err != nil {
		return mapping.Examined{}, &failure{"internal: digest: " + err.Error()}
	}
	if !holds {
		return mapping.Examined{Verdict: mapping.NotCached}, nil
	}
	return mapping.Examined{Verdict: mapping.Missing, Expected: expected, HasExpected: true}, nil
}

func sameRow(a, b *mapping.Row) bool {
	return a.Excluded == b.Excluded && slices.EqualFunc(a.Values, b.Values, func(x, y mapping.Cell) bool { return x.Null == y.Null && bytes.Equal(x.Bytes, y.Bytes) })
}

// rowBytes returns the size of a row's values.
func rowBytes(row mapping.Row) int {
	n := 0
	for _, cell := range row.Values {
		n += len(cell.Bytes)
	}
	return n
}

// cut returns the number of rows, at least one, whose keys are read at once. Each row has the given number of keys.
func cut(rows []mapping.Row, keys int) int {
	bytes, most := 0, min(len(rows), max(1, redisKeysMax/keys))
	for i, row := range rows[:most] {
		bytes += rowBytes(row) * keys
		if i > 0 && bytes > redisBytesMax {
			return i
		}
	}
	return most
}

// readKeys reads the values of keys from the cache.
func (p *reconciliation) readKeys(ctx context.Context, keys []string) ([]mapping.Actual, error) {
	spec := p.mapping.Spec()
	kind := spec.Encoding.Type()
	anyExpiry := spec.ReadersFill() && spec.TTLMillis == 0 && spec.NegativeTTLMillis == 0
	actuals := make([]mapping.Actual, 0, len(keys))
	for part := range slices.Chunk(keys, redisKeysMax) {
		requests := make([]rediscache.KeyRequest, len(part))
		for i, key := range part {
			requests[i] = rediscache.KeyRequest{Key: key, Type: kind, Forever: anyExpiry}
		}
		err := p.retry(ctx, laneJudge, func() error {
			read, err := p.target.Read(ctx, requests)
			if err == nil {
				actuals = append(actuals, read...)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return actuals, nil
}

// sandwich has the readings of a row, its keys, and the row again. If the row was equal both times, the keys were read
// while it had this value.
type sandwich struct {
	since  uint64 // revision of the state before the first reading
	at     uint64 // cluster time at that moment
	row    *mapping.Row
	steady bool
	actual []mapping.Actual // values of the row's keys
	look   look
	mark   uint64 // mark of the relay, after the readings

	movement
	relay relayed
}

// present reports whether any of the row's keys exists.
func (v sandwich) present() bool {
	return slices.ContainsFunc(v.actual, func(a mapping.Actual) bool { return a.Type != mapping.TypeNone })
}

// reread reads each suspect, its keys, and the suspect again. interrogate then checks whether the row was changing.
func (p *reconciliation) reread(ctx context.Context, suspects []*suspect) ([]sandwich, error) {
	since, at := p.revision(), p.log.Now()
	before, err := p.readRows(ctx, suspects)
	if err != nil {
		return nil, err
	}
	n := p.mapping.KeyCount()
	keys := make([]string, 0, n*len(suspects))
	for _, s := range suspects {
		keys = p.mapping.AppendKeys(keys, s.key)
	}
	actuals, err := p.readKeys(ctx, keys)
	if err != nil {
		return nil, err
	}
	after, err := p.readRows(ctx, suspects)
	if err != nil {
		return nil, err
	}
	mark := p.mark()
	out := make([]sandwich, len(suspects))
	for i, s := range suspects {
		first, row := before[s.ref.PK], after[s.ref.PK]
		out[i] = sandwich{since: since, at: at, row: row, actual: actuals[i*n : (i+1)*n], mark: mark}
		if row == nil {
			continue
		}
		out[i].steady = first != nil && (!p.mapping.NeedsRow() || sameRow(first, row))
		if out[i].look, err = examine(p.examiner, row, keys[i*n:(i+1)*n], out[i].actual); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func (p *reconciliation) revision() (n uint64) {
	p.log.View(func(s *fsm.State) { n = s.Revision() })
	return n
}

// interrogate checks what changed since each reading, or since its suspect was opened.
func (p *reconciliation) interrogate(suspects []*suspect, seen []sandwich) {
	questions := make([]question, len(suspects))
	for i, s := range suspects {
		if i > 0 && seen[i].mark == seen[i-1].mark {
			seen[i].relay = seen[i-1].relay
		} else {
			seen[i].relay = p.relay(seen[i].mark) // before the other questions: see ask
		}
		questions[i] = question{ref: s.ref, since: seen[i].since}
		if s.open {
			questions[i].since = s.since
		}
	}
	for i, m := range p.ask(questions) {
		seen[i].movement = m
	}
}

// readRows reads rows. If they are too large to be read at once, it reads each half separately. Rows of different
// halves are then read at different times, which does not matter, because a sandwich concerns one row.
func (p *reconciliation) readRows(ctx context.Context, suspects []*suspect) (map[string]*mapping.Row, error) {
	return p.readRowsBy(ctx, p.mapping, suspects)
}

// catchUp waits until a replica has applied everything that its source had when catchUp was called.
func (p *reconciliation) catchUp(ctx context.Context) error {
	var to mysql.Received
	err := p.retry(ctx, laneJudge, func() (err error) {
		to, err = p.source.Received(ctx)
		return err
	})
	if err != nil || len(to) == 0 {
		return err
	}
	return p.retry(ctx, laneJudge, func() error { return p.source.AwaitApplied(ctx, to) })
}

// readRowsBy reads rows with the given mapping. On a replica they are at least as new as everything that was read
// before.
func (p *reconciliation) readRowsBy(ctx context.Context, m *mapping.Mapping, suspects []*suspect) (map[string]*mapping.Row, error) {
	if err := p.catchUp(ctx); err != nil {
		return nil, err
	}
	var rows map[string]*mapping.Row
	tuples := make([][]string, len(suspects))
	for i, s := range suspects {
		tuples[i] = s.key
	}
	tooLarge := false
	err := p.retry(ctx, laneJudge, func() (err error) {
		rows, err = p.source.ReadRows(ctx, m, tuples)
		if tooLarge = errors.Is(err, mysql.ErrBatchTooLarge) && len(tuples) > 1; tooLarge {
			return nil
		}
		return err
	})
	if err != nil || !tooLarge {
		return rows, err
	}
	half := len(suspects) / 2
	rows, err = p.readRowsBy(ctx, m, suspects[:half])
	if err != nil {
		return nil, err
	}
	rest, err := p.readRowsBy(ctx, m, suspects[half:])
	for key, row := range rest {
		rows[key] = row
	}
	return rows, err
}
