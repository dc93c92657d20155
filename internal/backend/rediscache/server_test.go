package rediscache

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"go.uber.org/goleak"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// shared is the server of all tests that do not disturb it. Each uses keys with its own name. The first test that opens
// a target on it starts it, and it ends with the test binary, together with its many thousand keys.
var shared = &server{}

func TestMain(m *testing.M) {
	logging.Disable()
	pool.Use()
	code := m.Run()
	shared.stop()
	if code == 0 {
		if err := goleak.Find(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

// server is a Redis process without persistence. This package pauses, fills and demotes servers, and starts them with
// options. The servers of services.Own cannot do that, and start a database, too.
type server struct {
	addr    string
	dir     string
	args    []string
	command []string
	process *exec.Cmd
	control *redis.Client
	mu      sync.Mutex // held only during the first start
}

// ownServer starts a server for a test that disturbs it.
func ownServer(t testing.TB, args ...string) *server {
	t.Helper()
	s := &server{args: args}
	t.Cleanup(s.stop)
	s.ensure(t)
	return s
}

func (s *server) ensure(t testing.TB) {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.control != nil {
		return
	}
	s.command = findCommand(t)
	if err := s.create(t); err != nil {
		t.Fatalf("a Redis for the test: %v", err)
	}
}

func (s *server) create(t testing.TB) error {
	dir, err := os.MkdirTemp("", "rediscache")
	if err != nil {
		return err
	}
	s.dir, s.addr = dir, harness.FreeAddr(t)
	s.control = redis.NewClient(&redis.Options{Addr: s.addr, DisableIdentity: true, Protocol: 2, DialerRetries: 1})
	return s.start()
}

func (s *server) start() error {
	_, port, err := net.SplitHostPort(s.addr)
	if err != nil {
		return err
	}
	args := append([]string{"--bind", "127.0.0.1", "--port", port, "--dir", s.dir, "--save", "", "--appendonly", "no", "--logfile", "redis.log"}, s.args...)
	s.process = exec.Command(s.command[0], append(slices.Clone(s.command[1:]), args...)...)
	if err := s.process.Start(); err != nil {
		return err
	}
	return harness.Poll(harness.Patience, "Redis answers", func() bool { return s.control.Ping(context.Background()).Err() == nil })
}

func (s *server) kill() {
	_ = s.process.Process.Kill()
	_ = s.process.Wait()
}

func (s *server) stop() {
	if s.control == nil {
		return
	}
	_ = s.control.Close()
	if s.process != nil && s.process.Process != nil {
		s.kill()
	}
	_ = os.RemoveAll(s.dir)
}

func (s *server) signal(t testing.TB, sig syscall.Signal) {
	t.Helper()
	if err := s.process.Process.Signal(sig); err != nil {
		t.Fatal(err)
	}
}

// findCommand returns the command with which the shared services start their Redis or Valkey.
func findCommand(t testing.TB) []string {
	t.Helper()
	found.Do(func() { found.command = services.Require(t).RedisCommand })
	if len(found.command) == 0 {
		t.Fatal("the services do not say how their Redis was started")
	}
	return found.command
}

var found struct {
	sync.Once
	command []string
}
