package adopt

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/cache/shard"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	examineFor   = time.Second // for which Redis is scanned for the keys of a mapping
	similarFor   = 500 * time.Millisecond
	firstRowsMax = 100

	shownKeyBytesMax = 120
)

// Template describes the keys that Redis has of one template.
type Template struct {
	Text string
	Type string // that most of them have; "" if none was found

	Read       int      // keys
	Typed      int      // those of them that the typed cache has stored
	OtherTypes []string // one for each of them that has another type
	Denied     bool     // the account may not read their values
	Tally      Tally
	Sample     forms.Sample // zero unless each key belongs to one row

	Column *mapping.ColumnSpec // set if the keys name a column, and their values are nothing else

	keyColumns []string
}

// Encoding returns that of values with members.
func (t Template) Encoding() mapping.Encoding {
	if t.Type == mapping.TypeHash {
		return mapping.Hash
	}
	return mapping.JSON
}

// Comparable returns the columns of the values that a test accepts, or nil if those only repeat the key.
func (t Template) Comparable(accepts func(forms.SampledColumn) bool) (columns []mapping.ColumnSpec) {
	for _, c := range t.Sample.Columns {
		isTaken := slices.ContainsFunc(columns, func(other mapping.ColumnSpec) bool { return other.Field() == c.Spec.Field() })
		if accepts(c) && !isTaken {
			columns = append(columns, c.Spec)
		}
	}
	if !slices.ContainsFunc(columns, func(c mapping.ColumnSpec) bool { return !slices.Contains(t.keyColumns, c.Name) }) {
		return nil
	}
	return columns
}

// Examine reads some keys of each of a mapping's templates. others are the caches of its target. whole reports whether it has seen
// all keys of the target, so that a template without a type certainly has none.
func Examine(ctx context.Context, reader *shard.Reader, target rediscache.Target, rule *mapping.Mapping, others []Cache) (all []Template, whole bool, err error) {
	t, err := tableOf(ctx, reader, rule)
	if err != nil {
		return nil, false, err
	}
	t.zone = rule.Spec().Zone
	counter := newTallier(t, target, rule, others)
	counter.mainTables = newMainTables(reader, t, rule, others)
	samples, whole, err := sampleKeys(ctx, cmp.Or[shard.Rows](t.shards, t.source), counter)
	if err != nil {
		return nil, false, err
	}
	for at, keys := range samples {
		found, err := t.examine(ctx, counter, at, keys)
		if err != nil {
			return nil, false, err
		}
		all = append(all, found)
	}
	return all, whole, nil
}

func (t *table) examine(ctx context.Context, counter *tallier, at int, keys []string) (Template, error) {
	text := counter.rule.Spec().Templates()[at]
	found := Template{Text: text, keyColumns: t.columnsIn(text)}
	values, err := peek(ctx, counter.target, keys)
	if err != nil {
		return found, err
	}

	for i, key := range keys {
		if values[i].Type == mapping.TypeNone {
			continue
		}
		found.Denied = found.Denied || values[i].Denied
		if err := counter.count(ctx, &found.Tally, at, key); err != nil {
			return found, err
		}
		if !counter.rule.Fits(key, at) {
			values[i] = mapping.Actual{Type: mapping.TypeNone}
		}
		if orphan.IsTyped(values[i]) {
			found.Typed++
		}
	}

	types := typesOf(values)
	found.Type = commonest(types)
	found.Read = len(types)
	found.OtherTypes = slices.DeleteFunc(types, func(kind string) bool { return kind == found.Type })

	m := t.reader(text)
	if m == nil || found.Read == 0 || !t.identifiedBy(found.keyColumns) {
		return found, nil
	}
	rows, err := t.rowsOf(ctx, m, keys)
	for i := range rows {
		if values[i].Type != found.Type {
			rows[i] = nil
		}
	}

	found.Sample = forms.NewSample(m, firstRows(rows), values)
	form := columnInTemplate.ReplaceAllString(text, hole)
	held := t.heldColumn(m, form, rows, values)
	mayBeAhead := t.alarmingWord(form, found.keyColumns) != "" // of its row, as a counter is
	if held.named && held.isEvident() && !mayBeAhead {
		found.Column = &held.spec
	}
	return found, err
}

