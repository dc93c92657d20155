package syncchaos

import (
	"net"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	reshardedSlots = 10
	faultLasts     = 3 * time.Second // longer than a node waits for Redis, and shorter than the deadline of a write
)

// clusterFault is a disturbance of a Redis Cluster or of its writer. inflict causes it and ends it.
type clusterFault struct {
	name      string
	losesData bool
	inflict   func(r *clusterRun)
}

var clusterFaults = []clusterFault{
	{"reshard", false, (*clusterRun).reshard},
	{"interrupted migration", false, (*clusterRun).interruptMigration},
	{"frozen primary", false, (*clusterRun).freezePrimary},
	{"killed primary", true, (*clusterRun).killPrimary},
	{"lagging replica promoted", true, (*clusterRun).promoteLaggingReplica},
	{"flushed primary", true, (*clusterRun).flushPrimary},
	{"leader frozen until its successor has caught up", false, func(r *clusterRun) { r.freezeLeader(false) }},
	{"leader frozen until its successor writes without guards", false, func(r *clusterRun) { r.freezeLeader(true) }},
}

func (r *clusterRun) wait(d time.Duration) { _ = pause.For(r.t.Context(), d) } // the test's context outlasts the run

func (r *clusterRun) anyPrimary() int { return r.rng.IntN(len(r.servers.Primaries)) }

func (r *clusterRun) nextPrimary(key string) int {
	return (r.servers.Owner(key) + 1) % len(r.servers.Primaries)
}

func (r *clusterRun) reshard() {
	for range reshardedSlots {
		key := stockKey(stockStrings, r.rng.IntN(stockRows))
		r.servers.Migrate(key, r.nextPrimary(key))
	}
}

// interruptMigration moves only the key that is read after barriers, and leaves its guard and its slot behind for a while.
func (r *clusterRun) interruptMigration() {
	key := stockKey(stockHashes, probedRow)
	source, to := r.servers.Primaries[r.servers.Owner(key)], r.nextPrimary(key)
	host, port, _ := net.SplitHostPort(r.servers.Primaries[to].Addr)

	r.servers.BeginMigration(key, to)
	source.Do("MIGRATE", host, port, key, 0, queryWithin.Milliseconds())
	r.wait(faultLasts)
	r.servers.Migrate(key, to)
}

// freezePrimary ends the load first, so that the writes that wait in the primary's sockets are among the last ones.
func (r *clusterRun) freezePrimary() {
	primary := r.servers.Primaries[r.anyPrimary()]
	primary.Freeze()
	r.wait(faultLasts)
	r.stopLoad()
	primary.Thaw()
}

func (r *clusterRun) killPrimary() {
	at := r.anyPrimary()
	r.servers.Primaries[at].Kill()
	r.wait(time.Second)
	r.stopLoad()
	r.servers.Failover(at)
	r.servers.Rejoin(at)
}

func (r *clusterRun) promoteLaggingReplica() {
	at := r.anyPrimary()
	primary, replica := r.servers.Primaries[at], r.servers.Replicas[at]
	replica.Freeze()
	primary.Do("CLIENT", "KILL", "TYPE", "replica") // otherwise its socket would keep what it misses
	r.wait(time.Second)
	r.stopLoad()

	primary.Kill()
	replica.Thaw()
	r.servers.Failover(at)
	r.servers.Rejoin(at)
}

func (r *clusterRun) flushPrimary() { r.servers.Primaries[r.anyPrimary()].Do("FLUSHALL") }

// freezeLeader stops the leader while it is in a batch, and resumes it when its successor has written newer values of all rows.
func (r *clusterRun) freezeLeader(untilUnguarded bool) {
	former := r.c.Leader()

	// A primary that does not respond holds up the batch, whose images have been read already.
	primary := r.servers.Primaries[r.anyPrimary()]
	primary.Freeze()
	r.exec("UPDATE stock SET version = version + 1 WHERE id != 0")
	r.wait(readFor)
	former.Pause()
	primary.Thaw()

	others := r.c.Others(former)
	caller := r.c.Caller(others...)
	if untilUnguarded {
		r.awaitUnguardedWrites(others...)
	}

	r.stopLoad()
	r.exec("UPDATE stock SET version = version + 1")
	harness.Eventually(r.t, restWithin, "the successor to catch up", func() error { return r.barrier(r.t.Context(), caller) })
	former.Resume()
	r.wait(time.Second)
}
