package fsm

// Kind is the number of a command in the log. A number is never used again: a kind that is deleted leaves a gap.
type Kind uint8

// Command is one change of the state, as in the log. Implementations are plain structs of this package with integer
// CBOR keys; the most frequent have a flat encoding (flatCommand). Each embeds a commandOf.
type Command interface{ kind() Kind }

// commandOf is a command that changes D: a domain, or the whole State if it concerns several. apply runs on every
// replica and may depend on nothing but D and the command itself.
type commandOf[D any] interface {
	Command
	apply(D) Result
}

const (
	kindTermStart Kind = iota + 1
	kindTick
	kindPutNode
	kindMarkLeaving
	kindOpenSession
	kindRenewSessions
	kindCloseSession
	kindExpireSession
	kindAcquireLock
	kindReleaseLock
	kindCancelTicket
	kindClaimTicket
	kindPutService
	kindDeleteService
	kindRegisterInstance
	kindSetInstanceReady
	kindDrainInstance
	kindReportPhase
	kindFinishInstance
	kindPutMapping
	kindDeleteMapping
	kindEnqueueEvents
	kindSettleEvents
	kindFailEvents
	kindBuryEvents
	kindStartReconciliation
	kindCheckpointReconciliation
	kindFinishReconciliation
	kindCancelReconciliation
	kindDowngradeLock
	kindHandOffLock
	kindForceReleaseLock
	kindRevokeLock
	kindSetLockValue
	kindPauseInstance
	kindResumeInstance
	kindUndoDrain
	kindReportConnections
	kindReapInstance
	kindNewRollout
	kindStartRollout
	kindPauseRollout
	kindResumeRollout
	kindCancelRollout
	kindNewCleanup
	kindCheckpointCleanup
	kindCancelCleanup
	kindPrepareEvents
	kindSubmitPrepared
	kindCancelPrepared
	kindProbePrepared
	kindPauseOutbox
	kindResumeOutbox
	kindReplayEvents
	kindDiscardEvents
	kindObserveServer
	kindCheckpointKeys
	kindAskForApproval
	kindApproveReconciliation
	kindPauseReconciliation
	kindResumeReconciliation
	kindPutSchedule
	kindDeleteSchedule
	kindAcceptInstances
	kindObserveTable
	kindForgetPosition
	kindOmitted
	kindNewToken
	kindSetTokenRights
	kindRenewToken
	kindEndTokenSecret
	kindDeleteToken
	kindRecordAudit
	kindReportHealth
	kindCaptureChanges
	kindPutCache
	kindConfirmLock
	kindRepeatEvents
	kindObserveShards
	kindAdvanceFanOuts
	kindEndRepeatBatches
	kindBeginRemoval
	kindEndRemoval
	kindNoteCrashLoop
	kindJoinCauses
	kindNoteWrites
	kindHoldRollout
	kindDropValues
	kindStopKeeping
)

type kindInfo struct {
	name   string
	decode func([]byte) (Command, error)
}

