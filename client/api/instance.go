package api

// Instance states. Left, forced and lost are final.
const (
	StateRegistered = "registered"
	StateReady      = "ready"
	StatePaused     = "paused" // out of service for a while, on request
	StateQueued     = "queued" // asked to drain, waits for its grant, and still serves
	StateDraining   = "draining"
	StateDrained    = "drained" // may exit
	StateLeft       = "left"
	StateForced     = "forced" // its drain passed its deadline
	StateLost       = "lost"   // its lease expired; phase is the last reported phase of its drain
)

// Drain intents.
const (
	IntentRestart = "restart"
	IntentRemove  = "remove"
)

// Platforms that stop instances in a special way.
const PlatformKubernetes = "kubernetes"

// Directives of a keepalive.
const (
	DirectiveDrain = "drain" // the drain is granted: stop now
	DirectivePause = "pause" // stop being ready, but serve the requests that still arrive
	DirectiveServe = "serve" // be ready: a drain was undone, or a pause is over
)

// RegisterInstance creates an instance. An older instance with the same name is superseded and fenced.
type RegisterInstance struct {
	Service    string            `json:"service" pattern:"^[a-z0-9][a-z0-9._-]{0,62}$" doc:"An unknown service is declared with max_unavailable 1"`
	Name       string            `json:"name" minLength:"1" maxLength:"256"`
	LeaseTTLMs uint64            `json:"lease_ttl_ms" minimum:"1000" maximum:"600000"`
	GraceMs    uint64            `json:"grace_ms,omitempty" maximum:"3600000" doc:"From the platform's signal to its kill; 25000 when 0. At least 3000, and as long as the phases together"`
	Phases     []PhaseTime       `json:"phases,omitempty" maxItems:"9" doc:"Limits of the phases after the grant; if empty, the defaults, adapted to the grace"`
	Platform   string            `json:"platform,omitempty" enum:",kubernetes" doc:"kubernetes: the platform takes an instance out of service when it signals it, so its drain never waits for a grant"`
	Address    string            `json:"address,omitempty" maxLength:"256"`
	Labels     map[string]string `json:"labels,omitempty" doc:"At most 16, for people and filters; keys up to 64 bytes, values up to 256"`

	Continues  string `json:"continues,omitempty" maxLength:"64" doc:"Id of this process's lost incarnation, whose place in a rollout the new one takes"`
	NoUndoFrom string `json:"no_undo_from,omitempty" enum:",reject,consumers,transactions,flush,locks" doc:"A drain cannot be undone once this phase was reported. Default: locks"`
	Release    string `json:"release,omitempty" maxLength:"64" doc:"The release that the process runs, such as a version or a commit"`
}

// PhaseTime is the limit of one phase of a drain.
type PhaseTime struct {
	Phase   string `json:"phase" enum:"lameduck,reject,consumers,transactions,flush,locks,close,leave"`
	LimitMs uint64 `json:"limit_ms" maximum:"3600000"`
}

// PhaseDefaults are the limits with a grace of GraceDefaultMs, in the order of a drain. The rest of the grace is for
// waiting for the grant.
var PhaseDefaults = [...]PhaseTime{{"lameduck", 3_000}, {"reject", 8_000}, {"consumers", 1_000}, {"transactions", 3_000}, {"flush", 4_000}, {"locks", 1_000},
	{"close", 2_000}, {"leave", 1_000}}

// Registered is the answer to RegisterInstance.
type Registered struct {
	ID          string `json:"id"`
	Incarnation uint64 `json:"incarnation" doc:"Send it with all further requests of the instance"`
	Session     string `json:"session" doc:"Id of its lease, to which locks can belong"`
}

// Incarnation is the body of an instance's own reports.
type Incarnation struct {
	Incarnation uint64 `json:"incarnation" minimum:"1" maximum:"9007199254740991"`
	Crash       string `json:"crash,omitempty" maxLength:"256" doc:"Only for left. Set it if nobody has asked the instance to stop, to a cause such as exit code 1. The crash of a new instance fails a running rollout"`
	Intent      string `json:"intent,omitempty" enum:"restart,remove" doc:"Only for left. Set it if the instance ends by itself and on purpose: restart if it will be started again, remove if not"`
}

// ReportHealth reports the result of an instance's ready check.
type ReportHealth struct {
	Incarnation uint64 `json:"incarnation" minimum:"1" maximum:"9007199254740991"`
	Failing     string `json:"failing,omitempty" maxLength:"256" doc:"Why the instance cannot serve, for people; absent: it serves again"`
}

