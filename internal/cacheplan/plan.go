package cacheplan

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/catalog"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/text"
)

// The schedule of a new cache runs once a day, at a pace that a busy server does not notice.
const (
	scheduleCron   = "0 2 * * *"
	scheduleJitter = 3 * time.Hour

	// ScheduleRate is that pace, in rows a second.
	ScheduleRate = 2_000
)

// draft is one plan in the making.
type draft struct {
	*Planner
	name   string
	asked  api.CacheRequest
	permit func(server string) error

	record fsm.Mapping
	old    *mapping.Spec // nil for a new cache
	spec   mapping.Spec
	table  api.Table // that of spec
	plan   api.CachePlan

	removesAnyType bool // the keys of an adoption have several types, or an unknown one
}

// obstacle ends the planning, and becomes part of the plan.
type obstacle api.CacheObstacle

func (o *obstacle) Error() string { return o.Text }

func invalid(format string, args ...any) error {
	return &obstacle{Code: api.ObstacleInvalid, Text: fmt.Sprintf(format, args...)}
}

// Plan returns what a request would do. permit returns an error for a source or target that the caller may not use, and
// Plan returns that error before it asks the server anything. Other errors are those of package catalog.
func (p *Planner) Plan(ctx context.Context, name string, asked api.CacheRequest, permit func(server string) error) (api.CachePlan, error) {
	d := &draft{Planner: p, name: name, asked: asked, permit: permit}
	var exists bool
	if d.record, exists = d.stored(); exists {
		d.old = new(mapping.SpecOf(d.record.Spec))
	}
	d.plan = api.CachePlan{Name: name, Revision: d.record.Revision, File: asked.File}
	err := d.make(ctx)
	if o, is := errors.AsType[*obstacle](err); is {
		d.plan.Obstacles, err = append(d.plan.Obstacles, api.CacheObstacle(*o)), nil
	}
	if faults, is := errors.AsType[*mapping.InvalidError](err); is {
		for _, f := range faults.Faults {
			d.obstruct(api.ObstacleInvalid, f.Field+": "+f.Reason)
		}
		err = nil
	}
	return d.plan, err
}

func (d *draft) stored() (m fsm.Mapping, exists bool) {
	d.Log.View(func(s *fsm.State) { m, exists = s.Mapping(d.name) })
	return m, exists
}

func (d *draft) isScheduled() (scheduled bool) {
	d.Log.View(func(s *fsm.State) { _, scheduled = s.Schedule(d.name) })
	return scheduled
}

func (d *draft) note(topic, format string, args ...any) {
	d.plan.Notes = append(d.plan.Notes, api.CacheNote{Topic: topic, Text: fmt.Sprintf(format, args...)})
}

// advise adds a note with advice on a setting. The advice names its flag, so the fact is also given without it.
func (d *draft) advise(topic, setting, fact, advice string) {
	d.plan.Notes = append(d.plan.Notes, api.CacheNote{Topic: topic, Text: fact + "; " + advice, Setting: setting, Fact: fact})
}

func (d *draft) obstruct(code, why string) {
	d.plan.Obstacles = append(d.plan.Obstacles, api.CacheObstacle{Code: code, Text: why})
}

func (d *draft) make(ctx context.Context) (err error) {
	if err := d.draftSpec(ctx); err != nil {
		return err
	}
	if err := d.draftFormats(ctx); err != nil {
		return err
	}
	if d.asked.Whole && d.isAsDescribed() {
		d.plan.Unchanged = true
		d.plan.Notes = nil
		d.plan.Spec = d.record.Spec
		d.plan.Setup = &api.MappingSetup{}
		return nil
	}
	if err := d.checkAdoption(); err != nil {
		return err
	}
	if err := d.inspect(ctx); err != nil || len(d.plan.Obstacles) > 0 {
		return err
	}
	if err := d.checkMemory(); err != nil {
		return err
	}
	if err := d.examinePrefixes(ctx); err != nil {
		return err
	}
	if err := d.examineTemplates(ctx); err != nil {
		return err
	}
	if err := d.spareExisting(); err != nil {
		return err
	}
	d.claimPrefix()
	d.noteExpiry()
	d.noteChanges()
	command := fsm.PutCache{Mapping: fsm.PutMapping{Qualified: d.isQualified(), Zoned: d.spec.Zoned()}}
	if d.Log.LevelInUse() < (fsm.Op{Command: command}).Level() {
		d.note("warning", "this finishes the upgrade of the nodes, after which they cannot go back to the earlier version")
	}
	d.plan.Fills, d.plan.Adopts = d.needsFill(), d.asked.Adopt
	d.plan.TakesOver = d.asked.TakeOver
	d.plan.Schedules = (d.old == nil || !d.old.HasValues() && !d.isScheduled()) && !d.asked.NoSchedule && d.spec.HasValues()
	if d.asked.Whole {
		d.plan.Schedules, d.plan.Unschedules = d.scheduleChange()
	}
	d.plan.KeyForms = d.keyForms()
	if d.spec.Way == mapping.WayTrigger {
		if d.plan.Triggers, err = d.Catalog.Triggers(ctx, d.name, d.spec); err != nil {
			return err
		}
	}
	d.plan.Spec, err = json.Marshal(d.spec)
	return err
}