// kinds is the table of all commands that a log may hold.
var kinds = [256]kindInfo{
	kindTermStart:     {"TermStart", decodeAs[TermStart]},
	kindTick:          {"Tick", decodeAs[Tick]},
	kindOmitted:       {"Omitted", decodeAs[Omitted]},
	kindPutNode:       {"PutNode", decodeAs[PutNode]},
	kindMarkLeaving:   {"MarkLeaving", decodeAs[MarkLeaving]},
	kindOpenSession:   {"OpenSession", decodeAs[OpenSession]},
	kindRenewSessions: {"RenewSessions", decodeAs[RenewSessions]},
	kindCloseSession:  {"CloseSession", decodeAs[CloseSession]},
	kindExpireSession: {"ExpireSession", decodeAs[ExpireSession]},
	kindAcquireLock:   {"AcquireLock", decodeAcquireLock},
	kindReleaseLock:   {"ReleaseLock", decodeReleaseLock},
	kindCancelTicket:  {"CancelTicket", decodeAs[CancelTicket]},
	kindClaimTicket:   {"ClaimTicket", decodeAs[ClaimTicket]},

	kindDowngradeLock:    {"DowngradeLock", decodeAs[DowngradeLock]},
	kindHandOffLock:      {"HandOffLock", decodeAs[HandOffLock]},
	kindForceReleaseLock: {"ForceReleaseLock", decodeAs[ForceReleaseLock]},
	kindRevokeLock:       {"RevokeLock", decodeAs[RevokeLock]},
	kindSetLockValue:     {"SetLockValue", decodeAs[SetLockValue]},
	kindConfirmLock:      {"ConfirmLock", decodeAs[ConfirmLock]},

	kindPutService:       {"PutService", decodeAs[PutService]},
	kindDeleteService:    {"DeleteService", decodeAs[DeleteService]},
	kindRegisterInstance: {"RegisterInstance", decodeAs[RegisterInstance]},
	kindSetInstanceReady: {"SetInstanceReady", decodeAs[SetInstanceReady]},
	kindDrainInstance:    {"DrainInstance", decodeAs[DrainInstance]},
	kindReportPhase:      {"ReportPhase", decodeAs[ReportPhase]},
	kindFinishInstance:   {"FinishInstance", decodeAs[FinishInstance]},

	kindReportHealth:      {"ReportHealth", decodeAs[ReportHealth]},
	kindPauseInstance:     {"PauseInstance", decodeAs[PauseInstance]},
	kindResumeInstance:    {"ResumeInstance", decodeAs[ResumeInstance]},
	kindUndoDrain:         {"UndoDrain", decodeAs[UndoDrain]},
	kindReportConnections: {"ReportConnections", decodeAs[ReportConnections]},
	kindReapInstance:      {"ReapInstance", decodeAs[ReapInstance]},

	kindNewRollout:    {"NewRollout", decodeAs[NewRollout]},
	kindStartRollout:  {"StartRollout", decodeAs[StartRollout]},
	kindPauseRollout:  {"PauseRollout", decodeAs[PauseRollout]},
	kindResumeRollout: {"ResumeRollout", decodeAs[ResumeRollout]},
	kindCancelRollout: {"CancelRollout", decodeAs[CancelRollout]},
	kindHoldRollout:   {"HoldRollout", decodeAs[HoldRollout]},

	kindNewCleanup:        {"NewCleanup", decodeAs[NewCleanup]},
	kindCheckpointCleanup: {"CheckpointCleanup", decodeAs[CheckpointCleanup]},
	kindCancelCleanup:     {"CancelCleanup", decodeAs[CancelCleanup]},

	kindPutMapping:    {"PutMapping", decodeAs[PutMapping]},
	kindDeleteMapping: {"DeleteMapping", decodeAs[DeleteMapping]},
	kindObserveTable:  {"ObserveTable", decodeAs[ObserveTable]},
	kindEnqueueEvents: {"EnqueueEvents", decodeAs[EnqueueEvents]},
	kindSettleEvents:  {"SettleEvents", decodeAs[SettleEvents]},
	kindFailEvents:    {"FailEvents", decodeAs[FailEvents]},
	kindBuryEvents:    {"BuryEvents", decodeAs[BuryEvents]},

	kindPrepareEvents:  {"PrepareEvents", decodeAs[PrepareEvents]},
	kindSubmitPrepared: {"SubmitPrepared", decodeAs[SubmitPrepared]},
	kindCancelPrepared: {"CancelPrepared", decodeAs[CancelPrepared]},
	kindProbePrepared:  {"ProbePrepared", decodeAs[ProbePrepared]},
	kindPauseOutbox:    {"PauseOutbox", decodeAs[PauseOutbox]},
	kindResumeOutbox:   {"ResumeOutbox", decodeAs[ResumeOutbox]},
	kindReplayEvents:   {"ReplayEvents", decodeAs[ReplayEvents]},
	kindDiscardEvents:  {"DiscardEvents", decodeAs[DiscardEvents]},
	kindObserveServer:  {"ObserveServer", decodeAs[ObserveServer]},
	kindForgetPosition: {"ForgetPosition", decodeAs[ForgetPosition]},
	kindCaptureChanges: {"CaptureChanges", decodeAs[CaptureChanges]},
	kindPutCache:       {"PutCache", decodeAs[PutCache]},
	kindRepeatEvents:   {"RepeatEvents", decodeAs[RepeatEvents]},
	kindObserveShards:  {"ObserveShards", decodeAs[ObserveShards]},
	kindAdvanceFanOuts: {"AdvanceFanOuts", decodeAs[AdvanceFanOuts]},

	kindEndRepeatBatches: {"EndRepeatBatches", decodeAs[EndRepeatBatches]},
	kindBeginRemoval:     {"BeginRemoval", decodeAs[BeginRemoval]},
	kindEndRemoval:       {"EndRemoval", decodeAs[EndRemoval]},

	kindStartReconciliation:      {"StartReconciliation", decodeAs[StartReconciliation]},
	kindCheckpointReconciliation: {"CheckpointReconciliation", decodeAs[CheckpointReconciliation]},
	kindFinishReconciliation:     {"FinishReconciliation", decodeAs[FinishReconciliation]},
	kindCancelReconciliation:     {"CancelReconciliation", decodeAs[CancelReconciliation]},
	kindCheckpointKeys:           {"CheckpointKeys", decodeAs[CheckpointKeys]},
	kindAskForApproval:           {"AskForApproval", decodeAs[AskForApproval]},
	kindApproveReconciliation:    {"ApproveReconciliation", decodeAs[ApproveReconciliation]},
	kindPauseReconciliation:      {"PauseReconciliation", decodeAs[PauseReconciliation]},
	kindResumeReconciliation:     {"ResumeReconciliation", decodeAs[ResumeReconciliation]},
	kindPutSchedule:              {"PutSchedule", decodeAs[PutSchedule]},
	kindJoinCauses:               {"JoinCauses", decodeAs[JoinCauses]},
	kindStopKeeping:              {"StopKeeping", decodeAs[StopKeeping]},
	kindDropValues:               {"DropValues", decodeAs[DropValues]},
	kindNoteWrites:               {"NoteWrites", decodeAs[NoteWrites]},
	kindDeleteSchedule:           {"DeleteSchedule", decodeAs[DeleteSchedule]},

	kindAcceptInstances: {"AcceptInstances", decodeAs[AcceptInstances]},
	kindNoteCrashLoop:   {"NoteCrashLoop", decodeAs[NoteCrashLoop]},

	kindNewToken:       {"NewToken", decodeAs[NewToken]},
	kindSetTokenRights: {"SetTokenRights", decodeAs[SetTokenRights]},
	kindRenewToken:     {"RenewToken", decodeAs[RenewToken]},
	kindEndTokenSecret: {"EndTokenSecret", decodeAs[EndTokenSecret]},
	kindDeleteToken:    {"DeleteToken", decodeAs[DeleteToken]},
	kindRecordAudit:    {"RecordAudit", decodeAs[RecordAudit]},
}

