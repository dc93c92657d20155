package plan

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// checking is the third step.
type checking struct {
	*Planner
	*draft
	removesAnyType bool // the keys of an adoption have several types, or an unknown one
}

// check holds the complete specification against the servers, and finds out what work it causes.
func (d *checking) check(ctx context.Context) (err error) {
	known := d.remembered()
	knowsColumns := slices.Equal(known.Columns, d.plan.Excluded) && slices.Equal(known.Absent, d.plan.ExcludedAbsent)
	knowsAmendments := sameSet(known.Tables, d.plan.ExcludedTables) && slices.Equal(known.Renamed, d.plan.Renamed)
	d.plan.Remembers = !knowsColumns || !knowsAmendments
	if err := d.compareNewColumns(ctx); err != nil {
		return err
	}

	migrated := d.findMigration(ctx)
	d.planSchedule()
	asksForWork := d.refill || d.takeOver || d.plan.Schedules || d.plan.Unschedules
	if d.skipsIfSame && d.keepsSpec() && !asksForWork && !d.isUnfinished() {
		if d.plan.Remembers { // otherwise a migration that the leader has not seen yet would make a new revision, and a fill
			d.Tables.Check(ctx, d.name)
		}
		d.plan.Unchanged = true
		d.plan.Notes = d.cautions
		d.plan.Spec = d.record.Spec
		d.plan.Setup = &api.MappingSetup{}
		return nil
	}

	d.plan.InvalidatesExisting = d.invalidateExisting && d.addsTemplate()
	steps := []func(context.Context) error{d.refuseSourceCode, d.inspect, d.checkMemory, d.examinePrefixes, d.examineTemplates, d.spareExisting}
	if d.schemaOnly {
		steps = []func(context.Context) error{d.inspect}
		d.note("existing", "rows and keys were not examined, so apply may find more")
	}
	for _, step := range steps {
		if err := step(ctx); err != nil || len(d.plan.Obstacles) > 0 {
			return err
		}
	}

	d.ownPrefixIfUnused()
	if err := d.noteOrphans(ctx); err != nil {
		return err
	}
	d.noteOwnership()
	d.noteExpiry()
	d.notePublished()
	d.noteChanges()
	d.noteKeys()
	if err := d.noteMigration(ctx, migrated); err != nil {
		return err
	}

	d.planSchedule() // an adoption may have found values to compare
	d.plan.Fills = d.needsFill()
	d.plan.Adopts = d.adopt
	d.plan.TakesOver = d.takeOver
	if d.spec.Way == mapping.WayTrigger {
		if d.plan.Triggers, err = d.Catalog.Triggers(ctx, d.name, d.spec); err != nil {
			return err
		}
	}

	d.plan.Spec, err = json.Marshal(d.spec)
	return err
}

