package agent

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	// requestTimeout keeps silent connections from occupying the slots.
	requestTimeout = 10 * time.Second
	// lingerMax is how long input is discarded after the last line. If the socket were closed at once, the program's next
	// write would fail before it has read that line.
	lingerMax = time.Second
	// lastLineBuffer is the size to which a full send buffer is raised, as far as the system allows.
	lastLineBuffer = 1 << 20
)

var errNotReading = &refusal{codeNotReading, "too many lines are unread; read the answer to each ping, and every notice"}

// connection is the link to one program. One goroutine reads. The fields without synchronization belong to the other.
type connection struct {
	socket *net.UnixConn
	input  *bufio.Reader
	peer   peer

	ctx context.Context // ends with errClosed, errStopping, or the refusal of a line
	end context.CancelCauseFunc

	granted  atomic.Bool   // pings are allowed
	pings    chan int64    // the program's time in each
	closed   chan struct{} // closed when the program has closed its side
	saidLast bool
}

func newConnection(life context.Context, socket *net.UnixConn) *connection {
	c := &connection{socket: socket, input: bufio.NewReaderSize(socket, lineBytesMax)}
	c.pings, c.closed = make(chan int64), make(chan struct{})
	c.ctx, c.end = context.WithCancelCause(life)
	return c
}

// readRequest reads the first line.
func (c *connection) readRequest() (request, error) {
	_ = c.socket.SetReadDeadline(time.Now().Add(requestTimeout)) // fails only on a closed socket, like the read
	interrupted := make(chan struct{})
	keepReading := context.AfterFunc(c.ctx, func() {
		_ = c.socket.SetReadDeadline(time.Now())
		close(interrupted)
	})
	line, err := c.readLine()
	if !keepReading() {
		<-interrupted
		err = context.Cause(c.ctx)
	}
	_ = c.socket.SetReadDeadline(time.Time{})
	if err != nil {
		return request{}, err
	}
	return parseRequest(line)
}

// startReading reads all later input in a goroutine that finish joins. After a wrong line it discards the rest, because the
// end of the input still has to be noticed.
func (c *connection) startReading() {
	go func() {
		err := c.passPings()
		if !errors.Is(err, errClosed) {
			c.end(err)
			_, _ = io.Copy(io.Discard, c.input) // any error means that the connection is over
		}
		close(c.closed)
		c.end(errClosed)
	}()
}

func (c *connection) passPings() error {
	for {
		line, err := c.readLine()
		if err != nil {
			return err
		}
		if !c.granted.Load() {
			return invalid("unexpected line %s; a connection has one request, and ping is allowed only after granted", quote(line))
		}
		now, err := parsePing(line)
		if err != nil {
			return err
		}
		select {
		case c.pings <- now:
		case <-c.ctx.Done():
			return context.Cause(c.ctx)
		}
	}
}

func (c *connection) readLine() (string, error) {
	line, err := c.input.ReadSlice('\n')
	switch {
	case errors.Is(err, bufio.ErrBufferFull):
		return "", invalid("the line is longer than %d bytes", lineBytesMax)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "", invalid("no request came within %s; end the line with a line feed", requestTimeout)
	case err != nil:
		return "", errClosed
	}
	return strings.TrimSuffix(string(line[:len(line)-1]), "\r"), nil
}

// say writes a line without waiting. It escapes control characters, so that no text from elsewhere can begin another line.
func (c *connection) say(line string) error {
	raw, err := c.socket.SyscallConn()
	if err != nil {
		return errClosed
	}
	out, written := []byte(text.Escape(line)+"\n"), 0
	_ = raw.Write(func(fd uintptr) bool { // if it fails, nothing is written
		written, err = unix.Write(int(fd), out)
		return true
	})
	switch {
	case written == len(out):
		return nil
	case errors.Is(err, unix.EPIPE), errors.Is(err, unix.ECONNRESET):
		return errClosed
	}
	return errNotReading
}

// sayLast writes the last line. Later calls do nothing.
func (c *connection) sayLast(line string) {
	if c.saidLast {
		return
	}
	c.saidLast = true
	if errors.Is(c.say(line), errNotReading) {
		_ = c.socket.SetWriteBuffer(lastLineBuffer)
		_ = c.say(line) // if there is still no room, the program gets only the end of file
	}
}

// finish reports the error, if the program can still hear it, and closes the connection. Only finish sends the end of file,
// so call it after the release of a lock: many libraries answer the end of file by closing the connection, which the agent
// would take for the end of the work.
func (c *connection) finish(err error) {
	c.end(err)
	if err != nil && !errors.Is(err, errClosed) {
		c.sayLast(errorLine(err))
	}
	_ = c.socket.CloseWrite()
	c.awaitClose(lingerMax, nil)
	c.close()
	<-c.closed
}

// awaitClose reports whether the program closes the connection within a time, and before giveUp is closed.
func (c *connection) awaitClose(within time.Duration, giveUp <-chan struct{}) bool {
	if isClosed(c.closed) {
		return true
	}
	timer := time.NewTimer(within)
	defer timer.Stop()
	select {
	case <-c.closed:
	case <-timer.C:
	case <-giveUp:
	}
	return isClosed(c.closed)
}

func (c *connection) close() {
	c.end(errClosed)
	_ = c.socket.Close()
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
