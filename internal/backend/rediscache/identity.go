package rediscache

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// RolePrimary is the role that a server reports if it accepts writes.
const RolePrimary = "master"

// Identity identifies one life of a target.
type Identity struct {
	// Life is a text of 40 characters. It changes when a server has restarted, when another one has taken over, and
	// when slots have moved. In each case acknowledged writes may be lost together with their guards, and keys are in
	// another order. It is empty if not every primary was asked.
	Life string

	Servers []Server // the primaries that were asked, by address

	Role            string        // RolePrimary if all servers have it
	Version         string        // of the first server
	MaxMemoryPolicy string        // if they differ, the most dangerous one for guards
	Uptime          time.Duration // how long the target has certainly been the same; 0 if a replica may have taken over
	Loading         bool
}

// Server is the description that one primary returned.
type Server struct {
	Addr            string
	RunID           string // changes when the server restarts
	ReplID          string // changes after a failover, and when a primary has been without replicas for an hour
	Role            string
	Version         string
	MaxMemoryPolicy string
	Uptime          time.Duration // whole seconds
	Loading         bool
	Slots           string // identifies the slots that it serves; empty outside a cluster
	InCluster       bool   // it says that it is a node of a cluster
	ClockMillis     int64  // when it was asked

	UsedMemory, MaxMemory int64 // bytes; the second is 0 without a limit
	EvictedKeys           int64 // since its start

	// StartedEmpty means that it has got no key from a dump, an append-only file or another primary. Redis 6 does not tell.
	StartedEmpty bool

	AOF      bool
	Offset   int64 // end of its replication stream
	Replicas []Replica

	writesAtRisk bool // its last save has failed, or it has none of the replicas that it requires
}

// Replica is one replica, as its primary describes it.
type Replica struct {
	Addr   string
	Online bool
	Offset int64         // acknowledged; writes up to it survive a failover to this replica
	Lag    time.Duration // since its last acknowledgement, in whole seconds
}

// Life identifies this life of the server.
func (s Server) Life() string { return digest(s.RunID, s.ReplID) }

// Evicted returns how many keys the primaries have evicted since their start.
func (i Identity) Evicted() (keys uint64) {
	for _, s := range i.Servers {
		keys += uint64(s.EvictedKeys)
	}
	return keys
}

// identify returns the identity for the servers of a layout. Servers that were not asked are zero.
func (t *redisTarget) identify(l *layout, servers []Server) Identity {
	identity := Identity{Role: RolePrimary}
	lives := []string{string(t.config.Kind)}
	for i, s := range servers {
		if s.Addr == "" {
			continue
		}
		ranges := l.ranges(i)
		if l.owner != nil {
			s.Slots = digest(ranges)[:8]
		}
		lives = append(lives, s.Addr, s.RunID, s.ReplID, ranges)
		identity.Servers = append(identity.Servers, s)
		identity.Loading = identity.Loading || s.Loading
		if s.Role != RolePrimary {
			identity.Role = s.Role
		}
		if policyDanger(s.MaxMemoryPolicy) >= policyDanger(identity.MaxMemoryPolicy) {
			identity.MaxMemoryPolicy = s.MaxMemoryPolicy
		}
	}
	if len(identity.Servers) == len(l.nodes) {
		identity.Life = digest(lives...)
	}
	if len(identity.Servers) > 0 {
		identity.Version = identity.Servers[0].Version
		if t.config.Kind == Standalone {
			identity.Uptime = identity.Servers[0].Uptime
		}
	}
	return identity
}

// ranges returns the slots of a node as text.
func (l *layout) ranges(node int) string {
	if l.owner == nil {
		return "all"
	}
	var text strings.Builder
	for slot := 0; slot < slotCount; slot++ {
		first := slot
		for slot < slotCount && int(l.owner[slot]) == node+1 {
			slot++
		}
		if slot > first {
			fmt.Fprintf(&text, "%d-%d ", first, slot-1)
		}
	}
	return text.String()
}

func digest(parts ...string) string {
	sum := sha256.New()
	for _, part := range parts {
		fmt.Fprintf(sum, "%d:%s", len(part), part)
	}
	return hex.EncodeToString(sum.Sum(nil)[:20])
}

// policyDanger returns a number that is higher the more likely a policy is to evict guards, which all have a TTL,
// before the data that they protect.
func policyDanger(policy string) int {
	return 1 + slices.Index([]string{"noeviction", "allkeys-lfu", "allkeys-lru", "volatile-lfu", "volatile-lru", "allkeys-random", "volatile-random", "volatile-ttl"}, policy)
}

