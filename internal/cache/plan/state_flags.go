package plan

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// stateFlags takes the present cache, and changes what the flags name.
func (d *stating) stateFlags(ctx context.Context) error {
	present, err := d.present()
	if err != nil {
		return err
	}

	d.spec = present
	d.guessesValues = d.adopt && d.record.File == ""
	s := &d.spec
	if err := d.takeMode(); err != nil {
		return err
	}

	s.Encoding = cmp.Or(mapping.Encoding(d.asked.Encoding), s.Encoding)
	s.TTLMillis = *cmp.Or(d.asked.TTLMs, &s.TTLMillis)
	if s.TTLMillis == 0 {
		s.TTLJitter = 0
	}
	if d.asked.Table != "" {
		s.Database = ""
		s.Table = d.asked.Table
	}

	d.takeEmbeds()
	d.takeParents()
	if err := d.locate(ctx); err != nil {
		return err
	}

	d.keepParents(present.Parents)
	d.asked.Columns = d.spellOut(d.asked.Columns)
	d.named = d.asked.Columns
	if d.added, err = d.takeParentColumns(); err != nil {
		return err
	}

	d.takeColumns()
	for _, t := range d.valueTables() {
		if err := d.followTable(ctx, t.Table, t.prefix); err != nil {
			return err
		}
	}
	d.takeKey()
	return nil
}

func (d *stating) takeKey() {
	s := &d.spec
	d.keyOrder = s.UsedKeyColumns()
	switch {
	case d.asked.Key != "":
		d.keyOrder = nil
		d.setKey([]string{d.asked.Key})
	case d.adopt && d.old != nil: // the new templates stand last, so that waiting events keep their meaning
		d.setKey(appendNew(s.Templates(), d.asked.Keys))
	case d.adopt:
		d.setKey(appendNew(nil, d.asked.Keys))
	default:
		d.reopenDefaultKey(*s)
	}
	s.PrimaryKey = nil
}

func (d *stating) takeColumns() {
	s := &d.spec
	d.keepsColumns = d.old != nil
	s.Columns = d.kept(s.Columns)
	if len(d.added) > 0 && !slices.Contains(d.added, "*") && s.Mode != mapping.Invalidate {
		named := slices.DeleteFunc(s.Columns, func(c mapping.ColumnSpec) bool { return !slices.Contains(d.added, c.Name) })
		s.Columns = append([]mapping.ColumnSpec{}, named...)
	}
}

// takeEmbeds makes the embedded tables those that the flags name. One that the cache has already keeps its columns, and with the same
// join its options.
func (d *stating) takeEmbeds() {
	present := d.spec.Embed
	for i, e := range present {
		present[i].Columns = d.kept(e.Columns)
	}

	if len(d.asked.Embed) > 0 {
		d.spec.Embed = nil
	}
	for _, asked := range withoutEmpty(d.asked.Embed) {
		name, by, _ := strings.Cut(asked, ":")
		var embed mapping.Embed
		for _, e := range present {
			if !strings.EqualFold(e.Table, name) {
				continue
			}
			embed.Columns = e.Columns
			if by == "" || sameSet(slices.Collect(maps.Keys(e.On)), strings.Split(by, ",")) {
				embed = e
				break
			}
		}

		embed.Columns = slices.Clone(embed.Columns)
		embed.Table = asked
		embed.On = nil
		d.spec.Embed = append(d.spec.Embed, embed)
	}
}

func withoutEmpty(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == "" })
}

func (d *stating) takeMode() error {
	mode := mapping.Mode(d.asked.Mode)
	switch {
	case !d.adopt && len(d.asked.Keys) > 0:
		return invalid("keys is only for a request with adopt; write key, or a whole spec")
	case !d.adopt && len(d.asked.Prefixes)+len(d.asked.MayBeAbsent) > 0:
		return invalid("prefixes and may_be_absent are only for a request with adopt")
	case !d.adopt:
	case len(d.asked.Keys)+len(d.asked.Prefixes) == 0 || d.asked.Key != "":
		return invalid("name each template to adopt in keys; a survey proposes some")
	case mode != "" && mode != mapping.Invalidate:
		return invalid("an adopted cache has the mode invalidate, not %s", mode)
	default:
		mode = mapping.Invalidate
		d.spec.Prefixes = appendNew(d.spec.Prefixes, d.asked.Prefixes)
		d.spec.MayBeAbsent = appendNew(d.spec.MayBeAbsent, d.asked.MayBeAbsent)
	}

	d.changeMode(mode)
	return nil
}

