package httpapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/quiescehq/quiesce/client/api"
)

// opText is the description of an operation in the document.
type opText struct {
	summary, description string
	accepted             string     // meaning of status 202; empty if it is never returned
	errors               []api.Code // besides those in errorsEverywhere
}

func doc(summary, description string, errors ...api.Code) opText {
	return opText{summary: summary, description: description, errors: errors}
}

func (t opText) accepts(why string) opText {
	t.accepted = why
	return t
}

// errorsEverywhere are the errors that any operation may return.
var errorsEverywhere = []api.Code{
	api.CodeMalformed, api.CodeInvalid, api.CodeMediaType,
	api.CodeBodyTooLarge, api.CodeURITooLong, api.CodeHeadersTooLarge,
	api.CodeTokenNeeded, api.CodeTokenInvalid, api.CodeForbidden, api.CodeTokenShare,
	api.CodeHostUnknown, api.CodeCrossOrigin,
	api.CodeKeyReused, api.CodeKeyAcknowledged, api.CodeKeysOutstanding, api.CodeStateFull, api.CodeOlderVersion,
	api.CodeNotApplied, api.CodeNoLeader, api.CodeDraining, api.CodeOverloaded, api.CodeOutcomeUnknown, api.CodeInternal,
}

// errorsText lists codes with their statuses and meanings.
func errorsText(codes []api.Code) string {
	lines := make([]string, len(codes))
	for i, code := range codes {
		lines[i] = fmt.Sprintf("- `%s` (%d): %s", code, api.Meanings[code].Status, api.Meanings[code].Title)
	}
	return strings.Join(lines, "\n")
}

// allCodes returns the codes in api.Meanings, in a constant order.
func allCodes() []any {
	var codes []any
	for code := range api.Meanings {
		codes = append(codes, string(code))
	}
	slices.SortFunc(codes, func(a, b any) int { return cmp.Compare(a.(string), b.(string)) })
	return codes
}

const introduction = `Locks, shutdown and cache synchronisation, in one replicated log.

Any node accepts any request, and forwards it to the leader if necessary. Durations are milliseconds and end in _ms.

**Retries.** An answer 503 means that nothing was applied: send the request again. 504 means that it may or may not
have been applied: send it again with the same Idempotency-Key, and you get the answer to the first attempt.

**Reads** show everything that was acknowledged before. With consistency=stale any node answers from its own state,
also without a leader.

**Errors** are application/problem+json. Programs should use the field code. Besides the codes of an operation, each
can answer:

`

// tags are the groups of operations, in the order of the document.
var tags = []*huma.Tag{
	{Name: "sessions", Description: "Leases that locks belong to"},
	{Name: "locks", Description: "Exclusive and shared locks, and semaphores, each with a fencing token"},
	{Name: "elections", Description: "Locks with a value that observers see"},
	{Name: "services", Description: "Programs with several instances, and how many of these may be unavailable"},
	{Name: "instances", Description: "Running processes of services, and how they stop"},
	{Name: "rollouts", Description: "Restarts or stops of many instances, in order and within their budgets"},
	{Name: "cleanups", Description: "Removal of cache keys by pattern"},
	{Name: "caches", Description: "Whether the keys of a mapping are correct, and as of when"},
	{Name: "barrier", Description: "The wait after a commit, which lets an application read its own writes from its caches"},
	{Name: "watermarks", Description: "The times in Redis as of which its caches are current"},
	{Name: "surveys", Description: "Searches of Redis for the keys in which an application caches its tables"},
	{Name: "mappings", Description: "Rules that create a cache key and its value from a row, and their schedules"},
	{Name: "outbox", Description: "Events: notices that the cache keys of a row may be stale"},
	{Name: "keys", Description: "Single rows with their cache keys"},
	{Name: "reconciliations", Description: "Comparisons of a table with its cache"},
	{Name: "schedules", Description: "Repeated reconciliations"},
	{Name: "sources", Description: "MySQL servers"},
	{Name: "targets", Description: "Redis servers"},
	{Name: "transactions", Description: "Long transactions in MySQL"},
	{Name: "batch", Description: "Many operations in one request"},
	{Name: "events", Description: "A stream of changes"},
	{Name: "why", Description: "Explanations of what something waits for"},
	{Name: "audit", Description: "What operators did"},
	{Name: "tokens", Description: "Access tokens and their permissions"},
	{Name: "cluster", Description: "Nodes, leadership, backups"},
	{Name: healthTag, Description: "Probes, metrics and this document"},
}

