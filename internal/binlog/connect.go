package binlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/go-mysql-org/go-mysql/client"
	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/quiescehq/quiesce/internal/mysql"
)

const (
	heartbeatEvery = 250 * time.Millisecond // a heartbeat also says how far the server has skipped what was read before
	silenceMax     = 10 * time.Second
	searchMax      = 2 * time.Minute // MariaDB is silent while it searches a file for a GTID
)

// link is the connection of a stream. It limits each read: the library's own limit would include the time in which the
// stream waits for room in its batch.
type link struct {
	net.Conn
	silence atomic.Int64 // a time.Duration
	broken  atomic.Bool
}

func (l *link) Read(into []byte) (int, error) {
	_ = l.SetReadDeadline(time.Now().Add(time.Duration(l.silence.Load()))) // the read fails, too
	n, err := l.Conn.Read(into)
	if err != nil {
		l.broken.Store(true)
	}
	return n, err
}

// dump is a connection on which a server sends its log.
type dump struct {
	link     *link
	syncer   *replication.BinlogSyncer
	streamer *replication.BinlogStreamer
	unwatch  func() bool
}

// connect makes the server send its log from a position. The handler gets the events in a goroutine of the library.
func (s *Server) connect(ctx context.Context, l *link, h Head, from position, reader uint32, handler replication.EventHandler) (*dump, error) {
	login, err := s.account.Login(ctx)
	if err != nil {
		return nil, err
	}
	if l.Conn, err = (&net.Dialer{Timeout: silenceMax}).DialContext(ctx, login.Network, login.Address); err != nil {
		return nil, fmt.Errorf("%w: %w", mysql.ErrUnreachable, err)
	}
	l.silence.Store(int64(silenceMax))
	d := &dump{link: l, unwatch: context.AfterFunc(ctx, func() { _ = l.Close() })}
	flavor, identity, dialed, other := gomysql.MySQLFlavor, "@@server_uuid", false, false
	if h.settings.mariaDB() {
		flavor, identity = gomysql.MariaDBFlavor, "CAST(@@server_id AS CHAR)"
	}
	d.syncer = replication.NewBinlogSyncer(replication.BinlogSyncerConfig{
		ServerID: reader, Flavor: flavor, Host: login.Address, User: login.User, Password: login.Password, TLSConfig: login.TLS, Localhost: "quiesce",
		HeartbeatPeriod: heartbeatEvery, DisableRetrySync: true, VerifyChecksum: true, DiscardGTIDSet: true, EventCacheCount: 1, PayloadDecoderConcurrency: 1,
		RowsEventDecodeFunc: keepRows, SynchronousEventHandler: handler, Logger: slog.New(slog.DiscardHandler),
		// The library's Close would connect again and kill the id of this connection, which may be another one's by then.
		Dialer: func(context.Context, string, string) (net.Conn, error) {
			if dialed {
				return nil, net.ErrClosed
			}
			dialed = true
			return l, nil
		},
		Option: func(c *client.Conn) error {
			if _, err := c.Execute("SET SESSION net_write_timeout = 86400"); err != nil { // the server waits while the outbox is full
				return err
			}
			answer, err := c.Execute("SELECT " + identity)
			if err != nil {
				return err
			}
			server, err := answer.GetString(0, 0)
			if other = err == nil && server != h.Server; other {
				return errOtherServer
			}
			return err
		},
	})
	if d.streamer, err = start(d.syncer, flavor, from); err == nil {
		return d, nil
	}
	d.close()
	switch err = serverError(err); {
	case other:
		s.account.Reconnect()
		return nil, errOtherServer
	case errors.Is(err, mysql.ErrDenied): // the password was good enough for other connections
		return nil, &UnfitError{Why: "the binlog account may not read the binary log", Mend: "GRANT REPLICATION SLAVE ON *.* TO " + s.accountName(ctx)}
	}
	return nil, err
}

func start(syncer *replication.BinlogSyncer, flavor string, from position) (*replication.BinlogStreamer, error) {
	if from.kind == kindFile {
		return syncer.StartSync(gomysql.Position{Name: from.offset.File, Pos: uint32(from.offset.Bytes)})
	}
	set, err := gomysql.ParseGTIDSet(flavor, from.set()) // a set of its own, because the library changes it
	if err != nil {
		return nil, err
	}
	return syncer.StartSyncGTID(set)
}

// wait returns why the server sends no more.
func (d *dump) wait(ctx context.Context) error {
	_, err := d.streamer.GetEvent(ctx) // the handler gets all events
	_, refused := errors.AsType[*gomysql.MyError](err)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, ErrLost):
		return err
	case refused, d.link.broken.Load(), errors.Is(err, gomysql.ErrBadConn):
		return serverError(err)
	}
	return lost("an event cannot be decoded") // the library's error has the event's bytes
}

// close ends the connection, and joins the library's goroutine.
func (d *dump) close() {
	d.unwatch()
	_ = d.link.Close()
	d.syncer.Close()
}

func serverError(err error) error {
	refusal, ok := errors.AsType[*gomysql.MyError](err)
	switch {
	case ok && refusal.Code == errorUnreadable:
		return fmt.Errorf("%w (%s)", lost("the server has purged them, or cannot send them"), refusal.Message)
	case ok && mysql.ErrorOfNumber(refusal.Code) != nil:
		return fmt.Errorf("%w: %w", mysql.ErrorOfNumber(refusal.Code), refusal)
	case ok:
		return refusal
	}
	return fmt.Errorf("%w: %w", mysql.ErrUnreachable, err)
}
