package clusterkey

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"syscall"
	"time"
)

const (
	recordHeadBytes = 5 // the type, the version, and the length of a TLS record
	recordBytesMax  = 16 << 10

	// A connection that has waited for longer than waitIgnored gets a new deadline. The deadline from the HTTP server could
	// otherwise end the connection just after its handshake has been paid for.
	waitIgnored        = 250 * time.Millisecond
	firstRequestWithin = 15 * time.Second
)

var errNoHello = errors.New("the first TLS record is too long")

// Turns decides when the handshake of a client is computed. It is implemented by overload.Handshakes.
type Turns interface {
	Begin(kind int, gone func() bool) error
	End()
}

// awaitTurn reads the client's hello, and waits until the handshake may be computed. The turn ends before anything more is read
// from the client or written to it, so a slow client holds none.
//
// Clients with the same software and settings send hellos of the same length. So the length tells a health check or another node
// from a crowd of applications, without any parsing.
func (c *begun) awaitTurn(turns Turns) error {
	if err := c.readAhead(recordHeadBytes); err != nil {
		return err
	}
	length := int(binary.BigEndian.Uint16(c.first[recordHeadBytes-2:]))
	if length > recordBytesMax {
		return errNoHello
	}
	if err := c.readAhead(recordHeadBytes + length); err != nil {
		return err
	}
	began := time.Now()
	if err := turns.Begin(length, func() bool { return hasClosed(c.Conn) }); err != nil {
		_ = c.Close() // without an alert, which would look like a refusal of the key
		return err
	}
	c.turn.Store(&turns)
	if time.Since(began) > waitIgnored {
		_ = c.SetReadDeadline(time.Now().Add(firstRequestWithin)) // if the connection is closed, the handshake fails
	}
	return nil
}

// readAhead extends the bytes that were read ahead to a total length.
func (c *begun) readAhead(total int) error {
	have := len(c.first)
	c.first = append(c.first, make([]byte, total-have)...)
	_, err := io.ReadFull(c.Conn, c.first[have:])
	return err
}

// hasClosed reports whether either end has closed a connection on which nothing is left to read. It does not wait.
func hasClosed(conn net.Conn) (closed bool) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return true
	}
	err = raw.Control(func(fd uintptr) {
		n, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
		closed = (err == nil && n == 0) || errors.Is(err, syscall.ECONNRESET)
	})
	return closed || err != nil
}

// endTurn ends the connection's turn, if it has one.
func (c *begun) endTurn() {
	if turns := c.turn.Swap(nil); turns != nil {
		(*turns).End()
	}
}

func (c *begun) Write(b []byte) (int, error) {
	c.endTurn()
	return c.Conn.Write(b)
}

func (c *begun) Close() error {
	c.endTurn()
	return c.Conn.Close()
}