// inspect asks whether the mapping fits its table, and whether the accounts of the nodes suffice.
func (d *checking) inspect(ctx context.Context) (err error) {
	if d.plan.Spec, err = json.Marshal(d.spec); err != nil {
		return err
	}
	check, err := d.catalogFor(d.takeOver).Inspect(ctx, d.name, d.plan.Spec)
	if err != nil {
		return err
	}

	d.plan.Setup, d.plan.Sample = check.Setup, check.Sample
	if d.schemaOnly {
		d.plan.Setup, d.plan.Sample = &api.MappingSetup{}, nil
		check.Findings = slices.DeleteFunc(check.Findings, func(f api.Finding) bool { return f.Level != "error" || f.Example != "" })
	}

	d.noteShards(check.Shards)
	for _, f := range check.Findings {
		if d.noRows && f.Example != "" {
			f.Reason = strings.ReplaceAll(f.Reason, f.Example, text.Hidden)
		}
		mendedNow := d.old != nil && f.Field == "table"
		switch {
		case f.Level == "error" && f.Field == catalog.FieldClaim:
			d.plan.Obstacles = append(d.plan.Obstacles, api.CacheObstacle{Code: api.ObstacleKeysClaimed, Text: f.Reason,
				Next: "Check that the nodes have the right Redis, or choose another --key. If that cache should stop, add --take-over"})
		case f.Level == "error" && f.Field == "key_columns" && d.sameKeys():
			d.plan.Obstacles = append(d.plan.Obstacles, api.CacheObstacle{Code: api.ObstacleInvalid, Text: f.Field + ": " + f.Reason,
				Next: "The key of the cache no longer fits its table. Choose another --key, and tell its readers"})
		case f.Level == "error":
			d.obstruct(api.ObstacleInvalid, strings.TrimPrefix(f.Field+": "+f.Reason, ": "))
		case f.Level == "warning" && !mendedNow:
			d.note("warning", "%s: %s", f.Field, f.Reason)
		case f.Level == "note" && strings.HasPrefix(f.Field, "parents["):
			d.note("cost", "%s", f.Reason)
		}
	}

	if d.spec.Way == mapping.WayDirect {
		d.note("warning", "only direct events report its changes, so its barriers are never true")
	}
	if check.Setup != nil {
		for _, why := range check.Setup.Obstacles {
			d.obstruct(api.ObstacleNotReady, why)
		}
		if check.Setup.NoOutbox {
			d.note("warning", "only direct events will work, because %s", mapping.NoOutbox(d.spec.Source))
		}
		if check.Setup.NoOutboxTable { // a migration of the application may still create it
			d.note("warning", "the nodes cannot read a table quiesce_outbox; to create it, run: %s", mapping.OutboxCommand(d.spec.Source))
		}
	}
	return nil
}

func (d *checking) checkMemory(context.Context) error {
	setup := d.plan.Setup
	if setup.FreeBytes == nil || setup.Bytes <= *setup.FreeBytes || d.force {
		return nil
	}
	if d.onlyMends() { // its fill stops when Redis is full, and a refusal would leave wrong keys
		return nil
	}
	return &obstacle{Code: api.ObstacleNoMemory,
		Text: fmt.Sprintf("about %s would take %s in Redis, which has %s free",
			text.Count(setup.Rows, "row"), text.Size(setup.Bytes), text.Size(*setup.FreeBytes)),
		Next: "Raise maxmemory, cache fewer --columns, or let readers fill the cache: mode write_through_if_present in docs/mappings.md"}
}

// onlyMends reports whether the request is one that a status advises: it fits a cache to its changed table, lets it own its keys,
// skips a table, or sets it up again as it is. More columns would make the existing values larger.
func (d *checking) onlyMends() bool {
	if !d.sameKeys() || columnCount(d.spec) > columnCount(*d.old) {
		return false
	}
	old := *d.old
	old.OwnsPrefix = d.spec.OwnsPrefix
	old.Keep = d.spec.Keep
	old.SkipTables = d.spec.SkipTables
	return awaitsConfirmation(d.record) || len(Changes(&old, d.spec)) == 0
}

// columnCount returns how many columns a value has, with those of embedded tables and parents.
func columnCount(spec mapping.Spec) int {
	count := len(spec.Columns)
	for _, embedded := range spec.Embed {
		count += len(embedded.Columns)
	}
	for _, parent := range spec.Parents {
		count += len(parent.Columns)
	}
	return count
}

// notePublished names the columns of a cache that begins to write a table's values. Otherwise the changes name the further ones.
func (d *checking) notePublished() {
	hasPublished := d.sameTable() && d.old.Mode != mapping.Invalidate
	if hasPublished || d.spec.Mode == mapping.Invalidate {
		return
	}

	var names []string
	for _, t := range d.valueTables() {
		for _, c := range *t.cached {
			names = appendNew(names, []string{t.prefix + c.Name})
		}
	}
	if len(names) > 0 {
		d.plan.Notes = slices.Insert(d.plan.Notes, 0, api.CacheNote{Topic: "columns", Text: strings.Join(names, ", ")})
	}
}

