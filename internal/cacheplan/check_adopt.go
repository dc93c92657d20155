package cacheplan

import (
	"context"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/adopt"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/text"
)

// examineTemplates warns of templates that match nothing. For an adoption it also chooses the type of the keys to remove, and
// the values to compare.
func (d *checking) examineTemplates(ctx context.Context) error {
	examinedBefore := d.sameKeys() && !d.adopt
	if d.spec.Mode != mapping.Invalidate || examinedBefore || len(d.spec.Templates()) == 0 {
		return nil
	}
	rule, err := Keys(d.spec, d.table)
	if err != nil {
		return err
	}
	found, whole, err := d.Catalog.ExamineKeys(ctx, rule)
	if err != nil {
		return err
	}
	hinted := d.noRows // the hint names a key
	for _, t := range found {
		if t.Type != "" || !whole || slices.Contains(d.spec.MayBeAbsent, t.Text) {
			continue
		}
		warning := "Redis has no key " + t.Text + " now"
		if !hinted {
			warning = strings.TrimSuffix(warning+"; "+d.Catalog.SimilarKeys(ctx, rule, t.Text), "; ")
		}
		hinted = true
		d.note("warning", "%s", warning)
	}
	if d.adopt && !d.declaresValues {
		d.adoptType(found)
		d.adoptValues(found)
		d.dropExcluded()
	}
	d.removesAnyType = d.adopt && d.spec.OnWrongType == "" && !slices.ContainsFunc(found, hasUnusualType)
	return nil
}

// hasUnusualType reports whether the keys of a template are lists, sets or streams, which are seldom a cache.
func hasUnusualType(t adopt.Template) bool { return t.Type != "" && encodingsByType[t.Type] == "" }

// adoptType limits removals to one type if most keys of each template have that. If a template has no key yet, its type is unknown.
func (d *checking) adoptType(found []adopt.Template) {
	var types []string
	for _, t := range found {
		keepsFormerType := t.Type == "" && d.old != nil && slices.Contains(d.old.Templates(), t.Text)
		if !keepsFormerType && !slices.Contains(types, t.Type) {
			types = append(types, t.Type)
		}
	}
	if len(types) == 0 {
		return
	}
	encoding := encodingsByType[types[0]]
	if len(types) > 1 || encoding == "" || d.overwrite {
		d.spec.OnWrongType = "" // limitRemovals decides
		return
	}
	if d.old == nil || d.old.OnWrongType != "" {
		d.spec.Encoding = encoding
		if d.spec.OnWrongType != mapping.WrongTypeIgnore {
			d.spec.OnWrongType = mapping.WrongTypeDead
		}
		d.note("types", "only keys of type %s are removed", types[0])
	}
}

// adoptValues has those templates compared whose values have the same columns as the first one that can be read.
func (d *checking) adoptValues(found []adopt.Template) {
	s := &d.spec
	if len(s.Embed) > 0 || len(mapping.PrimaryKeyOf(columnsOf(d.table))) == 0 {
		return
	}
	for _, t := range found {
		columns := masked(t.Columns)
		fits := s.Encoding == "" || s.Encoding == t.Encoding
		if len(s.Compare) == 0 && len(columns) > 0 && fits {
			s.Encoding, s.Columns = t.Encoding, columns
		}
		if len(columns) > 0 && fits && slices.Equal(columns, s.Columns) && !slices.Contains(s.Compare, t.Text) {
			s.Compare = append(slices.Clone(s.Compare), t.Text)
		}
	}
	if len(s.Compare) == 0 {
		d.note("values", "Quiesce cannot read them, so it removes the keys of a changed row without comparing them")
		return
	}
	var names []string
	for _, c := range s.Columns {
		names = append(names, c.Name)
	}
	d.note("values", "those of %s are compared with the columns %s", strings.Join(s.Compare, ", "), strings.Join(names, ", "))
}

// masked returns the columns with a mask on those that look secret, so that a difference does not show them.
func masked(columns []mapping.ColumnSpec) []mapping.ColumnSpec {
	columns = slices.Clone(columns)
	for i, c := range columns {
		columns[i].Mask = secretName.MatchString(c.Name)
	}
	return columns
}

// noteAdoption says what becomes of the keys that Redis has now.
func (d *checking) noteAdoption() {
	if d.spec.Way == mapping.WayOutbox && d.old != nil && len(d.old.UsedKeyColumns()) != len(d.spec.UsedKeyColumns()) {
		d.note("warning", "from now on your application must report old_key and new_key with the columns %s, or its events are refused",
			strings.Join(d.spec.UsedKeyColumns(), ", "))
	}
	repair := "quiesce cache repair " + text.Shell(d.name)
	if d.spec.Opaque() {
		d.advise("existing", "repair", "no key is removed now unless its row has just changed, so a stale one stays", repair+" removes all of them gradually")
	} else {
		d.note("existing", "the keys that Redis has now are compared with their rows, and only stale ones are removed")
	}
}
