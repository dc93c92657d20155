package adopt

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/shard"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/mysql"
	"github.com/quiescehq/quiesce/internal/rediscache"
	"github.com/quiescehq/quiesce/internal/text"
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

	// Encoding and Columns describe their values, if these can be read and each belongs to one row.
	Encoding mapping.Encoding
	Columns  []mapping.ColumnSpec
}

// Examine reads some keys of each of a mapping's templates. whole reports whether it has seen all keys of the target, so that a
// template without a type certainly has none.
func Examine(ctx context.Context, reader *shard.Reader, target *rediscache.Target, rule *mapping.Mapping) (all []Template, whole bool, err error) {
	spec := rule.Spec()
	t, err := tableOf(ctx, reader, rule)
	if err != nil {
		return nil, false, err
	}
	source := cmp.Or[shard.Rows](t.shards, t.source)
	samples, whole, err := sampleKeys(ctx, source, target, rule)
	if err != nil {
		return nil, false, err
	}
	for i, keys := range samples {
		values, err := peek(ctx, target, keys)
		if err != nil {
			return nil, false, err
		}
		var types []string
		for _, value := range values {
			if value.Type != mapping.TypeNone {
				types = append(types, value.Type)
			}
		}
		found := Template{Text: spec.Templates()[i], Type: commonest(types)}
		if err := t.guessColumns(ctx, &found, keys, values); err != nil {
			return nil, false, err
		}
		all = append(all, found)
	}
	return all, whole, nil
}

// sampleKeys returns keys for each template, from a short scan. If that was too short, it adds the keys of the first rows.
func sampleKeys(ctx context.Context, source shard.Rows, target *rediscache.Target, rule *mapping.Mapping) ([][]string, bool, error) {
	samples := make([][]string, len(rule.Spec().Templates()))
	take := func(keys []string) bool {
		for _, key := range keys {
			if at := rule.TemplateOf(key); at >= 0 && len(samples[at]) < samplesMax && !slices.Contains(samples[at], key) {
				samples[at] = append(samples[at], key)
			}
		}
		return slices.ContainsFunc(samples, func(keys []string) bool { return len(keys) < samplesMax })
	}
	_, ended, err := scan(ctx, target, commonPattern(rule.Spec().TemplatePatterns()), 0, time.Now().Add(examineFor), take)
	if ended || err != nil && !rediscache.LacksRight(err) {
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

// guessColumns finds the columns that at least half of the readable values have as their rows do. The other members may be
// computed, and comparing them would remove right keys again and again.
func (t *table) guessColumns(ctx context.Context, found *Template, keys []string, values []mapping.Actual) error {
	columns := t.columnsIn(found.Text)
	m := t.reader(found.Text)
	if m == nil || !t.identifiedBy(columns) {
		return nil
	}
	rows, err := t.rowsOf(ctx, m, keys)
	if err != nil {
		return err
	}
	equal, sampled := map[mapping.ColumnSpec]int{}, 0
	for i, value := range values {
		if len(rows[i]) == 0 || value.Type != found.Type {
			continue
		}
		sampled++
		guessed, err := forms.Guess(m, &rows[i][0], value)
		if err != nil || guessed.Encoding == mapping.String { // a bare number could be any column, or a counter
			continue
		}
		found.Encoding = guessed.Encoding
		for _, c := range guessed.Columns {
			if !slices.Contains(guessed.Differing, c.Name) {
				equal[c]++
			}
		}
	}
	found.Columns = agreedColumns(t.columns, equal, sampled)
	if !slices.ContainsFunc(found.Columns, func(c mapping.ColumnSpec) bool { return !slices.Contains(columns, c.Name) }) {
		found.Encoding, found.Columns = "", nil
	}
	return nil
}

// agreedColumns returns the columns that were equal in at least half of the samples, each in its most frequent form.
func agreedColumns(columns []mapping.Column, equal map[mapping.ColumnSpec]int, sampled int) (agreed []mapping.ColumnSpec) {
	for _, c := range columns {
		var best mapping.ColumnSpec
		total := 0
		for spec, n := range equal {
			if spec.Name != c.Name {
				continue
			}
			if total += n; n > equal[best] || n == equal[best] && fmt.Sprint(spec) > fmt.Sprint(best) {
				best = spec
			}
		}
		taken := slices.ContainsFunc(agreed, func(other mapping.ColumnSpec) bool { return other.Field() == best.Field() })
		if total > 0 && 2*total >= sampled && !taken {
			agreed = append(agreed, best)
		}
	}
	return agreed
}

func namesOf(columns []mapping.Column) (names []string) {
	for _, c := range columns {
		names = append(names, c.Name)
	}
	return names
}

// Similar returns a hint on where Redis has keys that resemble a template's, or "". It leaves out the keys of rule, and
// shows only the beginning of a key, because the rest may be a secret.
func Similar(ctx context.Context, target *rediscache.Target, rule *mapping.Mapping, template string) string {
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
		_ = target.InDatabase(d.Number, func(in *rediscache.Target) error { // a database that cannot be scanned has no hint
			_, _, err := scan(ctx, in, "*"+clue+"*", 0, time.Now().Add(similarFor/time.Duration(len(databases))), take)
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
	words := slices.DeleteFunc(word.FindAllString(before, -1), func(w string) bool { return holeForID(w) == hole })
	if len(words) == 0 {
		return ""
	}
	return words[len(words)-1]
}
