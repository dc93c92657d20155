package services_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// usePrivatePool makes the subtests of t lease the same pair, one after the other.
func usePrivatePool(t *testing.T) {
	tier.Servers(t)
	folder, err := os.MkdirTemp("", "pool")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("QUIESCE_TEST_POOL", folder)
	t.Cleanup(func() {
		pairs, _ := filepath.Glob(filepath.Join(folder, "pair-*-0"))
		for _, pair := range pairs {
			harness.Finish(t, exec.Command("../../../scripts/services.sh", "down", pair)).Want(t, 0)
		}
		_ = os.RemoveAll(folder)
	})
}

func TestOwn_NextTestFindsNothingOfTheLastOne(t *testing.T) {
	usePrivatePool(t)
	var firstPID int
	var firstLog string
	t.Run("a test leaves things behind", func(inner *testing.T) {
		pair := services.Own(inner)
		firstPID, _ = pair.PIDs()
		firstLog = binaryLogs(inner, pair)
		forgotten := services.Open(t, pair.MySQLDSN) // it outlives the lease
		services.ExecAll(inner, forgotten, "CREATE DATABASE `left``over`", "CREATE USER leftover", "CREATE TABLE leftover (id INT)",
			"SET GLOBAL max_connections = 17, GLOBAL read_only = ON", "BEGIN", "INSERT INTO leftover VALUES (1)")
		redis(inner, pair.RedisAddr, "SET leftover 1")
		redis(inner, pair.RedisAddr, "SAVE")
	})
	t.Run("a reset removes them", func(t *testing.T) {
		pair := services.Own(t)
		if pid, _ := pair.PIDs(); pid != firstPID {
			t.Error("the pair was replaced")
		}
		if log := binaryLogs(t, pair); log != firstLog {
			t.Errorf("the binary log is %q, and was %q for the first test", log, firstLog)
		}
		requireNoLeftovers(t, pair)
		pair.KillRedis()
		pair.StartRedis()
		requireNoLeftovers(t, pair)
		services.Exec(t, services.Open(t, pair.MySQLDSN), "CREATE TABLE mysql.leftover (id INT)")
	})
	t.Run("a pair that no reset can restore is replaced", func(t *testing.T) {
		requireNoLeftovers(t, services.Own(t))
	})
}

func binaryLogs(t *testing.T, pair *services.Instance) string {
	return services.RunTool(t, pair.MySQLAdminDSN, "SHOW BINARY LOGS", services.Client(t))
}

func requireNoLeftovers(t *testing.T, pair *services.Instance) {
	db := services.Open(t, pair.MySQLDSN)
	for _, from := range []string{
		"information_schema.schemata WHERE schema_name LIKE 'left%'",
		"information_schema.tables WHERE table_name = 'leftover'",
		"information_schema.innodb_trx WHERE trx_rows_modified > 0 AND trx_mysql_thread_id > 0",
		"mysql.user WHERE user = 'leftover'",
		"DUAL WHERE @@max_connections = 17 OR @@read_only",
	} {
		if services.Value[int](t, db, "SELECT COUNT(*) FROM "+from) != 0 {
			t.Errorf("something is left in %s", from)
		}
	}
	if keys := redis(t, pair.RedisAddr, "DBSIZE"); keys != ":0" {
		t.Errorf("DBSIZE returns %s", keys)
	}
}

func TestOwn_PooledServersAreOutsideTheProcessGroupOfTheTest(t *testing.T) {
	tier.Full(t)
	usePrivatePool(t)
	pair := services.Own(t)
	pair.StopRedis()
	pair.StartRedis()

	started, restarted := pair.PIDs()
	for _, pid := range []int{started, restarted} {
		if group, err := syscall.Getpgid(pid); err != nil || group == syscall.Getpgrp() {
			t.Errorf("server %d is in process group %d (%v), want another group than that of the test", pid, group, err)
		}
	}
}
