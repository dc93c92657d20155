package stopping

import (
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// These cases send signals as people and supervisors do.

func termTwice(w *world, p *harness.Process) {
	w.signal(p, syscall.SIGTERM)
	time.Sleep(20 * time.Millisecond) // like a supervisor that signals the process and then its group
	w.signal(p, syscall.SIGTERM)
}

func interruptAll(w *world, p *harness.Process) {
	if err := syscall.Kill(-p.PID(), syscall.SIGINT); err != nil {
		w.t.Fatal(err)
	}
}

// silent returns an address that accepts connections and never answers. It closes connected at the first connection.
func (w *world) silent() (addr string, connected <-chan struct{}) {
	w.t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		w.t.Fatal(err)
	}
	first, over := make(chan struct{}), make(chan struct{})
	w.t.Cleanup(func() { _ = listener.Close(); close(over) })
	go func() {
		if conn, err := listener.Accept(); err == nil {
			close(first)
			<-over
			_ = conn.Close()
		}
	}()
	return listener.Addr().String(), first
}

// awaitConnected waits until a program connects to a silent cluster. From then on it handles signals.
func (w *world) awaitConnected(connected <-chan struct{}) {
	w.t.Helper()
	select {
	case <-connected:
	case <-time.After(startWithin):
		w.t.Fatal("no connection to the cluster")
	}
}

func (w *world) whileConnecting(s syscall.Signal, code int) {
	w.start()
	database, _ := w.silent()
	p := w.launch(shop, "DATABASE="+database)
	w.awaitSaid(p.Process, "connecting to the database", startWithin)
	w.signal(p.Process, s)
	w.wantCode(p.Process, code, soon)
	w.wantAllLeft()
}

func (w *world) withoutRun(s syscall.Signal, code int) {
	w.start()
	p := w.launch(worker)
	w.awaitSaid(p.Process, "working", startWithin)
	w.signal(p.Process, s)
	w.wantCode(p.Process, code, soon)
	w.wantAllLeft()
	w.wantLockFree()
}

func drainWithoutRun(w *world) {
	w.start()
	p := w.launch(worker, "QUIESCE_INSTANCE=reports")
	w.awaitSaid(p.Process, "working", startWithin)
	w.must("instance", "drain", "shop/reports", "--wait")
	w.wantCode(p.Process, 0, soon)
	w.wantAllLeft()
	w.wantLockFree()
}

func (w *world) wantLockFree() {
	w.t.Helper()
	var page api.Locks
	w.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/locks?name=reports"}, &page)
	if slices.ContainsFunc(page.Locks, func(l api.Lock) bool { return l.HoldersTotal > 0 }) {
		w.t.Error("the lock is still held")
	}
}

// whileJoining signals a program that cannot reach the cluster. Join waits for 2 s.
func (w *world) whileJoining(s syscall.Signal, code int) {
	cluster, connected := w.silent()
	p := w.launch(shop, "QUIESCE_ADDRS="+cluster)
	w.awaitConnected(connected)
	w.signal(p.Process, s)
	w.wantCode(p.Process, code, time.Second)
}

// duringOrder stops a program while it handles an order. The order must be answered, and the drain must be complete.
func (w *world) duringOrder(p *program, stop func(*world, *harness.Process)) {
	answered := p.post("/orders?takes=4s", nil)
	stop(w, p.Process)
	w.wantAnswer(answered, "200 ordered")
	w.wantCode(p.Process, 0, endWithin)
	w.awaitSaid(p.Process, "sales are saved", 0)
	w.wantAllLeft()
}

func signalTwice(w *world) {
	w.start()
	w.duringOrder(w.openOne(), termTwice)
}

func closeTerminal(w *world) {
	w.start()
	p := &program{w: w, addr: harness.FreeAddr(w.t)}
	var hangUp func()
	p.Process, hangUp = harness.ExecInTerminal(w.t, w.build(shop), w.log(), w.variables(p.addr))
	w.explain(p.Process, shop)
	p.awaitReady()
	w.duringOrder(p, func(*world, *harness.Process) { hangUp() })
}

// impatient sends a second signal, which must end the program at once.
func impatient(w *world) {
	w.start()
	p := w.openOne()
	answered := p.post("/orders?takes=1m", nil)
	w.signal(p.Process, syscall.SIGINT)
	p.awaitUnready()
	time.Sleep(1200 * time.Millisecond) // earlier, it would count as the same signal
	w.signal(p.Process, syscall.SIGINT)
	w.wantCode(p.Process, byInterrupt, time.Second)
	<-answered
}

func hangUpUnderNohup(w *world) {
	w.start()
	p := w.launchBy(`trap "" HUP; exec "$0" >/dev/null`, shop)
	p.awaitReady()
	w.signal(p.Process, syscall.SIGHUP)
	time.Sleep(time.Second) // nothing should happen
	if err := p.ready(); err != nil {
		w.t.Errorf("it has not ignored the signal: %v", err)
	}
}

// interruptGroup runs the program in a shell, as make or a script does. Both get the signal.
func interruptGroup(w *world) {
	w.start()
	p := w.launchBy(`trap : INT; "$0" >/dev/null; echo "it ended with $?" >&2`, shop)
	p.awaitReady()
	answered := p.post("/orders?takes=4s", nil)
	interruptAll(w, p.Process)
	w.wantAnswer(answered, "200 ordered")
	w.awaitSaid(p.Process, "it ended with 0", endWithin)
	w.wantAllLeft()
}

// pipe returns a pipe for standard error, as to a log collector, and a function that closes its reader.
func (w *world) pipe() (variable string, closes func()) {
	w.t.Helper()
	name := filepath.Join(w.t.TempDir(), "pipe")
	if err := syscall.Mkfifo(name, 0o600); err != nil {
		w.t.Fatal(err)
	}
	reader, err := os.OpenFile(name, os.O_RDWR, 0) // with O_RDONLY it would wait for the program
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = reader.Close() })
	return "LOG_PIPE=" + name, func() { _ = reader.Close() }
}

const intoPipe = `exec "$0" "$@" >/dev/null 2>"$LOG_PIPE"`

func brokenPipe(w *world) {
	w.start()
	variable, closes := w.pipe()
	p := w.launchBy(intoPipe, shop, variable)
	p.awaitReady()
	closes()
	for range 3 { // each order is logged
		w.wantAnswer(p.post("/orders", nil), "200 ordered")
	}
	w.signal(p.Process, syscall.SIGTERM)
	w.wantCode(p.Process, 0, endWithin)
	w.wantAllLeft()
}

func brokenPipeInDrain(w *world) {
	w.start()
	variable, closes := w.pipe()
	p := w.launchBy(intoPipe, shop, variable)
	p.awaitReady()
	answered := p.post("/orders?takes=4s", nil)
	w.signal(p.Process, syscall.SIGTERM)
	p.awaitUnready()
	closes()
	w.wantAnswer(answered, "200 ordered")
	w.wantCode(p.Process, 0, endWithin)
	w.wantAllLeft()
}
