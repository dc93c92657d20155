package api

import (
	"encoding/json"
	"maps"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/legacy"
)

// Types that still have all their fields.
type (
	AcquireLocks      = api.AcquireLocks
	Acquired          = api.Acquired
	Act               = api.AuditEntry
	AdoptionStep      = api.ReapingStep
	ApprovePass       = api.ApproveReconciliation
	BackupInfo        = api.BackupInfo
	BatchAnswer       = api.BatchAnswer
	BatchResult       = api.BatchResult
	Breaker           = api.Breaker
	CachedKey         = api.CachedKey
	Campaign          = api.Campaign
	CancelWait        = api.CancelWait
	CheckKey          = api.CheckKey
	Cleanup           = api.Cleanup
	CleanupID         = api.CleanupID
	Cleanups          = api.Cleanups
	Cluster           = api.Cluster
	Code              = api.Code
	DeadFilter        = api.DeadFilter
	DeadLetter        = api.DeadLetter
	DeadLetters       = api.DeadLetters
	Deadlock          = api.Deadlock
	Deadlocks         = api.Deadlocks
	Difference        = api.Difference
	Differences       = api.Differences
	DowngradeLock     = api.DowngradeLock
	DrainInstance     = api.DrainInstance
	Election          = api.Election
	EnqueueEvents     = api.EnqueueEvents
	Enqueued          = api.Enqueued
	Estimate          = api.Estimate
	EventState        = api.EventOutcome
	EventToken        = api.EventToken
	Fault             = api.Fault
	Fence             = api.Fence
	Finding           = api.Finding
	ForceReleaseLock  = api.ForceReleaseLock
	Grant             = api.Grant
	GuardView         = api.GuardView
	HandOffLock       = api.HandOffLock
	HandedOff         = api.HandedOff
	Health            = api.Health
	Holder            = api.Holder
	Incarnation       = api.Incarnation
	InstanceLease     = api.InstanceLease
	InstanceWish      = api.InstanceWish
	KeepaliveInstance = api.KeepaliveInstance
	KeepaliveSessions = api.KeepaliveSessions
	KeyEntry          = api.KeyEntry
	KeyRow            = api.KeyRow
	KeyTimeline       = api.KeyTimeline
	KillTransaction   = api.KillTransaction
	KillVerdict       = api.KillVerdict
	Leader            = api.Leader
	Leftovers         = api.Leftovers
	Lock              = api.Lock
	LockValidity      = api.LockValidity
	LockWanted        = api.LockWanted
	Locks             = api.Locks
	Mapping           = api.Mapping
	MappingCheck      = api.MappingCheck
	MappingSample     = api.MappingSample
	MappingVersion    = api.MappingVersion
	Mappings          = api.Mappings
	Meaning           = api.Meaning
	Moment            = api.Moment
	NewCleanup        = api.NewCleanup
	Node              = api.Node
	Nudge             = api.Nudge
	OpenSession       = api.OpenSession
	OutboxPause       = api.OutboxPause
	OutboxScope       = api.OutboxScope
	Page              = api.Page
	PassBound         = api.ReconciliationBound
	PassDigest        = api.ReconciliationDigest
	PassProgress      = api.ReconciliationProgress
	PassRange         = api.ReconciliationRange
	PassStarted       = api.ReconciliationStarted
	PassWindow        = api.ReconciliationWindow
	PauseOutbox       = api.PauseOutbox
	PhaseTime         = api.PhaseTime
	PlanRules         = api.RolloutRules
	PlanStep          = api.RolloutStep
	PlanTarget        = api.RolloutTarget
	PlanWish          = api.RolloutWish
	PrepareEvents     = api.PrepareEvents
	Prepared          = api.Prepared
	PreparedEnd       = api.PreparedEnd
	PreparedEvents    = api.PreparedEvents
	PreparedList      = api.PreparedList
	Problem           = api.Problem
	Proclaim          = api.Proclaim
	RegisterInstance  = api.RegisterInstance
	Registered        = api.Registered
	Relay             = api.Relay
	ReleaseLocks      = api.ReleaseLocks
	ReplayDead        = api.ReplayDead
	Replayed          = api.Replayed
	ReportPhase       = api.ReportPhase
	Resign            = api.Resign
	Restored          = api.Restored
	Revocation        = api.Revocation
	RevokeLock        = api.RevokeLock
	RowEvent          = api.RowEvent
	ScheduleVersion   = api.ScheduleVersion
	ServiceCleanup    = api.ServiceCleanup
	ServiceVersion    = api.ServiceVersion
	Session           = api.Session
	SessionLease      = api.SessionLease
	SessionLeases     = api.SessionLeases
	Sessions          = api.Sessions
	SourceConnections = api.SourceConnections
	StepEstimate      = api.StepEstimate
	Taken             = api.Taken
	TakenGrant        = api.TakenGrant
	Transaction       = api.Transaction
	TransactionSource = api.TransactionSource
	Transactions      = api.Transactions
	ValidateLock      = api.ValidateLock
	Wait              = api.Wait
	WaitEvent         = api.WaitEvent
	WaitFor           = api.WaitFor
)

