package api

// Cluster is the cluster as the answering node sees it.
type Cluster struct {
	ID               string `json:"id"`
	Node             string `json:"node" doc:"The node that responds"`
	Leader           string `json:"leader,omitempty" doc:"Node id"`
	LeaderURL        string `json:"leader_url,omitempty"`
	Term             uint64 `json:"term"`
	Index            uint64 `json:"index" doc:"Revision of the state"`
	AppliedIndex     uint64 `json:"applied_index" doc:"Of the Raft log"`
	Digest           string `json:"digest" doc:"Of the state at the applied index"`
	FeatureLevel     int    `json:"feature_level"`
	FailureTolerance int    `json:"failure_tolerance" doc:"Voters that may fail without an outage"`
	Nodes            []Node `json:"nodes"`

	LeaderlessMs uint64 `json:"leaderless_ms,omitempty" doc:"Time since the responding node last knew a leader; absent if it knows one, or never has"`

	Forming *Forming `json:"forming,omitempty" doc:"Present until the responding node has formed a cluster, or joined one"`

	Asking    []AskingNode `json:"asking,omitempty" doc:"Nodes that ask to join and that the leader's configuration does not expect"`
	Warnings  []string     `json:"warnings,omitempty" doc:"What needs attention at the nodes: configurations that differ, overload, a slow disk, or dropped lines of the log"`
	Notices   []string     `json:"notices,omitempty" doc:"What needs attention but should not stop a rolling restart, such as a failed reload of the configuration"`
	Blockers  []Why        `json:"blockers,omitempty" doc:"Sessions in MySQL that have waited long for a lock"`
	Unwatched []Why        `json:"unwatched,omitempty" doc:"Sources whose server refuses to list its transactions, so that blockers would go unnoticed"`

	WayBack         string   `json:"way_back,omitempty" enum:"open,closed" doc:"Open until an upgrade is finished: the nodes can go back to the earlier version"`
	OlderNodes      []string `json:"older_nodes,omitempty" doc:"Nodes that must be upgraded before the upgrade can be finished"`
	AwaitingUpgrade []string `json:"awaiting_upgrade,omitempty" doc:"What is different until the upgrade is finished, in sentences for people"`

	OutdatedTokens []OutdatedToken `json:"outdated_tokens,omitempty" doc:"Access tokens whose outdated secrets the responding node has received in the last two minutes"`

	Caller *Allowance `json:"caller,omitempty" doc:"What the sender of this request may do"`
}

// Allowance lets a caller check a series of changes before it makes the first one.
type Allowance struct {
	Rights       []string `json:"rights" doc:"LEVEL:NAME each"`
	CachesLeft   int      `json:"caches_left" doc:"How many more caches fit into the cluster and into the share of the caller's token"`
	ServicesLeft int      `json:"services_left" doc:"The same for services"`
}

// Values of Cluster.WayBack.
const (
	WayBackOpen   = "open"
	WayBackClosed = "closed"
)

// Forming says what a node that belongs to no cluster yet is waiting for.
type Forming struct {
	Awaited []AwaitedNode `json:"awaited,omitempty" doc:"The expected nodes that cannot take part"`
	Waiting string        `json:"waiting,omitempty" doc:"What else it waits for, such as its data directory, in words that may change"`
}

// AwaitedNode is an expected node without which a cluster cannot form.
type AwaitedNode struct {
	ID       string `json:"id"`
	PeerAddr string `json:"peer_addr"`
	Reason   string `json:"reason" doc:"Why it is not there, as a code such as unreachable, other_key or other_members. Later versions may add codes"`
	Detail   string `json:"detail,omitempty" doc:"The error of the connection, or the setting of that node, for people"`
}

// Values of AwaitedNode.Reason.
const (
	AwaitedUnreachable  = "unreachable"
	AwaitedOtherKey     = "other_key"     // it has none of the responding node's cluster keys
	AwaitedOtherMembers = "other_members" // it expects another list of nodes
	AwaitedOtherName    = "other_name"    // it has another name for the cluster
	AwaitedRefuses      = "refuses"       // it has another version or another id, for example
)

// AskingNode is a node that waits to be admitted.
type AskingNode struct {
	ID       string `json:"id"`
	PeerAddr string `json:"peer_addr"`
}