// inspect asks whether the mapping fits its table, and whether the accounts of the nodes suffice.
func (d *draft) inspect(ctx context.Context) (err error) {
	if d.plan.Spec, err = json.Marshal(d.spec); err != nil {
		return err
	}
	check, err := d.catalogFor(d.asked.TakeOver).Inspect(ctx, d.name, d.plan.Spec)
	if err != nil {
		return err
	}
	d.plan.Setup, d.plan.Sample = check.Setup, check.Sample
	d.noteShards(check.Shards)
	for _, f := range check.Findings {
		mendedNow := d.old != nil && f.Field == "table"
		switch {
		case f.Level == "error" && f.Field == catalog.FieldClaim:
			d.plan.Obstacles = append(d.plan.Obstacles, api.CacheObstacle{Code: api.ObstacleKeysClaimed, Text: f.Reason,
				Next: "Check that the nodes have the right Redis, or choose another --key. If that cache should stop, add --take-over"})
		case f.Level == "error":
			d.obstruct(api.ObstacleInvalid, strings.TrimPrefix(f.Field+": "+f.Reason, ": "))
		case f.Level == "warning" && !mendedNow:
			d.note("warning", "%s: %s", f.Field, f.Reason)
		}
	}
	if check.Setup != nil {
		for _, why := range check.Setup.Obstacles {
			d.obstruct(api.ObstacleNotReady, why)
		}
	}
	return nil
}

func (p *Planner) catalogFor(takeOver bool) Checker {
	if takeOver {
		return p.TakingOver
	}
	return p.Catalog
}

func (d *draft) checkMemory() error {
	setup := d.plan.Setup
	if setup.FreeBytes == nil || setup.Bytes <= *setup.FreeBytes || d.asked.Force {
		return nil
	}
	if *setup.FreeBytes == 0 && d.onlyMends() { // its fill adds no key, and a refusal would leave wrong ones
		return nil
	}
	return &obstacle{Code: api.ObstacleNoMemory,
		Text: fmt.Sprintf("about %s rows would take %s in Redis, which has %s free",
			text.Thousands(setup.Rows), text.Mebibytes(setup.Bytes), text.Mebibytes(*setup.FreeBytes)),
		Next: "Raise maxmemory, cache fewer --columns, or let readers fill the cache: mode write_through_if_present in docs/mappings.md"}
}

// onlyMends reports whether the request is one that a status advises: it fits a cache to its changed table, lets it own its keys,
// or sets it up again as it is. More columns would make the existing values larger.
func (d *draft) onlyMends() bool {
	if !d.sameKeys() || columnCount(d.spec) > columnCount(*d.old) {
		return false
	}
	old := *d.old
	old.OwnsPrefix = d.spec.OwnsPrefix
	return d.record.Changed != "" || len(Changes(&old, d.spec)) == 0
}

// columnCount returns how many columns a value has, with those of embedded tables.
func columnCount(spec mapping.Spec) int {
	count := len(spec.Columns)
	for _, embedded := range spec.Embed {
		count += len(embedded.Columns)
	}
	return count
}

// noteChanges puts the changes of an existing cache before all other notes.
func (d *draft) noteChanges() {
	if d.old == nil {
		return
	}
	others := d.plan.Notes
	d.plan.Notes = nil
	old := *d.old
	if added := d.spec.Templates()[min(len(old.Templates()), len(d.spec.Templates())):]; d.asked.Adopt && d.asked.Spec == nil && len(added) > 0 {
		d.note("changes", "it gets the templates %s, and keeps those that it has", strings.Join(added, ", "))
		old.Key, old.Keys, old.KeyColumns = d.spec.Key, d.spec.Keys, d.spec.KeyColumns
	}
	for _, change := range Changes(&old, d.spec) {
		d.note("changes", "%s", change)
	}
	if len(d.plan.Notes) == 0 && !d.keepsSpec() {
		d.note("changes", "the options of its columns or embedded tables")
	}
	if d.record.File != "" && !d.asked.Whole {
		d.note("warning", "the file with the name %s declares this cache, so its next apply undoes any change", d.record.File)
	}
	if former := FormerKeys(d.name, *d.old, d.spec); former != "" {
		d.note("changes", "%s", former)
	}
	d.plan.Notes = append(d.plan.Notes, others...)
}

