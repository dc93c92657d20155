package cacheplan

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/adopt"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/text"
)

// Survey advances a search for the keys in which an application caches a table. Without the name of a cache or a table, it
// is for all tables. permit is as for [Planner.Plan].
func (p *Planner) Survey(ctx context.Context, name string, asked api.SurveyRequest, permit func(server string) error) (api.Survey, error) {
	d := &draft{Planner: p, name: name, permit: permit}
	d.record, _ = d.stored()
	err := d.locateSurvey(ctx, &asked)
	if o, is := err.(*obstacle); is {
		return api.Survey{}, &mapping.InvalidError{Faults: []mapping.Fault{{Field: "body", Reason: o.Text}}}
	}
	if err != nil {
		return api.Survey{}, err
	}
	return p.Catalog.Survey(ctx, asked)
}

// locateSurvey completes the servers and the table of a request.
func (d *draft) locateSurvey(ctx context.Context, asked *api.SurveyRequest) (err error) {
	if asked.Target, err = d.chooseServer("target", cmp.Or(asked.Target, d.record.Target), d.Targets); err != nil {
		return err
	}
	if asked.Source, err = d.chooseServer("source", cmp.Or(asked.Source, d.record.Source), slices.Sorted(maps.Keys(d.Ways))); err != nil {
		return err
	}
	if asked.Table == "" && d.name == "" {
		return nil
	}
	d.spec.Source = asked.Source
	table, _, err := d.findTable(ctx, cmp.Or(asked.Table, d.record.Table, d.name))
	if table.Shards > 0 {
		return invalid("a survey looks at one table, not at a pattern; name the keys of a sharded cache with --key, as in 't:{shard}:user:{id}'")
	}
	asked.Table = mapping.TableName{Database: table.Database, Table: table.Name}.String()
	return err
}

// draftMode takes the mode of a request without a specification.
func (d *draft) draftMode() error {
	mode := mapping.Mode(d.asked.Mode)
	switch {
	case !d.asked.Adopt && len(d.asked.Keys) > 0:
		return invalid("keys is only for a request with adopt; write key, or a whole spec")
	case !d.asked.Adopt && len(d.asked.Prefixes)+len(d.asked.MayBeAbsent) > 0:
		return invalid("prefixes and may_be_absent are only for a request with adopt")
	case !d.asked.Adopt:
	case len(d.asked.Keys)+len(d.asked.Prefixes) == 0 || d.asked.Key != "":
		return invalid("name each template to adopt in keys; a survey proposes some")
	case mode != "" && mode != mapping.Invalidate:
		return invalid("an adopted cache has the mode invalidate, not %s", mode)
	default:
		mode = mapping.Invalidate
		d.spec.Prefixes = appendNew(d.spec.Prefixes, d.asked.Prefixes)
		d.spec.MayBeAbsent = appendNew(d.spec.MayBeAbsent, d.asked.MayBeAbsent)
	}
	if mode == "" || mode == d.spec.Mode {
		return nil
	}
	if mode == mapping.Invalidate { // these settings are about values that Quiesce writes
		s := &d.spec
		s.Columns, s.Encoding, s.OnWrongType, s.Presence = nil, "", "", ""
		s.TTLMillis, s.TTLJitter, s.NegativeTTLMillis = 0, 0, 0
	} else if d.spec.Mode == mapping.Invalidate {
		d.spec.Compare, d.spec.Columns, d.spec.Encoding = nil, nil, cmp.Or(d.spec.Encoding, mapping.JSON)
		d.spec.Fold = strings.Replace(d.spec.Fold, mapping.FoldBoth, mapping.FoldLower, 1)
		if len(d.asked.Columns) == 0 {
			d.asked.Columns = []string{"*"}
		}
	}
	if d.spec.Mode = mode; !d.spec.ReadersFill() {
		d.spec.RepeatAfterMillis = nil
	}
	return nil
}

// checkAdoption refuses to adopt keys into a cache that is of another kind.
func (d *draft) checkAdoption() error {
	switch {
	case !d.asked.Adopt:
	case d.spec.Mode != mapping.Invalidate:
		return invalid("an adopted cache has the mode invalidate, not %s", d.spec.Mode)
	case d.asked.Whole:
	case d.old != nil && (d.old.Mode != mapping.Invalidate || d.isFresh(d.spec.Table) || d.old.Target != d.spec.Target):
		return invalid("the cache %s exists already, with the mode %s for table %s and target %s; choose another --name",
			d.name, d.old.Mode, d.old.TableName(), d.old.Target)
	}
	return nil
}

// askedTemplates returns the templates that the cache has after the request. Adopted ones stand behind those that it has, so that
// its waiting events keep their meaning.
func (d *draft) askedTemplates() []string {
	if d.asked.Key != "" {
		return []string{d.asked.Key}
	}
	if d.old == nil {
		return appendNew(nil, d.asked.Keys)
	}
	return appendNew(d.old.Templates(), d.asked.Keys)
}

// appendNew returns a copy of a list, with those further texts that it lacks.
func appendNew(list, further []string) []string {
	list = slices.Clone(list)
	for _, text := range further {
		if !slices.Contains(list, text) {
			list = append(list, text)
		}
	}
	return list
}

// pruneCompared stops comparing the columns that are gone or excluded.
func (d *draft) pruneCompared(columns []mapping.Column) {
	if len(d.spec.Compare) == 0 {
		return
	}
	d.spec.Columns = slices.DeleteFunc(slices.Clone(d.spec.Columns), func(c mapping.ColumnSpec) bool {
		return !slices.Contains(columnNames(columns), c.Name) || slices.Contains(d.asked.Exclude, c.Name)
	})
	if len(d.spec.Columns) == 0 {
		d.spec.Compare = nil
	}
}

// examineTemplates warns of templates that match nothing. For an adoption it also chooses the type of the keys to remove, and
// the values to compare.
func (d *draft) examineTemplates(ctx context.Context) error {
	examinedBefore := d.sameKeys() && !d.asked.Adopt
	if d.spec.Mode != mapping.Invalidate || examinedBefore || len(d.spec.Templates()) == 0 {
		return nil
	}
	table, _, err := d.describeTable(ctx, d.spec.Table)
	if err != nil {
		return err
	}
	rule, err := Keys(d.spec, table)
	if err != nil {
		return err
	}
	found, whole, err := d.Catalog.ExamineKeys(ctx, rule)
	if err != nil {
		return err
	}
	hinted := false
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
	describesValues := d.asked.Spec != nil
	if d.asked.Whole {
		describesValues = saysWhatKeysHold(d.spec) || d.sameKeys() && d.old.Mode == mapping.Invalidate
	}
	if d.asked.Adopt && !describesValues {
		d.adoptType(found)
		d.adoptValues(found)
		d.pruneCompared(columnsOf(table))
	}
	d.removesAnyType = d.asked.Adopt && d.spec.OnWrongType == "" && !slices.ContainsFunc(found, hasUnusualType)
	return nil
}

// hasUnusualType reports whether the keys of a template are lists, sets or streams, which are seldom a cache.
func hasUnusualType(t adopt.Template) bool { return t.Type != "" && encodingsByType[t.Type] == "" }

// adoptType limits removals to one type if most keys of each template have that. If a template has no key yet, its type is unknown.
func (d *draft) adoptType(found []adopt.Template) {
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
	if len(types) > 1 || encoding == "" || d.asked.Overwrite {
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
func (d *draft) adoptValues(found []adopt.Template) {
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
func (d *draft) noteAdoption() {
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
