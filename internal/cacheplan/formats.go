package cacheplan

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// valueTable is a table whose columns are in the values: the cache's own, or an embedded one.
type valueTable struct {
	name    string
	columns []mapping.Column
	cached  []mapping.ColumnSpec // part of the draft's specification
	stated  []mapping.ColumnSpec // as the request's specification lists them
	where   []mapping.Condition
	isNew   bool
}

// draftFormats takes the zone and the formats of a request, and notes what readers may not expect of the values.
func (d *draft) draftFormats(ctx context.Context) error {
	d.spec.Zone = cmp.Or(d.asked.Zone, d.spec.Zone)
	if d.spec.Zone == "UTC" { // the default needs no finished upgrade
		d.spec.Zone = ""
	}
	if d.asked.Typed && (d.spec.Mode == mapping.Invalidate || d.spec.Encoding == mapping.Raw) {
		return invalid("typed chooses the formats of values, so it goes neither with mode invalidate nor with encoding raw")
	}
	if d.spec.Mode == mapping.Invalidate {
		return nil
	}
	tables, err := d.valueTables(ctx)
	if err != nil {
		return err
	}
	for _, t := range tables {
		if d.asked.Typed {
			t.chooseTypedFormats()
		}
		d.noteSoftDeletion(t)
	}
	d.noteZone(tables)
	return nil
}

// valueTables gives the draft its own lists of columns, because it may share them with the former specification.
func (d *draft) valueTables(ctx context.Context) ([]valueTable, error) {
	stated := mapping.SpecOf(d.asked.Spec)
	fresh := d.isFresh(d.spec.Table)
	d.spec.Columns = slices.Clone(d.spec.Columns)
	d.spec.Embed = slices.Clone(d.spec.Embed)
	tables := []valueTable{{name: d.spec.Table, columns: columnsOf(d.table), cached: d.spec.Columns, stated: stated.Columns,
		where: d.spec.Where, isNew: fresh}}
	for i := range d.spec.Embed {
		e := &d.spec.Embed[i]
		_, columns, err := d.describeTable(ctx, e.Table)
		if err != nil && d.asked.Typed { // otherwise the check of the mapping reports it, with the field's name
			return nil, err
		}
		e.Columns = slices.Clone(e.Columns)
		t := valueTable{name: e.Table, columns: columns, cached: e.Columns, where: e.Where, isNew: fresh || !slices.Contains(d.old.Tables(), e.Table)}
		if i < len(stated.Embed) {
			t.stated = stated.Embed[i].Columns
		}
		tables = append(tables, t)
	}
	return tables, nil
}

// column returns the zero value for an unknown name, which the check of the mapping reports.
func (t valueTable) column(name string) mapping.Column {
	for _, c := range t.columns {
		if c.Name == name {
			return c
		}
	}
	return mapping.Column{}
}

func isLocalTime(c mapping.Column) bool { return c.Base() == "datetime" || c.Base() == "date" }

// chooseTypedFormats leaves a column alone whose form somebody has chosen.
func (t valueTable) chooseTypedFormats() {
	for i := range t.cached {
		spec := &t.cached[i]
		statesBinary := func(stated mapping.ColumnSpec) bool { return stated.Field() == spec.Field() && stated.Binary != "" }
		switch c := t.column(spec.Name); {
		case spec.Format != "", spec.String, slices.ContainsFunc(t.stated, statesBinary):
		case isLocalTime(c), c.Base() == "timestamp":
			spec.Format = mapping.FormatRFC3339
		case strings.HasPrefix(c.Type, "tinyint(1)"), c.Type == "bit(1)":
			spec.Format = mapping.FormatBool
		case c.Kind == mapping.KindBinary:
			spec.Binary = mapping.BinaryBase64
		}
	}
}

func (t valueTable) formatsLocalTime() bool {
	return slices.ContainsFunc(t.cached, func(spec mapping.ColumnSpec) bool { return spec.Format != "" && isLocalTime(t.column(spec.Name)) })
}

func (d *draft) noteZone(tables []valueTable) {
	scoresByTime := d.spec.Group != nil && isLocalTime(tables[0].column(d.spec.Group.Score))
	usesZone := scoresByTime || slices.ContainsFunc(tables, valueTable.formatsLocalTime)
	switch {
	case usesZone && d.spec.Zone != "":
		d.note("times", "DATETIME and DATE columns are taken as local times of %s", d.spec.Zone)
	case usesZone:
		d.advise("times", "zone", "DATETIME and DATE columns are taken as UTC", "if your application stores local times, name their --zone")
	case d.spec.Zone != "":
		d.advise("times", "typed", "the zone changes no value, because no column has a format for local times", "--typed gives them one")
	}
}

var deletionMark = regexp.MustCompile(`(?i)^(is_?)?(deleted?|discarded)(_?(at|on|time|date|flag))?$|^del_flag$`)

// noteSoftDeletion says how to leave out the rows that an application only marks as deleted.
func (d *draft) noteSoftDeletion(t valueTable) {
	isDecided := slices.ContainsFunc(t.where, func(c mapping.Condition) bool { return deletionMark.MatchString(c.Column) })
	if !t.isNew || isDecided {
		return
	}
	for _, c := range t.columns {
		condition := conditionOfLiveRows(c)
		if condition != "" && deletionMark.MatchString(c.Name) {
			d.note("deleted", "rows that %s.%s marks as deleted are cached too; to leave them out, give that table a condition in a mapping file, "+
				"such as where: {column: %[2]s, %s}", t.name, c.Name, condition)
			return
		}
	}
}

// conditionOfLiveRows returns the usual test of a mark of deletion, or "" if its type suggests none.
func conditionOfLiveRows(c mapping.Column) string {
	switch {
	case c.Kind == mapping.KindInteger:
		return `op: "=", value: 0`
	case c.Nullable && (isLocalTime(c) || c.Base() == "timestamp"):
		return "op: is_null"
	}
	return ""
}
