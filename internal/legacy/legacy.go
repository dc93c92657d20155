package legacy

import (
	"reflect"

	"github.com/quiescehq/quiesce/client/api"
)

// names maps present names to former ones.
type names map[string]string

var serviceFields = names{"min_ready_ms": "settle_ms", "restart_wait_ms": "restart_hold_ms", "lost_wait_ms": "lost_hold_ms"}

// fields has the renamed fields of each type. Other packages name theirs in a tag, such as `legacy:"pass"`.
var fields = map[reflect.Type]names{
	reflect.TypeFor[api.Audit]():                 {"entries": "acts"},
	reflect.TypeFor[api.DrainRecord]():           {"over_budget": "overdrafts"},
	reflect.TypeFor[api.Event]():                 {"reconciliation": "pass"},
	reflect.TypeFor[api.Instance]():              {"available": "settled", "awaited_for_ms": "holds_for_ms", "reaping": "adoption", "rollout": "plan"},
	reflect.TypeFor[api.InstanceStatus]():        {"over_budget": "overdraft"},
	reflect.TypeFor[api.MappingOutbox]():         {"needs_reconciliation": "doubt"},
	reflect.TypeFor[api.NeedsReconciliation]():   {"awaits_approval": "held", "reconciliation": "pass"},
	reflect.TypeFor[api.PutService]():            serviceFields,
	reflect.TypeFor[api.Reconciliation]():        {"approval_for": "hold", "orphans": "extras"},
	reflect.TypeFor[api.ReconciliationCounts]():  {"in_flight": "hot"},
	reflect.TypeFor[api.ReconciliationKeys]():    {"in_flight": "hot", "orphan": "extra"},
	reflect.TypeFor[api.ReconciliationOptions](): {"orphans": "extras"},
	reflect.TypeFor[api.Reconciliations]():       {"reconciliations": "passes"},
	reflect.TypeFor[api.RolloutStatus]():         {"rollout": "plan"},
	reflect.TypeFor[api.Rollouts]():              {"rollouts": "plans"},
	reflect.TypeFor[api.Schedule]():              {"last_reconciliation": "last_pass"},
	reflect.TypeFor[api.Service]():               serviceFields,
}

var states = names{api.ReconciliationAwaitingApproval: "held"}

// values has the renamed values, by type and field.
var values = map[reflect.Type]map[string]names{
	reflect.TypeFor[api.Difference]():            {"class": {api.ClassOrphan: "extra"}},
	reflect.TypeFor[api.Reconciliation]():        {"state": states, "approval_for": {api.ApproveOrphans: "extras"}},
	reflect.TypeFor[api.ReconciliationStarted](): {"state": states},
}

// Codes maps present error codes to former ones.
var Codes = map[api.Code]api.Code{
	api.CodeAwaitingApproval:       "pass_held",
	api.CodeNoApprovalNeeded:       "pass_not_held",
	api.CodeReconciliationEnded:    "pass_ended",
	api.CodeReconciliationNotFound: "pass_not_found",
	api.CodeReconciliationRunning:  "pass_running",
	api.CodeRolloutNotFound:        "plan_not_found",
	api.CodeRolloutRunning:         "plan_running",
	api.CodeRolloutState:           "plan_state",
	api.CodeRolloutsFull:           "plans_full",
}
