package httpapi

import (
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
)

// levels has the level that each operation requires. New fails for an operation that is not here.
var levels = map[string]access.Level{
	"health.live": access.None, "health.ready": access.None, "health.openapi.json": access.None,
	"health.about": access.Read, "health.metrics": access.Read,

	"cluster.get": access.Read, "cluster.admit": access.Admin, "cluster.remove": access.Admin, "cluster.transfer": access.Admin,
	"cluster.lead": access.Admin, "cluster.finish_upgrade": access.Admin,
	"cluster.backup": access.Admin, "cluster.restore": access.Admin, "sources.list": access.Read, "targets.list": access.Read,
	"audit.list": access.Read, "events.stream": access.Read, "why": access.Read, "batch": access.Use,

	api.OpNewToken: access.Admin, api.OpSetTokenRights: access.Admin, api.OpRenewToken: access.Admin, api.OpEndTokenSecret: access.Admin,
	api.OpDeleteToken: access.Admin, "tokens.get": access.Admin, "tokens.list": access.Admin, "tokens.test": access.Admin,

	api.OpOpenSession: access.Use, api.OpCloseSession: access.Use, "sessions.keepalive": access.Use, "sessions.get": access.Read, "sessions.list": access.Read,

	api.OpAcquire: access.Use, api.OpRelease: access.Use, api.OpCancelWait: access.Use, api.OpDowngrade: access.Use, api.OpHandOff: access.Use,
	api.OpConfirm:      access.Use,
	api.OpForceRelease: access.Operate, api.OpRevoke: access.Operate, "locks.validate": access.Read, "locks.deadlocks": access.Read, "locks.list": access.Read,
	api.OpCampaign: access.Use, api.OpProclaim: access.Use, api.OpResign: access.Use, "elections.get": access.Read, "elections.observe": access.Read,

	api.OpPutService: access.Operate, api.OpPatchService: access.Operate, api.OpDeleteService: access.Operate, api.OpAcceptInstances: access.Operate,
	"services.get": access.Read, "services.list": access.Read, "services.endpoints": access.Read,
	api.OpRegisterInstance: access.Use, api.OpInstanceReady: access.Use, api.OpReportHealth: access.Use, api.OpDrainInstance: access.Use, api.OpReportPhase: access.Use,
	api.OpInstanceDrained: access.Use, api.OpInstanceLeft: access.Use, api.OpPauseInstance: access.Use, api.OpResumeInstance: access.Use,
	api.OpUndoDrain: access.Use, "instances.keepalive": access.Use, "instances.get": access.Read, "instances.list": access.Read,
	api.OpNewRollout: access.Operate, api.OpStartRollout: access.Operate, api.OpPauseRollout: access.Operate, api.OpResumeRollout: access.Operate,
	api.OpCancelRollout: access.Operate, "rollouts.get": access.Read, "rollouts.list": access.Read,
	api.OpNewCleanup: access.Operate, api.OpCancelCleanup: access.Operate, "cleanups.get": access.Read, "cleanups.list": access.Read,
	"transactions.list": access.Operate, "transactions.kill": access.Operate,

	api.OpPutMapping: access.Operate, api.OpDeleteMapping: access.Operate, "mappings.check": access.Operate, "mappings.get": access.Read, "mappings.list": access.Read,
	api.OpDiscardMapping: access.Operate, "caches.remove": access.Operate, "sources.table": access.Operate, "sources.tables": access.Operate,
	"targets.search": access.Operate, api.OpEnqueue: access.Use, api.OpPrepare: access.Use, api.OpSubmitPrepared: access.Use, api.OpCancelPrepared: access.Use,
	api.OpPauseOutbox: access.Operate, api.OpResumeOutbox: access.Operate, "outbox.replay": access.Operate, "outbox.discard": access.Operate,
	"outbox.nudge": access.Use, "outbox.wait": access.Use, "outbox.stats": access.Read,
	"outbox.list": access.Operate, "outbox.dead": access.Operate, "outbox.prepared": access.Operate,
	"caches.list": access.Read, "caches.get": access.Read, "caches.history": access.Read, "caches.wait": access.Read, api.OpRepairCache: access.Operate,
	api.OpPutCache: access.Operate, "caches.plan": access.Read, "caches.survey": access.Operate, "caches.survey_all": access.Operate,
	"caches.barrier": access.Use, "caches.watermarks": access.Read, "keys.check": access.Operate, "keys.timeline": access.Operate,
	api.OpStartReconciliation: access.Operate, api.OpPauseReconciliation: access.Operate, api.OpResumeReconciliation: access.Operate,
	api.OpCancelReconciliation: access.Operate, api.OpApproveReconciliation: access.Operate,
	"reconciliations.get": access.Read, "reconciliations.list": access.Read, "reconciliations.differences": access.Operate,
	"reconciliations.orphans": access.Operate,
	api.OpPutSchedule:         access.Operate, api.OpDeleteSchedule: access.Operate, "schedules.get": access.Read, "schedules.list": access.Read,
}

