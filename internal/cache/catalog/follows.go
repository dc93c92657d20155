package catalog

import (
	"context"
	"slices"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Follows reports whether the changes of a mapping's table arrive from now on, as far as the leader can see. Rows that are
// read after that cannot go stale unnoticed. It may be called within Log.View.
func (c *TableChecks) Follows(m fsm.Mapping) bool {
	switch way := c.Way(m); way.Name {
	case api.WayBinlog:
		return m.Captured != ""
	case api.WayTrigger:
		return !way.Checked.IsZero() && way.Fault == ""
	}
	return true
}

// Triggers returns the statements that create the triggers of a mapping. The first ones create the tables that triggers
// write to, because without them every change of the application's table would fail.
func (m Mappings) Triggers(ctx context.Context, name string, spec mapping.Spec) ([]string, error) {
	plan, err := m.servers.Sources[spec.Source].PlanTriggers(ctx, mysql.TriggerSpecOf(name, spec))
	if err != nil {
		return nil, edgeError(err)
	}
	statements := slices.Clone(mysql.OutboxTables)
	for _, trigger := range plan.Triggers {
		statements = append(statements, trigger.Statement())
	}
	return statements, nil
}