// Constants that have a present name.
const (
	AddressBytesMax        = api.AddressBytesMax
	BackupBytesMax         = api.BackupBytesMax
	BatchOpsMax            = api.BatchOpsMax
	BlockedMappingBroken   = api.BlockedMappingBroken
	BlockedPaused          = api.BlockedPaused
	BlockedSourceDown      = api.BlockedSourceDown
	BlockedSourceMissing   = api.BlockedSourceMissing
	BlockedTargetDown      = api.BlockedTargetDown
	BlockedTargetMissing   = api.BlockedTargetMissing
	BlockersMax            = api.BlockersMax
	BodyBytesMax           = api.BodyBytesMax
	ClassUnverified        = api.ClassUnverified
	CleanupCancelled       = api.CleanupCancelled
	CleanupDone            = api.CleanupDone
	CleanupFailed          = api.CleanupFailed
	CleanupRunning         = api.CleanupRunning
	CleanupStopped         = api.CleanupStopped
	CleanupWaiting         = api.CleanupWaiting
	CodeBackupDamaged      = api.CodeBackupDamaged
	CodeBackupNewer        = api.CodeBackupNewer
	CodeBodyTooLarge       = api.CodeBodyTooLarge
	CodeBudgetExhausted    = api.CodeBudgetExhausted
	CodeChangeRunning      = api.CodeChangeRunning
	CodeCleanupEnded       = api.CodeCleanupEnded
	CodeCleanupNotFound    = api.CodeCleanupNotFound
	CodeCleanupsFull       = api.CodeCleanupsFull
	CodeDependencyCycle    = api.CodeDependencyCycle
	CodeDraining           = api.CodeDraining
	CodeFenced             = api.CodeFenced
	CodeHeadersTooLarge    = api.CodeHeadersTooLarge
	CodeIndexAhead         = api.CodeIndexAhead
	CodeInstanceNotFound   = api.CodeInstanceNotFound
	CodeInstanceState      = api.CodeInstanceState
	CodeInstancesFull      = api.CodeInstancesFull
	CodeInternal           = api.CodeInternal
	CodeInvalid            = api.CodeInvalid
	CodeKeyAcknowledged    = api.CodeKeyAcknowledged
	CodeKeyReused          = api.CodeKeyReused
	CodeKeysOutstanding    = api.CodeKeysOutstanding
	CodeLockHeld           = api.CodeLockHeld
	CodeLockWaitTimeout    = api.CodeLockWaitTimeout
	CodeLocksFull          = api.CodeLocksFull
	CodeMalformed          = api.CodeMalformed
	CodeMappingInUse       = api.CodeMappingInUse
	CodeMappingInvalid     = api.CodeMappingInvalid
	CodeMappingNotFound    = api.CodeMappingNotFound
	CodeMappingsFull       = api.CodeMappingsFull
	CodeMediaType          = api.CodeMediaType
	CodeMethodNotAllowed   = api.CodeMethodNotAllowed
	CodeNoLeader           = api.CodeNoLeader
	CodeNoSuccessor        = api.CodeNoSuccessor
	CodeNodeNotFound       = api.CodeNodeNotFound
	CodeNotApplied         = api.CodeNotApplied
	CodeNotFound           = api.CodeNotFound
	CodeNotHolder          = api.CodeNotHolder
	CodeNotReady           = api.CodeNotReady
	CodeNotUndoable        = api.CodeNotUndoable
	CodeOutboxFull         = api.CodeOutboxFull
	CodeOutcomeUnknown     = api.CodeOutcomeUnknown
	CodePKInvalid          = api.CodePKInvalid
	CodePatternInUse       = api.CodePatternInUse
	CodePausesFull         = api.CodePausesFull
	CodePlaceUnknown       = api.CodeServerUnknown
	CodePreparedNotFound   = api.CodePreparedNotFound
	CodeReentrancyLimit    = api.CodeReentrancyLimit
	CodeRestoreRunning     = api.CodeRestoreRunning
	CodeScheduleNotFound   = api.CodeScheduleNotFound
	CodeServiceInUse       = api.CodeServiceInUse
	CodeServiceNotFound    = api.CodeServiceNotFound
	CodeServicesFull       = api.CodeServicesFull
	CodeSessionExists      = api.CodeSessionExists
	CodeSessionNotFound    = api.CodeSessionNotFound
	CodeSessionsFull       = api.CodeSessionsFull
	CodeSourceUnreachable  = api.CodeSourceUnreachable
	CodeStaleIncarnation   = api.CodeStaleIncarnation
	CodeStreamsFull        = api.CodeStreamsFull
	CodeTargetUnreachable  = api.CodeTargetUnreachable
	CodeTicketEnded        = api.CodeTicketEnded
	CodeTicketNotFound     = api.CodeTicketNotFound
	CodeTicketsFull        = api.CodeTicketsFull
	CodeTokensExhausted    = api.CodeTokensExhausted
	CodeTransferFailed     = api.CodeTransferFailed
	CodeTrxNotFound        = api.CodeTrxNotFound
	CodeURITooLong         = api.CodeURITooLong
	CodeUnsafe             = api.CodeUnsafe
	CodeVersionMismatch    = api.CodeVersionMismatch
	CodeZeroNotAllowed     = api.CodeZeroNotAllowed
	ConnectionsMax         = api.ConnectionsMax
	ContentBackup          = api.ContentBackup
	ContentJSON            = api.ContentJSON
	ContentProblem         = api.ContentProblem
	CountersMax            = api.CountersMax
	CursorBytesMax         = api.CursorBytesMax
	DependsOnMax           = api.DependsOnMax
	DirectiveDrain         = api.DirectiveDrain
	DirectivePause         = api.DirectivePause
	DirectiveServe         = api.DirectiveServe
	EventDead              = api.EventDead
	EventDone              = api.EventDone
	EventPending           = api.EventPending
	EventSent              = api.EventSent
	EventUnknown           = api.EventUnknown
	EventsMax              = api.EventsMax
	FeatureLevel           = api.FeatureLevel
	GraceDefaultMs         = api.GraceDefaultMs
	GraceMaxMs             = api.GraceMaxMs
	GraceMinMs             = api.GraceMinMs
	HeaderBytesMax         = api.HeaderBytesMax
	HeaderETag             = api.HeaderETag
	HeaderFeatureLevel     = api.HeaderFeatureLevel
	HeaderForwarded        = api.HeaderForwarded
	HeaderIdempotencyAcked = api.HeaderIdempotencyAcked
	HeaderIdempotencyKey   = api.HeaderIdempotencyKey
	HeaderIfMatch          = api.HeaderIfMatch
	HeaderIndex            = api.HeaderIndex
	HeaderLeader           = api.HeaderLeader
	HeaderRetryAfter       = api.HeaderRetryAfter
	HoldCap                = api.ApproveCap
	IDBytesMax             = api.IDBytesMax
	IdempotencyClients     = api.IdempotencyClients
	IdempotencyKeyMax      = api.IdempotencyKeyMax
	IntentRemove           = api.IntentRemove
	IntentRestart          = api.IntentRestart
	KeepaliveIDsMax        = api.KeepaliveIDsMax
	LabelKeyMax            = api.LabelKeyMax
	LabelValueMax          = api.LabelValueMax
	LabelsMax              = api.LabelsMax
	LeftoversMax           = api.LeftoversMax
	Linearizable           = api.Linearizable
	LockDelayMaxMs         = api.LockDelayMaxMs
	LocksMax               = api.LocksMax
	LostHoldDefaultMs      = api.LostWaitDefaultMs
	ModeExclusive          = api.ModeExclusive
	ModePermits            = api.ModePermits
	ModeShared             = api.ModeShared
	NameBytesMax           = api.NameBytesMax
	NotesMax               = api.NotesMax
	OpAcquire              = api.OpAcquire
	OpCampaign             = api.OpCampaign
	OpCancelCleanup        = api.OpCancelCleanup
	OpCancelPrepared       = api.OpCancelPrepared
	OpCancelWait           = api.OpCancelWait
	OpCloseSession         = api.OpCloseSession
	OpDeleteMapping        = api.OpDeleteMapping
	OpDeleteSchedule       = api.OpDeleteSchedule
	OpDeleteService        = api.OpDeleteService
	OpDowngrade            = api.OpDowngrade
	OpDrainInstance        = api.OpDrainInstance
	OpEnqueue              = api.OpEnqueue
	OpForceRelease         = api.OpForceRelease
	OpHandOff              = api.OpHandOff
	OpInstanceDrained      = api.OpInstanceDrained
	OpInstanceLeft         = api.OpInstanceLeft
	OpInstanceReady        = api.OpInstanceReady
	OpNewCleanup           = api.OpNewCleanup
	OpOpenSession          = api.OpOpenSession
	OpPauseInstance        = api.OpPauseInstance
	OpPauseOutbox          = api.OpPauseOutbox
	OpPrepare              = api.OpPrepare
	OpProclaim             = api.OpProclaim
	OpPutMapping           = api.OpPutMapping
	OpPutSchedule          = api.OpPutSchedule
	OpPutService           = api.OpPutService
	OpRegisterInstance     = api.OpRegisterInstance
	OpRelease              = api.OpRelease
	OpReportPhase          = api.OpReportPhase
	OpResign               = api.OpResign
	OpResumeInstance       = api.OpResumeInstance
	OpResumeOutbox         = api.OpResumeOutbox
	OpRevoke               = api.OpRevoke
	OpSubmitPrepared       = api.OpSubmitPrepared
	OpUndoDrain            = api.OpUndoDrain
	PKBytesMax             = api.PKBytesMax
	PKPartsMax             = api.PKPartsMax
	PageDefault            = api.PageDefault
	PageMax                = api.PageMax
	ParkMaxMs              = api.ParkMaxMs
	PassCancelled          = api.ReconciliationCancelled
	PassCapDefault         = api.ReconciliationCapDefault
	PassCapPercentDefault  = api.ReconciliationCapPercentDefault
	PassConfirmDefaultMs   = api.ReconciliationConfirmDefaultMs
	PassDone               = api.ReconciliationDone
	PassDryRun             = api.ReconciliationDryRun
	PassFailed             = api.ReconciliationFailed
	PassInvalidate         = api.ReconciliationInvalidate
	PassPaused             = api.ReconciliationPaused
	PassPhaseKeys          = api.ReconciliationPhaseKeys
	PassPhaseRows          = api.ReconciliationPhaseRows
	PassRewrite            = api.ReconciliationRewrite
	PassRunning            = api.ReconciliationRunning
	PatternBytesMax        = api.PatternBytesMax
	PatternLiteralMin      = api.PatternLiteralMin
	PatternsMax            = api.PatternsMax
	PermitsMax             = api.PermitsMax
	PhasesMax              = api.PhasesMax
	PlanCancelled          = api.RolloutCancelled
	PlanDraft              = api.RolloutDraft
	PlanFailed             = api.RolloutFailed
	PlanPaused             = api.RolloutPaused
	PlanRestart            = api.RolloutRestart
	PlanRunning            = api.RolloutRunning
	PlanServicesMax        = api.RolloutServicesMax
	PlanShutdown           = api.RolloutShutdown
	PlanSucceeded          = api.RolloutSucceeded
	PlanTargetsMax         = api.RolloutTargetsMax
	PlatformKubernetes     = api.PlatformKubernetes
	PreparedCanceled       = api.PreparedCanceled
	PreparedOver           = api.PreparedOver
	PreparedSubmitted      = api.PreparedSubmitted
	PreparedWaiting        = api.PreparedWaiting
	QueueShownMax          = api.QueueShownMax
	ReasonBytesMax         = api.ReasonBytesMax
	ReentrancyMax          = api.ReentrancyMax
	RestartHoldDefaultMs   = api.RestartWaitDefaultMs
	RevokeMaxMs            = api.RevokeMaxMs
	SessionTTLMaxMs        = api.SessionTTLMaxMs
	SessionTTLMinMs        = api.SessionTTLMinMs
	SettleDefaultMs        = api.MinReadyDefaultMs
	Slug                   = api.Slug
	SlugBytesMax           = api.SlugBytesMax
	SourcesShownMax        = api.SourcesShownMax
	SpecBytesMax           = api.SpecBytesMax
	Stale                  = api.Stale
	StateDrained           = api.StateDrained
	StateDraining          = api.StateDraining
	StateForced            = api.StateForced
	StateLeft              = api.StateLeft
	StateLost              = api.StateLost
	StatePaused            = api.StatePaused
	StateQueued            = api.StateQueued
	StateReady             = api.StateReady
	StateRegistered        = api.StateRegistered
	TargetDone             = api.TargetDone
	TargetDraining         = api.TargetDraining
	TargetFailed           = api.TargetFailed
	TargetPending          = api.TargetPending
	TargetQueued           = api.TargetQueued
	TargetSkipped          = api.TargetSkipped
	TargetUndone           = api.TargetUndone
	TargetWaiting          = api.TargetWaiting
	TokenMax               = api.TokenMax
	URIBytesMax            = api.URIBytesMax
	ValueBytesMax          = api.ValueBytesMax
	VerdictEqual           = api.VerdictEqual
	VerdictFormatOnly      = api.VerdictFormatOnly
	VerdictMissing         = api.VerdictMissing
	VerdictNoTTL           = api.VerdictNoTTL
	VerdictStale           = api.VerdictStale
	VerdictWrongType       = api.VerdictWrongType
	WaitMaxMs              = api.WaitMaxMs
)

