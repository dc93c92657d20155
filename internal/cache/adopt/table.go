package adopt

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// sharedRowsMax is how many of the rows that share a key are read.
const sharedRowsMax = 20

// table has what is needed to find the rows of keys.
type table struct {
	source  *mysql.Source
	name    string
	stem    string
	columns []mapping.Column
	lookups [][]string // see mysql.Source.Lookups
	unique  int
	zone    string // see mapping.Spec

	database                     string // empty for the source's own
	spellings, databaseSpellings []string
	unreadable                   error // why a survey has given it up

	plainColumns []string // see forms.PlainName
	idReader     func() *mapping.Mapping

	// These are set by readIfSmall.
	sized, small bool
	cells        []uint32 // sorted hashes

	// These are set if the table stands for all shards of a mapping.
	shards  shard.Rows
	pattern mapping.Spec
}

// tableOf returns the table of a mapping. Of a sharded one it describes one shard, and reads the rows of all.
func tableOf(ctx context.Context, reader *shard.Reader, rule *mapping.Mapping) (*table, error) {
	spec := rule.Spec()
	if !spec.Sharded {
		return openTable(ctx, reader.Servers[spec.Source].In(spec.Database), spec.Table)
	}
	shards, err := reader.List(ctx, spec)
	if err != nil || len(shards) == 0 {
		return nil, cmp.Or(err, mysql.ErrTableChanged)
	}
	usual := shard.ByShape(shards)[0][0]
	t, err := openTable(ctx, reader.Servers[usual.Source].In(usual.Database), usual.Table)
	if err != nil {
		return nil, err
	}
	t.pattern = spec
	t.shards, err = reader.Planned(ctx, rule)
	return t, err
}

// columnsIn returns the columns that a template names.
func (t *table) columnsIn(template string) []string {
	return mapping.TemplateColumns(template, t.pattern.KeyColumnNames(t.columns))
}

// hasSecretKey reports whether the keys of a template must not be shown.
func (t *table) hasSecretKey(template string) bool {
	spec := mapping.Spec{Table: t.name, PrimaryKey: mapping.PrimaryKeyOf(t.columns), Key: template, KeyColumns: t.columnsIn(template)}
	return spec.HasSecretKey(t.columns...)
}

// hasSecretAmong reports whether one of some columns looks secret.
func (t *table) hasSecretAmong(columns []string) bool {
	return slices.ContainsFunc(t.columns, func(c mapping.Column) bool { return slices.Contains(columns, c.Name) && c.LooksSecret(t.name) })
}

func openTable(ctx context.Context, source *mysql.Source, name string) (t *table, err error) {
	t = &table{source: source, name: name, stem: stemOf(name), spellings: spellingsOf(name), databaseSpellings: spellingsOf(source.Database())}
	if t.columns, err = source.Columns(ctx, name); err != nil {
		return nil, err
	}
	for _, c := range t.columns {
		t.plainColumns = append(t.plainColumns, forms.PlainName(c.Name))
	}
	t.idReader = sync.OnceValue(t.newIDReader)
	t.lookups, t.unique, err = source.Lookups(ctx, name)
	if len(mapping.PrimaryKeyOf(t.columns)) == 0 && len(t.lookups) > 0 { // any index gives an order in which some rows can be read
		for i, c := range t.columns {
			t.columns[i].KeyPart = 1 + slices.Index(t.lookups[0], c.Name)
		}
	}
	return t, err
}

func (t *table) fullName() string {
	return mapping.TableName{Database: t.database, Table: t.name}.String()
}

// namedIn reports whether a text has the name of the table.
func (t *table) namedIn(text string) bool { return strings.Contains(letters(text), t.stem) }

// isNamedBy is stricter than namedIn: whole words of the form are the name of the table.
func (t *table) isNamedBy(form string) bool {
	words := wordsOf(form)
	_, inFull := findName(words, t.spellings)
	return inFull || slices.ContainsFunc(words, t.isCalled)
}

// isCalled reports whether a word is the singular or the plural of the table's name, as job is of jobs, and jobqueue is not.
func (t *table) isCalled(word string) bool {
	ending, begins := strings.CutPrefix(word, t.stem)
	return word != "" && begins && slices.Contains([]string{"", "s", "e", "es", "y", "ies"}, ending)
}

// hasKind reports whether one of some columns is of a kind.
func (t *table) hasKind(columns []string, kind mapping.Kind) bool {
	return slices.ContainsFunc(t.columns, func(c mapping.Column) bool { return c.Kind == kind && slices.Contains(columns, c.Name) })
}

// spelledTemplates returns the templates that a form can be with some columns: one for each spelling of their bytes.
func (t *table) spelledTemplates(form string, columns []string) []string {
	templates := []string{templateOf(form, columns)}
	if !t.hasKind(columns, mapping.KindBinary) {
		return templates
	}
	for _, spelling := range mapping.Spellings[1:] {
		spelled := slices.Clone(columns)
		for i := range columns {
			if t.hasKind(columns[i:i+1], mapping.KindBinary) {
				spelled[i] += ":" + spelling
			}
		}
		templates = append(templates, templateOf(form, spelled))
	}
	return templates
}

// widthsOf returns the numbers of columns of the composite indexes that a key may have.
func widthsOf(tables []*table) (widths []int) {
	for _, t := range tables {
		for _, columns := range t.lookups {
			if n := len(columns); n > 1 && n <= holesMax && !slices.Contains(widths, n) {
				widths = append(widths, n)
			}
		}
	}
	return widths
}