// noteChanges puts the changes of an existing cache before all other notes.
func (d *checking) noteChanges() {
	if d.old == nil {
		return
	}
	others := d.plan.Notes
	d.plan.Notes = nil
	old := *d.old
	if added := d.spec.Templates(); d.adopt && hasTemplatesOf(d.spec, old) && len(added) > len(old.Templates()) {
		d.note("changes", "it gets the templates %s, and keeps those that it has", strings.Join(added[len(old.Templates()):], ", "))
		old.Key, old.Keys, old.KeyColumns = d.spec.Key, d.spec.Keys, d.spec.KeyColumns
	}
	for _, change := range Changes(&old, d.spec) {
		d.note("changes", "%s", change)
	}
	if len(d.plan.Notes) == 0 && !d.keepsSpec() {
		d.note("changes", "the options of its columns or embedded tables")
	}
	switch {
	case !d.keepsRespelledTemplate():
	case d.plan.ConfirmsKeyForm:
		d.note("warning", "%s; you confirm that your application uses the new form", explain.Inactive(d.record))
	default:
		d.plan.AsksKeyForm = true
		d.note("warning", "%s; its barriers stay false until a person confirms that the application uses the new form: "+
			"`quiesce cache add %s --confirm-key-form`", explain.Inactive(d.record), d.name)
	}
	d.noteFormerKeys()
	d.plan.Notes = append(d.plan.Notes, others...)
}

// keepsRespelledTemplate reports whether the request keeps a template whose keys a migration has given another form.
func (d *checking) keepsRespelledTemplate() bool {
	change, knowsTemplate := mapping.SpecOf(d.record.Spec).StoredRespelling(d.record.Columns)
	return d.record.IsRespelled() && (!knowsTemplate || slices.Contains(d.spec.Templates(), change.Template))
}

// noteKeys lists the forms of the keys.
func (d *checking) noteKeys() {
	if rule, err := Keys(d.spec, d.table); err == nil {
		for _, space := range rule.KeySpaces() {
			d.plan.KeyForms = append(d.plan.KeyForms, api.KeyForm(space))
		}
	}
}

// needsFill reports whether the keys in Redis cannot be trusted after the request. In mode invalidate a reconciliation
// empties the cache, so there it runs only for keys that Quiesce has not kept up to date.
func (d *checking) needsFill() bool {
	if d.skipsIfSame && d.keepsSpec() && !d.refill {
		return d.isUnfinished() && d.spec.HasValues()
	}
	if d.plan.ChangesShards || d.plan.InvalidatesExisting {
		return true
	}
	if d.adopt {
		return d.spec.HasValues()
	}
	if d.spec.Mode == mapping.Invalidate {
		sameRows := d.sameTable() || d.spec.Sharded
		return !d.sameKeys() || !sameRows || d.old.Mode != mapping.Invalidate
	}
	var needed bool
	d.Log.View(func(s *fsm.State) { _, needed = s.NeedOf(d.name) })
	neverFilled := d.record.Compared == nil && !needed
	return d.old == nil || d.refill || neverFilled || d.record.Changed != "" || !d.keepsSpec()
}

// isUnfinished reports whether a cache that keeps its specification still lacks its triggers or its fill, or no longer fits its table.
func (d *checking) isUnfinished() bool {
	var need fsm.Need
	var needed bool
	d.Log.View(func(s *fsm.State) { need, needed = s.NeedOf(d.name) })
	neverFilled := d.spec.HasValues() && d.record.Compared == nil && !needed
	fillWaits := needed && need.Fill != 0 && need.Reconciliation == 0
	lacksTriggers := d.spec.Way == mapping.WayTrigger && (fillWaits || d.Tables.Way(d.record).Fault != "")
	return neverFilled || lacksTriggers || awaitsConfirmation(d.record) || d.record.Inactive != ""
}

// planSchedule adds or removes the usual schedule. Any other one stays.
func (d *checking) planSchedule() {
	var present fsm.Schedule
	var scheduled bool
	d.Log.View(func(s *fsm.State) { present, scheduled = s.Schedule(d.name) })
	isOpen := d.declaresSchedule || d.old == nil || !d.old.HasValues()
	isUsual := present.Cron == ScheduleCron && present.RateMax == ScheduleRate
	d.plan.Schedules = isOpen && !scheduled && !d.noSchedule && d.spec.HasValues()
	d.plan.Unschedules = d.declaresSchedule && d.noSchedule && isUsual
}