// Tick has no effect but the time of its entry: deadlines pass when no other command comes.
type Tick struct{}

func (Tick) kind() Kind           { return kindTick }
func (Tick) apply(*kernel) Result { return Result{} }

// Code names the reason of a refusal, as in HTTP answers. Empty means applied.
type Code string

const (
	CodeSessionNotFound        Code = "session_not_found"
	CodeSessionExists          Code = "session_exists"
	CodeLockHeld               Code = "lock_held"
	CodeNotHolder              Code = "not_holder"
	CodeTicketNotFound         Code = "ticket_not_found"
	CodeTicketEnded            Code = "ticket_ended"
	CodeReentrancyLimit        Code = "reentrancy_limit"
	CodeNoSuccessor            Code = "no_successor"
	CodeKeyReused              Code = "idempotency_key_reused"
	CodeKeyAcknowledged        Code = "idempotency_key_acknowledged" // the client has seen the result: a late copy must not run again
	CodeKeysOutstanding        Code = "idempotency_keys_outstanding"
	CodeSessionsFull           Code = "sessions_full"
	CodeLocksFull              Code = "locks_full"
	CodeTicketsFull            Code = "tickets_full"
	CodeNodesFull              Code = "nodes_full"
	CodeInvalid                Code = "invalid"
	CodeVersionMismatch        Code = "version_mismatch"
	CodeServiceNotFound        Code = "service_not_found"
	CodeServiceInUse           Code = "service_in_use"
	CodeServicesFull           Code = "services_full"
	CodeInstanceNotFound       Code = "instance_not_found"
	CodeInstancesFull          Code = "instances_full"
	CodeStaleIncarnation       Code = "stale_incarnation"
	CodeInstanceState          Code = "instance_state" // not allowed in the instance's present state
	CodeBudgetExhausted        Code = "budget_exhausted"
	CodeNotUndoable            Code = "not_undoable"
	CodeDependencyCycle        Code = "dependency_cycle"
	CodeRolloutNotFound        Code = "rollout_not_found"
	CodeRolloutState           Code = "rollout_state" // not allowed in the rollout's present state
	CodeRolloutRunning         Code = "rollout_running"
	CodeRolloutsFull           Code = "rollouts_full"
	CodeZeroNotAllowed         Code = "zero_not_allowed"
	CodeCleanupNotFound        Code = "cleanup_not_found"
	CodeCleanupEnded           Code = "cleanup_ended"
	CodeCleanupsFull           Code = "cleanups_full"
	CodePreparedNotFound       Code = "prepared_not_found"
	CodePausesFull             Code = "pauses_full"
	CodeServersFull            Code = "servers_full"
	CodePatternInUse           Code = "pattern_in_use"
	CodeMappingNotFound        Code = "mapping_not_found"
	CodeMappingInUse           Code = "mapping_in_use"
	CodeMappingsFull           Code = "mappings_full"
	CodeServerUnknown          Code = "server_unknown" // a voter lacks the source or target
	CodeOutboxFull             Code = "outbox_full"
	CodeReconciliationNotFound Code = "reconciliation_not_found"
	CodeReconciliationRunning  Code = "reconciliation_running"
	CodeReconciliationEnded    Code = "reconciliation_ended"
	CodeAwaitingApproval       Code = "awaiting_approval"  // it must be approved first
	CodeNoApprovalNeeded       Code = "no_approval_needed" // it awaits no approval
	CodeScheduleNotFound       Code = "schedule_not_found"
	CodeTokenNotFound          Code = "token_not_found"
	CodeTokenExists            Code = "token_exists"
	CodeTokensFull             Code = "tokens_full"
	CodeTokenRenewed           Code = "token_renewed"
	CodeTokenShare             Code = "token_share"      // see quota
	CodeForbidden              Code = "forbidden"        // it belongs to another access token
	CodeRightsChanged          Code = "rights_changed"   // the leader must check the rights again
	CodeStateFull              Code = "state_full"       // see StateBytesMax
	CodeNotApplied             Code = "not_applied"      // a part of a joined request that was left out: see Omitted and joinedBytesMax
	CodeStaleTerm              Code = "stale_term"       // an expiry that a deposed leader proposed
	CodeStaleGeneration        Code = "stale_generation" // the lease was renewed in the log after the expiry was proposed
	CodeStalePosition          Code = "stale_position"   // the events were not read from the source's present binary log position
)

