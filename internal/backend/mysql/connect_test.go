package mysql

import (
	"context"
	"database/sql/driver"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// slowServer opens a connection in a second.
type slowServer struct{ opened, closed int }

func (s *slowServer) Connect(ctx context.Context) (driver.Conn, error) {
	select {
	case <-time.After(time.Second):
		s.opened++
		return slowConn{server: s}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (s *slowServer) Driver() driver.Driver { return nil }

type slowConn struct {
	driverConn
	server *slowServer
}

func (c slowConn) Close() error { c.server.closed++; return nil }

func (c slowConn) ExecContext(context.Context, string, []driver.NamedValue) (driver.Result, error) {
	return nil, nil
}

func (c slowConn) QueryContext(context.Context, string, []driver.NamedValue) (driver.Rows, error) {
	return granted{}, nil
}

// granted is the answer to a request for a seat.
type granted struct{ driver.Rows }

func (granted) Columns() []string             { return []string{"granted"} }
func (granted) Close() error                  { return nil }
func (granted) Next(row []driver.Value) error { row[0] = []byte("yes"); return nil }

func TestConnector_NextCallGetsWhatTheLastCouldNotWaitFor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := &slowServer{}
		c := &connector{Connector: server}
		connect := func(within time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), within)
			defer cancel()
			_, err := c.Connect(ctx)
			return err
		}
		if err := connect(500 * time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the first call: %v", err)
		}
		if err := connect(600 * time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a call with no time left for an answer: %v", err)
		}
		if err := connect(time.Millisecond); err != nil || server.opened != 1 {
			t.Errorf("a short call after the connection was open: %v, %d opened", err, server.opened)
		}
		_ = connect(500 * time.Millisecond)
		time.Sleep(2 * connectionIdleMax)
		if err := connect(2 * time.Second); err != nil || server.opened != 3 || server.closed != 1 {
			t.Errorf("the connection that was left is too old: %v, %d opened, %d closed", err, server.opened, server.closed)
		}
		_ = connect(500 * time.Millisecond)
		time.Sleep(time.Second)
		if err := c.Close(); err != nil || server.closed != 2 {
			t.Errorf("the end: %v, %d closed", err, server.closed)
		}
	})
}
