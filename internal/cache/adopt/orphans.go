package adopt

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// OrphanBatchMax is the number of keys that [OrphanFinder.Add] looks up with one statement.
const OrphanBatchMax = 250

// Orphans describes the keys that fit the templates of a cache and have no row.
type Orphans struct {
	Groups  orphan.Groups `json:"without_row,omitempty"`
	Partial bool          `json:"partial,omitempty"` // some keys were not looked up

	OtherSpellings uint64 `json:"other_spellings,omitempty"` // further keys, whose rows exist in another spelling
}

// OrphanFinder classifies such keys for a cache that need not exist yet. It belongs to one goroutine.
type OrphanFinder struct {
	Orphans
	Others []Cache // of the target; a key that has a row in one of them is no orphan

	reader     *shard.Reader
	ofOthers   map[string]*OrphanFinder // by the name of a cache, once it has shared a key
	rule       *mapping.Mapping
	rows       *compare.Comparer
	target     rediscache.Target
	searchable []bool // by template: its rows can be found without reading a large table
}

// NewOrphanFinder returns a finder for a mapping of mode invalidate.
func NewOrphanFinder(ctx context.Context, reader *shard.Reader, target rediscache.Target, rule *mapping.Mapping) (*OrphanFinder, error) {
	t, err := tableOf(ctx, reader, rule)
	if err != nil {
		return nil, err
	}
	source := withoutLag{cmp.Or[shard.Rows](t.shards, t.source)}
	f := &OrphanFinder{reader: reader, ofOthers: map[string]*OrphanFinder{}, rule: rule, target: target}
	f.rows = compare.New(compare.Parts{Mapping: rule.KeysOnly(), Source: source, OfOthers: f.withRowInOthers})

	for _, template := range rule.Spec().Templates() {
		searchable, err := t.canSearch(ctx, t.columnsIn(template))
		if err != nil {
			return nil, err
		}
		f.searchable = append(f.searchable, searchable)
	}
	return f, nil
}

// withoutLag reads a replica as it is. A finder only reports, so its account need not see how far that is behind.
type withoutLag struct{ shard.Rows }

func (withoutLag) Received(context.Context) (mysql.Received, error)   { return nil, nil }
func (withoutLag) AwaitApplied(context.Context, mysql.Received) error { return nil }

// canSearch reports whether the rows with given values in some columns can be found cheaply.
func (t *table) canSearch(ctx context.Context, columns []string) (bool, error) {
	if len(columns) == 0 || t.isIndexed(columns) {
		return true, nil
	}
	if t.shards != nil {
		return false, nil
	}
	err := t.readIfSmall(ctx)
	return t.small, err
}

// Scan examines the keys that a short scan finds.
func (f *OrphanFinder) Scan(ctx context.Context) error {
	var failed error
	take := func(keys []string) bool {
		failed = f.Add(ctx, keys)
		return failed == nil
	}

	ended, err := scan(ctx, f.target, commonPattern(f.rule.Spec().TemplatePatterns()), examineFor, take)
	f.Partial = f.Partial || !ended
	if rediscache.LacksRight(err) {
		return nil
	}
	return cmp.Or(failed, err)
}

// Add examines those of some keys that fit a template.
func (f *OrphanFinder) Add(ctx context.Context, keys []string) error {
	for batch := range slices.Chunk(keys, OrphanBatchMax) {
		orphans, misspelled, err := f.withoutRow(ctx, batch)
		if ConcernsOneTable(ctx, err) || errors.Is(err, shard.ErrMisfit) {
			f.Partial = true
			return nil
		}
		if err != nil {
			return err
		}

		fates, _, err := f.fatesOf(ctx, misspelled)
		if err != nil {
			return err
		}
		f.OtherSpellings += uint64(len(fates))
		orphans = slices.DeleteFunc(orphans, func(key string) bool { return fates[key] != orphan.Ignore })
		if err := f.classify(ctx, orphans); err != nil {
			return err
		}
	}
	return nil
}

