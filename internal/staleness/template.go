package staleness

import (
	"context"
	"slices"

	"github.com/quiescehq/quiesce/internal/adopt"
	"github.com/quiescehq/quiesce/internal/compare"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/rediscache"
	"github.com/quiescehq/quiesce/internal/text"
)

const (
	batchKeysMin   = 8
	batchKeysMax   = 250
	learnedKeysMax = 100
	batchBytes     = 1 << 20
	examplesMax    = 5
	leftOutMax     = 20
	shownBytesMax  = 200
)

// The reasons why a key is not compared, besides those of package forms.
const (
	whySeveralRows = "a value that may be made of several rows"
	whyChanging    = "a row that changed meanwhile"
	whyGone        = "a key that expired meanwhile, or has another type"
	whyMissMark    = forms.WhyNoColumn
	whySpelling    = "a key that is spelled otherwise than its row"
	whyShard       = "a row that may be in another shard"
)

// template compares the keys of one template.
type template struct {
	adopt.Finding
	check  *check
	result Template

	waiting  []string
	suspects compare.Queue // its Comparer is nil until the first batch has been read
	skipped  string        // why no further key is looked at
}

func newTemplate(c *check, found adopt.Finding) *template {
	t := &template{Finding: found, check: c}
	t.result = Template{Template: found.Template, Table: found.Table, Columns: map[string]uint64{}, NotCompared: map[string]uint64{}}
	t.suspects = compare.Queue{ConfirmMs: uint64(c.Confirm.Milliseconds()), WaitingMax: 1, BatchSize: batchKeysMin}
	if found.BytesMax > 0 {
		t.suspects.BatchSize = min(max(batchBytes/found.BytesMax, batchKeysMin), batchKeysMax)
	}
	if found.Rows == nil {
		t.skipped = whySeveralRows
	}
	return t
}

func (t *template) take(ctx context.Context, key string, quota uint64) error {
	t.result.Keys++
	switch {
	case t.skipped != "":
		t.result.NotCompared[t.skipped]++
	case t.result.Keys > quota:
		t.result.Sampled = true
	default:
		t.waiting = append(t.waiting, key)
	}
	if len(t.waiting) < t.suspects.BatchSize {
		return nil
	}
	return t.flush(ctx)
}

// flush compares the keys that wait.
func (t *template) flush(ctx context.Context) error {
	if len(t.waiting) == 0 {
		return nil
	}
	if err := t.compareBatch(ctx, t.waiting); err != nil {
		return t.giveUp(ctx, err)
	}
	t.waiting = nil
	return nil
}

func (t *template) step(ctx context.Context) error {
	if t.suspects.Len() == 0 {
		return nil
	}
	if err := t.suspects.Step(ctx); err != nil {
		return t.giveUp(ctx, err)
	}
	return nil
}

// giveUp leaves the remaining keys out if an error concerns only their table, and otherwise returns it.
func (t *template) giveUp(ctx context.Context, err error) error {
	if !adopt.ConcernsOneTable(ctx, err) {
		return err
	}
	t.skipped = "a table that was left out, because " + adopt.WhyUnreadable(err)
	t.result.NotCompared[t.skipped] += uint64(len(t.waiting) + t.suspects.Len())
	t.waiting = nil
	t.suspects.Clear()
	return nil
}

func (t *template) comparerFor(m *mapping.Mapping) *compare.Comparer {
	return compare.New(compare.Parts{Mapping: m, Log: t.check.log, Source: pacedSource{t.Source, t.check}, Target: t.check.Target,
		Deliveries: NoDeliveries{}, Retry: t.check.whileBehind, Forms: &forms.Rules{OtherMembers: t.leaveOut}})
}

// leaveOut notes members that are not compared.
func (t *template) leaveOut(members []string) {
	for _, name := range members {
		if len(t.result.LeftOut) < leftOutMax && !slices.Contains(t.result.LeftOut, name) {
			t.result.LeftOut = append(t.result.LeftOut, name)
		}
	}
}

// readRows returns the row of each key, or nil for a key without one.
func readRows(ctx context.Context, c *compare.Comparer, keys []string) ([]*mapping.Row, error) {
	tuples := make([][]string, len(keys))
	for i, key := range keys {
		tuples[i], _ = c.Mapping.Parse(key) // the template has the key
	}
	byTuple, err := c.ReadRows(ctx, c.Mapping, tuples)
	rows := make([]*mapping.Row, len(keys))
	for i, tuple := range tuples {
		rows[i] = byTuple[mapping.EncodeKey(tuple)]
	}
	return rows, err
}

