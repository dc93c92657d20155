package adopt

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mysql"
)

const (
	// sharedRowsMax is how many of the rows that share a key are read.
	sharedRowsMax = 20
	textBytesMin  = 4 // of a text that is looked for in a value
)

// table has what is needed to find the rows of keys.
type table struct {
	source  *mysql.Source
	name    string
	columns []mapping.Column
	lookups [][]string // see mysql.Source.Lookups
	unique  int
}

func openTable(ctx context.Context, source *mysql.Source, name string) (t *table, err error) {
	t = &table{source: source, name: name}
	if t.columns, err = source.Columns(ctx, name); err != nil {
		return nil, err
	}
	t.lookups, t.unique, err = source.Lookups(ctx, name)
	return t, err
}

// widths returns the numbers of columns of the composite indexes that a key may have.
func (t *table) widths() (widths []int) {
	for _, columns := range t.lookups {
		if n := len(columns); n > 1 && n <= holesMax && !slices.Contains(widths, n) {
			widths = append(widths, n)
		}
	}
	return widths
}

// identifiedBy reports whether at most one row has given values in some columns.
func (t *table) identifiedBy(columns []string) bool {
	return slices.ContainsFunc(t.lookups[:t.unique], func(index []string) bool { return within(index, columns) })
}

// verifier returns a test whether a key that parses as one of a template really has a row. It is nil if the template has no text,
// which any key would match, or if no index finds the row.
func (t *table) verifier(template string) func(ctx context.Context, key string) (bool, error) {
	columns := mapping.TemplateColumns(template, namesOf(t.columns))
	hasText := slices.ContainsFunc(t.columns, func(c mapping.Column) bool { return c.Kind == mapping.KindText && slices.Contains(columns, c.Name) })
	indexed := slices.ContainsFunc(t.lookups, func(index []string) bool { return within(index, columns) })
	m := t.reader(template, columns)
	if !hasText || !indexed || m == nil {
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
func (t *table) reader(template string, keyColumns []string) *mapping.Mapping {
	spec := mapping.Spec{Source: "source", Target: "target", Table: t.name, PrimaryKey: mapping.PrimaryKeyOf(t.columns), Key: template,
		KeyColumns: keyColumns, Mode: mapping.Invalidate, Compare: []string{template}, Encoding: mapping.JSON}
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
		if all[i], err = t.source.ReadSome(ctx, m, tuple, sharedRowsMax); err != nil && !errors.Is(err, mysql.ErrBatchTooLarge) {
			return nil, err
		}
	}
	return all, nil
}

// textsOf returns the texts of rows that their key does not have itself.
func textsOf(m *mapping.Mapping, key string, rows []mapping.Row) (texts [][]byte) {
	for _, row := range rows {
		for i, c := range m.Columns() {
			text := row.Values[i].Bytes
			if c.Kind == mapping.KindText && len(text) >= textBytesMin && !bytes.Contains([]byte(key), text) {
				texts = append(texts, text)
			}
		}
	}
	return texts
}

// contains reports whether a value has a text among its bytes, which it does in every format that is not compressed.
func contains(value mapping.Actual, text []byte) bool {
	inField := func(f mapping.Field) bool { return bytes.Contains(f.Value, text) }
	return bytes.Contains(value.Value, text) || slices.ContainsFunc(value.Fields, inField)
}

// holdsOwnText reports whether one of several values has a text of its own rows that most of the others lack.
func holdsOwnText(values []mapping.Actual, own int, texts [][]byte) bool {
	return slices.ContainsFunc(texts, func(text []byte) bool {
		others := count(values, func(value mapping.Actual) bool { return contains(value, text) }) - 1
		return contains(values[own], text) && 2*others < len(values)
	})
}

func count[T any](all []T, counts func(T) bool) (n int) {
	for _, x := range all {
		if counts(x) {
			n++
		}
	}
	return n
}