// Words that only /v1/plans and /v1/passes use, and a code that no node returns any more.
const (
	ClassExtra             = "extra"
	CodeLimitMismatch Code = "limit_mismatch"
	CodePassEnded     Code = "pass_ended"
	CodePassHeld      Code = "pass_held"
	CodePassNotFound  Code = "pass_not_found"
	CodePassNotHeld   Code = "pass_not_held"
	CodePassRunning   Code = "pass_running"
	CodePlanNotFound  Code = "plan_not_found"
	CodePlanRunning   Code = "plan_running"
	CodePlanState     Code = "plan_state"
	CodePlansFull     Code = "plans_full"
	HoldExtras             = "extras"
	OpApprovePass          = "passes.approve"
	OpCancelPass           = "passes.cancel"
	OpCancelPlan           = "plans.cancel"
	OpNewPlan              = "plans.new"
	OpPausePass            = "passes.pause"
	OpPausePlan            = "plans.pause"
	OpResumePass           = "passes.resume"
	OpResumePlan           = "plans.resume"
	OpStartPass            = "passes.start"
	OpStartPlan            = "plans.start"
	PassHeld               = "held"
)

// PhaseDefaults has the default limits of the phases of a drain.
var PhaseDefaults = api.PhaseDefaults

// Meanings has the status and title of each code.
var Meanings = func() map[Code]Meaning {
	all := maps.Clone(api.Meanings)
	for present, former := range legacy.Codes {
		all[former] = all[present]
	}
	all[CodeLimitMismatch] = all[CodeLockHeld]
	return all
}()

