package mysql

import (
	"context"
	"strconv"
	"strings"
	"sync"
)

// idleThreads is the number of threads that run on an idle server: the event scheduler, and the one that asks.
const idleThreads = 2

// ThreadsRunning returns how many of the server's threads work for others now, and one for this query. It leaves out those of
// this node, and those that send the binary log, which the server counts as running even while they wait for a commit.
func (s *Source) ThreadsRunning(ctx context.Context) (int, error) {
	var running, replicas int
	err := s.each(ctx, "SHOW GLOBAL STATUS WHERE Variable_name IN ('Threads_running', 'Slaves_connected')", nil, func(cell map[string]string) {
		n, _ := strconv.Atoi(cell["value"]) // the server's own number
		if cell["variable_name"] == "Threads_running" {
			running = n
		} else {
			replicas = n
		}
	})
	if err != nil {
		return 0, err
	}

	running -= s.server.busy()
	dumps := max(replicas, int(s.server.dumps.Load()))
	if running-dumps > idleThreads {
		dumps = max(dumps, s.listedDumps(ctx))
	}
	return max(1, running-dumps), nil
}

// listedDumps returns the number of threads that send the binary log. An account without PROCESS sees only its own.
func (s *Source) listedDumps(ctx context.Context) (n int) {
	// After an error, they count as load.
	_ = s.eachSession(ctx, s.pool, "COMMAND", "COMMAND LIKE 'Binlog Dump%'", func(cell map[string]string) {
		if strings.HasPrefix(cell["command"], "Binlog Dump") {
			n++
		}
	})
	return n
}

// NoteDump counts a reader of the binary log as this node's own thread, so that it is no load, until end is called.
func (a *Account) NoteDump() (end func()) {
	a.server.dumps.Add(1)
	return sync.OnceFunc(func() { a.server.dumps.Add(-1) })
}
