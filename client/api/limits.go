package api

// Limits of requests and answers. The server enforces each of them; a client can use them to check a request before
// sending it.
const (
	BodyBytesMax   = 1 << 20
	URIBytesMax    = 8 << 10
	HeaderBytesMax = 32 << 10

	NameBytesMax       = 256 // locks, sessions, instance names
	SlugBytesMax       = 63  // services, mappings: they are part of paths
	IDBytesMax         = 64
	RequestIDBytesMax  = 128
	ReasonBytesMax     = 256
	ReleaseBytesMax    = 64
	AddressBytesMax    = 256
	SpecBytesMax       = 32 << 10
	PreparedDefaultMs  = 30_000 // until the leader checks whether a transaction has ended
	SessionTTLMinMs    = 1_000
	SessionTTLMaxMs    = 600_000
	WaitMaxMs          = 24 * 3600 * 1000 // of a lock
	ParkMaxMs          = 60_000           // of one request that waits for something
	KeepaliveIDsMax    = 1_000
	BatchOpsMax        = 1_000
	EventsMax          = 1_000
	PKPartsMax         = 16
	PKBytesMax         = 512
	CountersMax        = 16
	LabelsMax          = 16
	LabelKeyMax        = 64 // bytes
	LabelValueMax      = 256
	PhasesMax          = 9
	GraceMinMs         = 3_000
	GraceDefaultMs     = 25_000
	GraceMaxMs         = 3_600_000
	DependsOnMax       = 16
	PatternsMax        = 16
	PatternBytesMax    = 256
	PatternLiteralMin  = 2
	ConnectionsMax     = 512 // reported per source
	SourcesShownMax    = 8   // sources of which an instance reports connections
	LeftoversMax       = 1_000
	NotesMax           = 16
	RolloutServicesMax = 16
	RolloutTargetsMax  = 1_000 // instances in one step
	BlockersMax        = 100
	PageDefault        = 100
	PageMax            = 1_000
	CursorBytesMax     = 1_024
	QueueShownMax      = 100 // waits, and holders, of one lock that an answer shows
	LocksMax           = 16  // names in one acquire or release
	PermitsMax         = 1_000_000
	ReentrancyMax      = 10_000 // how often an owner may hold a lock
	ValueBytesMax      = 4_096
	HoldAtLeastMaxMs   = 86_400_000
	LockDelayMaxMs     = 600_000
	RevokeMaxMs        = 3_600_000
	IdempotencyKeyMax  = 200 // bytes
	IdempotencyClients = 64  // bytes of the client id in a client-id/seq key
	TokenMax           = 1<<53 - 1
)

// Slug is the form of service and mapping names.
const Slug = `^[a-z0-9][a-z0-9._-]{0,62}$`
