package services

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	redisWaitTimeout = 30 * time.Second

	// clusterNodeTimeout is in milliseconds. Nodes exchange their states within half of it.
	clusterNodeTimeout = "5000"
)

// RedisServer is one Redis process that one test owns. Its address and folder stay the same across stops and starts.
// Its methods end the test when they fail, so call them from its own goroutine.
type RedisServer struct {
	Addr string
	Dir  string // also for its dump and append-only file

	client  io.Closer // see GoRedis
	t       harness.T
	command []string
	process *harness.Process
}

// GoRedis returns the client of a server, which makes no retries. It is no field or method, so that only the packages that call this
// function pay for compiling the types of go-redis.
func GoRedis(s *RedisServer) *redis.Client { return s.client.(*redis.Client) }

// OwnRedis starts a Redis for t alone, and ends it in t's cleanup. Options are settings of redis.conf, as command line
// arguments. Redis keeps nothing on disk unless an option says so.
func OwnRedis(t harness.T, options ...string) *RedisServer {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	s := newRedis(t, options)
	s.launch()
	s.await()
	return s
}

// newRedis prepares the folder and the command line of a server.
func newRedis(t harness.T, options []string) *RedisServer {
	t.Helper()
	dir, err := os.MkdirTemp("", "quiesce-redis-")
	if err != nil {
		t.Fatalf("folder for the test's Redis: %v", err)
	}
	logging.Disable() // otherwise the client would log every connection that fails while the server starts
	addr := harness.FreeAddr(t)
	password := ""
	if i := slices.Index(options, "--requirepass"); i >= 0 {
		password = options[i+1]
	}
	s := &RedisServer{Addr: addr, Dir: dir, t: t, client: redis.NewClient(&redis.Options{Addr: addr, Password: password, DisableIdentity: true, Protocol: 2, DialerRetries: 1, MaxRetries: -1,
		ReadTimeout: redisWaitTimeout})}
	s.command = slices.Concat(redisCommand(t), []string{"--bind", "127.0.0.1", "--port", portOf(addr), "--dir", dir, "--logfile", filepath.Join(dir, "redis.log"),
		"--save", "", "--appendonly", "no", "--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "1"}, options)
	t.Cleanup(func() {
		_ = s.client.Close()
		s.end(syscall.SIGKILL)
		_ = os.RemoveAll(dir)
	})
	return s
}

// redisCommand returns the command with which the Redis of the shared pair was started.
func redisCommand(t harness.T) []string {
	t.Helper()
	foundRedis.Do(func() {
		if pair, err := sharedPair(t); err == nil {
			foundRedis.command = pair.Redis.Command
		}
	})
	if len(foundRedis.command) == 0 {
		t.Fatal("the services do not say how their Redis was started")
	}
	return foundRedis.command
}

var foundRedis struct {
	sync.Once
	command []string
}

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}

func (s *RedisServer) launch() {
	s.t.Helper()
	s.process = harness.Exec(s.t, s.command[0], filepath.Join(s.Dir, "output.log"), nil, s.command[1:]...)
}

// PID returns the process id of the running server.
func (s *RedisServer) PID() int { return s.process.PID() }

func (s *RedisServer) await() {
	s.t.Helper()
	harness.Until(s.t, "Redis at "+s.Addr+" answers", func() bool { return GoRedis(s).Ping(context.Background()).Err() == nil })
}

func (s *RedisServer) end(with syscall.Signal) {
	if s.process == nil {
		return
	}
	s.signal(syscall.SIGCONT) // a frozen process would not end
	s.signal(with)
	s.process.Wait(s.t, redisWaitTimeout)
	s.process = nil
}

// Kill ends the server with SIGKILL.
func (s *RedisServer) Kill() { s.end(syscall.SIGKILL) }

// Stop asks the server to end, and waits until it has.
func (s *RedisServer) Stop() { s.end(syscall.SIGTERM) }

// Start starts the server again, with the data that it has on disk.
func (s *RedisServer) Start() { s.t.Helper(); s.launch(); s.await() }

// Freeze pauses the process until Thaw. Its connections stay open.
func (s *RedisServer) Freeze() { s.t.Helper(); s.signal(syscall.SIGSTOP) }

// Thaw continues a frozen process.
func (s *RedisServer) Thaw() { s.t.Helper(); s.signal(syscall.SIGCONT) }

func (s *RedisServer) signal(sig syscall.Signal) {
	s.t.Helper()
	if err := s.process.Signal(sig); err != nil {
		s.t.Fatalf("signal Redis: %v", err)
	}
}

// Do sends one command and returns its reply.
func (s *RedisServer) Do(args ...any) any {
	s.t.Helper()
	reply, err := GoRedis(s).Do(context.Background(), args...).Result()
	if err != nil {
		s.t.Fatalf("%v at %s: %v", args, s.Addr, err)
	}
	return reply
}

// Get returns the value of a key, or "" if there is none or the server does not respond.
func (s *RedisServer) Get(key string) string { return GoRedis(s).Get(context.Background(), key).Val() }

// HGet is Get for a field of a hash.
func (s *RedisServer) HGet(key, field string) string {
	return GoRedis(s).HGet(context.Background(), key, field).Val()
}

// HGetAll returns the fields of a hash.
func (s *RedisServer) HGetAll(key string) map[string]string {
	return GoRedis(s).HGetAll(context.Background(), key).Val()
}

// Keys returns the keys that match a pattern.
func (s *RedisServer) Keys(pattern string) []string {
	return GoRedis(s).Keys(context.Background(), pattern).Val()
}

// Exists returns how many of some keys exist.
func (s *RedisServer) Exists(keys ...string) int64 {
	return GoRedis(s).Exists(context.Background(), keys...).Val()
}

// Serves reports whether the server accepts a command for a key, which a node of a cluster does only once it has the key's slot.
func (s *RedisServer) Serves(key string) bool {
	return GoRedis(s).Exists(context.Background(), key).Err() == nil
}

// KeepBusy makes the server's main thread run slow commands of other clients, until the returned function is called. They take no
// CPU time.
func (s *RedisServer) KeepBusy() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for range 4 {
		running.Go(func() {
			for ctx.Err() == nil {
				GoRedis(s).Do(ctx, "DEBUG", "SLEEP", 0.001)
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// Info returns one field of INFO.
func (s *RedisServer) Info(section, field string) string {
	text, err := GoRedis(s).Info(context.Background(), section).Result()
	if err != nil {
		return ""
	}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok && name == field {
			return value
		}
	}
	return ""
}

// Calls returns how often the server has executed a command, such as scan.
func (s *RedisServer) Calls(command string) (calls int) {
	s.t.Helper()
	_, _ = fmt.Sscanf(s.Info("commandstats", "cmdstat_"+command), "calls=%d", &calls) // a command without a call is not listed
	return calls
}

// OwnReplica starts a replica of a server of the same test, and waits until it is connected to it.
func OwnReplica(t harness.T, primary *RedisServer, options ...string) *RedisServer {
	t.Helper()
	s := OwnRedis(t, append([]string{"--replicaof", "127.0.0.1 " + portOf(primary.Addr)}, options...)...)
	s.awaitLink()
	return s
}

func (s *RedisServer) awaitLink() {
	s.t.Helper()
	harness.Until(s.t, "replica "+s.Addr+" follows", func() bool { return s.Info("replication", "master_link_status") == "up" })
}

// SentinelSet is a primary with one replica and three sentinels that watch it. They start a failover by themselves only
// if the primary has been down for a minute, which no test waits for.
type SentinelSet struct {
	Name      string
	Addrs     []string // of the sentinels
	Primary   *RedisServer
	Replica   *RedisServer
	Sentinels []*RedisServer

	t harness.T
}

// OwnSentinels starts a set for t alone.
func OwnSentinels(t harness.T, options ...string) *SentinelSet {
	t.Helper()
	set := &SentinelSet{Name: "shop", t: t}
	set.Primary = OwnRedis(t, options...)
	set.Replica = OwnReplica(t, set.Primary, options...)
	for range 3 {
		s := newRedis(t, nil)
		text := fmt.Sprintf("port %s\nbind 127.0.0.1\ndir %s\nlogfile %s\nsentinel monitor %s 127.0.0.1 %s 2\nsentinel down-after-milliseconds %[4]s 60000\nsentinel failover-timeout %[4]s 10000\n",
			portOf(s.Addr), s.Dir, filepath.Join(s.Dir, "sentinel.log"), set.Name, portOf(set.Primary.Addr))
		file := filepath.Join(s.Dir, "sentinel.conf")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		s.command = slices.Concat(redisCommand(t), []string{file, "--sentinel"})
		s.launch()
		s.await()
		set.Sentinels, set.Addrs = append(set.Sentinels, s), append(set.Addrs, s.Addr)
	}
	for _, s := range set.Sentinels {
		harness.Until(t, "sentinel "+s.Addr+" knows the replica and the other sentinels", func() bool {
			fields := mapOf(GoRedis(s).Do(context.Background(), "SENTINEL", "MASTER", set.Name).Val())
			return fields["num-slaves"] == "1" && fields["num-other-sentinels"] == "2"
		})
	}
	return set
}

func mapOf(reply any) map[string]string {
	list, _ := reply.([]any)
	fields := map[string]string{}
	for i := 0; i+1 < len(list); i += 2 {
		fields[fmt.Sprint(list[i])] = fmt.Sprint(list[i+1])
	}
	return fields
}

// Failover makes the sentinels promote the replica, and waits until all of them report it. If the old primary is alive,
// it accepts writes for some more seconds, until they have informed it.
func (s *SentinelSet) Failover() {
	s.t.Helper()
	harness.Until(s.t, "the failover begins", func() bool {
		return GoRedis(s.Sentinels[0]).Do(context.Background(), "SENTINEL", "FAILOVER", s.Name).Err() == nil
	})
	for _, sentinel := range s.Sentinels {
		harness.Until(s.t, "sentinel "+sentinel.Addr+" knows the new primary", func() bool {
			found, err := GoRedis(sentinel).Do(context.Background(), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", s.Name).StringSlice()
			return err == nil && len(found) == 2 && net.JoinHostPort(found[0], found[1]) == s.Replica.Addr
		})
	}
	s.Primary, s.Replica = s.Replica, s.Primary
}

// ClusterSlots is the number of slots of a Redis Cluster.
const ClusterSlots = 16384

// RedisCluster is a Redis Cluster of three primaries with a third of the slots and one replica each. It starts no
// failover by itself, and continues without a dead primary.
type RedisCluster struct {
	Addrs     []string // of the first primaries
	Primaries []*RedisServer
	Replicas  []*RedisServer // of the primary with the same index

	t harness.T
}

// OwnCluster starts a cluster for t alone.
func OwnCluster(t harness.T, options ...string) *RedisCluster {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	c := &RedisCluster{t: t}
	var all []*RedisServer
	buses := map[*RedisServer]string{}
	for range 6 {
		bus := portOf(harness.FreeAddr(t))
		s := newRedis(t, append([]string{"--cluster-enabled", "yes", "--cluster-node-timeout", clusterNodeTimeout,
			"--cluster-replica-no-failover", "yes", "--cluster-require-full-coverage", "no", "--cluster-port", bus}, options...))
		s.launch()
		all, buses[s] = append(all, s), bus
	}
	c.Primaries, c.Replicas = all[:3], all[3:]
	for i, s := range all {
		s.await()
		s.Do("CLUSTER", "SET-CONFIG-EPOCH", i+1)
		if i < 3 {
			c.Addrs = append(c.Addrs, s.Addr)
			s.Do("CLUSTER", "ADDSLOTSRANGE", ClusterSlots*i/3, ClusterSlots*(i+1)/3-1)
		}
		if i > 0 {
			all[0].Do("CLUSTER", "MEET", "127.0.0.1", portOf(s.Addr), buses[s])
		}
	}
	for _, s := range all {
		harness.Until(t, "node "+s.Addr+" knows the others", func() bool {
			text, _ := GoRedis(s).ClusterNodes(context.Background()).Result()
			return strings.Count(text, "connected") == len(all) && !strings.Contains(text, "handshake") && !strings.Contains(text, "disconnected")
		})
	}
	for i, s := range c.Replicas {
		s.Do("CLUSTER", "REPLICATE", c.Primaries[i].ID())
	}
	c.awaitAgreement()
	return c
}

// awaitAgreement waits until every running node reports the same: the primaries have all slots, and each has its
// replica.
func (c *RedisCluster) awaitAgreement() {
	c.t.Helper()
	for i, s := range c.Replicas {
		if s.process != nil && c.Primaries[i].process != nil {
			s.awaitLink()
		}
	}
	var want []string
	for i, p := range c.Primaries {
		addrs := []string{p.Addr}
		if c.Replicas[i].process != nil {
			addrs = append(addrs, c.Replicas[i].Addr)
		}
		want = append(want, strings.Join(addrs, " "))
	}
	slices.Sort(want)
	for _, s := range slices.Concat(c.Primaries, c.Replicas) {
		if s.process == nil {
			continue
		}
		harness.Until(c.t, "node "+s.Addr+" agrees", func() bool {
			ctx := context.Background()
			found, err := GoRedis(s).ClusterSlots(ctx).Result()
			info, err2 := GoRedis(s).ClusterInfo(ctx).Result()
			if err != nil || err2 != nil || !strings.Contains(info, "cluster_state:ok") {
				return false
			}
			seen, covered := map[string]bool{}, 0
			for _, slots := range found {
				var addrs []string
				for _, n := range slots.Nodes {
					addrs = append(addrs, n.Addr)
				}
				seen[strings.Join(addrs, " ")] = true
				covered += slots.End - slots.Start + 1
			}
			var got []string
			for text := range seen {
				got = append(got, text)
			}
			slices.Sort(got)
			return covered == ClusterSlots && slices.Equal(got, want)
		})
	}
}

// ID returns the server's id in its cluster.
func (s *RedisServer) ID() string { s.t.Helper(); return fmt.Sprint(s.Do("CLUSTER", "MYID")) }

// Owner returns the index of the primary that serves a key.
func (c *RedisCluster) Owner(key string) int {
	c.t.Helper()
	slot := int(c.Primaries[0].Do("CLUSTER", "KEYSLOT", key).(int64))
	for _, slots := range slotsOf(c) {
		if slot < slots.Start || slot > slots.End {
			continue
		}
		if at := slices.IndexFunc(c.Primaries, func(p *RedisServer) bool { return p.Addr == slots.Nodes[0].Addr }); at >= 0 {
			return at
		}
	}
	c.t.Fatalf("nobody serves slot %d", slot)
	return 0
}

func slotsOf(c *RedisCluster) []redis.ClusterSlot {
	c.t.Helper()
	for _, s := range slices.Concat(c.Primaries, c.Replicas) {
		if s.process == nil {
			continue
		}
		found, err := GoRedis(s).ClusterSlots(context.Background()).Result()
		if err != nil {
			c.t.Fatal(err)
		}
		return found
	}
	c.t.Fatal("no node runs")
	return nil
}

// Migrate moves the slot of a key, with all its keys, to another primary, as the tools of Redis do. It returns when
// every node reports the new primary.
func (c *RedisCluster) Migrate(key string, to int) {
	c.t.Helper()
	from := c.Owner(key)
	slot := c.Primaries[0].Do("CLUSTER", "KEYSLOT", key)
	source, target := c.Primaries[from], c.Primaries[to]
	c.BeginMigration(key, to)
	for _, name := range source.Do("CLUSTER", "GETKEYSINSLOT", slot, 1000).([]any) {
		source.Do("MIGRATE", "127.0.0.1", portOf(target.Addr), name, 0, 5000)
	}
	for _, s := range slices.Concat([]*RedisServer{target, source}, c.Primaries) {
		s.Do("CLUSTER", "SETSLOT", slot, "NODE", target.ID())
	}
	harness.Until(c.t, "every node knows where the slot is", func() bool {
		for _, s := range slices.Concat(c.Primaries, c.Replicas) {
			found, err := GoRedis(s).ClusterSlots(context.Background()).Result()
			if err != nil || !slices.ContainsFunc(found, func(slots redis.ClusterSlot) bool {
				return int64(slots.Start) <= slot.(int64) && slot.(int64) <= int64(slots.End) && slots.Nodes[0].Addr == target.Addr
			}) {
				return false
			}
		}
		return true
	})
}

// BeginMigration marks the slot of a key as migrating, without moving any key.
func (c *RedisCluster) BeginMigration(key string, to int) {
	c.t.Helper()
	from := c.Owner(key)
	slot := c.Primaries[0].Do("CLUSTER", "KEYSLOT", key)
	c.Primaries[to].Do("CLUSTER", "SETSLOT", slot, "IMPORTING", c.Primaries[from].ID())
	c.Primaries[from].Do("CLUSTER", "SETSLOT", slot, "MIGRATING", c.Primaries[to].ID())
}

// Rejoin starts the replica of a primary again, which may be its killed predecessor, and waits until every node reports it.
func (c *RedisCluster) Rejoin(primary int) {
	c.t.Helper()
	c.Replicas[primary].Start()
	c.awaitAgreement()
}

// Failover makes the replica of a primary take over, and waits until every node reports that. If the primary is alive,
// it takes part in the failover.
func (c *RedisCluster) Failover(primary int) {
	c.t.Helper()
	how := []any{"CLUSTER", "FAILOVER"}
	if c.Primaries[primary].process == nil {
		how = append(how, "TAKEOVER")
	}
	c.Replicas[primary].Do(how...)
	c.Primaries[primary], c.Replicas[primary] = c.Replicas[primary], c.Primaries[primary]
	c.awaitAgreement()
}
