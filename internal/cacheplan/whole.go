package cacheplan

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A whole request is an entry of a file. It is drafted as if the cache were new, so that its result does not depend on earlier
// requests. A few settings come from what Redis held when the cache got its keys: whether it owns their form, and what an
// application stores in them. They cannot be found out again, so they stay unless the request has them.

// draftWhole makes the specification of a whole request.
func (d *draft) draftWhole(ctx context.Context) error {
	if d.asked.Spec == nil {
		d.asked.Spec = json.RawMessage("{}")
	}
	if err := d.takeSpec(); err != nil {
		return err
	}
	if err := d.nameServers(); err != nil {
		return err
	}
	stated := d.spec
	old := d.old
	d.old = nil
	err := d.draftAsNew(ctx, old)
	d.old = old
	if err == nil && old != nil {
		d.keepFindings(stated)
	}
	return err
}

// nameServers gives a request without a source or a target the only one, or else the one that quiesce-node init has set up. So a
// file keeps its meaning when the nodes get another server.
func (d *draft) nameServers() (err error) {
	d.takeShardSettings()
	present := cmp.Or(d.old, &mapping.Spec{})
	d.spec.Source, err = d.serverOfEntry("source", cmp.Or(d.asked.Source, d.spec.Source), "main", present.Source, slices.Sorted(maps.Keys(d.Ways)))
	if err != nil {
		return err
	}
	d.spec.Target, err = d.serverOfEntry("target", cmp.Or(d.asked.Target, d.spec.Target), "cache", present.Target, d.Targets)
	return err
}

// serverOfEntry never moves a cache to a server that the request does not name.
func (d *draft) serverOfEntry(kind, stated, first, present string, all []string) (string, error) {
	usable := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return d.permit(name) != nil })
	if stated != "" || len(usable) < 2 {
		return stated, nil
	}
	if slices.Contains(usable, first) && cmp.Or(present, first) == first {
		return first, nil
	}
	return "", invalid("name its %s, in the entry or at the top of the file; the nodes have %s", kind, strings.Join(usable, ", "))
}

func (d *draft) draftAsNew(ctx context.Context, old *mapping.Spec) error {
	if err := d.draftServers(); err != nil {
		return err
	}
	listsColumns := len(d.spec.Columns) > 0
	codec := d.spec.Codec
	excluded := d.asked.Exclude
	d.asked.Exclude = slices.DeleteFunc(slices.Clone(excluded), d.isEmbeddedColumn)
	if err := d.completeSpec(ctx); err != nil {
		return err
	}
	if err := d.checkColumnNames(columnsOf(d.table)); err != nil {
		return err
	}
	if listsColumns {
		d.completeColumns(old)
	}
	d.asked.Exclude = excluded
	for i := range d.spec.Embed {
		if err := d.completeEmbed(ctx, &d.spec.Embed[i]); err != nil {
			return err
		}
	}
	d.spec.Codec = cmp.Or(codec, d.spec.Codec)
	if d.asked.OwnsPrefix != nil {
		d.spec.OwnsPrefix = *d.asked.OwnsPrefix
	}
	return nil
}

func (d *draft) isEmbeddedColumn(name string) bool {
	return slices.ContainsFunc(d.spec.Embed, func(e mapping.Embed) bool {
		table, _, _ := strings.Cut(e.Table, ":")
		return strings.HasPrefix(name, table+".")
	})
}

// completeColumns treats the listed columns as those of the flag --columns. One that is cached without a mask gets none.
func (d *draft) completeColumns(old *mapping.Spec) {
	s := &d.spec
	s.Columns = slices.DeleteFunc(s.Columns, func(c mapping.ColumnSpec) bool { return slices.Contains(d.asked.Exclude, c.Name) })
	if s.Mode == mapping.Invalidate {
		return
	}
	columns := columnsOf(d.table)
	for i, c := range s.Columns {
		at := slices.Index(columnNames(columns), c.Name)
		if at < 0 {
			continue // the check of the mapping reports it
		}
		usual := d.columnSpec(columns[at])
		wasUnmasked := old != nil && slices.Contains(old.Columns, c)
		if usual.Mask && !wasUnmasked {
			s.Columns[i].Mask = true
		}
	}
}

// completeEmbed gives an embedded table without on what the flag --embed would, and leaves its excluded columns out.
func (d *draft) completeEmbed(ctx context.Context, e *mapping.Embed) error {
	if len(e.On) == 0 {
		usual, err := d.draftEmbed(ctx, e.Table)
		if err != nil {
			return err
		}
		e.Table = usual.Table
		e.On = usual.On
		if len(e.Columns) == 0 {
			e.Columns = usual.Columns
		}
	}
	for _, excluded := range d.asked.Exclude {
		name, isOwn := strings.CutPrefix(excluded, e.Table+".")
		if !isOwn {
			continue
		}
		_, columns, err := d.describeTable(ctx, e.Table)
		if err != nil {
			return err
		}
		if !slices.Contains(columnNames(columns), name) {
			return invalid("--exclude: table %q has no column %q; it has %s", e.Table, name, strings.Join(columnNames(columns), ", "))
		}
		e.Columns = slices.DeleteFunc(e.Columns, func(c mapping.ColumnSpec) bool { return c.Name == name })
	}
	return nil
}