// Result is the result of one command. Each group of commands has its own pointer, so that a stored result stays typed.
type Result struct {
	Code   Code   `cbor:"1,keyasint,omitempty" json:",omitempty"`
	Detail string `cbor:"-" json:",omitempty"`                    // why it was refused, for people; not stored, so that a version may reword it
	Index  uint64 `cbor:"3,keyasint,omitempty" json:",omitempty"` // revision after the command

	Joined []Result `cbor:"4,keyasint,omitempty" json:",omitempty"` // only in stored results: all results of a joined request, and nothing else

	Session        *SessionResult        `cbor:"10,keyasint,omitempty" json:",omitempty"`
	Lock           *LockResult           `cbor:"11,keyasint,omitempty" json:",omitempty"`
	Service        *ServiceResult        `cbor:"12,keyasint,omitempty" json:",omitempty"`
	Instance       *InstanceResult       `cbor:"13,keyasint,omitempty" json:",omitempty"`
	Mapping        *MappingResult        `cbor:"14,keyasint,omitempty" json:",omitempty"`
	Outbox         *OutboxResult         `cbor:"15,keyasint,omitempty" json:",omitempty"`
	Reconciliation *ReconciliationResult `cbor:"16,keyasint,omitempty" json:",omitempty"`
	Rollout        *RolloutResult        `cbor:"17,keyasint,omitempty" json:",omitempty"`
	Cleanup        *CleanupResult        `cbor:"18,keyasint,omitempty" json:",omitempty"`
	Prepared       *PreparedResult       `cbor:"19,keyasint,omitempty" json:",omitempty"`
	Schedule       *ScheduleResult       `cbor:"20,keyasint,omitempty" json:",omitempty"`
	Token          *TokenResult          `cbor:"21,keyasint,omitempty" json:",omitempty"`
}

