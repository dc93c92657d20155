package outage

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/fence"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/quiescetest"
)

type (
	server string
	fault  string
)

const (
	cluster     server = "the cluster"
	redisServer server = "Redis"
	mysqlServer server = "MySQL"

	refuses fault = "refuses connections"
	hangs   fault = "hangs"
	isSlow  fault = "answers slowly"

	slowBy = 250 * time.Millisecond
)

// world has the servers of one case. The one that fails belongs to this case alone.
type world struct {
	*testing.T
	server server
	fault  fault
	late   func() time.Duration

	dsn, redisAddr string
	config         client.Config
	shell          harness.Shell

	pids          []int
	kill, restart func()
	mended        atomic.Bool
	leaders       atomic.Int32
}

func newWorld(t *testing.T, s server, f fault) *world {
	w := &world{T: t, server: s, fault: f, late: harness.Lateness(t)}
	if s == mysqlServer {
		own := services.Own(t)
		pid, _ := own.PIDs()
		w.dsn, w.redisAddr = own.MySQLDSN, own.RedisAddr
		w.pids, w.kill, w.restart = []int{pid}, own.KillMySQL, own.StartMySQL
	} else {
		own := services.OwnRedis(t)
		w.dsn, w.redisAddr = services.Require(t).MySQLDSN, own.Addr
		w.pids, w.kill, w.restart = []int{own.PID()}, own.Kill, own.Start
	}
	db, err := sql.Open("mysql", w.dsn)
	w.must(err)
	defer db.Close()
	tables := []string{"CREATE TABLE items (id INT PRIMARY KEY, v TEXT)", "INSERT INTO items VALUES (1, 'first')", fence.NamesSchema}
	for _, statement := range append(tables, mysql.OutboxTables...) {
		w.must(errOf(db.Exec(statement)))
	}
	if s == cluster {
		w.startNodes()
		return w
	}
	inMemory, addr := quiescetest.Start(t)
	w.must(inMemory.PutMapping("items"))
	w.config.Addrs = []string{addr}
	return w
}

func (w *world) startNodes() {
	c := harness.Start(w.T, harness.Options{MySQL: w.dsn, Outbox: w.dsn, Redis: w.redisAddr})
	w.config, w.shell, w.pids = c.Config(), c.Shell(), nil
	w.shell.Must(w.T, "quiesce cache add items --way outbox")
	all := func(do func(*harness.Node)) func() {
		return func() {
			for _, n := range c.Nodes {
				do(n)
			}
		}
	}
	all(func(n *harness.Node) { w.pids = append(w.pids, n.PID()) })()
	w.kill, w.restart = all((*harness.Node).Kill), all((*harness.Node).Start)
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) signal(s syscall.Signal) {
	for _, pid := range w.pids {
		if err := syscall.Kill(pid, s); err != nil {
			w.Errorf("%v to %s: %v", s, w.server, err)
		}
	}
}

// breakServer begins the fault. A slow server is stopped most of the time.
func (w *world) breakServer() (mend func()) {
	if w.fault == refuses {
		w.kill()
		return w.restart
	}
	w.signal(syscall.SIGSTOP)
	time.Sleep(slowBy) // the threads of a process stop one after the other
	var over atomic.Bool
	var slowing sync.WaitGroup
	slowing.Go(func() {
		for w.fault == isSlow && !over.Load() {
			w.signal(syscall.SIGCONT)
			time.Sleep(slowBy / 5)
			w.signal(syscall.SIGSTOP)
			time.Sleep(slowBy)
		}
	})
	mend = sync.OnceFunc(func() {
		over.Store(true)
		slowing.Wait()
		w.signal(syscall.SIGCONT)
	})
	w.Cleanup(mend)
	return mend
}

// program is an application whose clients have their default settings.
type program struct {
	*world
	name   string
	app    *client.App
	db     *client.DB
	redis  *redis.Client
	cache  *redisquiesce.Cache
	sync   *client.Sync
	socket string

	session *client.Session
	held    *client.Lock
	event   client.EventToken
}

func (w *world) start(name string) *program {
	p := &program{world: w, name: name, redis: redis.NewClient(&redis.Options{Addr: w.redisAddr})}
	w.Cleanup(func() { _ = p.redis.Close() })
	var err error
	p.app, err = client.Join("shop", client.With(w.config), client.Name(name), client.Signals(nil), client.Logger(slog.New(slog.DiscardHandler)))
	w.must(err)
	w.Cleanup(p.app.Close)
	p.db, err = p.app.OpenDSN("mysql", w.dsn, "main")
	w.must(err)
	w.Cleanup(func() { _ = p.db.Close() })
	w.must(redisquiesce.Attach(p.app, p.redis))
	p.cache, err = redisquiesce.NewCache(p.redis)
	w.must(err)
	w.Cleanup(p.cache.Close)
	p.sync = p.app.Sync(p.cache)
	if w.server == cluster {
		p.startAgent()
	}
	return p
}

func (p *program) startAgent() {
	dir, err := os.MkdirTemp("", "agent") // the path of a socket must be short
	p.must(err)
	p.Cleanup(func() { _ = os.RemoveAll(dir) })
	p.socket = filepath.Join(dir, "socket")
	p.shell.With("QUIESCE_SOCKET="+p.socket).Start(p.T, "quiesce agent")
	harness.Eventually(p, patient, "the socket", func() error { return errOf(os.Stat(p.socket)) })
}

func (p *program) warmUp() {
	harness.Eventually(p, patient, "a cached key", func() error {
		p.must(fetching("hit")(p.Context(), p))
		return p.redis.Get(p.Context(), p.key("hit")).Err()
	})
	var err error
	p.held, err = p.app.Lock(p.Context(), p.name+"/held")
	p.must(err)
	p.session, err = p.app.Client().OpenSession(p.Context(), p.name, 0)
	p.must(err)
	events, err := p.app.Enqueue(p.Context(), "items", 1)
	p.must(err)
	p.event = events[0]
	if p.server == cluster {
		p.must(asking("lock", "first", "wait=1m")(p.Context(), p))
	}
}

func (p *program) key(name string) string { return p.name + ":" + name }

func (p *program) load(ctx context.Context) (value []byte, err error) {
	err = p.db.QueryRowContext(ctx, "SELECT v FROM items WHERE id = 1").Scan(&value)
	return value, err
}

// running runs a command, and returns the SDK's error for its exit code.
func running(script string) func(context.Context, *program) error {
	return func(ctx context.Context, p *program) error {
		const exitUnavailable = 69
		command := exec.CommandContext(ctx, "bash", "-c", "exec "+script)
		command.Env = append(os.Environ(), p.shell.With("NAME="+p.name).Env...)
		output, err := command.CombinedOutput()
		if command.ProcessState.ExitCode() == exitUnavailable {
			err = client.ErrUnavailable
		}
		if err != nil {
			return fmt.Errorf("%w: %s", err, output)
		}
		return nil
	}
}

// asking writes a request to the socket, and returns the SDK's error for the answer.
func asking(verb, name, rest string) func(context.Context, *program) error {
	return func(ctx context.Context, p *program) error {
		conn, err := net.Dial("unix", p.socket)
		if err != nil {
			return err
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		fmt.Fprintln(conn, verb, p.name+"/socket-"+name, rest)
		line, err := bufio.NewReader(conn).ReadString('\n')
		switch {
		case err != nil, strings.HasPrefix(line, "granted "):
			return err
		case strings.HasPrefix(line, "error unavailable "):
			return fmt.Errorf("%w: %s", client.ErrUnavailable, line)
		}
		return fmt.Errorf("the agent answered %q", line)
	}
}