// need is a required level for some names.
type need struct {
	level   access.Level
	names   []string
	missing *refusal // the object of the command does not exist, so the command is not logged: someone else could have created the object by then
}

func use(names ...string) (need, bool)     { return need{level: access.Use, names: names}, true }
func operate(names ...string) (need, bool) { return need{level: access.Operate, names: names}, true }

func noSuch(code api.Code, id any) *refusal {
	return problem(code, fmt.Sprintf("no such %s: %v", strings.ReplaceAll(strings.TrimSuffix(string(code), "_not_found"), "_", " "), id))
}

// foreign reports whether a session belongs to another token.
func (v view) foreign(session string, who caller) bool {
	have, ok := v.Session(session)
	return ok && have.Token != who.Token
}

// needs returns what a command requires: the level for every name that it concerns, and for each source or target that
// it makes the cluster use with its own accounts. For an object that is identified by a number, the names in it count.
// The bool is false if the object does not exist, or is not applied here yet.
//
// After a session has ended, its caller may still use what belonged to it: a request is repeated if its answer was
// lost, and the first attempt may have ended the session.
func (v view) needs(c fsm.Command, who caller) (need, bool) {
	switch c := c.(type) {
	case fsm.Omitted, fsm.OpenSession, fsm.ReleaseLock, fsm.ConfirmLock, fsm.DowngradeLock, fsm.HandOffLock: // the state checks who owns the session
		return use()
	case fsm.AcquireLock:
		names := make([]string, len(c.Wants))
		for i, w := range c.Wants {
			names[i] = w.Name
		}
		return use(names...)
	case fsm.SetLockValue:
		return use(c.Name)
	case fsm.CloseSession:
		if v.foreign(c.ID, who) {
			return operate(access.All)
		}
		_, known := v.Session(c.ID) // otherwise the state returns the reason
		return need{level: access.Use}, known
	case fsm.CancelTicket:
		t, ok := v.Ticket(c.ID)
		switch {
		case !ok:
			return need{missing: noSuch(api.CodeTicketNotFound, c.ID)}, false
		case v.foreign(t.Session(), who):
			return operate(v.names("tickets", fmt.Sprint(c.ID))...)
		}
		return use()
	case fsm.ForceReleaseLock:
		return operate(c.Name)
	case fsm.RevokeLock:
		return operate(c.Name)
	case fsm.NewToken, fsm.SetTokenRights, fsm.RenewToken, fsm.EndTokenSecret, fsm.DeleteToken:
		return need{level: access.Admin, names: []string{access.All}}, true
	}
	if n, known, is := v.needsOfServices(c, who); is {
		return n, known
	}
	if n, known, is := v.needsOfCacheSync(c, who); is {
		return n, known
	}
	return need{level: access.Admin, names: []string{access.All}}, true // a command that is missing above; a test fails
}

func (v view) needsOfServices(c fsm.Command, who caller) (n need, known, is bool) {
	is = true
	row := func(table string, id uint64, missing api.Code) {
		names := v.names(table, fmt.Sprint(id))
		if n, known = operate(names...); names == nil {
			n, known = need{missing: noSuch(missing, id)}, false
		}
	}
	instance := func(id string) {
		x, ok := v.Instance(id)
		if !ok {
			n, known = need{missing: noSuch(api.CodeInstanceNotFound, id)}, false
			return
		}
		if n, known = use(x.Service); v.foreign(x.Session, who) {
			n, known = operate(x.Service)
		}
	}
	switch c := c.(type) {
	case fsm.PutService:
		names := append([]string{c.Name}, c.DependsOn...)
		if c.Cleanup != nil {
			names = append(names, c.Cleanup.Target)
		}
		n, known = operate(names...)
	case fsm.DeleteService:
		n, known = operate(c.Name)
	case fsm.AcceptInstances:
		n, known = operate(c.Service)
	case fsm.RegisterInstance:
		n, known = use(c.Service)
	case fsm.SetInstanceReady:
		instance(c.ID)
	case fsm.ReportHealth:
		instance(c.ID)
	case fsm.DrainInstance:
		instance(c.ID)
	case fsm.ReportPhase:
		instance(c.ID)
	case fsm.FinishInstance:
		instance(c.ID)
	case fsm.PauseInstance:
		instance(c.ID)
	case fsm.ResumeInstance:
		instance(c.ID)
	case fsm.UndoDrain:
		instance(c.ID)
	case fsm.ReportConnections:
		instance(c.ID)
	case fsm.NewRollout:
		n, known = operate(c.Rules.Services...)
	case fsm.StartRollout:
		row("rollouts", c.ID, api.CodeRolloutNotFound)
	case fsm.PauseRollout:
		row("rollouts", c.ID, api.CodeRolloutNotFound)
	case fsm.ResumeRollout:
		row("rollouts", c.ID, api.CodeRolloutNotFound)
	case fsm.CancelRollout:
		row("rollouts", c.ID, api.CodeRolloutNotFound)
	case fsm.NewCleanup:
		n, known = operate(c.Target)
	case fsm.CancelCleanup:
		row("cleanups", c.ID, api.CodeCleanupNotFound)
	default:
		is = false
	}
	return n, known, is
}