// selfPortrait has the replies from which a Server is made: the clock and sections of INFO.
type selfPortrait struct {
	clock *redis.TimeCmd
	info  []*redis.StringCmd
}

// pipeServer requests the clock first, so that all other values are from a later time.
func pipeServer(ctx context.Context, pipe redis.Pipeliner) selfPortrait {
	return selfPortrait{clock: pipe.Time(ctx), info: []*redis.StringCmd{pipe.Info(ctx)}}
}

// pipeSections is pipeServer for some sections. The fields of the others stay zero. It uses one command for each section, because
// several sections in one command need Redis 7.
func pipeSections(ctx context.Context, pipe redis.Pipeliner, sections ...string) selfPortrait {
	p := selfPortrait{clock: pipe.Time(ctx)}
	for _, section := range sections {
		p.info = append(p.info, pipe.Info(ctx, section))
	}
	return p
}

// err returns the first error among the replies.
func (p selfPortrait) err() error {
	err := p.clock.Err()
	for _, reply := range p.info {
		err = cmp.Or(err, reply.Err())
	}
	return err
}

// fields returns the values of INFO by their names.
func (p selfPortrait) fields() map[string]string {
	fields := make(map[string]string)
	for _, reply := range p.info {
		for line := range strings.Lines(reply.Val()) {
			if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
				fields[name] = value
			}
		}
	}
	return fields
}

func (p selfPortrait) server(addr string) Server {
	fields := p.fields()
	// 0 is the safe value for every number that a server does not report.
	number := func(name string) int64 { n, _ := strconv.ParseInt(fields[name], 10, 64); return n }
	s := Server{
		Addr:            addr,
		RunID:           fields["run_id"],
		ReplID:          fields["master_replid"],
		Role:            fields["role"],
		Version:         fields["redis_version"],
		MaxMemoryPolicy: fields["maxmemory_policy"],
		Uptime:          time.Duration(number("uptime_in_seconds")) * time.Second,
		Loading:         fields["loading"] == "1",
		InCluster:       cmp.Or(fields["redis_mode"], fields["server_mode"]) == "cluster", // the second name is Valkey's
		ClockMillis:     p.clock.Val().UnixMilli(),
		AOF:             fields["aof_enabled"] == "1",
		UsedMemory:      number("used_memory") - number("mem_not_counted_for_evict"),
		MaxMemory:       number("maxmemory"),
		EvictedKeys:     number("evicted_keys"),
		Offset:          number("master_repl_offset"),
	}
	saveFailed := fields["rdb_last_bgsave_status"] == "err" || fields["aof_last_write_status"] == "err"
	s.writesAtRisk = saveFailed || fields["min_slaves_good_slaves"] == "0"
	wasReplica := fields["second_repl_offset"] != "-1"
	s.StartedEmpty = fields["rdb_last_load_keys_loaded"] == "0" && !s.AOF && !wasReplica
	for i := range number("connected_slaves") {
		if replica, ok := parseReplica(fields["slave"+strconv.FormatInt(i, 10)]); ok {
			s.Replicas = append(s.Replicas, replica)
		}
	}
	slices.SortFunc(s.Replicas, func(a, b Replica) int { return cmp.Compare(a.Addr, b.Addr) })
	return s
}

// parseReplica parses ip=127.0.0.1,port=6380,state=online,offset=42,lag=0.
func parseReplica(text string) (Replica, bool) {
	fields := make(map[string]string)
	for part := range strings.SplitSeq(text, ",") {
		name, value, _ := strings.Cut(part, "=")
		fields[name] = value
	}
	offset, err := strconv.ParseInt(fields["offset"], 10, 64)
	lag, _ := strconv.ParseInt(fields["lag"], 10, 64) // -1 before the first acknowledgement
	return Replica{
		Addr:   fields["ip"] + ":" + fields["port"],
		Online: fields["state"] == "online",
		Offset: offset,
		Lag:    time.Duration(max(lag, 0)) * time.Second,
	}, err == nil
}

// pipeliner is a pool, or one connection from it.
type pipeliner interface {
	Pipeline() redis.Pipeliner
}

// ask requests a server's description.
func (n *node) ask(ctx context.Context, via pipeliner) (Server, error) {
	pipe := via.Pipeline()
	portrait := pipeServer(ctx, pipe)
	if _, err := pipe.Exec(ctx); err != nil {
		return Server{}, err
	}
	return portrait.server(n.addr), nil
}