// withoutRow returns the keys that no row has. misspelled has those among them that spell a row in another way.
func (f *OrphanFinder) withoutRow(ctx context.Context, keys []string) (orphans, misspelled []string, err error) {
	var fitting []string
	var tuples [][]string
	for _, key := range keys {
		switch matches := f.rule.MatchesInAnyCase(key); {
		case len(matches) == 0:
		case !f.searchable[matches[0].Template]:
			f.Partial = true
		default:
			fitting = append(fitting, key)
			tuples = append(tuples, matches[0].Tuple)
		}
	}
	if len(tuples) == 0 {
		return nil, nil, nil
	}

	rows, err := f.rows.ReadRows(ctx, f.rows.Mapping, tuples)
	if err != nil {
		return nil, nil, err
	}
	for i, key := range fitting {
		row := rows[mapping.EncodeKey(tuples[i])]
		if !f.rows.IsOrphan(key, row) {
			continue
		}

		orphans = append(orphans, key)
		hasRow := !compare.IsMissing(row) && row.Key != nil
		if hasRow && f.rule.IsOtherSpelling(key, row.Key) {
			misspelled = append(misspelled, key)
		}
	}

	elsewhere, err := f.rows.BelongElsewhere(ctx, orphans)
	isElsewhere := func(key string) bool { return elsewhere[key] }
	return slices.DeleteFunc(orphans, isElsewhere), slices.DeleteFunc(misspelled, isElsewhere), err
}

// withRowInOthers returns those of some keys for which another cache has a row.
func (f *OrphanFinder) withRowInOthers(ctx context.Context, keys []string) (map[string]bool, error) {
	found := map[string]bool{}
	for _, other := range f.Others {
		shared := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return other.Rule.TemplateOf(key) < 0 })
		if len(shared) == 0 || f.reader.Servers[other.Rule.Spec().Source] == nil {
			continue
		}

		finder, err := f.finderOf(ctx, other)
		if err != nil {
			return nil, err
		}
		orphans, _, err := finder.withoutRow(ctx, shared)
		if err != nil {
			return nil, err
		}

		f.Partial = f.Partial || finder.Partial
		for _, key := range shared {
			found[key] = found[key] || !slices.Contains(orphans, key)
		}
	}
	return found, nil
}

func (f *OrphanFinder) finderOf(ctx context.Context, other Cache) (finder *OrphanFinder, err error) {
	if f.ofOthers[other.Name] == nil {
		f.ofOthers[other.Name], err = NewOrphanFinder(ctx, f.reader, f.target, other.Rule)
	}
	return f.ofOthers[other.Name], err
}

// fatesOf returns the fates of some keys that spell a row in another way. It leaves out the keys that do not count. absences has those
// among them that cache an empty result.
func (f *OrphanFinder) fatesOf(ctx context.Context, misspelled []string) (_ map[string]orphan.Fate, absences []string, err error) {
	values, err := f.read(ctx, misspelled)
	fates := map[string]orphan.Fate{}
	for i, value := range values {
		if fate := orphan.FateOfSpelling(f.rule, misspelled[i], value); fate != orphan.Ignore {
			fates[misspelled[i]] = fate
		} else if orphan.IsCachedAbsence(f.rule, misspelled[i], value) {
			absences = append(absences, misspelled[i])
		}
	}
	return fates, absences, err
}

func (f *OrphanFinder) classify(ctx context.Context, keys []string) error {
	values, err := f.read(ctx, keys)
	for i, value := range values {
		if value.Type != mapping.TypeNone {
			f.Groups.Add(orphan.Classify(f.rule, keys[i], value), f.rule.ShowKey(keys[i]))
		}
	}
	return err
}

// read returns the values of some keys with their expiries.
func (f *OrphanFinder) read(ctx context.Context, keys []string) ([]mapping.Actual, error) {
	values, err := peek(ctx, f.target, keys)
	if err != nil {
		return nil, err
	}

	for i, value := range values {
		// An account that may not peek at a string gets no bytes.
		if sizeOf(value) == 0 && value.Type == f.rule.Spec().Encoding.Type() {
			whole, err := f.target.Read(ctx, []rediscache.KeyRequest{{Key: keys[i], Type: value.Type}})
			if err != nil {
				return nil, &TargetError{err}
			}
			values[i] = whole[0]
		}
	}
	return values, nil
}