// typesOf returns the type of each key that exists.
func typesOf(values []mapping.Actual) (types []string) {
	for _, value := range values {
		if value.Type != mapping.TypeNone {
			types = append(types, value.Type)
		}
	}
	return types
}

// sampleKeys returns keys that fit or resemble each template, from a short scan. If that was too short, it adds the keys of the
// first rows.
func sampleKeys(ctx context.Context, source shard.Rows, counter *tallier) ([][]string, bool, error) {
	rule, target := counter.rule, counter.target
	samples := make([][]string, len(rule.Spec().Templates()))
	fitting := make([]int, len(samples))
	take := func(keys []string) bool {
		for _, key := range keys {
			at := counter.templateFor(ctx, key, func(at int) bool { return fitting[at] < samplesMax })
			if at < 0 || fitting[at] == samplesMax || slices.Contains(samples[at], key) {
				continue
			}
			fits := rule.Fits(key, at)
			if fits {
				fitting[at]++
			}
			if fits || len(samples[at]) < 4*samplesMax {
				samples[at] = append(samples[at], key)
			}
		}
		return slices.Min(fitting) < samplesMax
	}

	ended, err := scan(ctx, target, commonPattern(rule.Spec().TemplatePatterns()), examineFor, take)
	if ended || (err != nil && !rediscache.LacksRight(err)) {
		return samples, ended, err
	}

	first, err := source.ReadPart(ctx, rule.KeysOnly(), mysql.Part{}, nil, firstRowsMax)
	for _, row := range first.Rows {
		if row.Key != nil {
			take(rule.DistinctKeys(row.Key))
		}
	}
	return samples, false, err
}

// commonPattern returns one pattern that matches the keys of several.
func commonPattern(patterns []string) string {
	if len(patterns) == 1 {
		return patterns[0]
	}
	return rediscache.LiteralPrefix(rediscache.CommonPrefix(patterns)) + "*"
}

func namesOf(columns []mapping.Column) (names []string) {
	for _, c := range columns {
		names = append(names, c.Name)
	}
	return names
}

// Similar returns a hint on where Redis has keys that resemble a template's, or "". It leaves out the keys of rule, and
// shows only the beginning of a key, because the rest may be a secret.
func Similar(ctx context.Context, target rediscache.Target, rule *mapping.Mapping, template string) string {
	clue := clueOf(template)
	databases, err := target.Databases(ctx)
	if clue == "" || err != nil {
		return ""
	}

	for i, d := range databases {
		var found string
		take := func(keys []string) bool {
			for _, key := range keys {
				if !isOurs(key) && (i > 0 || rule.TemplateOf(key) < 0) && (found == "" || len(key) < len(found)) {
					found = key
				}
			}
			return found == ""
		}

		_ = target.InDatabase(d.Number, func(in rediscache.Target) error { // a database that cannot be scanned has no hint
			_, err := scan(ctx, in, "*"+clue+"*", similarFor/time.Duration(len(databases)), take)
			return err
		})
		if found == "" {
			continue
		}

		end := min(len(found), strings.Index(found, clue)+len(clue)+1)
		hint := "it has keys that begin with " + text.Clip(masked(found[:end]), shownKeyBytesMax)
		if i > 0 {
			hint += fmt.Sprintf(" in database %d, but the target uses database %d", d.Number, databases[0].Number)
		}
		return hint
	}
	return ""
}

// clueOf returns the last word before a template's first column, such as product in :1:product:{id}.
func clueOf(template string) string {
	before, _, _ := strings.Cut(template, "{")
	words := slices.DeleteFunc(word.FindAllString(before, -1), vocabulary(nil).isID)
	if len(words) == 0 {
		return ""
	}
	return words[len(words)-1]
}