// changeMode also opens the settings that have no meaning in the new mode.
func (d *stating) changeMode(mode mapping.Mode) {
	if mode == "" || mode == d.spec.Mode {
		return
	}
	if mode == mapping.Invalidate { // these settings are about values that Quiesce writes
		s := &d.spec
		s.Columns, s.Encoding, s.OnWrongType, s.Presence = nil, "", "", ""
		s.TTLMillis, s.TTLJitter, s.NegativeTTLMillis = 0, 0, 0
		s.Where = nil
	} else if d.spec.Mode == mapping.Invalidate {
		d.spec.Compare, d.spec.Columns = nil, nil
		d.spec.IgnoreChanges = nil
		d.spec.Fold = strings.Replace(d.spec.Fold, mapping.FoldBoth, mapping.FoldLower, 1)
	}

	if d.spec.Mode = mode; !d.spec.ReadersFill() {
		d.spec.RepeatAfterMillis = nil
	}
}

// present returns a copy of the present specification, with the new names of the columns that the request calls renamed.
func (d *stating) present() (mapping.Spec, error) {
	spec := mapping.SpecOf(d.record.Spec)
	for _, given := range d.asked.Renamed {
		from, to, _ := strings.Cut(given, "=")
		table := spec.Table
		if embedded, column, found := strings.Cut(from, "."); found && slices.Contains(spec.Tables(), embedded) {
			table, from = embedded, column
		}
		used := slices.Concat(spec.UsedColumns(table), spec.IgnoreChanges, spec.IgnoredOf(table))
		isUsed := slices.Contains(used, from) || slices.Contains(used, to)
		if to == "" || !isUsed {
			return spec, invalid("--renamed %s: write OLD=NEW, where OLD is a column that the cache uses", given)
		}
		spec = spec.Renamed(table, from, to)
	}
	return spec, nil
}

// followTable fits what is kept to a table that may have changed. It refuses to drop a field whose column may only have been renamed.
func (d *stating) followTable(ctx context.Context, table api.Table, prefix string) error {
	names := columnNames(table)
	for _, used := range d.spec.UsedColumns(table.Name) {
		if at := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, used) }); at >= 0 {
			d.spec = d.spec.Renamed(table.Name, used, names[at]) // MySQL ignores the case of a column's name
			continue
		}

		unwanted := slices.Contains(d.exclude, prefix+used) || (prefix == "" && len(d.added) > 0)
		onlyCompared := len(d.spec.Compare) > 0 && !slices.Contains(d.spec.UsedKeyColumns(), used)
		onlyFormerKey := !d.sameTable() && prefix == "" && !lists(d.spec.Columns, used)
		if unwanted || onlyCompared || onlyFormerKey {
			continue // no reader needs its field
		}

		if added := d.newColumns(ctx, table.Name, names); len(added) > 0 {
			guess := "NEW"
			if len(added) == 1 {
				guess = added[0]
			}
			return &obstacle{Code: api.ObstacleColumnGone,
				Text: fmt.Sprintf("table %s has no column %s any more, and it has got %s", table.Name, used, strings.Join(added, ", ")),
				Next: fmt.Sprintf("If the column was renamed, add --renamed %s, and readers keep their field. If it was dropped, add --exclude %s",
					text.Shell(prefix+used+"="+guess), text.Shell(prefix+used))}
		}
	}

	for _, t := range d.valueTables() {
		if t.Name == table.Name {
			t.dropGone()
		}
	}
	return nil
}

// newColumns returns those of a table's columns that the cluster did not know while the mapping still fitted.
func (d *stating) newColumns(ctx context.Context, table string, names []string) []string {
	d.Tables.Check(ctx, d.name) // the leader notices the change now
	var former []mapping.Column
	isRecorded := table == d.spec.Table || d.spec.HasParent(table)
	m := d.stored(d.name)
	hasFormerColumns := m.Changed != "" || m.Inactive != "" || len(m.Misfits) > 0 || !d.sameTable()
	if isRecorded && hasFormerColumns {
		_ = json.Unmarshal(m.Columns, &former) // without them, more columns count as new
	}
	owner := table // as the record names it
	if table == d.spec.Table {
		owner = ""
	}
	used := d.spec.UsedColumns(table)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		known := slices.ContainsFunc(former, func(c mapping.Column) bool { return c.Table == owner && c.Name == name && !c.Added })
		return known || slices.Contains(used, name)
	})
}