// needsFill reports whether the keys in Redis cannot be trusted after the request. In mode invalidate a reconciliation
// empties the cache, so there it runs only for keys that Quiesce has not kept up to date.
func (d *draft) needsFill() bool {
	if d.asked.Whole && d.keepsSpec() && !d.asked.Refill {
		return d.isUnfinished() && d.spec.HasValues()
	}
	if d.asked.Adopt {
		return d.spec.HasValues()
	}
	if d.spec.Mode == mapping.Invalidate {
		return !d.sameKeys() || d.old.Mode != mapping.Invalidate
	}
	var needed bool
	d.Log.View(func(s *fsm.State) { _, needed = s.NeedOf(d.name) })
	neverFilled := d.record.Compared == nil && !needed
	return d.old == nil || d.asked.Refill || neverFilled || d.record.Changed != "" || !d.keepsSpec()
}

// Command returns the command that carries out a plan without obstacles. It is refused if the mapping has changed since.
func (p *Planner) Command(ctx context.Context, plan api.CachePlan) (fsm.PutCache, error) {
	checked, err := p.catalogFor(plan.TakesOver).Check(ctx, plan.Name, plan.Spec)
	if err != nil {
		return fsm.PutCache{}, err
	}
	c := fsm.PutCache{Fill: plan.Fills, File: plan.File, Mapping: fsm.PutMapping{Name: plan.Name, Source: checked.Source, Target: checked.Target,
		Table: checked.Table, Spec: checked.Spec, Columns: checked.Columns, Extended: checked.Extended, Broad: checked.Broad,
		Qualified: checked.Qualified, Zoned: checked.Zoned, Sources: checked.Sources, IfRevision: plan.Revision}}
	if plan.TakesOver {
		p.Claims.TakeOver(plan.Name)
	}
	if plan.Revision == 0 {
		c.Mapping.IfRevision = fsm.IfAbsent
	}
	if plan.Setup.Rows > 0 {
		c.Options.RowBytes = plan.Setup.Bytes / plan.Setup.Rows
	}
	spec := mapping.SpecOf(checked.Spec)
	p.Log.View(func(s *fsm.State) {
		c.Schedule = schedule(s, plan, spec.OwnsPrefix)
		old, exists := s.Mapping(plan.Name)
		c.Options.Capped = !exists && !spec.OwnsPrefix && spec.Mode != mapping.Invalidate
		seenOrphan := plan.Setup.Existing != nil && plan.Setup.Existing.Orphan != ""
		seeksOrphans := seenOrphan || exists && mayHaveOrphans(old, spec)
		c.Options.RowsOnly = spec.Mode != mapping.Invalidate && !seeksOrphans
		c.Adopt = plan.Adopts && !exists // an existing cache may have missed changes, which its repair must not forget
		if spec.Mode == mapping.Invalidate && (plan.Adopts || !plan.Fills) {
			c.Options.RowsOnly = true
		}
		revised := string(old.Spec) != string(checked.Spec) || string(old.Columns) != string(checked.Columns)
		c.Fill = c.Fill || revised && spec.HasValues() // a new revision has never been compared
	})
	return c, nil
}

// mayHaveOrphans reports whether the fill of an existing cache should also look for keys without a row. That is a scan of all
// keys in Redis, so without a reason it is left to the spot checks.
func mayHaveOrphans(old fsm.Mapping, now mapping.Spec) bool {
	claims := now.OwnsPrefix && !mapping.SpecOf(old.Spec).OwnsPrefix
	c := old.Compared
	return claims || old.Changed != "" || old.Miss != nil || old.Spotted != nil || c != nil && (c.OrphansLeft > 0 || c.OrphansUnseen)
}

// schedule returns the daily reconciliation of a new cache. An existing schedule changes only with owns_prefix.
func schedule(s *fsm.State, plan api.CachePlan, ownsPrefix bool) *fsm.PutSchedule {
	now := uint64(time.Now().UnixMilli())
	if plan.Schedules {
		return &fsm.PutSchedule{Mapping: plan.Name, Cron: scheduleCron, JitterMs: uint64(scheduleJitter.Milliseconds()), WallMs: now,
			ReconciliationOptions: fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, RateMax: ScheduleRate, Orphans: ownsPrefix,
				Cap: api.ReconciliationCapDefault, CapPercent: api.ReconciliationCapPercentDefault, ConfirmMs: api.ReconciliationConfirmDefaultMs}}
	}
	old, _ := s.Mapping(plan.Name)
	x, scheduled := s.Schedule(plan.Name)
	partial := x.From != "" || x.To != "" || x.SamplePPM != 0
	if !scheduled || partial || mapping.SpecOf(old.Spec).OwnsPrefix == ownsPrefix {
		return nil
	}
	x.Orphans = ownsPrefix
	return &fsm.PutSchedule{Mapping: plan.Name, ReconciliationOptions: x.ReconciliationOptions, Cron: x.Cron, Zone: x.Zone,
		JitterMs: x.JitterMs, WindowFrom: x.WindowFrom, WindowTo: x.WindowTo, WallMs: now}
}