// keepFindings takes over what was found in Redis, and the spelling of settings that mean the same as before.
func (d *draft) keepFindings(stated mapping.Spec) {
	s := &d.spec
	old := d.old
	if old.Codec == 0 && s.Codec == 1 {
		s.Codec = 0
	}
	if old.Way == "" && s.Way == UndeclaredWay(d.Tables.Way(d.record).Name) {
		s.Way = ""
	}
	if d.isFresh(s.Table) || old.Mode != s.Mode {
		return
	}
	if s.Mode == mapping.Invalidate && len(stated.KeyColumns) == 0 {
		d.keepKeyOrder()
	}
	if !d.sameKeys() {
		return
	}
	if d.asked.OwnsPrefix == nil {
		s.OwnsPrefix = old.OwnsPrefix
	}
	switch {
	case s.Mode != mapping.Invalidate:
		if d.asked.Overwrite && stated.OnWrongType == "" {
			s.OnWrongType = old.OnWrongType
		}
	case saysWhatKeysHold(stated):
	case d.asked.Adopt:
		s.Compare = old.Compare
		s.Columns = old.Columns
		d.pruneCompared(columnsOf(d.table))
		fallthrough
	default:
		s.Encoding = old.Encoding
		if !d.asked.Overwrite {
			s.OnWrongType = old.OnWrongType
		}
	}
}

// UndeclaredWay returns the way that a mapping without one would have to declare, for the way that its status shows.
func UndeclaredWay(shown string) string {
	if shown == api.WayTrigger {
		return mapping.WayTrigger
	}
	return mapping.WayOutbox
}

func saysWhatKeysHold(s mapping.Spec) bool {
	return s.Encoding != "" || s.OnWrongType != "" || len(s.Compare) > 0 || len(s.Columns) > 0
}

// keepKeyOrder puts the former key columns first, because the events that are waiting have them in that order.
func (d *draft) keepKeyOrder() {
	former := d.old.UsedKeyColumns()
	now := d.spec.UsedKeyColumns()
	added := slices.DeleteFunc(slices.Clone(now), func(name string) bool { return slices.Contains(former, name) })
	if len(former)+len(added) != len(now) {
		return
	}
	d.spec.KeyColumns = slices.Concat(former, added)
	if slices.Equal(d.spec.KeyColumns, d.spec.PrimaryKey) {
		d.spec.KeyColumns = nil
	}
}

// isAsDescribed reports whether a whole request has nothing to do.
func (d *draft) isAsDescribed() bool {
	schedules, unschedules := d.scheduleChange()
	asksForWork := d.asked.Refill || d.asked.TakeOver
	return d.keepsSpec() && !asksForWork && !d.isUnfinished() && !schedules && !unschedules
}

func (d *draft) keepsSpec() bool {
	if d.old == nil {
		return false
	}
	was, _ := json.Marshal(d.old) // both were read from JSON
	is, _ := json.Marshal(d.spec)
	return bytes.Equal(was, is)
}

// isUnfinished reports whether a cache that keeps its specification still lacks its triggers or its fill, or no longer fits its table.
func (d *draft) isUnfinished() bool {
	var need fsm.Need
	var needed bool
	d.Log.View(func(s *fsm.State) { need, needed = s.NeedOf(d.name) })
	neverFilled := d.spec.HasValues() && d.record.Compared == nil && !needed
	fillWaits := needed && need.Fill != 0 && need.Reconciliation == 0
	lacksTriggers := d.spec.Way == mapping.WayTrigger && (fillWaits || d.Tables.Way(d.record).Fault != "")
	return neverFilled || lacksTriggers || d.record.Changed != "" || len(d.record.Misfits) > 0
}

// scheduleChange reports whether the cache lacks the usual schedule, or has it in spite of no_schedule. Any other one stays.
func (d *draft) scheduleChange() (add, remove bool) {
	var present fsm.Schedule
	var scheduled bool
	d.Log.View(func(s *fsm.State) { present, scheduled = s.Schedule(d.name) })
	if d.asked.NoSchedule {
		isUsual := present.Cron == scheduleCron && present.RateMax == ScheduleRate
		return false, scheduled && isUsual
	}
	return !scheduled && d.spec.HasValues(), false
}

func (d *draft) keyForms() (forms []api.KeyForm) {
	rule, err := Keys(d.spec, d.table)
	if err != nil {
		return nil // the check of the mapping has reported it
	}
	for _, space := range rule.KeySpaces() {
		forms = append(forms, api.KeyForm(space))
	}
	return forms
}