// KeepaliveInstance renews an instance's lease. It can wait for news.
type KeepaliveInstance struct {
	Incarnation uint64              `json:"incarnation" minimum:"1" maximum:"9007199254740991"`
	Counters    map[string]uint64   `json:"counters,omitempty" doc:"At most 16; kept in the leader's memory"`
	Connections []SourceConnections `json:"connections,omitempty" maxItems:"8" doc:"All its connections to sources that the cluster knows; absent: unchanged"`
	After       uint64              `json:"after,omitempty" maximum:"9007199254740991" doc:"Index of the last response"`
	WaitMs      uint64              `json:"wait_ms,omitempty" maximum:"60000" doc:"Renew the lease at once, but respond only when there is news after that index, or after this time"`

	Answered *RequestsBySecond `json:"answered,omitempty" doc:"Counts by which a rollout tells a release that answers with errors. Send them only if the last response had report_within_ms"`
	Stale    []StaleValues     `json:"stale,omitempty" maxItems:"16" doc:"What the sampling of its caches has found. Send it only if the last response had report_within_ms"`

	Jobs        []Job    `json:"jobs,omitempty" maxItems:"256" doc:"All its scheduled jobs. Send them only if the last response had report_jobs"`
	TypedCaches []string `json:"typed_caches,omitempty" maxItems:"64" maxLength:"63" doc:"Caches whose values its own code computes, and which a bad release may spoil. Send them only if the last response had report_jobs"`
}

// SourceConnections lists an instance's connections to a source, by the ids that the server assigned (CONNECTION_ID()).
type SourceConnections struct {
	Source string   `json:"source" pattern:"^[a-z0-9][a-z0-9._-]{0,62}$"`
	IDs    []uint64 `json:"ids" maxItems:"512"`
	Issuer string   `json:"issuer,omitempty" maxLength:"320" doc:"The server that issued the ids, and its start: what these connections answer to SELECT CONCAT_WS('/', @@server_id, @@hostname, @@port, UUID_SHORT() >> 24). A source may appear once for each issuer"`
}

// InstanceLease is the answer to an instance's keepalive.
type InstanceLease struct {
	State        string `json:"state"`
	Directive    string `json:"directive" enum:",drain,pause,serve" doc:"What the instance must do"`
	ReadOnly     bool   `json:"read_only,omitempty" doc:"The service is read-only: refuse writes"`
	DeadlineInMs uint64 `json:"deadline_in_ms" doc:"Time until the lease ends unless it is renewed, counted from when the request was sent"`
	KillInMs     uint64 `json:"kill_in_ms,omitempty" doc:"Time until the drain must have ended, because of the platform, an operator or a rollout; absent without a deadline"`
	Index        uint64 `json:"index" doc:"Send it as after with the next keepalive"`

	ReportWithinMs uint64 `json:"report_within_ms,omitempty" doc:"If the instance counts its answers, it should send the next keepalive with answered within this time"`
	ReportHung     bool   `json:"report_hung,omitempty" doc:"The leader takes answered.hung"`
	ReportRoutes   bool   `json:"report_routes,omitempty" doc:"A rollout judges the service, and asks for answered.routes"`
	ReportJobs     bool   `json:"report_jobs,omitempty" doc:"The leader takes jobs and typed_caches"`

	Jobs []Job `json:"jobs,omitempty" doc:"Those of its jobs of which the leader knows a later run. Send that run from now on, so that it outlasts its instance and the leader"`

	Failing      string `json:"failing,omitempty" doc:"The last reported error of its ready check; absent unless it is failing"`
	NameWantedBy string `json:"name_wanted_by,omitempty" doc:"A second process tried to register with the instance's name and was refused: each process needs its own name"`

	Revoked []Revocation `json:"revoked,omitempty" doc:"Locks that the instance is asked to release, at most 100"`
	Held    *Held        `json:"held,omitempty" doc:"The locks that the instance still holds; absent beyond 100,000"`
}

// InstanceStatus is the result of the other commands of an instance.
type InstanceStatus struct {
	State             string `json:"state"`
	Ticket            uint64 `json:"ticket,omitempty" doc:"For the drain queue"`
	Grant             uint64 `json:"grant,omitempty" doc:"Token of the drain grant"`
	OverBudget        bool   `json:"over_budget,omitempty" doc:"Granted although the budget had no room, because the platform would not have waited"`
	Position          int    `json:"position,omitempty" doc:"In the queue, from 1"`
	Why               *Why   `json:"why,omitempty" doc:"Why the drain is not granted yet, or what work is unfinished"`
	DrainDeadlineInMs uint64 `json:"drain_deadline_in_ms,omitempty" doc:"Time until an unfinished drain counts as forced; absent without a deadline"`
}

// DrainInstance asks to stop an instance.
type DrainInstance struct {
	Incarnation uint64 `json:"incarnation,omitempty" maximum:"9007199254740991" doc:"0: an operator's request, for any incarnation"`
	Intent      string `json:"intent" enum:"restart,remove"`
	KillInMs    uint64 `json:"kill_in_ms,omitempty" maximum:"3600000" doc:"Time until the platform kills the instance, or until an operator wants the drain to have ended. Such drains come first in the queue, and are granted in time for their phases even if the budget has no room"`
	Reason      string `json:"reason,omitempty" maxLength:"256"`
	Crash       string `json:"crash,omitempty" maxLength:"256" doc:"Set it if the instance ends although nobody has asked it to, to a cause such as exit code 1. The crash of a new instance fails a running rollout"`
}

