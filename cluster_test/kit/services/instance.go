package services

import (
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// Instance is a pair of servers that one test owns and may stop. Addresses stay the same across stops and starts. Its
// methods end the test when they fail, so call them from its own goroutine.
type Instance struct {
	MySQLDSN      string // an empty database that the pair was started with
	MySQLAdminDSN string // the same server and account without a database
	RedisAddr     string
	Dir           string // the pair's folder, with its logs

	t      harness.T
	frozen atomic.Bool
}

// StopRedis asks Redis to end, and waits until it has. Redis keeps nothing on disk.
func (i *Instance) StopRedis() { i.t.Helper(); i.run("stop-redis") }

// KillRedis ends Redis with SIGKILL.
func (i *Instance) KillRedis() { i.t.Helper(); i.run("kill-redis") }

// StartRedis starts an empty Redis on the same address, unless it runs.
func (i *Instance) StartRedis() { i.t.Helper(); i.run("start-redis") }

// StopMySQL asks the database to end, and waits until it has.
func (i *Instance) StopMySQL() { i.t.Helper(); i.run("stop-mysql") }

// KillMySQL ends the database with SIGKILL. Committed data is not lost.
func (i *Instance) KillMySQL() { i.t.Helper(); i.run("kill-mysql") }

// StartMySQL starts the database on the same address with the same data, unless it runs.
func (i *Instance) StartMySQL() { i.t.Helper(); i.run("start-mysql") }

// FreezeMySQL pauses the process of the database until ThawMySQL. Its connections stay open.
func (i *Instance) FreezeMySQL() { i.t.Helper(); i.signalMySQL(syscall.SIGSTOP) }

// ThawMySQL continues a frozen database.
func (i *Instance) ThawMySQL() { i.t.Helper(); i.signalMySQL(syscall.SIGCONT) }

func (i *Instance) signalMySQL(s syscall.Signal) {
	i.t.Helper()
	mysql, _ := i.PIDs()
	if mysql == 0 {
		i.t.Fatalf("%s to the database: it does not run", s)
	}
	i.frozen.Store(s == syscall.SIGSTOP)
	if err := syscall.Kill(mysql, s); err != nil {
		i.t.Fatalf("%s to the database: %v", s, err)
	}
}

// PIDs returns the process ids of the servers, or 0 for a server that does not run.
func (i *Instance) PIDs() (mysql, redis int) {
	i.t.Helper()
	pair := i.describe()
	return pair.MySQL.PID, pair.Redis.PID
}

func (i *Instance) describe() description {
	i.t.Helper()
	pair, err := readDescription(filepath.Join(i.Dir, descriptionFile))
	if err != nil {
		i.t.Fatal(err)
	}
	return pair
}

func (i *Instance) run(command string) {
	i.t.Helper()
	if _, err := runScript(i.t, command, i.Dir); err != nil {
		i.t.Fatalf("%s: %v", command, err)
	}
}
