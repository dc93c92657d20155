package syncchaos

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/aging"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const (
	ageBound  = 5 * time.Second
	outageFor = ageBound + 3*time.Second
	slowTrip  = 20 * time.Millisecond // between one reader with InMemory and Redis
	// roundOfAges is the part of a run's time for which each fault happens once more.
	roundOfAges = 5 * time.Minute

	follower      = "follower" // the account for the binary log
	saidDistrusts = "a cache stops trusting its hits"
	saidOld       = "is older than" // a strict cache also distrusts after each write without a barrier
	saidTrusts    = "a cache trusts its hits again"
)

// Ages is the result of [RunAges].
type Ages struct {
	Reads       int     `json:"reads"`
	StrictHits  int     `json:"strict_hits"`
	Oldest      float64 `json:"oldest_seconds"` // of the reads that were not counted
	Counted     int     `json:"counted"`        // reads that their cache has counted as possibly too old
	TooOld      int     `json:"too_old"`        // other reads that were older than the bound
	Missed      int     `json:"missed"`         // strict reads that lack an answered write
	Stale       int     `json:"stale"`          // reads that lack a write from before a true barrier
	MemoryHits  int     `json:"memory_hits"`
	Elections   int     `json:"elections"`   // after a kill of the leader
	Distrusting int     `json:"distrusting"` // elections during which a reader found the watermark too old
}

// ageRun is a run with the readers of package aging.
type ageRun struct {
	*run
	ages        Ages
	unreachable []period // in which a writer may not have reached Redis
}

// RunAges checks S12 to S14. It has servers of its own, whose accounts it can lock, and its Redis loses no data.
func RunAges(t testing.TB, o Options) Ages {
	t.Helper()
	r := &ageRun{run: &run{t: t, o: o, rng: rand.New(rand.NewPCG(o.Seed, 0)), world: newAgingWorld(t)}}
	w := r.world
	for _, name := range []string{"a", "b"} {
		env := append(w.c.Env(), "QUIESCE_INSTANCE="+name, aging.EnvDSN+"="+w.mysql.MySQLDSN, aging.EnvRedis+"="+w.redis.Addr)
		if name == "b" {
			env = append(env, aging.EnvMemory+"="+harness.Distant(t, w.redis.Addr, slowTrip))
		}
		r.readers = append(r.readers, harness.Exec(t, o.Writer, filepath.Join(w.dir, name+".log"), env))
	}
	r.awaitTrust()
	faults := []func() string{r.freezeAll, r.stopAll, r.pauseDelivery, r.lockFollower, r.lockOutOfRedis, r.changeLeader, r.killReaderConnections,
		r.freezeMemoryReader}
	if o.For >= longRun {
		faults = append(faults, r.changeLeader, r.changeLeader, r.changeLeader, r.changeLeader, r.stopReader, r.freezeRedis, r.freezeAllAndMySQL)
	}
	for range 1 + o.For/roundOfAges {
		for _, i := range r.rng.Perm(len(faults)) {
			t.Log(faults[i]())
			r.awaitTrust()
		}
	}
	for _, read := range r.readsSince(time.Time{}) {
		r.count(read)
	}
	r.check(r.ages.TooOld == 0, "no read is older than the bound without being counted: %d of %d", r.ages.TooOld, r.ages.Reads)
	r.check(r.ages.Missed == 0, "no strict read misses an answered write: %d", r.ages.Missed)
	r.check(r.ages.Stale == 0, "no read after a true barrier is stale: %d", r.ages.Stale)
	r.check(r.ages.MemoryHits > 0, "hits come from memory: %d", r.ages.MemoryHits)
	t.Logf("%+v", r.ages)
	return r.ages
}

func newAgingWorld(t testing.TB) *world {
	w := &world{t: t, dir: t.TempDir(), mysql: services.Own(t), redis: services.OwnRedis(t)}
	w.db = services.Open(t, w.mysql.MySQLDSN)
	w.exec(aging.Schema...)
	w.exec("CREATE USER "+follower+" IDENTIFIED BY 'secret'", "GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO "+follower)
	binlog, err := driver.ParseDSN(w.mysql.MySQLDSN)
	if err != nil {
		t.Fatal(err)
	}
	binlog.User, binlog.Passwd = follower, "secret"
	w.redis.Do("ACL", "SETUSER", "node", "on", ">secret", "~*", "+@all")
	targets := fmt.Sprintf("{cache: {addr: %q, username: node, password: secret}}", w.redis.Addr)
	w.c = harness.Start(t, harness.Options{Prompt: true, MySQL: w.mysql.MySQLDSN, Binlog: binlog.FormatDSN(), Settings: map[string]string{"targets": targets}})
	w.cli("--timeout", "1m", "cache", "adopt", "aging", "--key", aging.DefaultKeys, "--key", aging.StrictKeys)
	return w
}

func (r *ageRun) readsSince(since time.Time) (reads []aging.Read) {
	for _, process := range r.readers {
		for line := range strings.Lines(process.Output()) {
			var read aging.Read
			if json.Unmarshal([]byte(line), &read) == nil && read.Began.After(since) {
				reads = append(reads, read)
			}
		}
	}
	return reads
}

func (r *ageRun) readersSaid(text string) (n int) {
	for _, process := range r.readers {
		n += strings.Count(process.Output(), text)
	}
	return n
}

