package client

import (
	"io"
	"net"
	"testing"
	"time"
)

// promptConn acts like a handler that answers at the moment at which its read is interrupted.
type promptConn struct {
	net.Conn
}

func (c promptConn) SetReadDeadline(time.Time) error {
	_, _ = io.WriteString(c, "408") // the test looks at what arrives
	return c.Close()
}

func TestHasten_InterruptedHandlerCanAnswerAfterItsWriteTimeout(t *testing.T) {
	server, caller := net.Pipe()
	defer caller.Close()
	if err := server.SetWriteDeadline(time.Now().Add(-time.Second)); err != nil {
		t.Fatal(err)
	}
	s := &servers{busy: map[net.Conn]struct{}{promptConn{server}: {}}}
	received := make(chan []byte)
	go func() {
		answer, _ := io.ReadAll(caller)
		received <- answer
	}()
	s.hasten(time.Now().Add(time.Minute))
	if answer := <-received; string(answer) != "408" {
		t.Errorf("the caller has received %q, want 408", answer)
	}
}
