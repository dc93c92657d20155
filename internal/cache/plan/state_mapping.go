package plan

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// stateMapping takes a mapping file. Like a flag, each of its settings replaces one of the present cache, and null resets one. A complete
// mapping, which has its primary key and its columns as an export does, declares all optional settings too.
func (d *stating) stateMapping(ctx context.Context) error {
	if err := d.takeSpec(); err != nil {
		return err
	}
	present, err := d.present()
	if err != nil {
		return err
	}

	given := d.spec
	var named map[string]json.RawMessage
	_ = json.Unmarshal(d.asked.Spec, &named) // takeSpec has read it
	isComplete := len(given.PrimaryKey) > 0 && (len(given.Columns) > 0 || given.Mode == mapping.Invalidate || d.isConfirmed)
	d.declaresValues = true
	d.keepsColumns = d.old != nil && !isComplete && named["columns"] == nil

	if d.old != nil {
		d.spec = present
		if isComplete {
			d.spec = requiredOf(present)
		}
		d.reopenFor(given)
		d.spec = overlaid(d.spec, named)
		d.spec.SetSources(d.spec.Sources)
		d.spec.Columns = slices.Concat(d.spec.Columns) // nil if it is empty
	}
	if d.spec.TTLMillis == 0 && named["ttl_jitter"] == nil {
		d.spec.TTLJitter = 0
	}

	if err := d.locate(ctx); err != nil {
		return err
	}
	if !hasKey(given) && len(given.KeyColumns) == 0 {
		d.reopenDefaultKey(present)
	}
	d.keepKeyOrder()
	if d.old == nil || isComplete {
		return nil
	}
	return d.fitKeptSettings(ctx, present, named)
}

// requiredOf returns the settings without which there is no cache. The file of quiesce mapping guess lacks some of them.
func requiredOf(s mapping.Spec) mapping.Spec {
	required := mapping.Spec{Source: s.Source, Sources: s.Sources, Database: s.Database, Table: s.Table, Target: s.Target,
		Mode: s.Mode, Key: s.Key, Keys: s.Keys, KeyColumns: s.KeyColumns}
	if s.Mode != mapping.Invalidate {
		required.Encoding = s.Encoding
	}
	if s.Codec == mapping.CodecShortFloat { // an export leaves it out
		required.Codec = s.Codec
	}
	return required
}

// reopenFor opens the present settings that follow from those of a file.
func (d *stating) reopenFor(given mapping.Spec) {
	s := &d.spec
	s.PrimaryKey = nil
	d.changeMode(given.Mode)
	if given.Mode == mapping.Invalidate {
		s.Codec = 0
	}
	if hasKey(given) || len(given.KeyColumns) > 0 {
		d.setKey(given.Templates())
		s.Key, s.Keys = "", nil
	}
	if given.Table != "" {
		s.Database = ""
	}
	if given.Source != "" || len(given.Sources) > 0 {
		s.Source, s.Sources = "", nil
	}

	s.Columns = d.kept(s.Columns)
	for i := range s.Embed {
		s.Embed[i].Columns = d.kept(s.Embed[i].Columns)
	}
	for i := range s.Parents {
		s.Parents[i].Columns = d.kept(s.Parents[i].Columns)
	}
}

// overlaid returns a specification with some other settings. An empty text changes nothing, because a program that encodes a whole
// specification sends that for the required settings which it leaves open.
func overlaid(spec mapping.Spec, named map[string]json.RawMessage) mapping.Spec {
	var settings map[string]json.RawMessage
	encoded, _ := json.Marshal(spec) // it was read from JSON
	_ = json.Unmarshal(encoded, &settings)

	maps.DeleteFunc(named, func(_ string, value json.RawMessage) bool { return string(value) == `""` })
	maps.Copy(settings, named)
	encoded, _ = json.Marshal(settings)
	return mapping.SpecOf(encoded)
}

// fitKeptSettings fits what a file has not named to tables that may have changed.
func (d *stating) fitKeptSettings(ctx context.Context, present mapping.Spec, named map[string]json.RawMessage) error {
	for _, condition := range d.spec.Where {
		isColumn := func(name string) bool { return strings.EqualFold(name, condition.Column) }
		if named["where"] == nil && !slices.ContainsFunc(columnNames(d.table), isColumn) {
			return invalid("the cache filters its rows by %s, but table %s has no such column; write another where into the file, "+
				"or where: [] to cache all rows", condition.Column, d.table.Name)
		}
	}

	// A column that is given by its name alone keeps its field and its format, as it does with --columns.
	for i, c := range d.spec.Columns {
		if c == (mapping.ColumnSpec{Name: c.Name}) && present.Mode != mapping.Invalidate {
			d.spec.Columns[i] = cmp.Or(specOf(present.Columns, c.Name), c)
		}
	}

	for _, t := range d.valueTables() {
		setting := "columns"
		if t.isParent {
			setting = "parents"
		} else if t.prefix != "" {
			setting = "embed"
		}
		if named[setting] != nil {
			continue
		}
		if err := d.followTable(ctx, t.Table, t.prefix); err != nil {
			return err
		}
	}
	return nil
}
