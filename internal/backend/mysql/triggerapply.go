package mysql

import (
	"context"
	"maps"
	"slices"
)

// TriggerChange is what applying a plan does.
type TriggerChange struct {
	Create, Drop []string // names

	steps []triggerStep
}

type triggerStep struct{ statement, table, made string }

// PrepareTriggers compares a plan with the triggers that exist, and proves that the account may create them and that
// they can then run. It changes nothing. A missing privilege is a [*PrivilegeError].
//
// If a trigger differs, is on the former table after a swap, or has a definer that cannot run it, the new one is created
// before the old one is dropped: some changes may then be reported twice, but none is missed.
func (s *Schema) PrepareTriggers(ctx context.Context, plan TriggerPlan) (change TriggerChange, err error) {
	have, err := s.source.triggers(ctx, plan.mapping)
	if err != nil {
		return change, err
	}
	self, err := s.source.account(ctx, "", true)
	if err != nil {
		return change, err
	}

	for _, t := range plan.Triggers {
		old, there := have[t.Name]
		delete(have, t.Name)
		if there && s.source.same(ctx, old, t) && s.canRun(ctx, self, old.definer, plan) {
			continue
		}

		change.Create = append(change.Create, t.Name)
		create := triggerStep{t.create(t.Name), t.Table, t.Name}
		if !there {
			change.steps = append(change.steps, create)
			continue
		}

		dropStandIn := triggerStep{statement: dropTrigger(t.standIn()), table: t.Table}
		change.steps = append(change.steps, dropStandIn, triggerStep{statement: t.create(t.standIn()), table: t.Table},
			triggerStep{statement: dropTrigger(t.Name), table: old.Table}, create, dropStandIn)
	}

	change.drop(have)
	if len(change.Create) == 0 {
		return change, nil
	}
	return change, s.prove(ctx, self, plan)
}

func (c *TriggerChange) drop(have map[string]storedTrigger) {
	for _, name := range slices.Sorted(maps.Keys(have)) {
		c.Drop, c.steps = append(c.Drop, name), append(c.steps, triggerStep{statement: dropTrigger(name), table: have[name].Table})
	}
}

// needs returns what the definer of the triggers needs. Without one of the first two kinds, the application's writes
// fail; without SELECT, the triggers cannot name rows.
func (p TriggerPlan) needs() []privilege {
	needs := []privilege{{"INSERT", "quiesce_outbox"}}
	for _, t := range p.Triggers {
		needs = append(needs, privilege{"TRIGGER", t.Table}, privilege{"SELECT", t.Table})
	}
	return needs
}

// canRun reports whether a definer is known to have what the triggers need.
func (s *Schema) canRun(ctx context.Context, a account, definer string, plan TriggerPlan) bool {
	var err error
	if accountName(definer) != a.name {
		a, err = s.source.account(ctx, definer, true)
	}
	return err == nil && len(a.lacks(plan.needs()...)) == 0
}

func (s *Schema) prove(ctx context.Context, a account, plan TriggerPlan) error {
	needs := plan.needs()
	absent, err := s.absentOutboxTables(ctx)
	if err != nil {
		return err
	}
	for _, table := range absent {
		needs = append(needs, privilege{"CREATE", table})
	}
	if grants := a.lacks(needs...); len(grants) > 0 {
		return &PrivilegeError{For: "create triggers that work", Grants: grants}
	}

	var guarded bool
	if err := s.source.one(ctx, "SELECT @@log_bin AND NOT @@log_bin_trust_function_creators", &guarded); err != nil || !guarded {
		return s.source.wrap(ctx, err)
	}
	if a, err = s.source.account(ctx, "", false); err == nil && !a.may(privilege{"SUPER", everywhere}) && !a.may(privilege{"SET_USER_ID", everywhere}) {
		return ErrTriggerCreators
	}
	return err
}

// ApplyTriggers creates the triggers of a plan, and drops others of its mapping. It returns the names of the created
// ones. If it fails half-way, each trigger that exists works, and another call completes them.
func (s *Schema) ApplyTriggers(ctx context.Context, plan TriggerPlan) (made []string, err error) {
	change, err := s.PrepareTriggers(ctx, plan)
	if err != nil {
		return nil, err
	}
	return s.change(ctx, change)
}

func (s *Schema) change(ctx context.Context, change TriggerChange) (made []string, err error) {
	for _, step := range change.steps {
		if err := s.define(ctx, step.table, step.statement); err != nil {
			return made, err
		}
		if step.made != "" {
			made = append(made, step.made)
		}
	}
	return made, nil
}

// Triggers returns the names of a mapping's triggers. If the account may not see those of the mapping's table, the error
// is a [*PrivilegeError].
func (s *Schema) Triggers(ctx context.Context, mapping, table string) ([]string, error) {
	a, err := s.source.account(ctx, "", false)
	if err != nil {
		return nil, err
	}
	have, err := s.source.triggers(ctx, mapping)
	if grants := a.lacks(privilege{"TRIGGER", table}); err == nil && len(have) == 0 && len(grants) > 0 {
		err = &PrivilegeError{For: "see triggers", Grants: grants}
	}
	return slices.Sorted(maps.Keys(have)), err
}

// DropTriggers deletes the triggers of a mapping that the account may see, and returns their names.
func (s *Schema) DropTriggers(ctx context.Context, mapping string) (dropped []string, err error) {
	have, err := s.source.triggers(ctx, mapping)
	if err != nil {
		return nil, err
	}
	var change TriggerChange
	change.drop(have)
	_, err = s.change(ctx, change)
	return change.Drop, err
}

// ReportWhole writes the outbox row that makes the leader reconcile a mapping.
func (s *Schema) ReportWhole(ctx context.Context, mapping string) error {
	return s.define(ctx, "quiesce_outbox", "INSERT INTO quiesce_outbox (mapping, pk) VALUES ("+quotedText(mapping)+", "+quotedText(OutboxWhole)+")")
}

// Relayed reports whether the outbox table has no row of a mapping.
func (s *Schema) Relayed(ctx context.Context, mapping string) (bool, error) {
	rows, err := s.column(ctx, "SELECT 1 FROM quiesce_outbox WHERE mapping = ? LIMIT 1", mapping)
	return len(rows) == 0, err
}
