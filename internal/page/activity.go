package page

import (
	"cmp"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
)

func activity(r *reader) data {
	audit := list[api.Audit](r, "/v1/audit")
	if audit == nil {
		return nil
	}
	for i, entry := range audit.Entries {
		// The only detail of a switch is its new position.
		if switched := entry.Action + " " + strings.Join(entry.Details, " "); deeds[switched] != "" {
			audit.Entries[i].Action, audit.Entries[i].Details = switched, nil
		}
		if name, isCache := strings.CutPrefix(entry.Subject, "mapping "); isCache && strings.HasPrefix(entry.Action, "outbox.") {
			audit.Entries[i].Subject = "cache " + name
		}
	}
	return data{"Audit": audit}
}

// deed returns an action of the audit log in words. One that this version does not know keeps its name.
func deed(action string) string { return cmp.Or(deeds[action], action) }

var deeds = map[string]string{
	"caches.plan":                 "Planned a cache",
	"caches.put":                  "Added or changed a cache",
	"caches.remove":               "Began to remove a cache",
	"caches.repair":               "Started a repair",
	"caches.survey_all":           "Looked for the keys of all tables",
	"caches.survey":               "Looked for the keys of a table",
	"cleanups.cancel":             "Cancelled a cleanup",
	"cleanups.new":                "Started a cleanup",
	"cluster.admit":               "Admitted a node",
	"cluster.backup":              "Saved a backup",
	"cluster.finish_upgrade":      "Finished the upgrade",
	"cluster.lead":                "Chose the leader",
	"cluster.remove":              "Removed a node",
	"cluster.restore":             "Restored a backup",
	"cluster.transfer":            "Handed over the leadership",
	"instances.drain":             "Drained an instance",
	"instances.pause":             "Paused an instance",
	"instances.resume":            "Resumed an instance",
	"instances.undo":              "Undid a drain",
	"keys.check":                  "Looked up a row",
	"keys.timeline":               "Read the deliveries of a row",
	"locks.cancel":                "Ended a wait for a lock",
	"locks.force-release":         "Took a lock by force",
	"locks.revoke":                "Asked for a lock back",
	"locks.revoked":               "Took a lock that was not given back",
	"mappings.check":              "Checked a cache",
	"mappings.delete":             "Removed a cache",
	"mappings.discard":            "Discarded the events of a cache",
	"mappings.put":                "Added or changed a cache",
	"outbox.dead":                 "Listed dead letters",
	"outbox.discard":              "Discarded dead letters",
	"outbox.list":                 "Listed pending changes",
	"outbox.pause":                "Paused deliveries",
	"outbox.prepared":             "Listed prepared events",
	"outbox.replay":               "Tried dead letters again",
	"outbox.resume":               "Resumed deliveries",
	"position.forget":             "Forgot the position in the binary log",
	"reconciliation.keep":         "Kept the keys without a row",
	"reconciliation.approve":      "Approved a reconciliation",
	"reconciliations.cancel":      "Cancelled a reconciliation",
	"reconciliations.orphans":     "Listed the keys without a row",
	"reconciliations.differences": "Read the differences of a reconciliation",
	"reconciliations.pause":       "Paused a reconciliation",
	"reconciliations.resume":      "Resumed a reconciliation",
	"reconciliations.start":       "Started a reconciliation",
	"rollouts.cancel":             "Cancelled a rollout",
	"rollouts.new":                "Created a rollout",
	"rollouts.pause":              "Paused a rollout",
	"rollouts.resume":             "Resumed a rollout",
	"rollouts.start":              "Started a rollout",
	"schedules.delete":            "Removed a schedule",
	"schedules.put":               "Scheduled reconciliations",
	"services.accept":             "Accepted fewer instances",
	"services.delete":             "Removed a service",
	"services.freeze true":        "Froze a service",
	"services.freeze false":       "Unfroze a service",
	"services.patch":              "Changed a service",
	"services.put":                "Added or changed a service",
	"services.read_only true":     "Made a service read-only",
	"services.read_only false":    "Made a service writable",
	"sources.table":               "Read the columns of a table",
	"sources.tables":              "Listed the tables of a source",
	"targets.search":              "Looked for the keys of other programs",
	"token.delete":                "Removed a token",
	"token.end-secret":            "Ended the former secret of a token",
	"token.new":                   "Created a token",
	"token.renew":                 "Renewed a token",
	"token.rights":                "Changed the rights of a token",
	"tokens.get":                  "Looked up a token",
	"tokens.list":                 "Listed the tokens",
	"tokens.test":                 "Tested the rights of a token",
	"transactions.kill":           "Killed a transaction",
	"transactions.list":           "Listed open transactions",
}
