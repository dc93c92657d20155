package agent

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/quiescetest"
)

const patience = time.Minute

// world is an agent in front of a cluster in this process.
type world struct {
	*Server
	t       *testing.T
	cluster *quiescetest.Cluster
	close   func()
}

func start(t *testing.T, config Config, instance Instance) *world {
	t.Helper()
	return startRetrying(t, config, instance, time.Second)
}

// startRetrying returns an agent that repeats an unanswered request for the given time, like one with that --timeout.
func startRetrying(t *testing.T, config Config, instance Instance, retryFor time.Duration) *world {
	t.Helper()
	cluster, addr := quiescetest.Start(t)
	cl, err := client.New(client.Config{Addrs: []string{addr}, RetryFor: retryFor})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	config.Path, config.Client, config.Log = socketPath(t), cl, slog.New(slog.DiscardHandler)
	if config.TTL == 0 {
		config.TTL = 10 * time.Minute
	}
	server, err := Listen(config)
	if err != nil {
		t.Fatal(err)
	}
	server.Start(instance)
	w := &world{Server: server, t: t, cluster: cluster, close: sync.OnceFunc(server.Close)}
	t.Cleanup(w.close)
	return w
}

// socketPath does not use t.TempDir, whose paths are too long for a socket.
func socketPath(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "agent")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return filepath.Join(dir, "socket")
}

func (w *world) post(path string, body any) {
	w.t.Helper()
	if err := w.cluster.Call(http.MethodPost, path, body, nil); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) held(name string) bool { return w.cluster.LockState(name).HoldersTotal > 0 }

// program is one connection to the agent.
type program struct {
	*net.UnixConn
	t     *testing.T
	lines *bufio.Reader
}

func (w *world) connect() *program {
	w.t.Helper()
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: w.Path()})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(patience))
	return &program{UnixConn: conn, t: w.t, lines: bufio.NewReader(conn)}
}

func (w *world) ask(request string) *program {
	w.t.Helper()
	return w.connect().write(request)
}

// hold returns a connection that has been granted its request.
func (w *world) hold(request string) *program {
	w.t.Helper()
	p := w.ask(request)
	p.expect("granted ")
	return p
}

func (p *program) write(line string) *program {
	p.t.Helper()
	if _, err := io.WriteString(p, line+"\n"); err != nil {
		p.t.Fatal(err)
	}
	return p
}

func (p *program) read() string {
	p.t.Helper()
	line, err := p.lines.ReadString('\n')
	if err != nil {
		p.t.Fatalf("no line came: %v", err)
	}
	return strings.TrimSuffix(line, "\n")
}

// expect reads a line with a prefix, and returns its rest.
func (p *program) expect(prefix string) string {
	p.t.Helper()
	line := p.read()
	rest, found := strings.CutPrefix(line, prefix)
	if !found {
		p.t.Fatalf("read %q, want %q", line, prefix)
	}
	return rest
}

func (p *program) expectEnd() {
	p.t.Helper()
	if rest, err := io.ReadAll(p.lines); len(rest) > 0 || err != nil {
		p.t.Fatalf("read %q and %v, want the end of file", rest, err)
	}
}

// release returns when the agent has released the lock.
func (p *program) release() {
	p.t.Helper()
	if err := p.CloseWrite(); err != nil {
		p.t.Fatal(err)
	}
	p.expectEnd()
}

// origin is the zero of the programs' clock.
var origin = time.Now()

// ping returns the first word of the answer, and the time in it.
func (p *program) ping() (string, time.Time) {
	p.t.Helper()
	line := p.write(fmt.Sprint("ping ", time.Since(origin).Milliseconds())).read()
	word, number, _ := strings.Cut(line, " ")
	ms, _ := strconv.ParseInt(number, 10, 64) // 0 in a line without a time
	return word, origin.Add(time.Duration(ms) * time.Millisecond)
}

func (p *program) valid() time.Time {
	p.t.Helper()
	word, until := p.ping()
	if word != "valid" {
		p.t.Fatalf("a ping was answered with %s", word)
	}
	return until
}