// awaitTrust waits until all caches trust their hits, and a strict one has had a hit.
func (r *ageRun) awaitTrust() {
	r.t.Helper()
	since := time.Now()
	harness.Eventually(r.t, goOnWithin, "the readers to trust their hits", func() error {
		r.rest(time.Second) // each look parses the whole output
		hasHit := slices.ContainsFunc(r.readsSince(since), func(read aging.Read) bool { return read.Strict && read.Hit })
		if !hasHit || r.readersSaid(saidDistrusts) > r.readersSaid(saidTrusts) {
			return fmt.Errorf("%w:\n%s", errBusy, tailOf(r.readers[0].Output()))
		}
		return nil
	})
}

// endure lets a fault outlast the bound. It checks that keys have really stayed, and that the caches did not simply count every read.
func (r *ageRun) endure(fault string) string {
	began := time.Now()
	r.rest(outageFor)
	var oldest time.Duration
	for _, read := range r.readsSince(began) {
		oldest = max(oldest, read.Age)
	}
	renewed := slices.ContainsFunc(r.readsSince(began.Add(ageBound+time.Second)), func(read aging.Read) bool {
		return !read.Strict && read.Hit && read.Age < ageBound
	})

	// A value ages only from the next write on. A writer may wait for a barrier and pause for 2.4 s together, and the watermark may be a
	// second old when the fault begins. With working deliveries, no value stays for nearly as long as the rest of the bound.
	const oldestMin = ageBound - 3500*time.Millisecond
	if oldest < oldestMin || !renewed {
		r.complain("%s: the oldest read was %s old, and a value was renewed: %t", fault, oldest, renewed)
	}
	return fmt.Sprintf("%s: the oldest read was %s old", fault, oldest.Round(time.Millisecond))
}

func (r *ageRun) eachNode(do func(*harness.Node)) {
	for _, node := range r.world.c.Nodes {
		do(node)
	}
}

func (r *ageRun) freezeAll() string {
	r.eachNode((*harness.Node).Pause)
	defer r.eachNode((*harness.Node).Resume)
	return r.endure("all nodes frozen")
}

func (r *ageRun) freezeAllAndMySQL() string {
	r.eachNode((*harness.Node).Pause)
	defer r.eachNode((*harness.Node).Resume)
	r.rest(time.Second)
	r.world.mysql.FreezeMySQL()
	defer r.world.mysql.ThawMySQL()
	expired := time.Now().Add(ageBound)
	r.rest(outageFor)
	served := len(r.readsSince(expired))
	r.check(served > 0, "old values are served while MySQL is frozen: %d", served)
	return "all nodes and MySQL frozen"
}

func (r *ageRun) stopAll() string {
	r.eachNode((*harness.Node).Kill)
	defer r.eachNode((*harness.Node).Start)
	return r.endure("all nodes stopped")
}

func (r *ageRun) pauseDelivery() string {
	r.world.cli("outbox", "pause", "--mapping", "aging", "--reason", "chaos")
	defer r.world.cli("outbox", "resume", "--mapping", "aging")
	return r.endure("delivery paused")
}

func (r *ageRun) lockFollower() string {
	w := r.world
	w.exec("ALTER USER " + follower + " ACCOUNT LOCK")
	defer w.exec("ALTER USER " + follower + " ACCOUNT UNLOCK")
	ids := services.Value[string](r.t, w.db, "SELECT GROUP_CONCAT(id) FROM information_schema.processlist WHERE user = ?", follower)
	for id := range strings.SplitSeq(ids, ",") {
		_, _ = w.db.ExecContext(r.t.Context(), "KILL "+id) // the connection may have ended by itself
	}
	return r.endure("the account for the binary log locked")
}

func (r *ageRun) lockOutOfRedis() string {
	r.world.redis.Do("ACL", "SETUSER", "node", "off")
	defer r.world.redis.Do("ACL", "SETUSER", "node", "on")
	r.world.redis.Do("CLIENT", "KILL", "USER", "node")
	return r.endure("the leader locked out of Redis")
}

// killReaderConnections spares the nodes, which have an account of their own.
func (r *ageRun) killReaderConnections() string {
	return fmt.Sprintf("%v connections of the readers killed", r.world.redis.Do("CLIENT", "KILL", "USER", "default"))
}

func (r *ageRun) freezeMemoryReader() string {
	for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
		if err := r.readers[1].Signal(signal); err != nil {
			r.t.Fatal(err)
		}
		r.rest(time.Second)
	}
	return "the reader with InMemory frozen"
}

func (r *ageRun) freezeRedis() string {
	began := time.Now()
	effect := r.stopRedis()
	r.unreachable = append(r.unreachable, period{began, time.Now().Add(time.Second)})
	return "Redis " + effect
}

func (r *ageRun) changeLeader() string {
	r.world.c.AwaitWhole()
	r.rest(r.some(time.Second)) // so that the watermark has any of its usual ages
	warnings := r.readersSaid(saidOld)
	leader, before := r.leader()
	leader.Kill()
	effect := r.revive(leader, before)
	r.awaitTrust()
	r.ages.Elections++
	if r.readersSaid(saidOld) > warnings {
		r.ages.Distrusting++
	}
	return effect
}

func (r *ageRun) count(read aging.Read) {
	a := &r.ages
	a.Reads++
	if read.Stale {
		a.Stale++
	}
	if read.Memory {
		a.MemoryHits++
	}
	if read.Strict && read.Hit {
		a.StrictHits++
	}
	if read.Missed && !slices.ContainsFunc(r.unreachable, period{read.Began, read.Began}.overlaps) {
		a.Missed++
	}
	if read.Counted && !read.Strict {
		a.Counted++
		return
	}
	a.Oldest = max(a.Oldest, read.Age.Seconds())
	if read.Age > ageBound {
		a.TooOld++
	}
}
