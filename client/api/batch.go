package api

import "encoding/json"

// Operations that can stand in a batch.
const (
	OpOpenSession           = "sessions.open"
	OpCloseSession          = "sessions.close" // id
	OpAcquire               = "locks.acquire"
	OpRelease               = "locks.release"
	OpConfirm               = "locks.confirm"
	OpCancelWait            = "locks.cancel"
	OpDowngrade             = "locks.downgrade"
	OpHandOff               = "locks.handoff"
	OpForceRelease          = "locks.force-release"
	OpRevoke                = "locks.revoke"
	OpCampaign              = "elections.campaign"
	OpProclaim              = "elections.proclaim"
	OpResign                = "elections.resign"
	OpPutService            = "services.put"    // id: the name
	OpPatchService          = "services.patch"  // id: the name
	OpDeleteService         = "services.delete" // id: the name
	OpAcceptInstances       = "services.accept" // id: the name
	OpRegisterInstance      = "instances.register"
	OpInstanceReady         = "instances.ready"   // id
	OpReportHealth          = "instances.health"  // id
	OpDrainInstance         = "instances.drain"   // id
	OpReportPhase           = "instances.phase"   // id
	OpInstanceDrained       = "instances.drained" // id
	OpInstanceLeft          = "instances.left"    // id
	OpPauseInstance         = "instances.pause"   // id
	OpResumeInstance        = "instances.resume"  // id
	OpUndoDrain             = "instances.undo"    // id
	OpNewRollout            = "rollouts.new"
	OpStartRollout          = "rollouts.start"  // id
	OpPauseRollout          = "rollouts.pause"  // id
	OpResumeRollout         = "rollouts.resume" // id
	OpCancelRollout         = "rollouts.cancel" // id
	OpNewCleanup            = "cleanups.new"
	OpCancelCleanup         = "cleanups.cancel"  // id
	OpPutMapping            = "mappings.put"     // id: the name
	OpDeleteMapping         = "mappings.delete"  // id: the name
	OpDiscardMapping        = "mappings.discard" // id: the name
	OpEnqueue               = "outbox.events"
	OpPrepare               = "outbox.prepare"
	OpSubmitPrepared        = "outbox.submit" // id
	OpCancelPrepared        = "outbox.cancel" // id
	OpPauseOutbox           = "outbox.pause"
	OpResumeOutbox          = "outbox.resume"
	OpPutCache              = "caches.put"    // id: the name
	OpRepairCache           = "caches.repair" // id: the name
	OpStartReconciliation   = "reconciliations.start"
	OpPauseReconciliation   = "reconciliations.pause"   // id
	OpResumeReconciliation  = "reconciliations.resume"  // id
	OpCancelReconciliation  = "reconciliations.cancel"  // id
	OpApproveReconciliation = "reconciliations.approve" // id
	OpPutSchedule           = "schedules.put"           // id: the mapping
	OpDeleteSchedule        = "schedules.delete"        // id: the mapping
	OpNewToken              = "tokens.new"
	OpSetTokenRights        = "tokens.rights"     // id: the name
	OpRenewToken            = "tokens.renew"      // id: the name
	OpEndTokenSecret        = "tokens.end-secret" // id: the name
	OpDeleteToken           = "tokens.delete"     // id: the name
)

// Batch is a list of operations that are written to the log together. It is not a transaction: each operation is
// applied or refused by itself. One idempotency key covers the batch: repeating it returns the same results. An
// operation that was refused before the batch was logged stays refused in a retry.
type Batch struct {
	Ops []BatchOp `json:"ops" minItems:"1" maxItems:"1000"`
}

// BatchOp is one operation, with what its own endpoint would receive in path, headers and body.
type BatchOp struct {
	Op      string          `json:"op" doc:"Such as locks.acquire"`
	ID      string          `json:"id,omitempty" maxLength:"256" doc:"Path parameter of the operation's own endpoint"`
	IfMatch uint64          `json:"if_match,omitempty" maximum:"9007199254740991" doc:"As in If-Match"`
	Body    json.RawMessage `json:"body,omitempty" doc:"As in the endpoint's body"`
}

// BatchAnswer has one result per operation, in order.
type BatchAnswer struct {
	Results []BatchResult `json:"results"`
}

// BatchResult is the result of one operation, as its own endpoint would answer. An acquire that waits has status 202
// and a ticket.
type BatchResult struct {
	Status  int             `json:"status"`
	Index   uint64          `json:"index,omitempty"`
	Body    json.RawMessage `json:"body,omitempty"`
	Problem *Problem        `json:"problem,omitempty"`
}
