package plan

import (
	"regexp"
	"slices"

	"github.com/quiescehq/quiesce/internal/mapping"
)

func isLocalTime(c mapping.Column) bool { return c.Base() == "datetime" || isDate(c) }

func isDate(c mapping.Column) bool { return c.Base() == "date" }

func (t valueTable) formatsTimestamp() bool {
	return slices.ContainsFunc(*t.cached, func(spec mapping.ColumnSpec) bool {
		return spec.Format != "" && t.column(spec.Name).Base() == "timestamp"
	})
}

// completeZone takes the zone from the address of the source, unless the cache names one, or writes its times as UTC already.
func (d *draft) completeZone() error {
	s := &d.spec
	columns := columnsOf(d.table)
	for _, table := range d.embedded {
		for _, c := range columnsOf(table) {
			c.Table = table.Name
			columns = append(columns, c)
		}
	}
	usesZone := s.UsesZone(columns)

	// UTC has two spellings, and a change between them would fill the cache again. It is stored by name where the address names
	// another zone, which the cache would otherwise take as soon as it needs one.
	wasUTC := d.old != nil && mapping.IsUTC(d.old.Zone)
	repeatsUTC := wasUTC && s.Zone == "UTC" && (d.old.Zone == "UTC" || (d.isEntry && !usesZone))
	followsAddress := d.old == nil || d.old.Zone == d.sourceZone
	switch {
	case !mapping.IsUTC(s.Zone):
	case d.adopt && s.Zone == "" && followsAddress: // without the zone, the application's correct values may look stale
		s.Zone = mapping.ReadersZone(d.sourceZone)
	case repeatsUTC, mapping.WritesUTC(d.record.Spec, d.record.Columns):
		s.Zone = d.old.Zone
	case d.serverZone != "" && s.UsesZone(slices.DeleteFunc(slices.Clone(columns), isDate)):
		// MySQL fills a DATETIME in its own zone, whereas an application may write UTC. Only the user knows which of them does.
		return invalid("MySQL runs in the time zone %s, so the DATETIME columns may hold local times or UTC; "+
			"name their zone with --zone, or with zone in a file, such as Asia/Shanghai, +08:00 or UTC", d.serverZone)
	case mapping.IsUTC(d.sourceZone), s.Mode == mapping.Invalidate && !d.adopt:
		s.Zone = ""
	default:
		if err := s.TakeZone(d.sourceZone, columns); err != nil {
			return invalid("%v", err)
		}
	}

	if s.Mode != mapping.Invalidate {
		d.noteZone(usesZone)
	}
	return nil
}

func (d *draft) noteZone(usesZone bool) {
	hasTimestamp := slices.ContainsFunc(d.valueTables(), valueTable.formatsTimestamp)
	switch {
	case usesZone && d.spec.Zone != "":
		d.note("times", "DATETIME and DATE columns are taken as local times of %s", d.spec.Zone)
	case usesZone:
		d.advise("times", "zone", "DATETIME and DATE columns are taken as UTC", "if your application stores local times, name their --zone")
	case d.spec.Zone != "" && !hasTimestamp:
		d.advise("times", "typed", "the zone changes no value, because no column has a format for local times", "--typed gives them one")
	}
	if !mapping.IsUTC(d.spec.Zone) && hasTimestamp {
		d.note("times", "the zone does not apply to TIMESTAMP columns, which keep the instant that MySQL has stored; "+
			"a driver that is set to %s reads another instant unless the time_zone of its session is that zone too", d.spec.Zone)
	}
}

var deletionMark = regexp.MustCompile(`(?i)^(is_?)?(deleted?|discarded)(_?(at|on|time|date|flag))?$|^del_flag$`)

// noteSoftDeletion says how to leave out the rows that an application only marks as deleted.
func (d *draft) noteSoftDeletion(t valueTable) {
	isDecided := slices.ContainsFunc(t.where, func(c mapping.Condition) bool { return deletionMark.MatchString(c.Column) })
	isCachedAlready := d.sameTable() && slices.Contains(d.old.Tables(), t.Name)
	if isDecided || isCachedAlready {
		return
	}
	for _, c := range columnsOf(t.Table) {
		condition := conditionOfLiveRows(c)
		if condition != "" && deletionMark.MatchString(c.Name) {
			d.note("deleted", "rows that %s.%s marks as deleted are cached too; to leave them out, give that table a condition in a mapping file, "+
				"such as where: {column: %[2]s, %s}", t.Name, c.Name, condition)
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