// learn finds out from some keys what the values hold.
func (t *template) learn(ctx context.Context, keys []string) error {
	rows, err := readRows(ctx, t.comparerFor(t.Rows), keys)
	if err != nil {
		return err
	}
	requests := make([]rediscache.KeyRequest, len(keys))
	for i, key := range keys {
		requests[i] = rediscache.KeyRequest{Key: key, Type: t.Type, Forever: true}
	}
	values, err := t.check.Target.Read(ctx, requests)
	if err != nil {
		return err
	}
	m, found, err := t.Mapping(rows, values)
	if err != nil {
		return err
	}
	if m.Compared() != nil {
		m = m.Compared()
		t.result.Readable = true
	}
	t.suspects.Comparer = t.comparerFor(m)
	for _, c := range found.Sample.Columns {
		if !t.result.Readable {
			t.leaveOut([]string{c.Spec.Field()})
		}
		if c.NeedsZone() && t.check.Zone == "" {
			t.result.NeedZone = append(t.result.NeedZone, c.Spec.Field())
		}
	}
	return nil
}

func (t *template) compareBatch(ctx context.Context, keys []string) error {
	if t.suspects.Comparer == nil {
		if err := t.learn(ctx, keys[:min(len(keys), learnedKeysMax)]); err != nil {
			return err
		}
	}
	c := t.suspects.Comparer
	rows, err := readRows(ctx, c, keys)
	if err != nil {
		return err
	}
	var readable []mapping.Row
	var readableKeys []string
	for i, row := range rows {
		switch {
		case row == nil && t.MayBeShard:
			t.result.NotCompared[whyShard]++
		case row == nil:
			tuple, _ := c.Mapping.Parse(keys[i])
			t.suspects.Add(&compare.Suspect{Tuple: tuple, Ref: c.Ref(tuple), Key: keys[i], Done: t.conclude})
		case !slices.Contains(c.Mapping.Keys(row.Key), keys[i]):
			t.result.NotCompared[whySpelling]++
		case !t.result.Readable:
			t.result.NotCompared["a value in which Quiesce can read no column ("+t.Format+")"]++
		default:
			readable = append(readable, *row)
			readableKeys = append(readableKeys, keys[i])
		}
	}
	results, err := c.Rows(ctx, readable)
	for i, result := range results {
		if result.Differs() {
			t.suspects.Add(&compare.Suspect{Tuple: readable[i].Key, Ref: result.Ref, Done: t.concludeFor(readableKeys[i])})
		} else {
			t.countUnsuspicious(result)
		}
	}
	return err
}

func (t *template) countUnsuspicious(result compare.Result) {
	switch result.Verdict {
	case mapping.NotCached:
		t.result.NotCompared[whyGone]++
	case mapping.NotComparable:
		t.result.NotCompared[result.Why]++
	default:
		t.result.Compared++
	}
}

// concludeFor judges only one of a row's keys. A text that ignores case has two, which are counted apart.
func (t *template) concludeFor(key string) func(*compare.Suspect, compare.Outcome, *compare.Reading) {
	return func(s *compare.Suspect, outcome compare.Outcome, seen *compare.Reading) {
		if c := t.suspects.Comparer; outcome == compare.Confirmed && seen.Key != key {
			at := slices.Index(c.Mapping.Keys(s.Tuple), key)
			seen.Result = compare.Result{Key: key, Values: seen.Values[at : at+1]}
			seen.Columns = c.Inspect(seen.Row, &seen.Result).Differing
			if len(seen.Columns) == 0 {
				outcome = compare.Dismissed
			}
		}
		t.conclude(s, outcome, seen)
	}
}

func (t *template) conclude(s *compare.Suspect, outcome compare.Outcome, seen *compare.Reading) {
	hadNoRow := s.Key != ""
	switch {
	case outcome == compare.InFlight:
		t.result.NotCompared[whyChanging]++
	case hadNoRow && (!seen.Cached() || seen.Foreign):
		t.result.NotCompared[whyGone]++
	case hadNoRow && (outcome == compare.Dismissed || forms.IsPlaceholder(seen.Held())):
		t.result.NotCompared[whyMissMark]++
	case outcome == compare.Dismissed:
		t.countUnsuspicious(seen.Result)
	case hadNoRow:
		t.result.NoRow++
		t.addExample(seen)
	default:
		t.result.Compared++
		t.result.Stale++
		for _, column := range seen.Columns {
			t.result.Columns[column]++
		}
		t.addExample(seen)
	}
}

// addExample keeps the first key for each column, and the first one without a row.
func (t *template) addExample(seen *compare.Reading) {
	var example Example
	if len(seen.Columns) > 0 {
		example.Column = seen.Columns[0]
	}
	isAlike := func(other Example) bool { return other.Column == example.Column }
	if len(t.result.Examples) == examplesMax || slices.ContainsFunc(t.result.Examples, isAlike) {
		return
	}
	example.Key = t.Shown(seen.Key)
	if t.check.Values {
		example.Key = seen.Key
	}
	if t.check.Values && example.Column != "" {
		found := t.suspects.Comparer.Inspect(seen.Row, &seen.Result)
		example.Redis = new(text.Clip(found.Cached, shownBytesMax))
		example.MySQL = new(text.Clip(found.Stored, shownBytesMax))
	}
	t.result.Examples = append(t.result.Examples, example)
}
