package survey

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/adopt"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	batchKeysMin   = 8
	batchKeysMax   = 250
	learnedRowsMax = 100
	batchBytes     = 1 << 20
	looksMax       = 4 // at a key whose row keeps changing
	examplesMax    = 5
	leftOutMax     = 20
	shownBytesMax  = 200
)

// template compares the keys of one template.
type template struct {
	adopt.Finding
	check     *check
	result    Template
	batchKeys int

	compared *mapping.Mapping // nil until the first batch has been read
	examiner *forms.Examiner  // nil unless the values can be read
	excluded []string         // the columns of the values that the options leave out

	waiting  []string
	suspects []suspect // the first one is due first
	skipped  string    // why no further key is looked at
}

// suspect is a key that has differed at each look so far.
type suspect struct {
	key   string
	looks int
	rows  uint64 // see verdict
	due   time.Time
}

func newTemplate(c *check, found adopt.Finding) *template {
	t := &template{Finding: found, check: c, batchKeys: batchKeysMin}
	t.result = Template{Template: found.Template, Table: found.Table, Lists: found.Holds == api.HoldsRows,
		Columns: map[string]uint64{}, NotCompared: map[string]uint64{}}
	if found.BytesMax > 0 {
		t.batchKeys = min(max(batchBytes/found.BytesMax, batchKeysMin), batchKeysMax)
	}
	if found.Rows == nil {
		t.skipped = whySeveralRows
	}
	if found.Declared != nil && found.Declared.Rule.Spec().Sharded {
		t.skipped = whyOnlyNode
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
	if len(t.waiting) < t.batchKeys {
		return nil
	}
	return t.flush(ctx)
}

// flush takes the first look at the keys that wait.
func (t *template) flush(ctx context.Context) error {
	if len(t.waiting) == 0 {
		return nil
	}
	if err := t.learn(ctx); err != nil {
		return t.giveUp(ctx, err)
	}
	if err := t.skipUnreadable(ctx); err != nil {
		return t.giveUp(ctx, err)
	}
	readings, err := t.read(ctx, t.compared, t.waiting)
	if err != nil {
		return t.giveUp(ctx, err)
	}
	t.waiting = nil
	for _, r := range readings {
		t.conclude(suspect{key: r.key}, t.judge(r))
	}
	return nil
}

// skipUnreadable spares Redis the values that cannot be compared. Only the keys without a row go on waiting.
func (t *template) skipUnreadable(ctx context.Context) error {
	if t.result.Readable || t.Holds != "" {
		return nil
	}

	var items []adopt.Item
	for _, key := range t.waiting {
		items = append(items, t.Items(key, mapping.Actual{})...)
	}
	rows, err := t.readRows(ctx, t.compared, items)
	if err != nil {
		return err
	}

	var rowless []string
	for i, key := range t.waiting {
		if len(rows[i]) == 0 {
			rowless = append(rowless, key)
		} else {
			t.result.NotCompared[t.whyUnreadable()]++
		}
	}
	t.waiting = rowless
	return nil
}

// step looks at the suspects that are due.
func (t *template) step(ctx context.Context) error {
	for {
		var keys []string
		for _, s := range t.suspects {
			if len(keys) == t.batchKeys || time.Now().Before(s.due) {
				break
			}
			keys = append(keys, s.key)
		}
		if len(keys) == 0 {
			return nil
		}
		readings, err := t.read(ctx, t.compared, keys)
		if err != nil {
			return t.giveUp(ctx, err)
		}
		for i, r := range readings {
			t.conclude(t.suspects[i], t.judge(r))
		}
		t.suspects = t.suspects[len(keys):]
	}
}

// giveUp leaves the remaining keys out if an error concerns only their table, and otherwise returns it.
func (t *template) giveUp(ctx context.Context, err error) error {
	if !adopt.ConcernsOneTable(ctx, err) {
		return err
	}
	t.skipped = "a table that was left out, because " + adopt.WhyUnreadable(err)
	t.result.NotCompared[t.skipped] += uint64(len(t.waiting) + len(t.suspects))
	t.waiting = nil
	t.suspects = nil
	return nil
}

// leaveOut notes members that are not compared.
func (t *template) leaveOut(members []string) {
	for _, name := range members {
		if len(t.result.LeftOut) < leftOutMax {
			t.result.LeftOut = appendNew(t.result.LeftOut, name)
		}
	}
}

// learn finds out from the first keys which columns the values have.
func (t *template) learn(ctx context.Context) error {
	if t.compared != nil {
		return nil
	}
	if err := t.check.probe(ctx, t.waiting[0]); err != nil {
		return err
	}

	rows, values, err := t.firstPairs(ctx)
	if err != nil {
		return err
	}
	m, found, err := t.Mapping(rows, values, t.isExcluded)
	if err != nil {
		return err
	}

	t.compared = m
	if m.Compared() != nil {
		t.compared = m.Compared()
		t.examiner = forms.NewExaminer(t.compared, forms.Rules{OtherMembers: t.leaveOut})
		t.result.Readable = true
	}

	for _, c := range found.Sample.Columns {
		if !t.result.Readable {
			t.leaveOut([]string{c.Spec.Field()})
		}
		if c.Blanked() {
			t.result.Blanked = append(t.result.Blanked, c.Spec.Field())
		}
		if c.NeedsZone() && t.check.Zone == "" {
			t.result.NeedZone = append(t.result.NeedZone, c.Spec.Field())
		}
	}
	return nil
}

// firstPairs returns some items of the waiting keys, with their whole rows.
func (t *template) firstPairs(ctx context.Context) (rows []*mapping.Row, values []mapping.Actual, err error) {
	if t.OnlyColumn() != "" {
		return nil, nil, nil
	}
	keysMax := learnedRowsMax
	if t.result.Lists {
		keysMax = batchKeysMin
	}
	readings, err := t.read(ctx, t.Rows, t.waiting[:min(len(t.waiting), keysMax)])
	for _, r := range readings {
		for i, item := range r.items {
			if len(r.rows[i]) == 1 && item.Value.Type == t.Type && len(rows) < learnedRowsMax {
				rows = append(rows, &r.rows[i][0])
				values = append(values, item.Value)
			}
		}
	}
	return rows, values, err
}

// conclude counts a key, or keeps it for another look. It is stale if it differs twice from the same rows. Rows are read after
// their keys, so the second value was read between two equal readings of its rows.
func (t *template) conclude(s suspect, v verdict) {
	isConfirmed := s.looks > 0 && s.rows == v.rows
	switch {
	case !v.differs() && v.Why != "":
		t.result.NotCompared[v.Why]++
	case !v.differs():
		t.result.Compared++
	case isConfirmed:
		t.countStale(s.key, v)
	case s.looks+1 == looksMax:
		t.result.NotCompared[whyChanging]++
	default:
		t.suspects = append(t.suspects, suspect{key: s.key, looks: s.looks + 1, rows: v.rows, due: time.Now().Add(t.check.Confirm)})
	}
}

func (t *template) countStale(key string, v verdict) {
	t.addExample(key, v)
	if len(v.Differing) == 0 {
		t.result.NoRow++
		return
	}
	t.result.Compared++
	t.result.Stale++
	for _, column := range v.Differing {
		t.result.Columns[column]++
	}
}

// addExample keeps the first key for each column, and the first one without a row.
func (t *template) addExample(key string, v verdict) {
	example := Example{Key: t.Shown(key, t.check.Values)}
	if len(v.Differing) > 0 {
		example.Column = v.Differing[0]
	}
	isAlike := func(other Example) bool { return other.Column == example.Column }
	if len(t.result.Examples) == examplesMax || slices.ContainsFunc(t.result.Examples, isAlike) {
		return
	}
	if t.check.Values && example.Column != "" && !t.compared.MasksColumn(example.Column) && !t.compared.HasSecretKey() {
		example.Redis = new(text.Clip(v.Cached, shownBytesMax))
		example.MySQL = new(text.Clip(v.Stored, shownBytesMax))
	}
	t.result.Examples = append(t.result.Examples, example)
}
