package services

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// idleFile marks a pair that was reset and waits for its next test. A test binary that is killed leaves no such file.
const idleFile = "idle"

// Own returns an empty pair that no other test uses. It leases the pair from the pool, and t's cleanup resets and releases it.
// If the pool is full, or the test has changed more than a reset can undo, the pair is ended instead.
func Own(t harness.T) *Instance {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	dir, release, err := pool.Lease(pairKind())
	if err != nil {
		t.Fatalf("lease a pair of servers: %v", err)
	}
	if dir == "" {
		return OwnNew(t)
	}
	t.Cleanup(release)
	instance := &Instance{Dir: dir, t: t}
	reused := instance.takeOver()
	if !reused {
		t.Log("the pool gets a new pair of servers")
		instance.start()
	}
	pair := instance.describe()
	fresh, err := pair.fingerprint()
	if err == nil && !reused {
		err = pair.reset(fresh) // so that the binary log of each leased pair begins alike
	}
	if err != nil {
		t.Fatalf("prepare the leased servers: %v", err)
	}
	t.Cleanup(func() { instance.giveBack(pair, fresh) })
	instance.chargeServers(reused)
	return instance
}

// pairKind keeps pairs apart that scripts/services.sh would start from different programs.
func pairKind() string {
	choice := fmt.Appendln(nil, os.Getenv("QUIESCE_DATABASE"), os.Getenv("MYSQLD"), os.Getenv("REDIS_SERVER"), os.Getenv("QUIESCE_INIT_SQL"))
	return fmt.Sprintf("pair-%08x", crc32.ChecksumIEEE(choice))
}

// OwnNew starts a pair for t alone, and ends it in t's cleanup. It is for a test that depends on what no reset undoes: the server's
// uptime, its connection ids or its global counters.
func OwnNew(t harness.T) *Instance {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	// t.TempDir would make the path too long for a socket, and its removal would race with a server that is ending.
	dir, err := os.MkdirTemp("", "quiesce-own-")
	if err != nil {
		t.Fatalf("folder for the test's servers: %v", err)
	}
	instance := &Instance{Dir: dir, t: t}
	t.Cleanup(func() { instance.run("down") })
	instance.start()
	instance.chargeServers(false)
	return instance
}

// chargeServers adds the CPU time of the servers to the weight of the test. It misses a server that the test ends.
func (i *Instance) chargeServers(reused bool) {
	var before time.Duration
	if reused {
		before = pool.CPUTime(i.PIDs())
	}
	i.t.Cleanup(func() { pool.Charge(i.t, max(0, pool.CPUTime(i.PIDs())-before)) })
}

// takeOver reports whether the folder has an idle pair. It removes any other pair from there.
func (i *Instance) takeOver() bool {
	i.t.Helper()
	if _, err := os.Stat(i.Dir); err != nil {
		return false
	}
	err := os.Remove(filepath.Join(i.Dir, idleFile))
	if err != nil || i.describe().answers() != nil {
		i.run("down")
		return false
	}
	i.useAddresses()
	return true
}

func (i *Instance) start() {
	i.t.Helper()
	ports := []string{"QUIESCE_MYSQL_PORT=" + portOf(harness.FreeAddr(i.t)), "QUIESCE_REDIS_PORT=" + portOf(harness.FreeAddr(i.t))}
	if _, err := runScriptWith(i.t, ports, "up", i.Dir); err != nil {
		i.t.Fatalf("up: %v", err)
	}
	i.useAddresses()
}

// useAddresses also reserves the ports, which could otherwise go to another test while a server is stopped.
func (i *Instance) useAddresses() {
	i.t.Helper()
	pair := i.describe()
	i.MySQLDSN = pair.dsn(pair.MySQL.Database)
	i.MySQLAdminDSN = pair.dsn("")
	i.RedisAddr = pair.Redis.Addr
	harness.Reserve(i.t, pair.mysqlAddr())
	harness.Reserve(i.t, pair.Redis.Addr)
}

func (i *Instance) giveBack(pair description, fresh fingerprint) {
	if i.t.Failed() || i.frozen.Load() {
		i.run("down")
		return
	}
	err := errors.Join(pair.reset(fresh), i.removeTestFiles())
	if err == nil {
		err = os.WriteFile(filepath.Join(i.Dir, idleFile), nil, 0o600)
	}
	if err != nil {
		i.t.Logf("the pair of servers is not used again: %v", err)
		i.run("down")
	}
}

// removeTestFiles removes what the servers would otherwise load when a later test restarts them.
func (i *Instance) removeTestFiles() (err error) {
	for _, name := range []string{"redis/dump.rdb", "redis/appendonlydir", "mysql/more.cnf"} {
		err = errors.Join(err, os.RemoveAll(filepath.Join(i.Dir, name)))
	}
	return err
}
