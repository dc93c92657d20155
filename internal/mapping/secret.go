package mapping

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/secretname"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// This file decides which keys and values no output shows. It applies the rule of package secretname each time, so that it also
// covers a specification that was stored without masks.

// IsFreeForm reports whether the column holds text, bytes, JSON or a UUID.
func (c Column) IsFreeForm() bool {
	base := c.Base()
	return strings.HasSuffix(base, "char") || strings.HasSuffix(base, "text") || base == "uuid" || c.Kind == KindBinary || c.Kind == KindJSON
}

// LooksSecret reports whether a column of a table has the name of a secret, and a type that can hold one.
func (c Column) LooksSecret(table string) bool {
	isNumber := c.Kind == KindDecimal || (c.Kind == KindInteger && c.Bits > 8) // a TINYINT is a flag
	canHoldSecret := c.IsFreeForm() || (isNumber && secretname.MayBeNumber(c.Name))
	return canHoldSecret && secretname.IsColumn(table, c.Name)
}

// HasSecretKey reports whether a column that identifies the rows or the keys looks secret. The beginning of a template counts like the
// table's name, as in session:{id}. Reports then show no example of a row, because its key and its value would both contain the secret.
//
// A caller that knows the columns passes them, so that the serial number of a session is no secret.
func (s Spec) HasSecretKey(columns ...Column) bool {
	subjects := []string{s.Table}
	for _, template := range s.Templates() {
		beginning, _, _ := strings.Cut(template, "{")
		subjects = append(subjects, beginning)
	}

	return slices.ContainsFunc(slices.Concat(s.PrimaryKey, s.KeyColumns), func(name string) bool {
		key := NewColumn(name, "text", false)
		if at := slices.IndexFunc(columns, func(c Column) bool { return c.Table == "" && c.Name == name }); at >= 0 {
			key = columns[at]
		}
		return secretname.IsColumn("", name) || slices.ContainsFunc(subjects, key.LooksSecret)
	})
}

// HasStoredSecretKey is [Spec.HasSecretKey] for the columns as the state stores them.
func (s Spec) HasStoredSecretKey(storedColumns []byte) bool {
	if !s.HasSecretKey() { // it is faster without the columns, which only ever acquit a key
		return false
	}

	var columns []Column
	_ = json.Unmarshal(storedColumns, &columns) // without them, the key stays secret
	return s.HasSecretKey(columns...)
}

// HasSecretKey is [Spec.HasSecretKey] for the mapping's table.
func (m *Mapping) HasSecretKey() bool { return m.spec.HasSecretKey(m.table...) }

// ShowKey returns a key of the mapping, or a placeholder if it is secret. An empty text stays empty.
func (m *Mapping) ShowKey(key string) string {
	return choose(key != "" && m.HasSecretKey(), text.Hidden, key)
}

// identifiesRows reports whether a column is a part of the primary key or of the keys.
func (s Spec) identifiesRows(column string) bool {
	return slices.Contains(s.PrimaryKey, column) || slices.Contains(s.KeyColumns, column)
}

// secretNames returns the names of the columns that look secret.
func secretNames(table string, columns []Column) (names []string) {
	for _, c := range columns {
		if c.LooksSecret(table) {
			names = append(names, c.Name)
		}
	}
	return names
}

// MasksColumn reports whether the values of a column must not be shown, because it has a mask or looks secret.
func (m *Mapping) MasksColumn(name string) bool {
	return slices.Contains(m.secrets, name) || slices.ContainsFunc(m.spec.Columns, func(c ColumnSpec) bool { return c.Name == name && c.Mask })
}

// Masks reports whether a part of the mapping's own values must not be shown.
func (m *Mapping) Masks() bool {
	return m.masksAll || slices.ContainsFunc(m.spec.Columns, func(c ColumnSpec) bool { return m.MasksColumn(c.Name) })
}

// hasMask reports whether a value in Redis may have a secret. One that the mapping leaves out counts, because another program may write it.
func (m *Mapping) hasMask() bool { return len(m.secrets) > 0 || m.Masks() }

// hides reports whether the value of a member or field is hidden. It is for mappings with masked columns.
func (m *Mapping) hides(field string) bool {
	return !slices.ContainsFunc(m.spec.Columns, func(c ColumnSpec) bool { return c.Field() == field && !m.MasksColumn(c.Name) })
}
