package loads

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

// socketTimeout limits one cycle.
const socketTimeout = time.Minute

// Socket is Quiesce through the local socket of an agent, with a new connection for each lock.
type Socket struct{ Path string }

// Lock also pings once, because a program may not work before that.
func (s Socket) Lock(_ context.Context, _ int, name string) (Unlock, error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: s.Path})
	if err != nil {
		return nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(socketTimeout)) // fails only on a closed connection
	c := socketLock{conn, bufio.NewReaderSize(conn, 256)}
	if err := c.ask("lock "+name, "granted "); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	if err := c.ask("ping 0", "valid "); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return c.unlock, nil
}

// Close does nothing, because the session belongs to the agent.
func (Socket) Close(context.Context) error { return nil }

type socketLock struct {
	conn    *net.UnixConn
	answers *bufio.Reader
}

func (c socketLock) ask(line, want string) error {
	if _, err := io.WriteString(c.conn, line+"\n"); err != nil {
		return err
	}
	answer, err := c.answers.ReadString('\n')
	if err == nil && !strings.HasPrefix(answer, want) {
		err = fmt.Errorf("%w: %s: %s", ErrRefused, line, answer)
	}
	return err
}

// unlock waits for the end of file, so that a cycle includes the release.
func (c socketLock) unlock(context.Context) error {
	defer c.conn.Close()
	if err := c.conn.CloseWrite(); err != nil {
		return err
	}
	rest, err := c.answers.ReadString('\n')
	if errors.Is(err, io.EOF) {
		return nil
	}
	return errors.Join(fmt.Errorf("%w: the release is answered with %q", ErrRefused, rest), err)
}