// opTexts has one description for each operation. A test fails if an operation has none, or returns an error that is
// not listed here.
var opTexts = map[string]opText{
	"health.about": doc("What is this?",
		"Name, version and links, for a first look with a browser."),
	"health.live": doc("Does this node's process respond?",
		"It does not depend on the cluster. It is also 200 while the node stops, because a restart would not help."),
	"health.ready": doc("Can this node serve requests?",
		"For load balancers and readiness probes: 503 while the node starts or stops.",
		api.CodeNotReady),
	"health.metrics": doc("Read this node's metrics",
		"In the text format of Prometheus."),
	"health.openapi.json": doc("Read this document",
		"OpenAPI 3.1, generated from the types that the server decodes."),

	"cluster.get": doc("Read the cluster's nodes and its leader",
		"As the responding node sees them. Nodes also respond while there is no leader."),
	"cluster.admit": doc("Admit a node that asks to join",
		"It also lets a member rejoin that has lost its data directory. Admitting any other member changes nothing.",
		api.CodeNodeNotFound, api.CodeUnsafe, api.CodeChangeRunning, api.CodeTransferFailed),
	"cluster.remove": doc("Remove a node from the cluster",
		"Refused if the remaining nodes would have no majority. To remove the leader, transfer the leadership first.",
		api.CodeNodeNotFound, api.CodeUnsafe, api.CodeChangeRunning, api.CodeTransferFailed),
	"cluster.transfer": doc("Transfer the leadership to another node",
		"The healthy voter with the longest log becomes the leader. There is no idempotency key: if you send it twice, the leadership moves twice.",
		api.CodeUnsafe, api.CodeChangeRunning, api.CodeTransferFailed),
	"cluster.lead": doc("Transfer the leadership to a chosen node",
		"It changes nothing if that node leads already.",
		api.CodeNodeNotFound, api.CodeUnsafe, api.CodeChangeRunning, api.CodeTransferFailed),
	"cluster.finish_upgrade": doc("Finish an upgrade",
		`The cluster then uses all commands of this version, and its nodes cannot go back to the earlier one. It is refused
while a node is older. Repeating it changes nothing.`,
		api.CodeOlderVersion, api.CodeChangeRunning),
	"cluster.backup": doc("Download a backup of the replicated state",
		"It has everything that was acknowledged before the request. The cluster continues to work meanwhile.",
		api.CodeNotFound),
	"cluster.restore": doc("Replace the state by a backup",
		`Fencing tokens continue above all earlier ones, and sessions get their full TTL. Try it with dry_run first. The
leader saves the replaced state to a file. Stream the backup: curl -X POST -T FILE.`,
		api.CodeNotFound, api.CodeBackupDamaged, api.CodeBackupNewer, api.CodeBackupForeign,
		api.CodeTokensExhausted, api.CodeRestoreRunning, api.CodeStateUnsaved, api.CodeUnsafe),
	"sources.list": doc("List the MySQL servers",
		"Those that the nodes name in their configuration, how the responding node sees them, and which nodes reach them."),
	"sources.table": doc("Describe a table",
		"With its columns and unique keys, from which a mapping can be made.",
		api.CodeMappingInvalid, api.CodeSourceUnreachable),
	"sources.tables": doc("List the tables of a source",
		"Those that the account of the nodes may see.",
		api.CodeMappingInvalid, api.CodeSourceUnreachable),
	"targets.list": doc("List the Redis servers",
		"Those that the nodes name in their configuration, how the responding node sees them, and which nodes reach them."),
	"targets.search": doc("Look for the keys of other programs",
		`Scans Redis for about a second, and returns a key for each pattern under which it meets one that belongs to no cache. Repeat
the request with the cursor until the response has none. A new cache can own the patterns that are left. It changes nothing.`,
		api.CodeMappingInvalid, api.CodeTargetUnreachable),

	api.OpOpenSession: doc("Open a session",
		`A session is a lease. If it is not renewed in time, it ends and its locks are released. Send a keepalive three
times per TTL.`,
		api.CodeSessionsFull, api.CodeSessionExists),
	api.OpCloseSession: doc("Close a session",
		"Its locks are released, and its waits end.",
		api.CodeSessionNotFound),
	"sessions.keepalive": doc("Renew sessions",
		`The answer has one entry per session, in the same order. It marks sessions that have ended, and lists locks that the session should release.
It also lists the tokens that each session still holds: stop the work of a lock that is missing there.`),
	"sessions.get": doc("Read one session",
		"With the number of its locks and waits.",
		api.CodeSessionNotFound),
	"sessions.list": doc("List sessions",
		"In the order of their ids.",
		api.CodeIndexAhead),

	"batch": doc("Apply many operations in one log entry",
		`This is not a transaction: each operation is applied or refused separately, and has its own result. An
idempotency key is for the whole batch.`),

	api.OpAcquire: doc("Take locks, or wait for them",
		`Several names are granted together or not at all. Each grant has a fencing token: pass it to the resource that the
lock protects. With wait_ms, the request waits in the queues of its locks. It keeps its position after a lost
connection or a change of the leader.`,
		api.CodeSessionNotFound, api.CodeLockHeld, api.CodeLockWaitTimeout, api.CodeTicketNotFound,
		api.CodeTicketEnded, api.CodeWaitCancelled, api.CodeReentrancyLimit, api.CodeLocksFull, api.CodeTicketsFull).
		accepts("Still waiting: send only {\"ticket\": …} to continue the wait"),
	api.OpRelease: doc("Release locks",
		"All or none. If the owner has acquired a lock several times, it must release it as often.",
		api.CodeNotHolder, api.CodeSessionNotFound),
	api.OpConfirm: doc("Confirm that grants have arrived",
		`For grants that were acquired with confirm and answered as unconfirmed. From now on their hold_at_least_ms and
lock_delay_ms apply. Begin the work only after this request has succeeded; if you give up, release the grants as unused.`,
		api.CodeNotHolder, api.CodeSessionNotFound),
	api.OpCancelWait: doc("Cancel a wait",
		`If the lock was granted but not claimed, it is released. With a reason, the request is recorded in the audit.`,
		api.CodeTicketNotFound, api.CodeTicketEnded),
	api.OpDowngrade: doc("Turn an exclusive lock into a shared one",
		"The token stays valid, and no writer gets the lock in between.",
		api.CodeNotHolder, api.CodeSessionNotFound),
	api.OpHandOff: doc("Pass a lock to a waiter",
		`In one step, so no other client can take it in between. With the level operate for the name, the session may be that
of another access token, except in a batch.`,
		api.CodeNotHolder, api.CodeNoSuccessor, api.CodeSessionNotFound),
	api.OpRevoke: doc("Ask for a lock, and take it after a deadline",
		"The holders are notified in the response to their next keepalive. Those that have not released it in time lose it.",
		api.CodeNotHolder),
	api.OpForceRelease: doc("Take a lock from its holders now",
		"The holders are not notified, so only resources that check fencing tokens are safe from their writes. Revoke gives them time. "+
			"Without a token, this also ends the delay of the lock.",
		api.CodeNotHolder),
	"locks.validate": doc("Is a fencing token still valid?",
		"For resources that cannot store the highest token themselves."),
	"locks.deadlocks": doc("List deadlocks",
		"Each is a cycle of waits. It ends when a wait times out or a ticket is cancelled."),
	"locks.list": doc("List locks with their holders and queues",
		"Only locks that have a holder or a waiter, ordered by name.",
		api.CodeIndexAhead),

	api.OpCampaign: doc("Become a candidate in an election",
		`An election is an exclusive lock with a value that observers see. The answer comes with a grant as soon as the
caller is the leader.`,
		api.CodeSessionNotFound, api.CodeLockHeld, api.CodeLockWaitTimeout, api.CodeTicketNotFound,
		api.CodeTicketEnded, api.CodeWaitCancelled, api.CodeReentrancyLimit, api.CodeLocksFull, api.CodeTicketsFull).
		accepts("Still a candidate: send only {\"ticket\": …} to continue the wait"),
	api.OpProclaim: doc("Change the value of a leader",
		"Observers receive the new value.",
		api.CodeNotHolder, api.CodeSessionNotFound),
	api.OpResign: doc("Resign as the leader of an election",
		"The first candidate becomes the leader, or a given one.",
		api.CodeNotHolder, api.CodeNoSuccessor, api.CodeSessionNotFound),
	"elections.get": doc("Read the leader of an election",
		"With index and wait_ms, it responds when the leader or its value changes."),
	"events.stream": doc("Follow changes",
		`Server-sent events from any node, in the order of the log. The stream ends when its node stops. Connect again to any
node, with the last id as index.`,
		api.CodeStreamsFull),
	"elections.observe": doc("Follow the leader of an election",
		`Server-sent events: first the present leader, then each change. The stream ends when its node stops or no longer
leads the cluster. Connect again, also after an answer 503, after which the EventSource of browsers does not retry.`,
		api.CodeStreamsFull),

	"audit.list": doc("List what operators did",
		"Newest first. The last 10,000 entries are kept. prefix is the beginning of the subject.",
		api.CodeIndexAhead),

	api.OpPutService: doc("Declare a service with all of its rules",
		`An absent field gets its default. Only read_only and freeze keep their values if they are absent, so an
application can declare its service at each start without undoing what an operator has set. To change single
fields, send a PATCH.`,
		api.CodeVersionMismatch, api.CodeServicesFull, api.CodeDependencyCycle, api.CodeServerUnknown),
	api.OpPatchService: doc("Change some rules of a service",
		`A JSON merge patch: an absent field keeps its value, and null sets the default. A service has one budget: setting
any of max_unavailable, max_unavailable_percent, min_available and min_available_percent
replaces the present one.`,
		api.CodeServiceNotFound, api.CodeVersionMismatch, api.CodeDependencyCycle, api.CodeServerUnknown),
	api.OpDeleteService: doc("Delete a service",
		"Refused while it has running instances.",
		api.CodeServiceNotFound, api.CodeServiceInUse, api.CodeVersionMismatch),
	api.OpAcceptInstances: doc("Accept the present number of instances",
		"For a service that was made smaller on purpose: the missing instances no longer count as unavailable.",
		api.CodeServiceNotFound),
	"services.get": doc("Read one service",
		"Its rules, and how many instances are available.",
		api.CodeServiceNotFound),
	"services.endpoints": doc("Which instances serve requests?",
		`The instances that are ready, including those that wait for their drain. Instances without an address are not
listed. With an index, the answer comes when this list changes.`,
		api.CodeServiceNotFound, api.CodeIndexAhead),
	"services.list": doc("List services",
		"In the order of their names.",
		api.CodeIndexAhead),
	api.OpNewToken: doc("Create an access token",
		`Choose a random secret and send its hash, so that only you know the secret. The token is qt1.ID.SECRET, with the id
from the answer and the secret in base64url. The command quiesce token new does all this.`,
		api.CodeTokenExists, api.CodeTokensFull),
	api.OpSetTokenRights: doc("Replace the permissions of an access token",
		"They apply at once, also to waiting requests and open streams.",
		api.CodeTokenNotFound, api.CodeVersionMismatch),
	api.OpRenewToken: doc("Add a secret to an access token",
		"Both secrets are valid until the former one is ended. Sessions, locks and idempotency keys stay.",
		api.CodeTokenNotFound, api.CodeTokenRenewed),
	api.OpEndTokenSecret: doc("End the former secret of an access token",
		"The newest secret stays valid.",
		api.CodeTokenNotFound),
	api.OpDeleteToken: doc("Revoke an access token",
		"It is refused from now on. Its sessions end after their TTL, like those of a crashed client.",
		api.CodeTokenNotFound),
	"tokens.get": doc("Read one access token",
		"Without its secret, which is not stored.",
		api.CodeTokenNotFound),
	"tokens.list": doc("List access tokens",
		"Without their secrets.",
		api.CodeIndexAhead),
	"tokens.test": doc("May an access token do this?",
		"Explains the decision about a request without sending it.",
		api.CodeTokenNotFound),
	"why": doc("Why is something waiting?",
		`Explains an instance, a service, a rollout, a lock, a cache, a reconciliation or the cluster, with the cause of
each cause, and what an operator can do. The cluster is explained without a leader too.`,
		api.CodeInstanceNotFound, api.CodeServiceNotFound, api.CodeRolloutNotFound, api.CodeMappingNotFound, api.CodeReconciliationNotFound),

	api.OpRegisterInstance: doc("Register a starting instance",
		`An older instance with the same name counts as ended. If its process still runs, the name is refused. Report
the instance as ready as soon as it serves.`,
		api.CodeNameInUse, api.CodeInstancesFull, api.CodeServicesFull, api.CodeSessionsFull, api.CodeSessionExists),
	api.OpInstanceReady: doc("Report that an instance serves",
		"It counts as available when it has been ready for min_ready_ms.",
		api.CodeInstanceNotFound, api.CodeInstanceState, api.CodeStaleIncarnation, api.CodeFenced),
	api.OpReportHealth: doc("Report that an instance fails its ready check, or passes it again",
		"A failing instance is not available, is no endpoint, and stops a rollout. It keeps its lease and its locks.",
		api.CodeInstanceNotFound, api.CodeStaleIncarnation, api.CodeOlderVersion),
	api.OpDrainInstance: doc("Ask an instance to stop",
		"It waits until the disruption budget of its service allows the stop, and continues to serve meanwhile.",
		api.CodeInstanceNotFound, api.CodeInstanceState, api.CodeStaleIncarnation, api.CodeFenced,
		api.CodeTicketsFull),
	api.OpReportPhase: doc("Report the phase of a drain",
		"After the phase locks, the drain cannot be undone. If it was undone before, the report is refused, and the instance continues to serve.",
		api.CodeInstanceNotFound, api.CodeInstanceState, api.CodeStaleIncarnation, api.CodeFenced,
		api.CodeMappingNotFound, api.CodePKInvalid, api.CodeTableChanged, api.CodeSourceUnreachable),
	api.OpPauseInstance: doc("Take an instance out of service for a while",
		"Its process continues to run. Refused if the disruption budget does not allow it, unless it is forced.",
		api.CodeInstanceNotFound, api.CodeInstanceState, api.CodeStaleIncarnation, api.CodeFenced,
		api.CodeBudgetExhausted),
	api.OpResumeInstance: doc("Let a paused instance serve again",
		"It is notified in the response to its keepalive.",
		api.CodeInstanceNotFound, api.CodeInstanceState, api.CodeStaleIncarnation, api.CodeFenced),
	api.OpUndoDrain: doc("Undo a drain",
		"The instance continues to serve. Possible until it has released its locks.",
		api.CodeInstanceNotFound, api.CodeInstanceState, api.CodeStaleIncarnation, api.CodeFenced,
		api.CodeNotUndoable),
	api.OpInstanceDrained: doc("Report that an instance is ready to exit",
		"It has finished its work.",
		api.CodeInstanceNotFound, api.CodeInstanceState, api.CodeStaleIncarnation, api.CodeFenced),
	api.OpInstanceLeft: doc("Report that an instance exits",
		"The next instance can be drained as soon as the budget allows it.",
		api.CodeInstanceNotFound, api.CodeInstanceState, api.CodeStaleIncarnation, api.CodeFenced),
	"instances.keepalive": doc("Renew an instance's lease",
		`The answer tells the instance to serve, pause or stop. With after and wait_ms, it comes when that changes. Status
410 means that the instance has ended: stop serving. With answered, the leader can tell a release that fails its requests.`,
		api.CodeFenced),
	"instances.get": doc("Read one instance",
		"With its history, and its position in the queue of drains.",
		api.CodeInstanceNotFound),
	"instances.list": doc("List instances",
		"In the order of their ids.",
		api.CodeIndexAhead),

	api.OpNewRollout: doc("Create a rollout",
		`It restarts or stops the instances of some services, in order and within their budgets. It is a draft until it
is started. With dry_run, no rollout is created: the answer shows its steps and how long it may take.`,
		api.CodeServiceNotFound, api.CodeRolloutRunning, api.CodeRolloutsFull, api.CodeZeroNotAllowed),
	api.OpStartRollout: doc("Start a rollout",
		"The first instances are asked to stop.",
		api.CodeRolloutNotFound, api.CodeRolloutState, api.CodeRolloutRunning, api.CodeServiceNotFound),
	api.OpPauseRollout: doc("Pause a rollout",
		"Running drains continue, and no further one begins.",
		api.CodeRolloutNotFound, api.CodeRolloutState),
	api.OpResumeRollout: doc("Resume a rollout",
		"This includes a rollout that waits after its canary.",
		api.CodeRolloutNotFound, api.CodeRolloutState),
	api.OpCancelRollout: doc("Cancel a rollout",
		"Instances that were asked to stop continue to serve if their drain can still be undone.",
		api.CodeRolloutNotFound, api.CodeRolloutState),
	"rollouts.get": doc("Read one rollout",
		"With each instance of its steps.",
		api.CodeRolloutNotFound),
	"rollouts.list": doc("List rollouts",
		"In the order of their creation.",
		api.CodeIndexAhead),

	api.OpNewCleanup: doc("Remove cache keys by pattern",
		"Refused while a service with running instances declares an overlapping pattern. dry_run only counts the keys.",
		api.CodeServerUnknown, api.CodePatternInUse, api.CodeCleanupsFull),
	api.OpCancelCleanup: doc("Cancel a cleanup",
		"Keys that were already removed are not restored.",
		api.CodeCleanupNotFound, api.CodeCleanupEnded),
	"cleanups.get": doc("Read one cleanup",
		"With the numbers of keys that it has scanned, matched and removed.",
		api.CodeCleanupNotFound),
	"cleanups.list": doc("List cleanups",
		"In the order of their creation.",
		api.CodeIndexAhead),

	"transactions.list": doc("List long transactions in MySQL",
		"Transactions that have been open for longer than the threshold of their source."),
	"transactions.kill": doc("End a long transaction",
		"The leader checks the transaction again and closes its connection. MySQL then rolls it back.",
		api.CodeTrxNotFound, api.CodeSourceUnreachable),

	api.OpPutMapping: doc("Declare a mapping",
		`A mapping is the rule that creates cache keys and a value from a row. It is checked against its table before it is
accepted. Declaring the same mapping again changes nothing.`,
		api.CodeMappingInvalid, api.CodeVersionMismatch, api.CodeMappingsFull, api.CodeSourceUnreachable,
		api.CodeTargetUnreachable, api.CodeTableChanged, api.CodeMappingInUse),
	api.OpDeleteMapping: doc("Delete a mapping",
		"Refused while it has pending events or a running reconciliation. Its dead letters are deleted, too.",
		api.CodeMappingNotFound, api.CodeMappingInUse, api.CodeVersionMismatch),
	api.OpDiscardMapping: doc("Delete a mapping with its pending events",
		"Its reconciliation is cancelled, and its keys stay as they are. Refused while it has prepared events.",
		api.CodeMappingNotFound, api.CodeMappingInUse, api.CodeVersionMismatch),
	"mappings.get": doc("Read one mapping",
		"With its specification and the number of waiting events.",
		api.CodeMappingNotFound),
	"mappings.check": doc("Check a mapping without declaring it",
		`The answer lists the errors, shows the keys and the value of a row, and names the necessary grants. Without a body,
it checks the stored mapping.`,
		api.CodeMappingNotFound, api.CodeMappingInvalid, api.CodeSourceUnreachable, api.CodeTargetUnreachable,
		api.CodeTableChanged),
	"mappings.list": doc("List mappings",
		"In the order of their names.",
		api.CodeIndexAhead),

	api.OpEnqueue: doc("Report changed rows",
		`Their cache keys are updated. Send it after the commit. If a lost event is not acceptable, announce the changes
before their transaction with prepare.`,
		api.CodeMappingNotFound, api.CodePKInvalid, api.CodeOutboxFull, api.CodeTableChanged,
		api.CodeSourceUnreachable),
	api.OpPrepare: doc("Announce changes before their transaction",
		`The transaction must insert fence.id, and not id, with its first statement. After the transaction, submit
or cancel the events. If you do neither, the leader reads the fence to find out whether it was committed.
If the source has no usable fence table, the response has a warning.`,
		api.CodeMappingNotFound, api.CodePKInvalid, api.CodeOutboxFull, api.CodeServerUnknown,
		api.CodeInstanceNotFound, api.CodeInstanceState, api.CodeTableChanged, api.CodeSourceUnreachable),
	api.OpSubmitPrepared: doc("Report that an announced transaction was committed",
		"Its events are delivered.",
		api.CodePreparedNotFound, api.CodeOutboxFull),
	api.OpCancelPrepared: doc("Report that an announced transaction was rolled back",
		"Its events are dropped.",
		api.CodePreparedNotFound),
	"outbox.prepared": doc("List announced changes whose transactions are open",
		"In the order in which they were announced.",
		api.CodeIndexAhead),
	api.OpPauseOutbox: doc("Pause deliveries to the cache",
		"All deliveries, or those of one mapping, target or source. New events are accepted and wait.",
		api.CodeMappingNotFound, api.CodePausesFull),
	api.OpResumeOutbox: doc("Resume deliveries to the cache",
		"It only ends the pause with the same scope."),
	"outbox.replay": doc("Deliver dead letters again",
		"They become new events. dry_run only counts them.",
		api.CodeMappingNotFound, api.CodePKInvalid, api.CodeOutboxFull, api.CodeTableChanged,
		api.CodeSourceUnreachable),
	"outbox.discard": doc("Discard dead letters",
		"Their cache keys were invalidated when they became dead letters. dry_run only counts them.",
		api.CodeMappingNotFound, api.CodePKInvalid, api.CodeTableChanged, api.CodeSourceUnreachable),
	"outbox.nudge": doc("Read a source's outbox table now",
		"Use it after a commit that has added rows, instead of waiting for the next poll.",
		api.CodeServerUnknown),
	"caches.list": doc("List the states of caches",
		"One for each mapping."),
	"caches.get": doc("Read the state of a cache",
		"It is in step only on evidence. Otherwise the response says why not, and which command helps.",
		api.CodeMappingNotFound),
	"caches.history": doc("Read the last hour of a cache",
		"The leader keeps it in memory, so it begins again with each new leader.",
		api.CodeMappingNotFound),
	"caches.plan": doc("Plan a cache",
		`Says what a PUT of the same body would do, and what speaks against it. It changes nothing. It shows rows and keys only
to a caller who may operate the cache and its servers.`,
		api.CodeMappingInUse, api.CodeMappingInvalid, api.CodeSourceUnreachable, api.CodeTargetUnreachable),
	"caches.survey": doc("Look for the keys in which an application caches a table",
		`Scans Redis for about a second, and returns the progress. Repeat the request with the id until it is done. The result
proposes templates; to adopt some, name them in a PUT of the cache. It changes nothing.`,
		api.CodeMappingInvalid, api.CodeSourceUnreachable, api.CodeTargetUnreachable),
	"caches.survey_all": doc("Look for the keys in which an application caches any of its tables",
		`The same for all tables of the source's database, with one scan of Redis. It also proposes the templates of known
applications, such as WordPress. It changes nothing.`,
		api.CodeMappingInvalid, api.CodeSourceUnreachable, api.CodeTargetUnreachable),
	api.OpPutCache: doc("Add or change a cache",
		`Declares the mapping, schedules a daily reconciliation for a new cache, and has the leader fill it, all in one step. A
wait for the cache returns when it is filled. Repeating the request changes nothing. With the way trigger, the fill begins
when somebody has run the statements of the plan. In a large Redis, a new cache owns its prefix only if the request has
owns_prefix; otherwise the response has prefix_unowned.`,
		api.CodeMappingInvalid, api.CodeCacheRefused, api.CodeVersionMismatch, api.CodeMappingsFull, api.CodeSourceUnreachable,
		api.CodeTargetUnreachable, api.CodeMappingInUse),
	"caches.remove": doc("Remove a cache",
		`Removes its mapping, its schedule and its waiting events. With keys, the leader first deletes the keys, even if the caller
or the leader dies; that also needs the right for the target. Repeating the request changes nothing, and one without keys ends the
removal at once. If the keys cannot be deleted, the cache is updated again, and the note of its status says why.`,
		api.CodeMappingNotFound, api.CodeMappingInUse, api.CodeVersionMismatch, api.CodePatternInUse, api.CodeCleanupsFull,
		api.CodeServerUnknown, api.CodeOlderVersion).accepts("The leader is deleting the keys. Read the cache until it is not found"),
	"caches.watermarks": doc("Say which watermarks a reader can expect in Redis",
		`The watermarks themselves are in each target, so that readers can check them while the cluster is away.`),
	"caches.barrier": doc("Wait until Redis has what was just committed",
		`Call it after a commit, so that the next read of a cache sees that commit. After wait_ms, it names a cache that is not
current. It does not wait for a cache that cannot become current soon, such as a paused one, but still waits for the others.`,
		api.CodeMappingNotFound),
	"caches.wait": doc("Wait until a cache has all committed changes",
		"After wait_ms, it reports that the cache is not current. For the capture method direct it does so at once.",
		api.CodeMappingNotFound),
	api.OpRepairCache: doc("Repair a cache",
		`Starts the reconciliation that fits the cache. It writes keys that differ again, or in mode invalidate removes the keys
of all rows. It also looks for keys without a row, and removes them if the cache owns its prefix. Many repairs, and the
removal of keys without a row, wait for approval.`,
		api.CodeMappingNotFound, api.CodeReconciliationRunning, api.CodeTableChanged, api.CodeSourceUnreachable),
	"outbox.wait": doc("Wait until an event is delivered",
		"After wait_ms, it responds with the state pending.",
		api.CodeMappingNotFound, api.CodePKInvalid, api.CodeTableChanged, api.CodeSourceUnreachable),
	"outbox.stats": doc("Read totals of the events",
		"How many events wait, for how long, and why."),
	"outbox.list": doc("List pending events",
		"In the order of mappings and rows.",
		api.CodeIndexAhead),
	"outbox.dead": doc("List dead letters",
		"Events that are no longer retried automatically. Their keys were invalidated.",
		api.CodeIndexAhead),

	"keys.check": doc("Compare a row with its cache keys",
		"With fix, an event is enqueued if they differ. A key without a row that the cache does not own also needs approve.",
		api.CodeMappingNotFound, api.CodePKInvalid, api.CodeSourceUnreachable, api.CodeTargetUnreachable,
		api.CodeTableChanged, api.CodeOutboxFull),
	"keys.timeline": doc("List the last deliveries of a row",
		"The last ones that the present leader has made.",
		api.CodeMappingNotFound, api.CodePKInvalid, api.CodeTableChanged, api.CodeSourceUnreachable),

	api.OpStartReconciliation: doc("Compare a table with its cache",
		`By default, differences are only reported. Mode invalidate removes their keys, and mode rewrite writes them again.
If there are more differences than the cap, the reconciliation waits for approval.`,
		api.CodeMappingNotFound, api.CodeReconciliationRunning, api.CodeTableChanged, api.CodeSourceUnreachable),
	api.OpPauseReconciliation: doc("Pause a reconciliation",
		"It can be resumed at the same position.",
		api.CodeReconciliationNotFound, api.CodeReconciliationEnded, api.CodeAwaitingApproval,
		api.CodeReconciliationRunning),
	api.OpResumeReconciliation: doc("Resume a reconciliation",
		"It continues where it was paused.",
		api.CodeReconciliationNotFound, api.CodeReconciliationEnded, api.CodeAwaitingApproval,
		api.CodeReconciliationRunning),
	api.OpCancelReconciliation: doc("Cancel a reconciliation",
		"Repaired keys stay repaired.",
		api.CodeReconciliationNotFound, api.CodeReconciliationEnded),
	api.OpApproveReconciliation: doc("Let a reconciliation repair more than its cap, or decide on keys without a row",
		"Read its differences first. An approval deletes the keys without a row that it has asked about, and keep answers that they are not cached rows.",
		api.CodeReconciliationNotFound, api.CodeReconciliationEnded, api.CodeNoApprovalNeeded,
		api.CodeReconciliationRunning),
	"reconciliations.get": doc("Read one reconciliation",
		"With the numbers of compared rows and differences, and its speed.",
		api.CodeReconciliationNotFound),
	"reconciliations.differences": doc("List differences that a reconciliation found",
		"Up to 100, with both values.",
		api.CodeReconciliationNotFound),
	"reconciliations.orphans": doc("List all keys without a row",
		"Scans Redis page by page, by the rules of the reconciliation. An approval deletes only those that are not marked as spared.",
		api.CodeReconciliationNotFound, api.CodeVersionMismatch, api.CodeTargetUnreachable),
	"reconciliations.list": doc("List reconciliations",
		"In the order in which they began.",
		api.CodeIndexAhead),

	api.OpPutSchedule: doc("Set the schedule of a mapping",
		"A cron expression. A time is skipped if the previous reconciliation still runs.",
		api.CodeMappingNotFound, api.CodeVersionMismatch, api.CodeTableChanged, api.CodeSourceUnreachable),
	api.OpDeleteSchedule: doc("Delete a schedule",
		"A running reconciliation continues.",
		api.CodeScheduleNotFound, api.CodeVersionMismatch),
	"schedules.get": doc("Read the schedule of a mapping",
		"With the next three times.",
		api.CodeScheduleNotFound),
	"schedules.list": doc("List schedules",
		"In the order of their mappings.",
		api.CodeIndexAhead),
}
