package compare

import (
	"errors"
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// ErrInternal means that the comparison has a bug.
var ErrInternal = errors.New("internal")

// countedKeysMax limits the keys that are remembered as removed. Further ones may be counted twice.
const countedKeysMax = 1 << 20

// Result is the comparison of a row with its keys.
type Result struct {
	Verdict mapping.Verdict // of the worst key
	Key     string          // that key
	Values  []mapping.Actual
	worst   int // its index in Values

	Expected, Actual mapping.Sum // digests of the values that the keys should have, and have

	Why     string // for mapping.NotComparable
	LeftOut bool   // the mapping excludes the row, and nothing is cached for it
	Orphan  bool   // there is no row, and Key should not exist
	Foreign bool   // there is no row, and Key is another program's

	Fate orphan.Fate // of Key, if it has no row and the cache is adopted

	// These are only set by [Comparer.Rows], for a row that differs.
	Ref       fsm.RowRef
	Pending   bool   // the row has an event, whose delivery will bring the keys up to date
	Unchecked uint64 // keys that count as stale because their values cannot be read
}

// Differs reports whether a key needs repair.
func (r *Result) Differs() bool { return r.Verdict.Differs() }

// lacksRow reports whether Key has no row, and is either a difference or reported.
func (r *Result) lacksRow() bool { return r.Orphan || r.Fate == orphan.Report }

// markForDeletion makes a key without a row a difference that needs no approval.
func (r *Result) markForDeletion() {
	r.Verdict, r.Fate = mapping.Stale, orphan.Delete
	r.Orphan, r.Foreign = true, false
}

// Held returns what the worst key holds.
func (r *Result) Held() mapping.Actual { return r.Values[r.worst] }

// Cached reports whether any of the row's keys exists.
func (r *Result) Cached() bool {
	return slices.ContainsFunc(r.Values, func(value mapping.Actual) bool { return value.Type != mapping.TypeNone })
}

// Class returns the kind of difference, as users see it.
func (r *Result) Class() string {
	if r.Orphan {
		return spot.ClassOrphan
	}
	return r.Verdict.String()
}

// severity orders the verdicts on the keys of one row.
var severity = [...]int{mapping.NotCached: 1, mapping.Equal: 2, mapping.FormatOnly: 3, mapping.NotComparable: 4, mapping.NoTTL: 5,
	mapping.WrongTTL: 5, mapping.Missing: 6, mapping.Stale: 7, mapping.WrongType: 8}

// examiner compares a key with its row: [mapping.Examiner] by the bytes that Quiesce writes, [forms.Examiner] by their meaning.
type examiner interface {
	Examine(key string, row *mapping.Row, actual mapping.Actual) (mapping.Examined, error)
	Differing(row *mapping.Row, actual mapping.Actual) string
}

// rules compares values that have been read. It does no I/O.
type rules struct {
	examiner
	digests       *mapping.Examiner // for values that Quiesce writes
	mapping       *mapping.Mapping
	fill          bool
	absentIsMiss  bool            // no key is missing
	byMeaning     bool            // another program writes the cache, and may write keys that Quiesce would not
	readable      *forms.Examiner // for the values of that program that can be read; nil if there are none
	ofReaders     *forms.Examiner // nil unless both readers and Quiesce write the values
	distrust      Distrust
	occasion      orphan.Occasion
	valuesChanged bool       // see Comparer.SetValuesChanged
	uniqueKeys    [][]string // see Comparer.SetUniqueKeys

	seed        maphash.Seed
	countedKeys map[uint64]struct{} // hashes of the keys that were counted for earlier rows
}

func newRules(m *mapping.Mapping, fill bool, given *forms.Rules) rules {
	byBytes := mapping.NewExaminer(m)
	r := rules{examiner: byBytes, digests: byBytes, mapping: m, fill: fill, seed: maphash.MakeSeed(), countedKeys: map[uint64]struct{}{}}
	var spelling forms.Rules
	if given != nil {
		spelling = *given
	}
	othersWrite := given != nil || m.Foreign() || m.Compared() != nil
	switch {
	case othersWrite && m.NeedsRow():
		r.readable = forms.NewExaminer(m, spelling)
		r.examiner = r.readable
		r.byMeaning = true
	case m.Compared() != nil:
		r.readable = forms.NewExaminer(m.Compared(), spelling)
	case m.Spec().Mode == mapping.WriteIfPresent:
		r.ofReaders = forms.NewExaminer(m, spelling)
	}
	return r
}

// Inspect compares each member of the worst key of a result. It finds nothing unless the cache is adopted.
func (r *rules) Inspect(row *mapping.Row, result *Result) forms.Inspection {
	if !r.mapping.Foreign() || len(result.Values) == 0 {
		return forms.Inspection{}
	}
	return r.readable.Inspect(row, result.Held())
}

// withoutKey returns the result for a row without a key. Either a key column is NULL, and the mapping excludes the row, or a
// value has no canonical form.
func withoutKey(row *mapping.Row) Result {
	return Result{Verdict: mapping.NotComparable, LeftOut: row.NoKey == "", Why: row.NoKey}
}

// compareRow compares each key of a row.
func (r *rules) compareRow(row *mapping.Row, keys []string, values []mapping.Actual) (Result, error) {
	all := Result{Values: values}
	for i, key := range keys {
		one, err := r.compareKey(key, row, values[i])
		if err != nil {
			return Result{}, err
		}

		if severity[one.Verdict] > severity[all.Verdict] {
			all.Verdict = one.Verdict
			all.Why = one.Why
			all.Key = key
			all.worst = i
		}
		if one.HasExpected {
			all.Expected.Add(one.Expected)
		}
		if one.HasActual {
			all.Actual.Add(one.Actual)
		}
	}

	all.LeftOut = row.Excluded && !all.Differs() && all.Actual.Count == 0
	return all, nil
}

// compareKey has one more rule than the mapping: a row that cannot be rendered must have no key, because delivery removes the
// key before it gives up.
func (r *rules) compareKey(key string, row *mapping.Row, value mapping.Actual) (mapping.Examined, error) {
	if !r.mapping.NeedsRow() {
		return mapping.Examined{Verdict: r.unverified(key, row, value)}, nil
	}
	if r.mapping.Foreign() && value.Type != r.mapping.Spec().Encoding.Type() { // another type is not this cache's
		value = mapping.Actual{Type: mapping.TypeNone}
	}

	seen, err := r.Examine(key, row, value)
	switch {
	case errors.Is(err, mapping.ErrUnrenderable), errors.Is(err, mapping.ErrTooLarge):
		if value.Type == mapping.TypeNone || r.byMeaning {
			return mapping.Examined{Verdict: mapping.NotComparable, Why: whyUnrenderable(err)}, nil
		}
		seen = mapping.Examined{Verdict: mapping.Stale, HasActual: true, Actual: mapping.Digest(key, value.Type, value.Value)}
	case err != nil:
		return mapping.Examined{}, fmt.Errorf("%w: compare: %v", ErrInternal, err)
	}

	if r.absentIsMiss && value.Type == mapping.TypeNone {
		return mapping.Examined{Verdict: mapping.NotCached}, nil
	}
	if r.fill && value.Type == mapping.TypeNone && seen.Verdict == mapping.NotCached {
		return r.toFill(key, row)
	}
	if seen.Verdict == mapping.Stale {
		seen = r.reconsider(seen, row, value)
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

// toFill returns the result for an absent key in a fill: it is missing if the row has a value for it.
func (r *rules) toFill(key string, row *mapping.Row) (mapping.Examined, error) {
	expected, hasValue, err := r.mapping.DigestRow(key, row)
	if err != nil {
		return mapping.Examined{}, fmt.Errorf("%w: digest: %v", ErrInternal, err)
	}
	if !hasValue {
		return mapping.Examined{Verdict: mapping.NotCached}, nil
	}
	return mapping.Examined{Verdict: mapping.Missing, Expected: expected, HasExpected: true}, nil
}

// unverified returns the verdict on a key that readers fill. It is stale unless it is absent or provably right. One of another
// type counts as stale too, so that its delivery reports it.
func (r *rules) unverified(key string, row *mapping.Row, value mapping.Actual) mapping.Verdict {
	ignored := r.mapping.Spec().OnWrongType == mapping.WrongTypeIgnore && value.Type != r.mapping.Removes()
	switch {
	case value.Type == mapping.TypeNone, ignored:
		return mapping.NotCached
	case r.readable != nil && r.readable.Right(key, row, value):
		return mapping.Equal
	}
	return mapping.Stale
}

// countUncheckedOnce returns how many of a row's keys count as stale without a comparison. A key that many rows share is removed and
// counted once, so it makes those look absent that an earlier row has claimed.
func (r *rules) countUncheckedOnce(row *mapping.Row, keys []string, values []mapping.Actual) (countedKeys uint64) {
	if r.mapping.NeedsRow() {
		return 0
	}

	shared := r.mapping.Loose() || !r.mapping.KeyIsPrimary()
	for i, key := range keys {
		if r.unverified(key, row, values[i]) != mapping.Stale {
			continue
		}
		if r.readable != nil && r.readable.Verdict(key, row, values[i]) == mapping.Stale {
			continue // it is a real difference
		}

		hash := maphash.String(r.seed, key)
		if _, taken := r.countedKeys[hash]; taken {
			values[i] = mapping.Actual{Type: mapping.TypeNone}
			continue
		}
		countedKeys++
		if shared && len(r.countedKeys) < countedKeysMax {
			r.countedKeys[hash] = struct{}{}
		}
	}
	return countedKeys
}

// compareWithoutRow compares the keys of a row that does not exist.
func (r *rules) compareWithoutRow(tuple, keys []string, values []mapping.Actual) (Result, error) {
	if !r.mapping.Whole().NeedsRow() {
		return r.judgeOrphans(keys, values), nil
	}

	all := Result{Verdict: mapping.Equal, Values: values}
	for i, value := range values {
		switch {
		case value.Type == mapping.TypeNone:
			continue
		case !r.mapping.MayHaveType(value.Type), r.isProtected(keys[i], value):
			all.Foreign = true
			continue
		}
		verdict, err := r.mapping.Compare(tuple, nil, value)
		if err != nil {
			return Result{}, fmt.Errorf("%w: compare: %v", ErrInternal, err)
		}
		if verdict.Differs() {
			return Result{Verdict: mapping.Stale, Orphan: true, Key: keys[i], Values: values, worst: i}, nil
		}
	}
	return all, nil
}

// isProtected reports whether keep covers a key without a row. It examines the value only if a pattern matches.
func (r *rules) isProtected(key string, value mapping.Actual) bool {
	return r.mapping.Spec().Keeps(key) && orphan.Classify(r.mapping.Whole(), key, value) == orphan.Unrelated
}

// judgeOrphans is compareWithoutRow for an adopted cache. A key is a difference only if it is to be deleted, or a person is asked.
func (r *rules) judgeOrphans(keys []string, values []mapping.Actual) Result {
	all := Result{Verdict: mapping.Equal, Values: values}
	for i, value := range values {
		if value.Type == mapping.TypeNone {
			continue
		}

		fate := orphan.Classify(r.mapping.Whole(), keys[i], value).Fate(r.occasion)
		switch {
		case fate == orphan.Ignore, fate == orphan.Ask && orphan.CountsNoRows(r.mapping.Whole(), keys[i], value, r.uniqueKeys):
			all.Foreign = true
		case r.mapping.Foreign() && !r.readable.HoldsRow(value):
			// The application has cached that there is no row, which is correct.
		case fate == orphan.Report:
			all = Result{Verdict: mapping.Equal, Foreign: true, Fate: fate, Key: keys[i], Values: values, worst: i}
		default:
			return Result{Verdict: mapping.Stale, Orphan: true, Fate: fate, Key: keys[i], Values: values, worst: i}
		}
	}
	return all
}
