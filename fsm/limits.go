package fsm

// Every limit of the replicated state. Each is tested at N and at N+1; tests lower the limits in capacity.
const (
	TokenMax = 1<<53 - 1 // tokens and revisions are exact as JSON numbers

	EntryOpsMax = 4096 // commands in one entry; arrays in it may have 16 times as many elements

	NameBytesMax      = 256 // names of locks, sessions, owners
	IDBytesMax        = 64
	SessionsMax       = 100_000
	SessionTTLMinMs   = 1_000
	SessionTTLMaxMs   = 600_000
	LocksMax          = 1_000_000 // grants above which no acquire succeeds; waits may add WantsMax for each of TicketsMax
	TicketsMax        = 200_000   // waiting or recently ended
	WantsMax          = 16        // names in one acquire
	PermitsMax        = 1_000_000
	ReentrantWaitsMax = 16     // of one owner at a time: each grant to the owner checks all of them
	ReentrancyMax     = 10_000 // how often one owner may hold a lock; waits under way may exceed it
	ValueBytesMax     = 4_096
	LockDelayMaxMs    = 600_000
	RevokeMaxMs       = 3_600_000
	TakenShownMax     = 100    // grants listed in an answer or an audit entry
	AuditEntriesMax   = 10_000 // the oldest are deleted first
	WaitMaxMs         = 24 * 3600 * 1000
	ClaimDefaultMs    = 10_000
	ticketKeepMs      = 120_000 // how long an ended ticket can answer a retry
	KeysMax           = 100_000 // stored idempotency results, counting each operation of a joined request
	joinedBytesMax    = 1 << 20 // results of a joined request, which are stored in one row
	KeyBytesMax       = 200
	KeyWindowMs       = 120_000
	KeyOutstandingMax = 1_024 // unacknowledged results of one client
	NodesMax          = 64

	AccessTokensMax = 1_000
	TokenRightsMax  = 64
	TokenSecretsMax = 2
	rightBytesMax   = NameBytesMax + 16 // level and name
	AuditDetailsMax = 100

	ServicesMax          = 1_000
	InstancesMax         = 50_000 // live and recently ended
	InstanceHistoryMax   = 16
	instanceKeepMs       = 600_000 // how long an ended instance can be looked at
	CountersMax          = 16      // counters in one phase report
	ReasonBytesMax       = 256
	ReleaseBytesMax      = 64
	AddressBytesMax      = 256
	GraceMaxMs           = 3_600_000
	LabelsMax            = 16
	SourcesShownMax      = 8   // sources for which an instance reports connections
	ConnectionsMax       = 512 // per source
	LeftoversMax         = 1_000
	NotesMax             = 16
	ReapingMax           = 64 // recorded steps
	BlockersMax          = 100
	drainSlackMs         = 5_000 // between the sum of the phase limits and the forced end
	ReplacementWaitMaxMs = 3_600_000
	ReplicasMax          = 50_000
	DependsOnMax         = 16
	recordsKept          = 32 // drains and restarts recorded per service
	highsKept            = 16 // enough for as many losses that are not detected yet

	RolloutsMax        = 200 // the oldest ended ones are deleted first
	RolloutServicesMax = 16
	RolloutTargetsMax  = 1_000 // instances of one service
	RolloutWindowMaxMs = 7 * 24 * 3600 * 1000

	CleanupsMax        = 200 // the oldest ended ones are deleted first
	CleanupPatternsMax = 16
	CleanupDelayMaxMs  = 24 * 3600 * 1000
	PatternBytesMax    = 256
	PatternLiteralMin  = 2 // bytes before the first wildcard
	CleanupSamplesMax  = 10

	MappingsMax         = 1_000
	SpecBytesMax        = 32 << 10
	EventsBatchMax      = 2_000 // rows in one command; an event whose key has changed names two
	PendingMax          = 1_000_000
	ReplayBatchMax      = 1_000
	replayStepMaxMicros = 60_000_000
	PausesMax           = 1_000
	ServersMax          = 1_000    // also sources with a binary log position
	PositionBytesMax    = 16 << 10 // of a binary log position: a GTID set names each server that ever wrote
	HeldMax             = 256      // prepared XA transactions of a source
	HeldRowsMax         = 500      // rows of all of them
	XIDBytesMax         = 300      // two times 64 bytes in hexadecimal, and a number

	ShardsMax        = 4_096 // of one mapping
	ClusterShardsMax = 131_072
	ShardSourcesMax  = 64    // of one mapping
	ShardChangesMax  = 1_000 // in one command
	MisfitsMax       = 64    // shapes of one mapping's shards
	NeedShardsMax    = 64    // that a need names; with more, all shards need reconciliation

	DeletedParentsBytesMax = 256 << 10 // of one need; enough for more than 10,000 integer ids

	FanOutCursorBytesMax = 32 << 10 // a primary key of 3,072 bytes fits, even if each of them needs an escape
	pendingPerFanOut     = 10       // the cluster has room for one fan-out for each so many pending events

	PreparedMax      = 100_000 // prepared transactions; their events count towards PendingMax
	PreparedTTLMinMs = 1_000
	PreparedTTLMaxMs = 3_600_000
	ProbesBatchMax   = 1_000
	DeadMax          = 100_000
	PKBytesMax       = 512
	ErrorBytesMax    = 256

	ReconciliationsMax        = 1_000 // running and ended; the oldest ended ones are deleted first
	ReconciliationsRunningMax = 16
	SamplesMax                = 100 // examples of differences that a reconciliation keeps
	NotComparableMax          = 8   // reasons why rows of a reconciliation could not be compared
	ReconciliationsFullMax    = 3   // ended reconciliations per mapping that keep all their examples
	SamplesOldMax             = 10  // examples that older reconciliations keep
	SampleBytesMax            = 512
	MemberBytesMax            = 256 // of the member that differs
	RepairsBatchMax           = 1_000

	ListedKeysMax  = 10_000 // keys of a question whose digests a reconciliation keeps
	KeyDigestBytes = 8
)

// capacity has the limits of tables that would take long to fill, so that tests can lower them. Every replica must have
// the same values, or they would apply an entry differently.
type capacity struct {
	sessions, locks, tickets, keys, auditEntries, instances, pending, prepared int
}

var fullCapacity = capacity{sessions: SessionsMax, locks: LocksMax, tickets: TicketsMax, keys: KeysMax, auditEntries: AuditEntriesMax,
	instances: InstancesMax, pending: PendingMax, prepared: PreparedMax}