// Refused reports whether the command was refused and changed nothing.
func (r Result) Refused() bool { return r.Code != "" }

// size returns the approximate bytes of the stored result. Results of locks, the most frequent, are not encoded for it.
func (r Result) size() int {
	if r.Lock == nil {
		return len(encode(r))
	}
	n := len(r.Detail) + len(r.Lock.Holder) + lockResultBytes
	for _, g := range r.Lock.Grants {
		n += len(g.Name) + grantBytes
	}
	for _, name := range r.Lock.Names {
		n += len(name) + grantBytes
	}
	for _, t := range r.Lock.Taken {
		n += len(t.Session) + len(t.Owner) + grantBytes
	}
	return n
}

// Approximate bytes of a result besides its texts: numbers, the code, and the heads of its parts.
const (
	lockResultBytes = 96
	grantBytes      = 32
)

func refuse(code Code, detail string) Result { return Result{Code: code, Detail: detail} }

// Adds reports whether the op can make the state larger for longer than the request takes. A full cluster refuses such
// ops and accepts all others: those that release, end, acknowledge, remove or expire something.
func (o Op) Adds() bool {
	switch c := o.Command.(type) {
	case OpenSession, AcquireLock, RegisterInstance, ReportConnections, PutService, PutMapping, PutCache, PutSchedule, BeginRemoval,
		EnqueueEvents, CaptureChanges, PrepareEvents, PauseOutbox, NewToken, StartReconciliation, CheckpointReconciliation, CheckpointKeys, NewRollout, NewCleanup, RevokeLock:
		return true
	case SetLockValue:
		return c.Value != ""
	case ReportHealth:
		return c.Failing != ""
	case ReportPhase:
		return len(c.Keys) > 0
	}
	return false
}

// Frees reports whether the op only releases something that it names by token or id, so that it may run twice.
func (o Op) Frees() bool {
	switch o.Command.(type) {
	case ReleaseLock, CloseSession, CancelTicket, FinishInstance, SubmitPrepared, CancelPrepared:
		return true
	}
	return false
}
