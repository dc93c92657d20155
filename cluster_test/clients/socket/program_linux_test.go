package socket

import (
	"bufio"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	_ "github.com/go-sql-driver/mysql"
	"golang.org/x/sys/unix"
)

const (
	// envRole makes the test binary play a program. Its arguments are the socket and the request.
	envRole = "QUIESCE_TEST_ROLE"
	envDSN  = "QUIESCE_TEST_DSN"
)

// The roles of a program.
const (
	works     = "works"      // pings and works until something fails
	hangs     = "hangs"      // pings once, and never again
	readsLate = "reads-late" // stops itself between a ping and the reading of its answer
	neverRead = "never-reads"
	forks     = "forks"       // gives the connection to a child
	inherits  = "inherits"    // that child
	writeLate = "writes-late" // stops itself between its look at the clock and a write to MySQL
	writes    = "writes"

	closesAtEnd = "closes-at-end" // pings once, and its library closes the connection at the end of file
)

const (
	stepMs      = 5
	pingEveryMs = 100
	readTimeout = 5 * time.Second
	lifeMax     = 3 * time.Minute
)

// nowMs reads a clock that all processes of the machine share.
func nowMs() int64 {
	var now unix.Timespec
	check(unix.ClockGettime(unix.CLOCK_MONOTONIC, &now))
	return now.Nano() / int64(time.Millisecond)
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// player is a program that uses the socket. It prints what it reads and does.
type player struct {
	conn  *net.UnixConn
	lines *bufio.Reader
	token uint64
	until int64
}

func play(role, socket, request string) {
	time.AfterFunc(lifeMax, func() { os.Exit(1) })
	if role == inherits {
		time.Sleep(lifeMax)
	}
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket})
	check(err)
	defer conn.Close()
	p := &player{conn: conn, lines: bufio.NewReader(conn)}
	if role == neverRead {
		p.workBlindly(request)
	}
	fmt.Fprintln(conn, request)
	if _, err := fmt.Sscanf(p.read(), "granted %d", &p.token); err != nil {
		return
	}
	switch role {
	case hangs:
		p.ping()
		p.answered()
		p.work(p.until)
		time.Sleep(lifeMax)
	case closesAtEnd:
		p.ping()
		p.answered()
		go p.closeAtEnd()
		p.work(p.until)
		time.Sleep(lifeMax)
	case readsLate:
		p.ping()
		freeze()
		p.answered()
	case writes, writeLate:
		p.write(role == writeLate)
		return
	case forks:
		p.fork()
	}
	for p.ping(); p.answered(); p.ping() {
		p.work(nowMs() + pingEveryMs)
	}
	p.work(p.until)
	fmt.Println("finished")
}

func (p *player) read() string {
	line, err := p.lines.ReadString('\n')
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		line = "timeout\n"
	case err != nil:
		line = "end of file\n"
	}
	fmt.Print("read ", line)
	return line
}

// closeAtEnd does what socat and Node's net.connect do by default.
func (p *player) closeAtEnd() {
	check(p.conn.SetReadDeadline(time.Time{}))
	for p.read() != "end of file\n" {
	}
	check(p.conn.Close())
}

func (p *player) ping() { fmt.Fprintln(p.conn, "ping", nowMs()) }

func (p *player) answered() bool {
	check(p.conn.SetReadDeadline(time.Now().Add(readTimeout)))
	_, err := fmt.Sscanf(p.read(), "valid %d", &p.until)
	return err == nil
}

// work follows the rule: it works only while the clock is before the last time that the agent has named.
func (p *player) work(end int64) {
	for now := nowMs(); now < min(end, p.until); now = nowMs() {
		fmt.Println("work", now)
		time.Sleep(stepMs * time.Millisecond)
	}
}

// workBlindly ignores SIGTERM too, so only SIGKILL ends it.
func (p *player) workBlindly(request string) {
	asked := make(chan os.Signal, 1)
	signal.Notify(asked, syscall.SIGTERM)
	fmt.Fprintln(p.conn, request)
	for {
		select {
		case <-asked:
			fmt.Println("SIGTERM")
		case <-time.After(stepMs * time.Millisecond):
			fmt.Println("work", nowMs())
		}
	}
}

func (p *player) fork() {
	file, err := p.conn.File()
	check(err)
	child := exec.Command(os.Args[0], os.Args[1:]...)
	child.Env, child.ExtraFiles = append(os.Environ(), envRole+"="+inherits), []*os.File{file}
	check(child.Start())
	check(syscall.SetNonblock(int(file.Fd()), true)) // os/exec has made the shared descriptor blocking
	fmt.Println("child", child.Process.Pid)
}

func (p *player) write(late bool) {
	db, err := sql.Open("mysql", os.Getenv(envDSN))
	check(err)
	defer db.Close()
	p.ping()
	if !p.answered() || nowMs() >= p.until {
		return
	}
	if late {
		freeze()
	}
	result, err := db.Exec("UPDATE reports SET fence_token = ? WHERE fence_token <= ?", p.token, p.token)
	check(err)
	changed, err := result.RowsAffected()
	check(err)
	fmt.Println("changed rows:", changed)
}

// freeze returns when the test has sent SIGCONT.
func freeze() {
	continued := make(chan os.Signal, 1)
	signal.Notify(continued, syscall.SIGCONT)
	check(syscall.Kill(os.Getpid(), syscall.SIGSTOP))
	<-continued
}

// isFrozen reports whether a process is stopped.
func isFrozen(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && strings.Contains(string(stat), ") T ")
}