func (v view) needsOfCacheSync(c fsm.Command, who caller) (n need, known, is bool) {
	is = true
	reconciliation := func(id uint64) {
		names := v.names("reconciliations", fmt.Sprint(id))
		if n, known = operate(names...); names == nil {
			n, known = need{missing: noSuch(api.CodeReconciliationNotFound, id)}, false
		}
	}
	prepared := func(id uint64) {
		p, ok := v.Prepared(id)
		n, known = use()
		if id > v.Token() { // not issued yet, and the next one may be of another token
			n, known = need{missing: problem(api.CodePreparedNotFound, "no such prepared events")}, false
		}
		if ok && p.By != who.Counted() {
			n, known = operate(mappingsOf(p.Events)...)
		}
	}
	switch c := c.(type) {
	case fsm.PutMapping:
		n, known = operate(append([]string{c.Name, c.Source, c.Target}, c.Sources...)...)
	case fsm.PutCache:
		n, known = operate(append([]string{c.Mapping.Name, c.Mapping.Source, c.Mapping.Target}, c.Mapping.Sources...)...)
	case fsm.DeleteMapping:
		n, known = operate(c.Name)
	case fsm.BeginRemoval:
		names := []string{c.Name, c.Keys.Target}
		for _, former := range c.Former {
			names = append(names, former.Target)
		}
		n, known = operate(names...)
	case fsm.EnqueueEvents:
		n, known = use(mappingsOf(c.Events)...)
	case fsm.PrepareEvents:
		n, known = use(mappingsOf(c.Events)...)
	case fsm.SubmitPrepared:
		prepared(c.ID)
	case fsm.CancelPrepared:
		prepared(c.ID)
	case fsm.PauseOutbox:
		n, known = operate(scopeName(c.Name))
	case fsm.ResumeOutbox:
		n, known = operate(scopeName(c.Name))
	case fsm.ReplayEvents:
		n, known = operate(mappingsOf(c.Rows)...)
	case fsm.DiscardEvents:
		n, known = operate(mappingsOf(c.Rows)...)
	case fsm.StartReconciliation:
		n, known = operate(c.Mapping)
	case fsm.PauseReconciliation:
		reconciliation(c.ID)
	case fsm.ResumeReconciliation:
		reconciliation(c.ID)
	case fsm.CancelReconciliation:
		reconciliation(c.ID)
	case fsm.ApproveReconciliation:
		reconciliation(c.ID)
	case fsm.PutSchedule:
		n, known = operate(c.Mapping)
	case fsm.DeleteSchedule:
		n, known = operate(c.Mapping)
	default:
		is = false
	}
	return n, known, is
}

// scopeName returns the name that a pause concerns; for a pause of everything, that is all names.
func scopeName(name string) string {
	if name == "" {
		return access.All
	}
	return name
}

// mappingsOf returns the mappings of rows. Rows of one mapping stand together.
func mappingsOf(rows []fsm.RowRef) (names []string) {
	for _, r := range rows {
		if len(names) == 0 || names[len(names)-1] != r.Mapping {
			names = append(names, r.Mapping)
		}
	}
	return names
}

// names returns the names that a row of a table concerns, or nil if it does not exist.
func (v view) names(table, key string) []string {
	switch table {
	case "locks", "services", "mappings", "schedules", "sources", "targets":
		return []string{key}
	case "instances":
		if x, ok := v.Instance(key); ok {
			return []string{x.Service}
		}
	case "tickets":
		if t, ok := v.Ticket(number(key)); ok {
			names := make([]string, len(t.Acquire.Wants))
			for i, w := range t.Acquire.Wants {
				names[i] = w.Name
			}
			return names
		}
	case "rollouts":
		if x, ok := v.Rollout(number(key)); ok {
			return x.Rules.Services
		}
	case "cleanups":
		if x, ok := v.Cleanup(number(key)); ok {
			return []string{x.Target}
		}
	case "reconciliations":
		if x, ok := v.Reconciliation(number(key)); ok {
			return []string{x.Mapping}
		}
	case "prepared":
		if x, ok := v.Prepared(number(strings.TrimPrefix(key, "p"))); ok {
			return mappingsOf(x.Events)
		}
	case "events", "dead":
		mapping, _, _ := strings.Cut(key, "\x00")
		return []string{mapping}
	}
	return nil
}

// visible reports whether a caller may see a row of a table at a level. A session is visible to the token that opened
// it, and to callers that may see everything.
func (v view) visible(who caller, l access.Level, table, key string) bool {
	if table == "sessions" {
		have, _ := v.Session(key)
		return have.Token == who.Token || who.rights.Cover(l, access.All)
	}
	names := v.names(table, key)
	if names == nil {
		names = []string{access.All}
	}
	return who.permit(l, names...) == nil
}