// InstanceWish is the body of pause, resume and undo.
type InstanceWish struct {
	Incarnation uint64 `json:"incarnation,omitempty" maximum:"9007199254740991" doc:"0: an operator's request, for any incarnation"`
	Force       bool   `json:"force,omitempty" doc:"For pause: even if the budget does not allow it; it then counts as over budget"`
	Reason      string `json:"reason,omitempty" maxLength:"256"`
}

// ReportPhase reports the progress of a drain. The phase locks is the point of no return: if the drain was undone, the
// report of this phase is refused with instance_state, and the instance continues to serve.
type ReportPhase struct {
	Incarnation uint64            `json:"incarnation" minimum:"1" maximum:"9007199254740991"`
	Phase       string            `json:"phase" enum:"announce,lameduck,reject,consumers,transactions,flush,locks,close,leave"`
	Seq         uint64            `json:"seq" minimum:"1" maximum:"9007199254740991" doc:"Rises with each report; a report with a lower number changes nothing"`
	Counters    map[string]uint64 `json:"counters,omitempty" doc:"At most 16, such as requests in flight"`
	Leftovers   *Leftovers        `json:"leftovers,omitempty" doc:"Everything that is unfinished now; absent: unchanged"`

	CutOff []SourceConnections `json:"cut_off,omitempty" doc:"The reported connections whose work the drain has given up, with an entry for each source even if it has none. The leader then kills the transactions of these connections only. Absent: unchanged"`
}

// Leftovers is unfinished work that the cluster can take over if the instance does not finish it.
type Leftovers struct {
	Keys  []RowEvent `json:"keys,omitempty" maxItems:"1000" doc:"Rows whose cache keys may be stale: the leader enqueues events for them when the instance ends"`
	Notes []string   `json:"notes,omitempty" maxItems:"16" doc:"For people, up to 256 bytes each"`
}

// CounterWrites is the counter with which an instance reports how many writes are still running that began before its
// service became read-only. It is absent while the service accepts writes.
const CounterWrites = "writes"

// Instance is an instance as the cluster knows it.
type Instance struct {
	ID           string            `json:"id"`
	Service      string            `json:"service"`
	Name         string            `json:"name"`
	Incarnation  uint64            `json:"incarnation"`
	Session      string            `json:"session"`
	Address      string            `json:"address,omitempty"`
	Labels       map[string]string `json:"labels,omitempty"`
	Release      string            `json:"release,omitempty" doc:"The release that it has reported"`
	Platform     string            `json:"platform,omitempty"`
	GraceMs      uint64            `json:"grace_ms"`
	Phases       []PhaseTime       `json:"phases"`
	Available    bool              `json:"available" doc:"It has been ready for the time that its service requires, and is not failing"`
	Failing      string            `json:"failing,omitempty" doc:"The last reported error of its ready check; absent unless it is failing"`
	Crash        string            `json:"crash,omitempty" doc:"How it has crashed, such as exit code 1; absent unless it has reported a crash"`
	Intent       string            `json:"intent,omitempty"`
	Reason       string            `json:"reason,omitempty"`
	Phase        string            `json:"phase,omitempty" doc:"Last reported phase"`
	Counters     map[string]uint64 `json:"counters,omitempty" doc:"Last reported numbers; for a ready instance only known to the leader"`
	ExpectedBack bool              `json:"expected_back,omitempty" doc:"It is lost and may only be cut off: its service misses it, or lost_wait_ms has not passed"`
	NotUndoable  bool              `json:"not_undoable,omitempty" doc:"It is stopping, and that cannot be undone any more"`
	Rollout      uint64            `json:"rollout,omitempty" doc:"The rollout that asked it to stop"`
	AwaitedForMs uint64            `json:"awaited_for_ms,omitempty" doc:"For an ended instance: how long a rollout still waits for its replacement"`
	Leftovers    int               `json:"leftovers,omitempty" doc:"Number of keys that it reported as unfinished"`
	LocksFreed   int               `json:"locks_freed,omitempty" doc:"Number of locks that it still had when it ended"`
	Reaping      []ReapingStep     `json:"reaping,omitempty" doc:"How the leader cleaned up after a lost or forced instance"`
	Connections  int               `json:"connections,omitempty" doc:"Last reported connections to sources"`
	History      []Moment          `json:"history,omitempty" doc:"Only if one instance is requested, like position, blockers and grant times"`
	Index        uint64            `json:"index" doc:"Revision of its last change"`
	InstanceStatus
}

// ReapingStep is one step that the cluster took to clean up after an instance.
type ReapingStep struct {
	Step   string `json:"step" enum:"locks,keys,transactions,done"`
	Detail string `json:"detail" doc:"For people"`
	AgeMs  uint64 `json:"age_ms"`
}

// Moment is one step of an instance's history.
type Moment struct {
	AgeMs uint64 `json:"age_ms"`
	State string `json:"state"`
	Phase string `json:"phase,omitempty"`
}

// Instances is a page of instances.
type Instances struct {
	Page
	Instances []Instance `json:"instances"`
}