// Node is one member.
type Node struct {
	ID           string   `json:"id"`
	Status       string   `json:"status" enum:"alive,leaving,left,failed"`
	Suffrage     string   `json:"suffrage" enum:"voter,nonvoter," doc:"Empty if the node is not a member"`
	PeerAddr     string   `json:"peer_addr"`
	HTTPAddr     string   `json:"http_addr"`
	AppliedIndex uint64   `json:"applied_index,omitempty"`
	Digest       string   `json:"digest,omitempty"`
	Version      string   `json:"version,omitempty"`
	ClusterKeys  []string `json:"cluster_keys,omitempty" doc:"Beginnings of the pins of the node's cluster keys; absent if it does not respond or has none"`

	DiskBytes     uint64 `json:"disk_bytes,omitempty" doc:"Size of the file system of its data directory; absent if it is unknown"`
	DiskFreeBytes uint64 `json:"disk_free_bytes,omitempty" doc:"What the node can still write there"`

	Backups *NodeBackups `json:"backups,omitempty" doc:"Absent if the node does not respond, is of an older version, or is a development node without backups"`
}

// NodeBackups describes the backups that a node writes by itself.
type NodeBackups struct {
	EveryMs      uint64 `json:"every_ms" doc:"Time between two backups; 0 if the node writes none"`
	AgeMs        uint64 `json:"age_ms,omitempty" doc:"Of its last verified backup; absent if it has none"`
	OverdueMs    uint64 `json:"overdue_ms,omitempty" doc:"Time since the next backup was due; absent unless that is more than five minutes"`
	Failing      bool   `json:"failing,omitempty" doc:"Its last attempt failed"`
	Failure      string `json:"failure,omitempty" doc:"Cause of the last failure since the node started, even if a later attempt succeeded"`
	FailureAgeMs uint64 `json:"failure_age_ms,omitempty" doc:"Time since that failure"`
}

// Sources lists the MySQL servers in the nodes' configurations.
type Sources struct {
	Index   uint64   `json:"index"`
	Sources []Server `json:"sources"`
}

// Targets lists the Redis servers in the nodes' configurations.
type Targets struct {
	Index   uint64   `json:"index"`
	Targets []Server `json:"targets"`
}

// Server is a source or a target.
type Server struct {
	Name      string   `json:"name"`
	Identity  string   `json:"identity,omitempty" doc:"Hash of its address"`
	Nodes     []string `json:"nodes" doc:"Nodes that have it in their configuration"`
	Differs   bool     `json:"differs,omitempty" doc:"The nodes mean different servers by this name"`
	Reachable bool     `json:"reachable" doc:"From the node that responds"`
	Role      string   `json:"role,omitempty"`
	Flavour   string   `json:"flavour,omitempty"`
	Detail    string   `json:"detail,omitempty"`

	Fingerprint string   `json:"fingerprint,omitempty" doc:"Of a source: hash of the running server and the database, as the server names them"`
	Ways        []string `json:"ways,omitempty" doc:"Of a source: the capture methods for which the node has an account, the preferred one first"`

	Accounts  []string `json:"accounts,omitempty" doc:"Of a source, for administrators: the user names of the node's accounts"`
	Databases []string `json:"databases,omitempty" doc:"Of a source, for administrators: the databases that may have tables of Quiesce"`
	Marked    bool     `json:"marked,omitempty" doc:"Of a target: the leader keeps keys of its own there"`

	ReachedBy    []string `json:"reached_by,omitempty" doc:"Voters that have just got a response from it"`
	NotReachedBy []string `json:"not_reached_by,omitempty" doc:"Voters that have just tried and got none"`

	LackingAccount []string `json:"lacking_account,omitempty" doc:"Of a source: voters whose configuration lacks one of its accounts that other voters have"`

	Incident *Incident `json:"incident,omitempty" doc:"Its present failure, if that holds up a cache that the caller may read"`
}

// About is the answer to GET /, for a first look with a browser or curl.
type About struct {
	Name    string            `json:"name" doc:"Of the program"`
	Version string            `json:"version" doc:"Of the program"`
	Node    string            `json:"node" doc:"Id of the node that responds"`
	Links   map[string]string `json:"links" doc:"Further paths"`
	Rights  []string          `json:"rights,omitempty" doc:"The permissions of the caller, LEVEL:NAME each"`
}

// Health is the answer to /healthz and /readyz if the node is healthy or ready. Otherwise the answer is a Problem.
type Health struct {
	Status string `json:"status" enum:"ok"`
}
