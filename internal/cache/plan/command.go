package plan

import (
	"context"
	"encoding/json"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/cache/doubt"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// The schedule of a new cache runs once a day, at a pace that a busy server does not notice.
const (
	ScheduleCron   = "0 2 * * *"
	ScheduleJitter = 3 * time.Hour

	// ScheduleRate is that pace, in rows a second.
	ScheduleRate = 2_000
)

func (p *Planner) catalogFor(takeOver bool) Checker {
	if takeOver {
		return p.TakingOver
	}
	return p.Catalog
}

// Command returns the command that carries out a plan without obstacles. It is refused if the mapping has changed since.
func (p *Planner) Command(ctx context.Context, plan api.CachePlan) (fsm.PutCache, error) {
	checked, err := p.catalogFor(plan.TakesOver).Check(ctx, plan.Name, plan.Spec)
	if err != nil {
		return fsm.PutCache{}, err
	}

	if plan.ConfirmsKeyForm {
		checked.Columns = catalog.Confirmed(checked.Columns)
	}

	c := fsm.PutCache{Fill: plan.Fills, File: plan.File, Mapping: fsm.PutMapping{Name: plan.Name, Source: checked.Source, Target: checked.Target,
		Table: checked.Table, Spec: checked.Spec, Columns: checked.Columns, Sources: checked.Sources,
		IfRevision: plan.Revision, Succession: checked.Succession}}
	c.Options.Unchecked = plan.InvalidatesExisting
	c.AcceptsShards = plan.AcceptsShards
	c.HasOldKeys = plan.LeavesOldKeys
	if checked.Succession != nil {
		checked.Succession.OtherShards = false // the plan has compared the tables, and has a fill if they differ
	}

	if plan.Remembers {
		c.Excluded = &fsm.Exclusions{Columns: plan.Excluded, Absent: plan.ExcludedAbsent, Tables: plan.ExcludedTables, Renamed: plan.Renamed}
	}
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
	if next := checked.Succession; next != nil && next.Leaves {
		next.Cleanup = p.plannedCleanup(plan.Name, mapping.SpecOf(p.stored(plan.Name).Spec), spec)
	}
	if next := checked.Succession; next != nil {
		var columns []mapping.Column
		_ = json.Unmarshal(checked.Columns, &columns) // the check has encoded them
		next.Residue = next.Residue.WithTemplates(p.keptTemplates(p.stored(plan.Name), spec, columns))
		next.Gained = knownAfterChange(p.stored(plan.Name), spec, mapping.Guard{Excluded: plan.Excluded, Known: next.Gained}, checked.Columns)
	}
	p.Log.View(func(s *fsm.State) {
		c.Schedule = schedule(s, plan, spec.OwnsPrefix)
		old, exists := s.Mapping(plan.Name)
		c.Options.Capped = !exists && !spec.OwnsPrefix && spec.Mode != mapping.Invalidate

		seenOrphan := plan.Setup.Existing != nil && plan.Setup.Existing.Orphan != ""
		inheritsOrphans := checked.Succession != nil && checked.Succession.Orphans
		seeksOrphans := seenOrphan || inheritsOrphans || (exists && mayHaveOrphans(old, spec))
		c.Options.RowsOnly = spec.Mode != mapping.Invalidate && !seeksOrphans

		c.Adopt = plan.Adopts && !exists // an existing cache may have missed changes, which its repair must not forget
		missesNothing := old.Captured != "" && checked.Succession != nil && checked.Succession.Backlog.Need == ""
		if old.Adopted && spec.Mode == mapping.Invalidate && missesNothing {
			c.Adopt = true
		}

		keepsKeys := plan.Adopts || !plan.Fills
		if spec.Mode == mapping.Invalidate && keepsKeys && !plan.ChangesShards {
			c.Options.RowsOnly = true
		}

		revised := string(old.Spec) != string(checked.Spec) || string(old.Columns) != string(checked.Columns)
		c.Fill = c.Fill || (revised && spec.HasValues()) // a new revision has never been compared
		if repairsSurplus(s, plan.Name) && spec.Mode == mapping.Invalidate && c.Options.RowsOnly && !plan.InvalidatesExisting {
			c.Fill = false
		}
		if revised && checked.Succession != nil && checked.Succession.Backlog.Need.Code() == fsm.CauseWrongTriggers {
			c.Fill = true // only a fill waits until the new triggers are there
		}
		if c.Fill && checked.Succession != nil {
			leaveToFill(checked.Succession, spec)
		}
	})
	return c, nil
}

// repairsSurplus reports whether the values with a dropped column are about to be invalidated. That repair compares all rows too, and
// unlike a fill, it holds up no barrier.
func repairsSurplus(s *fsm.State, name string) bool {
	need, _ := s.NeedOf(name)
	return need.Damage() == fsm.OfDroppedColumn
}

// leaveToFill removes from a backlog what the fill of the new revision repairs anyway.
func leaveToFill(next *fsm.Succession, now mapping.Spec) {
	b := &next.Backlog
	switch {
	case next.Orphans && !now.OwnsPrefix && now.Mode != mapping.Invalidate: // the fill ends this miss if it finds no orphan
		b.Miss = doubt.InheritedOrphans()
	case b.Miss != nil && !b.Miss.Orphans:
		b.Miss = nil
	}
	if b.Unreadable && now.Mode == mapping.WriteThrough { // the fill also looks for orphans if the former keys can be among the new ones
		b.Need = ""
	}
}

// mayHaveOrphans reports whether the fill of an existing cache should also look for keys without a row. That is a scan of all
// keys in Redis, so without a reason it is left to the spot checks.
func mayHaveOrphans(old fsm.Mapping, now mapping.Spec) bool {
	beginsToOwnPrefix := now.OwnsPrefix && !mapping.SpecOf(old.Spec).OwnsPrefix
	c := old.Compared
	mayHaveLeftOrphans := c != nil && (c.OrphansLeft > 0 || c.OrphansUnseen)
	return beginsToOwnPrefix || old.Changed != "" || old.Miss != nil || old.Spotted != nil || mayHaveLeftOrphans
}

// schedule returns the daily reconciliation of a new cache. An existing schedule changes only with owns_prefix.
func schedule(s *fsm.State, plan api.CachePlan, ownsPrefix bool) *fsm.PutSchedule {
	now := uint64(time.Now().UnixMilli())
	if plan.Schedules {
		return &fsm.PutSchedule{Mapping: plan.Name, Cron: ScheduleCron, JitterMs: uint64(ScheduleJitter.Milliseconds()), WallMs: now,
			Mode: fsm.ReconciliationRewrite, RateMax: ScheduleRate, Orphans: ownsPrefix,
			Cap: api.ReconciliationCapDefault, CapPercent: api.ReconciliationCapPercentDefault, ConfirmMs: api.ReconciliationConfirmDefaultMs}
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

// knownAfterChange is [mapping.Spec.KnownAfterChange] for a record. Only a cache that has written the same table vouches for its columns.
func knownAfterChange(record fsm.Mapping, spec mapping.Spec, now mapping.Guard, columns []byte) []string {
	former := mapping.SpecOf(record.Spec)
	if former.Mode == mapping.Invalidate || former.TableName() != spec.TableName() {
		former = mapping.Spec{}
	}
	if spec.Mode == mapping.Invalidate {
		return nil
	}
	return spec.KnownAfterChange(former, catalog.GuardOf(record), now, columns)
}