// identifiedBy reports whether at most one row has given values in some columns.
func (t *table) identifiedBy(columns []string) bool {
	return slices.ContainsFunc(t.lookups[:t.unique], func(index []string) bool { return within(index, columns) })
}

// isUniqueIndex reports whether some columns are exactly those of a unique index.
func (t *table) isUniqueIndex(columns []string) bool {
	return slices.ContainsFunc(t.lookups[:t.unique], func(index []string) bool { return len(index) == len(columns) && within(index, columns) })
}

// isIndexed reports whether an index finds the rows with given values in some columns.
func (t *table) isIndexed(columns []string) bool {
	return slices.ContainsFunc(t.lookups, func(index []string) bool { return within(index, columns) })
}

// verifier returns a test whether a key that parses as one of a template really has a row. It is nil if no index finds the row,
// and for a key by a number that several rows can share, because applications also cache that there are no such rows.
func (t *table) verifier(template string) func(ctx context.Context, key string) (bool, error) {
	columns := t.columnsIn(template)
	hasText := t.hasKind(columns, mapping.KindText) || t.hasKind(columns, mapping.KindBinary)
	needsRow := hasText || t.identifiedBy(columns)
	m := t.reader(template)
	if !needsRow || !t.isIndexed(columns) || m == nil {
		return nil
	}
	return func(ctx context.Context, key string) (bool, error) {
		rows, err := t.rowsOf(ctx, m, []string{key})
		return err == nil && len(rows[0]) > 0, err
	}
}

func within(some, all []string) bool {
	return !slices.ContainsFunc(some, func(name string) bool { return !slices.Contains(all, name) })
}

// reader returns a mapping that parses the keys of one template and reads whole rows, or nil if the template does not fit.
func (t *table) reader(template string) *mapping.Mapping {
	if strings.Contains(template, "*") { // a cache would refuse it
		return nil
	}

	keyColumns := t.columnsIn(template)
	spec := mapping.Spec{Source: "source", Target: "target", Table: t.name, PrimaryKey: mapping.PrimaryKeyOf(t.columns), Key: template,
		KeyColumns: keyColumns, Mode: mapping.Invalidate, Compare: []string{template}, Encoding: mapping.JSON, Zone: t.zone}
	if t.shards != nil {
		spec.Sharded = true
		spec.Way = mapping.WayBinlog
	}

	for _, c := range t.columns {
		switch c.Kind {
		case mapping.KindUnsupported:
		case mapping.KindBinary:
			spec.Columns = append(spec.Columns, mapping.ColumnSpec{Name: c.Name, Binary: mapping.BinaryHex})
		default:
			spec.Columns = append(spec.Columns, mapping.ColumnSpec{Name: c.Name})
		}
	}

	for _, spec.Fold = range []string{"", mapping.FoldBoth} {
		if m, err := mapping.Compile(spec, 0, t.columns); err == nil {
			return m.Compared()
		}
	}
	return nil
}

// rowsOf returns the rows of each key. A key that does not parse has none.
func (t *table) rowsOf(ctx context.Context, m *mapping.Mapping, keys []string) ([][]mapping.Row, error) {
	all := make([][]mapping.Row, len(keys))
	for i, key := range keys {
		tuple, ok := m.Parse(key)
		if !ok {
			continue
		}
		var err error
		if all[i], err = t.rowsWith(ctx, m, tuple); err != nil && !errors.Is(err, mysql.ErrBatchTooLarge) {
			return nil, err
		}
		// MySQL also finds a row by another spelling, but its changes would not remove that key.
		all[i] = slices.DeleteFunc(all[i], func(row mapping.Row) bool { return row.Key == nil || !slices.Contains(m.DistinctKeys(row.Key), key) })
	}
	return all, nil
}

// rowsByName returns the rows that the names of keys lead to without a search of a large table. For a template without a column,
// these are the first rows.
func (t *table) rowsByName(ctx context.Context, m *mapping.Mapping, keys []string) ([][]mapping.Row, error) {
	switch columns := m.Spec().UsedKeyColumns(); {
	case len(columns) == 0:
		first, err := t.source.ReadChunk(ctx, m, nil, sharedRowsMax)
		return slices.Repeat([][]mapping.Row{first}, len(keys)), err
	case t.small || t.isIndexed(columns):
		return t.rowsOf(ctx, m, keys)
	}
	return make([][]mapping.Row, len(keys)), nil
}

// rowsWith returns some of the rows that have a tuple.
func (t *table) rowsWith(ctx context.Context, m *mapping.Mapping, tuple []string) ([]mapping.Row, error) {
	if t.shards == nil {
		return t.source.ReadSome(ctx, m, tuple, sharedRowsMax)
	}
	row, err := shard.ReadRow(ctx, t.shards, m, tuple)
	switch {
	case errors.Is(err, shard.ErrMisfit):
		return nil, nil
	case row == nil:
		return nil, err
	}
	return []mapping.Row{*row}, nil
}

// anyKey is a template without a column, which every row has.
const anyKey = "all"

// firstTexts returns the texts of the table's first rows.
func (t *table) firstTexts(ctx context.Context) ([][]byte, error) {
	m := t.reader(anyKey)
	if m == nil || t.unreadable != nil {
		return nil, nil
	}
	rows, err := t.source.ReadChunk(ctx, m, nil, sharedRowsMax)
	return textsOf(m, anyKey, rows), err
}

func count[T any](all []T, counts func(T) bool) (n int) {
	for _, x := range all {
		if counts(x) {
			n++
		}
	}
	return n
}
