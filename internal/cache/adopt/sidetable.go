package adopt

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// An application's value may join several tables, so that each of them is adopted with the same template. A side table, such as the
// rules of a community, may have a row for only a few of the keys. The other keys do not speak against its template if they have a row in
// the main table.
//
// A wrong column must still raise a doubt, so a table counts as a side table only if its column refers to the main table, and its own rows
// do not contradict that. Equal numbers prove nothing, because two tables that count their rows have the same ids.

// sideRowsMax is the number of rows with which a side table is recognized.
const sideRowsMax = 10

// mainTables looks up keys in the tables of other caches, for one mapping. It belongs to one goroutine.
type mainTables struct {
	reader *shard.Reader
	own    *table
	rule   *mapping.Mapping
	others []Cache

	verifiers map[sharedTemplate]verifier // nil for a cache whose table is no main table
}

// sharedTemplate names a template of the mapping by its position, and another cache that has the same keys.
type sharedTemplate struct {
	at    int
	cache string
}

// verifier reports whether a key has a row.
type verifier func(ctx context.Context, key string) (bool, error)

func newMainTables(reader *shard.Reader, own *table, rule *mapping.Mapping, others []Cache) *mainTables {
	return &mainTables{reader: reader, own: own, rule: rule, others: others, verifiers: map[sharedTemplate]verifier{}}
}

// have reports whether a key of a template has a row in a main table. If a lookup fails, the key counts as one without a row, and the
// next search tries again.
func (m *mainTables) have(ctx context.Context, at int, key string) bool {
	if m == nil {
		return false
	}

	for _, other := range m.others {
		theirs := other.Rule.TemplateOf(key)
		if theirs < 0 {
			continue
		}

		shared := sharedTemplate{at, other.Name}
		verify, isKnown := m.verifiers[shared]
		if !isKnown {
			verify = m.recognize(ctx, at, other.Rule, other.Rule.Spec().Templates()[theirs])
			m.verifiers[shared] = verify
		}
		if verify == nil {
			continue
		}
		if hasRow, _ := verify(ctx, key); hasRow {
			return true
		}
	}
	return false
}

// recognize returns the verifier of another cache's template, if that cache has a main table of the mapping's.
func (m *mainTables) recognize(ctx context.Context, at int, other *mapping.Mapping, template string) verifier {
	if m.reader.Servers[other.Spec().Source] == nil {
		return nil
	}
	main, err := tableOf(ctx, m.reader, other)
	if err != nil {
		return nil
	}
	verify := main.verifier(template)
	first, err := cmp.Or[shard.Rows](m.own.shards, m.own.source).ReadPart(ctx, m.rule.KeysOnly(), mysql.Part{}, nil, sideRowsMax)
	if verify == nil || err != nil {
		return nil
	}

	balance := 0
	for _, row := range first.Rows {
		if row.Key == nil {
			continue
		}
		for _, key := range m.rule.DistinctKeys(row.Key) {
			if !m.rule.Fits(key, at) {
				continue
			}
			if hasRow, _ := verify(ctx, key); hasRow {
				balance++
			} else {
				balance--
			}
		}
	}

	columns := m.own.columnsIn(m.rule.Spec().Templates()[at])
	hasSameTexts := !m.own.hasKind(columns, mapping.KindInteger) && (balance > 0 || slices.Equal(columns, main.columnsIn(template)))
	if balance < 0 || (!hasSameTexts && !m.own.refersTo(ctx, main, columns)) {
		return nil
	}
	return verify
}

// refersTo reports whether one of some columns is named after another table, as article_id is, or has a foreign key to it.
func (t *table) refersTo(ctx context.Context, other *table, columns []string) bool {
	if slices.ContainsFunc(columns, func(name string) bool { return other.stem != "" && strings.Contains(letters(name), other.stem) }) {
		return true
	}

	references, _ := t.source.References(ctx, t.name) // the next search tries again
	return slices.ContainsFunc(references, func(r mysql.Reference) bool {
		return r.Parent == other.name && slices.ContainsFunc(columns, func(name string) bool { return r.On[name] != "" })
	})
}