// Types with a renamed field in them or below them, which an alias cannot give.
type (
	Audit struct {
		Page
		Acts []Act `json:"acts"`
	}
	Batch struct {
		Ops []BatchOp `json:"ops"`
	}
	BatchOp struct {
		Op      string          `json:"op"`
		ID      string          `json:"id,omitempty"`
		Key     string          `json:"key,omitempty"`
		Acked   uint64          `json:"acked,omitempty"`
		IfMatch uint64          `json:"if_match,omitempty"`
		Body    json.RawMessage `json:"body,omitempty"`
	}
	Blocker struct {
		ID    string `json:"id"`
		Name  string `json:"name"`
		State string `json:"state"`
		Why   string `json:"why"`
	}
	Doubt struct {
		SinceMs uint64 `json:"since_ms"`
		Cause   string `json:"cause"`
		Pass    uint64 `json:"pass,omitempty"`
		Held    bool   `json:"held,omitempty"`
		Behind  uint64 `json:"behind,omitempty"`
	}
	DrainRecord struct {
		Grants     uint64 `json:"grants"`
		Overdrafts uint64 `json:"overdrafts"`
		Forced     uint64 `json:"forced"`
		Lost       uint64 `json:"lost"`
		Undone     uint64 `json:"undone"`
		WorstMs    uint64 `json:"worst_ms,omitempty"`
		MedianMs   uint64 `json:"median_ms,omitempty"`
		RestartMs  uint64 `json:"restart_ms,omitempty"`
	}
	Event struct {
		Mapping  string   `json:"mapping"`
		PK       []string `json:"pk"`
		State    string   `json:"state"`
		Blocked  string   `json:"blocked,omitempty"`
		Token    uint64   `json:"token"`
		AgeMs    uint64   `json:"age_ms"`
		Attempts uint32   `json:"attempts"`
		NextInMs uint64   `json:"next_in_ms"`
		Failure  string   `json:"failure,omitempty"`
		Detail   string   `json:"detail,omitempty"`
		Pass     uint64   `json:"pass,omitempty"`
	}
	Events struct {
		Page
		Events []Event `json:"events"`
	}
	Instance struct {
		ID          string            `json:"id"`
		Service     string            `json:"service"`
		Name        string            `json:"name"`
		Incarnation uint64            `json:"incarnation"`
		Session     string            `json:"session"`
		Address     string            `json:"address,omitempty"`
		Labels      map[string]string `json:"labels,omitempty"`
		Platform    string            `json:"platform,omitempty"`
		GraceMs     uint64            `json:"grace_ms"`
		Phases      []PhaseTime       `json:"phases"`
		Settled     bool              `json:"settled"`
		Intent      string            `json:"intent,omitempty"`
		Reason      string            `json:"reason,omitempty"`
		Phase       string            `json:"phase,omitempty"`
		Counters    map[string]uint64 `json:"counters,omitempty"`
		Plan        uint64            `json:"plan,omitempty"`
		HoldsForMs  uint64            `json:"holds_for_ms,omitempty"`
		Leftovers   int               `json:"leftovers,omitempty"`
		LocksFreed  int               `json:"locks_freed,omitempty"`
		Adoption    []AdoptionStep    `json:"adoption,omitempty"`
		Connections int               `json:"connections,omitempty"`
		History     []Moment          `json:"history,omitempty"`
		Index       uint64            `json:"index"`
		InstanceStatus
	}
	InstanceStatus struct {
		State             string    `json:"state"`
		Ticket            uint64    `json:"ticket,omitempty"`
		Grant             uint64    `json:"grant,omitempty"`
		Overdraft         bool      `json:"overdraft,omitempty"`
		Position          int       `json:"position,omitempty"`
		Waiting           string    `json:"waiting,omitempty"`
		Blockers          []Blocker `json:"blockers,omitempty"`
		EarliestGrantInMs uint64    `json:"earliest_grant_in_ms,omitempty"`
		LatestGrantInMs   uint64    `json:"latest_grant_in_ms,omitempty"`
		DrainDeadlineInMs uint64    `json:"drain_deadline_in_ms,omitempty"`
	}
	Instances struct {
		Page
		Instances []Instance `json:"instances"`
	}
	KeyCheck struct {
		Row     *KeyRow     `json:"row"`
		Keys    []CachedKey `json:"keys"`
		Pending *Event      `json:"pending,omitempty"`
		Dead    *DeadLetter `json:"dead,omitempty"`
		Fixed   *EventToken `json:"fixed,omitempty"`
	}
	MappingOutbox struct {
		Mapping    string         `json:"mapping"`
		Pending    int            `json:"pending"`
		Dead       int            `json:"dead"`
		LagMs      uint64         `json:"lag_ms"`
		Blocked    string         `json:"blocked,omitempty"`
		Doubt      *Doubt         `json:"doubt,omitempty"`
		Delivered  uint64         `json:"delivered"`
		Superseded uint64         `json:"superseded"`
		Failed     uint64         `json:"failed"`
		DeadBy     map[string]int `json:"dead_by,omitempty"`
	}
	NewPlan struct {
		PlanRules
		Start  bool `json:"start,omitempty"`
		DryRun bool `json:"dry_run,omitempty"`
	}
	OutboxStats struct {
		Index    uint64          `json:"index"`
		Pending  int             `json:"pending"`
		Prepared int             `json:"prepared"`
		Dead     int             `json:"dead"`
		LagMs    uint64          `json:"lag_ms"`
		Mappings []MappingOutbox `json:"mappings"`
		Pauses   []OutboxPause   `json:"pauses"`
		Breakers []Breaker       `json:"breakers"`
		Relays   []Relay         `json:"relays"`
	}
	Pass struct {
		ID             uint64        `json:"id"`
		Mapping        string        `json:"mapping"`
		Revision       uint64        `json:"revision"`
		Mode           string        `json:"mode"`
		State          string        `json:"state"`
		Phase          string        `json:"phase"`
		Hold           string        `json:"hold,omitempty"`
		Reason         string        `json:"reason,omitempty"`
		Range          *PassRange    `json:"range,omitempty"`
		Sample         float64       `json:"sample,omitempty"`
		Extras         bool          `json:"extras,omitempty"`
		FillMissing    bool          `json:"fill_missing,omitempty"`
		Cap            uint64        `json:"cap"`
		CapPercent     uint64        `json:"cap_percent,omitempty"`
		Allowance      uint64        `json:"allowance"`
		Removals       uint64        `json:"removals,omitempty"`
		ConfirmDelayMs uint64        `json:"confirm_delay_ms"`
		Rate           uint64        `json:"rate,omitempty"`
		Slot           string        `json:"slot,omitempty"`
		Cause          string        `json:"cause,omitempty"`
		Cursor         string        `json:"cursor,omitempty"`
		Estimate       uint64        `json:"estimate,omitempty"`
		Percent        float64       `json:"percent,omitempty"`
		Counts         PassCounts    `json:"counts"`
		Filled         uint64        `json:"filled,omitempty"`
		Keys           *PassKeys     `json:"keys,omitempty"`
		Bound          *PassBound    `json:"bound,omitempty"`
		Expected       PassDigest    `json:"expected"`
		Actual         PassDigest    `json:"actual"`
		Progress       *PassProgress `json:"progress,omitempty"`
		AgeMs          uint64        `json:"age_ms"`
		TookMs         uint64        `json:"took_ms,omitempty"`
		Index          uint64        `json:"index"`
	}
	PassCounts struct {
		Rows        uint64 `json:"rows"`
		Equal       uint64 `json:"equal"`
		FormatOnly  uint64 `json:"format_only"`
		Hot         uint64 `json:"hot"`
		Stale       uint64 `json:"stale"`
		Missing     uint64 `json:"missing"`
		WrongType   uint64 `json:"wrong_type"`
		NoTTL       uint64 `json:"no_ttl"`
		Repaired    uint64 `json:"repaired"`
		Differences uint64 `json:"differences"`
	}
	PassKeys struct {
		Looked  uint64 `json:"looked"`
		Matched uint64 `json:"matched"`
		Foreign uint64 `json:"foreign"`
		Hot     uint64 `json:"hot"`
		Extra   uint64 `json:"extra"`
		Removed uint64 `json:"removed"`
	}
	PassOptions struct {
		Mode           string     `json:"mode,omitempty"`
		Range          *PassRange `json:"range,omitempty"`
		Sample         float64    `json:"sample,omitempty"`
		Extras         bool       `json:"extras,omitempty"`
		FillMissing    bool       `json:"fill_missing,omitempty"`
		Cap            *uint64    `json:"cap,omitempty"`
		CapPercent     *uint64    `json:"cap_percent,omitempty"`
		ConfirmDelayMs uint64     `json:"confirm_delay_ms,omitempty"`
		Rate           uint64     `json:"rate,omitempty"`
	}
	Passes struct {
		Page
		Passes []Pass `json:"passes"`
	}
	Place struct {
		Name      string   `json:"name"`
		Identity  string   `json:"identity,omitempty"`
		Nodes     []string `json:"nodes"`
		Differs   bool     `json:"differs,omitempty"`
		Reachable bool     `json:"reachable"`
		Role      string   `json:"role,omitempty"`
		Flavour   string   `json:"flavour,omitempty"`
		Breaker   string   `json:"breaker,omitempty"`
		Detail    string   `json:"detail,omitempty"`
	}
	Plan struct {
		ID uint64 `json:"id,omitempty"`
		PlanRules
		State              string     `json:"state"`
		Why                string     `json:"why,omitempty"`
		Steps              []PlanStep `json:"steps"`
		Step               int        `json:"step"`
		Stage              string     `json:"stage,omitempty"`
		Failures           int        `json:"failures"`
		Done               int        `json:"done"`
		Total              int        `json:"total"`
		AgeMs              uint64     `json:"age_ms"`
		RunsForMs          uint64     `json:"runs_for_ms,omitempty"`
		ObserveRemainingMs uint64     `json:"observe_remaining_ms,omitempty"`
		DeadlineInMs       uint64     `json:"deadline_in_ms,omitempty"`
		Estimate           *Estimate  `json:"estimate,omitempty"`
		Index              uint64     `json:"index"`
	}
	PlanStatus struct {
		ID    uint64 `json:"id,omitempty"`
		State string `json:"state"`
		Plan  *Plan  `json:"plan,omitempty"`
	}
	Plans struct {
		Page
		Plans []Plan `json:"plans"`
	}
	PutSchedule struct {
		Cron     string      `json:"cron"`
		Zone     string      `json:"zone,omitempty"`
		JitterMs uint64      `json:"jitter_ms,omitempty"`
		Window   *PassWindow `json:"window,omitempty"`
		PassOptions
	}
	PutService struct {
		Replicas              uint32          `json:"replicas,omitempty"`
		MaxUnavailable        uint32          `json:"max_unavailable,omitempty"`
		MaxUnavailablePercent uint32          `json:"max_unavailable_percent,omitempty"`
		MinAvailable          uint32          `json:"min_available,omitempty"`
		MinAvailablePercent   uint32          `json:"min_available_percent,omitempty"`
		SettleMs              *uint64         `json:"settle_ms,omitempty"`
		RestartHoldMs         *uint64         `json:"restart_hold_ms,omitempty"`
		LostHoldMs            *uint64         `json:"lost_hold_ms,omitempty"`
		DependsOn             []string        `json:"depends_on,omitempty"`
		ReadOnly              *bool           `json:"read_only,omitempty"`
		Freeze                *bool           `json:"freeze,omitempty"`
		Cleanup               *ServiceCleanup `json:"cleanup,omitempty"`
	}
	Schedule struct {
		Mapping string `json:"mapping"`
		Version uint64 `json:"version"`
		PutSchedule
		Next     []string `json:"next"`
		LastSlot string   `json:"last_slot,omitempty"`
		LastPass uint64   `json:"last_pass,omitempty"`
		Skipped  uint64   `json:"skipped,omitempty"`
		Index    uint64   `json:"index"`
	}
	Schedules struct {
		Page
		Schedules []Schedule `json:"schedules"`
	}
	Service struct {
		Name                  string          `json:"name"`
		Version               uint64          `json:"version"`
		Replicas              uint32          `json:"replicas,omitempty"`
		MaxUnavailable        uint32          `json:"max_unavailable,omitempty"`
		MaxUnavailablePercent uint32          `json:"max_unavailable_percent,omitempty"`
		MinAvailable          uint32          `json:"min_available,omitempty"`
		MinAvailablePercent   uint32          `json:"min_available_percent,omitempty"`
		SettleMs              uint64          `json:"settle_ms"`
		RestartHoldMs         uint64          `json:"restart_hold_ms"`
		LostHoldMs            uint64          `json:"lost_hold_ms"`
		DependsOn             []string        `json:"depends_on,omitempty"`
		ReadOnly              bool            `json:"read_only"`
		Freeze                bool            `json:"freeze"`
		Cleanup               *ServiceCleanup `json:"cleanup,omitempty"`
		Expected              int             `json:"expected"`
		Available             int             `json:"available"`
		Unavailable           int             `json:"unavailable"`
		Room                  int             `json:"room"`
		Queued                int             `json:"queued"`
		Live                  map[string]int  `json:"live"`
		Drains                DrainRecord     `json:"drains"`
		Index                 uint64          `json:"index"`
	}
	Services struct {
		Page
		Services []Service `json:"services"`
	}
	Sources struct {
		Index   uint64  `json:"index"`
		Sources []Place `json:"sources"`
	}
	StartPass struct {
		Mapping string `json:"mapping"`
		PassOptions
	}
	Targets struct {
		Index   uint64  `json:"index"`
		Targets []Place `json:"targets"`
	}
)
