package binlog

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// cascadingKey is a foreign key along which cascades are followed.
type cascadingKey struct {
	foreignKey
	child   *watched
	deletes bool // deleting a parent matters; otherwise only changing its key does
}

// addCascadingKey makes the plan follow a foreign key. Its parent must be watched already.
func (p *plan) addCascadingKey(child *watched, k foreignKey, deletes bool) {
	parent := p.tables[k.parent]
	for _, e := range parent.children {
		if e.child == child && e.equal(k) {
			e.deletes = e.deletes || deletes
			return
		}
	}

	parent.children = append(parent.children, &cascadingKey{foreignKey: k, child: child, deletes: deletes})
	child.isChild = true
}

// track determines the columns that are needed to follow the cascades. ON UPDATE CASCADE may change such a column without a
// trace in the log, so those foreign keys are followed too, even if they change no cached value.
func (p *plan) track(ctx context.Context) error {
	for before := -1; before != p.cascadingKeyCount(); {
		before = p.cascadingKeyCount()
		tables := slices.Collect(maps.Values(p.tables))
		for _, t := range tables {
			t.trackCascadeColumns()
		}

		for _, t := range tables {
			for _, k := range t.foreignKeys() {
				if !t.isChild || k.onUpdate != ruleCascade || !overlap(k.columns, t.tracked) {
					continue
				}
				if _, err := p.table(ctx, k.parent); err != nil {
					return err
				}
				p.addCascadingKey(t, k, false)
			}
		}
	}
	return nil
}

func (p *plan) cascadingKeyCount() (n int) {
	for _, t := range p.tables {
		n += len(t.children)
	}
	return n
}

// cascadeSignatures returns a text for each child table, which differs for plans that follow the cascades into that table differently.
func (p *plan) cascadeSignatures() map[tableName]string {
	lines := map[tableName][]string{}
	for _, t := range p.tables {
		for _, e := range t.children {
			lines[e.child.name] = append(lines[e.child.name], fmt.Sprintf("%q %q %t", e.child.tracked, e.foreignKey, e.deletes))
		}
	}

	texts := map[tableName]string{}
	for child, own := range lines {
		slices.Sort(own)
		texts[child] = strings.Join(own, "\n")
	}
	return texts
}

// trackCascadeColumns adds the columns of the cascading keys to a table's children, on both sides, and the children's keys.
func (t *watched) trackCascadeColumns() {
	for _, e := range t.children {
		t.track(e.referenced...)
		e.child.track(e.columns...)
		for _, m := range e.child.mappings {
			for _, c := range m.key {
				e.child.track(strings.ToLower(c.Name))
			}
		}
	}
}

func (t *watched) track(columns ...string) {
	t.tracked = append(t.tracked, columns...)
	slices.Sort(t.tracked)
	t.tracked = slices.Compact(t.tracked)
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(name string) bool { return slices.Contains(b, name) })
}

// version has the tracked columns of a row, as a SELECT prints them.
type version []mapping.Cell

// cells returns some tracked columns of a row of the table.
func (t *watched) cells(v version, columns []string) version {
	picked := make(version, len(columns))
	for i, name := range columns {
		picked[i] = v[slices.Index(t.tracked, name)]
	}
	return picked
}

// with returns a copy of a row in which some columns have other values. Without values they are NULL.
func (t *watched) with(v version, columns []string, values version) version {
	v = slices.Clone(v)
	for i, name := range columns {
		cell := mapping.Cell{Null: true}
		if values != nil {
			cell = values[i]
		}
		v[slices.Index(t.tracked, name)] = cell
	}
	return v
}

func (v version) hasNull() bool {
	return slices.ContainsFunc(v, func(c mapping.Cell) bool { return c.Null })
}

// id returns a text that is equal only for versions with the same bytes.
func (v version) id() string {
	var id []byte
	for _, c := range v {
		if c.Null {
			id = append(id, 0)
		} else {
			id = append(binary.AppendUvarint(id, uint64(len(c.Bytes))+1), c.Bytes...)
		}
	}
	return string(id)
}

// bytesPerWeight lets one limit bound both the number of rows and their bytes.
const bytesPerWeight = 256

// weight returns for how many rows a version counts.
func (v version) weight() int {
	size := 0
	for _, c := range v {
		size += len(c.Bytes)
	}
	return 1 + size/bytesPerWeight
}

// anyValue is the bucket of values that the server may take for equal to any other.
const anyValue = "any"

// bucket returns a text that two values of a foreign key share if the server takes them for equal, or anyValue if only the
// server can tell. Different values may share a bucket, which costs no more than needless events.
func (e *cascadingKey) bucket(values version) string {
	return bucketOf(values, func(i int) mapping.Column { return e.child.columns[e.columns[i]].Column })
}

// bucketOf is [cascadingKey.bucket] for the values of any columns.
func bucketOf(values version, columnAt func(int) mapping.Column) string {
	reduced := make(version, len(values))
	for i, cell := range values {
		var known bool
		if reduced[i].Bytes, known = reduce(columnAt(i), cell.Bytes); !known {
			return anyValue
		}
	}
	return "=" + reduced.id()
}

// plainCollation matches the collations in which two texts of printable ASCII characters are equal only if they differ in
// nothing but case and trailing spaces.
var plainCollation = regexp.MustCompile(`^[a-z0-9]+_(general|unicode|unicode_520|uca1400|0900|swedish)(_nopad)?(_a[is])?_c[is]$`)

// reduce removes what the server ignores when it compares a value, and what the log and a SELECT print differently.
func reduce(c mapping.Column, value []byte) (reduced []byte, known bool) {
	switch {
	case c.Kind == mapping.KindInteger, c.Kind == mapping.KindDecimal:
		return bytes.TrimLeft(value, "-0"), true
	case c.Kind == mapping.KindBinary:
		return bytes.TrimRight(value, "\x00"), true
	case c.Base() == "uuid":
		return bytes.ReplaceAll(value, []byte("-"), nil), true
	case c.Base() == "date", strings.HasSuffix(c.Collation, "_bin"):
		return bytes.TrimRight(value, " "), true
	}

	ascii := !slices.ContainsFunc(value, func(b byte) bool { return b < ' ' || b > '~' })
	return bytes.ToLower(bytes.TrimRight(value, " ")), ascii && plainCollation.MatchString(c.Collation)
}
