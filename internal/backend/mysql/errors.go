package mysql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/util/secret"
)

var (
	// ErrDSN means that the data source name is invalid. The error never contains the name.
	ErrDSN = errors.New("DSN invalid")
	// ErrUnreachable means that the server did not answer in time, or not at all. The result is unknown.
	ErrUnreachable = errors.New("MySQL unreachable")
	// ErrDenied means that the account lacks a privilege or its password is wrong.
	ErrDenied = errors.New("MySQL access denied")
	// ErrNotPrimary means that the server is read-only. The result is unknown.
	ErrNotPrimary = errors.New("not the primary")
	// ErrTableChanged means that the table does not fit the mapping, or no longer does.
	ErrTableChanged = errors.New("table changed")
	// ErrBatchTooLarge means that the rows together are too large for one call, or take too long to read. Request fewer rows.
	ErrBatchTooLarge = errors.New("batch too large")
)

// These errors wrap [ErrUnreachable]: the result is unknown, and a later attempt may succeed.
var (
	// ErrLocked means that the server ended a statement because another session holds a lock that it needs.
	ErrLocked error = &unanswered{"MySQL waits for a lock that another session holds"}
	// ErrTooSlow means that the server ended a statement at its time limit.
	ErrTooSlow error = &unanswered{"MySQL needs too long for a statement"}
	// ErrAccountLimit means that the server refused a connection or a statement, because the account may have no more of them.
	ErrAccountLimit error = &unanswered{"the MySQL account has reached one of its limits; raise MAX_USER_CONNECTIONS, or its limits per hour"}
)

// unanswered is a reason for ErrUnreachable that has its own text, because the server is not down.
type unanswered struct{ text string }

func (e *unanswered) Error() string { return e.text }
func (e *unanswered) Unwrap() error { return ErrUnreachable }

// ErrLogin means that the client cannot log in as the server demands for the account. It wraps [ErrDenied].
var ErrLogin = fmt.Errorf("%w: the account's authentication plugin is not supported, or the DSN does not allow it", ErrDenied)

var errNoProof = fmt.Errorf("%w: the server answered without its proof", ErrNotPrimary)

// numbers maps the server's error numbers to the errors of this package.
var numbers = map[uint16]error{
	1049: ErrTableChanged, // unknown database
	1054: ErrTableChanged, // unknown column
	1146: ErrTableChanged, // no such table
	1044: ErrDenied,       // database
	1045: ErrDenied,       // password
	1130: ErrDenied,       // host
	3159: ErrDenied,       // a connection without TLS
	1142: ErrDenied,       // table
	1143: ErrDenied,       // column
	1227: ErrDenied,       // an administrative privilege
	1524: ErrDenied,       // mysql_native_password on MySQL 8.4, and also some unknown users
	1698: ErrDenied,       // authentication plugin
	1820: ErrDenied,       // the password must be changed
	1862: ErrDenied,       // the password has expired
	3118: ErrDenied,       // account locked (MySQL)
	4151: ErrDenied,       // account locked (MariaDB)
	3955: ErrDenied,       // account blocked by failed logins (MySQL)
	4150: ErrDenied,       // account blocked by failed logins (MariaDB)
	1290: ErrNotPrimary,   // a write, and the server runs with --read-only
	1836: ErrNotPrimary,   // a write, and the server is read-only
	1040: ErrUnreachable,  // too many connections
	1047: ErrUnreachable,  // a Galera node that is not ready
	1053: ErrUnreachable,  // shutdown in progress
	1129: ErrUnreachable,  // host blocked
	1203: ErrAccountLimit, // too many connections of this user
	1226: ErrAccountLimit, // resource limit of this user
	1927: ErrUnreachable,  // connection killed (MariaDB)
	3032: ErrUnreachable,  // the server is in offline mode (MySQL)
	3169: ErrUnreachable,  // connection killed (MySQL)
	3796: ErrUnreachable,  // a member of a replication group that is not ONLINE
	3797: ErrUnreachable,  // the wait for the commits of a replication group has failed
	4031: ErrUnreachable,  // connection idle for too long (MySQL)
	1412: ErrUnreachable,  // the table was rebuilt after the snapshot was taken
	1205: ErrLocked,       // lock wait timeout
	1213: ErrLocked,       // deadlock, as with a statement that locks several tables
	1969: ErrTooSlow,      // statement time limit (MariaDB)
	3024: ErrTooSlow,      // statement time limit (MySQL)
}

// deniesData has the errors for a database, a table and a column. Administrative privileges are left out, because many accounts lack
// the optional ones for good.
var deniesData = map[uint16]bool{1044: true, 1142: true, 1143: true}

// wrap names the source, and filters and classifies err. If ctx has ended, it returns the context's error, because that says nothing
// about the server.
func (s *Source) wrap(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return fmt.Errorf("source %s: %w", s.name, context.Cause(ctx))
	}
	err = filtered(err)
	sentinel := classify(err)
	if errors.Is(err, context.DeadlineExceeded) && s.pool.limit.hasRefusedWithin(s.queryTimeout) { // it has waited for a session
		sentinel = ErrAccountLimit
	}
	if sentinel != nil {
		err = fmt.Errorf("%w: %w", sentinel, err)
	}
	if errors.Is(err, ErrNotPrimary) && !errors.Is(err, errNoProof) {
		s.reconnect()
	}
	if deniesData[ErrorNumber(err)] {
		s.pool.awaitGrant()
	}
	return fmt.Errorf("source %s: %w", s.name, err)
}

// filtered returns err without the values that the server quotes in it. Such an error loses its wrappers, whose texts have the values too.
func filtered(err error) error {
	server, isServers := errors.AsType[*mysql.MySQLError](err)
	if !isServers {
		return err
	}

	safe := *server
	safe.Message = secret.MySQLMessage(server.Number, server.Message)
	if safe.Message == server.Message {
		return err
	}
	return &safe
}

// QuoteError returns the server's own error without any name or value in it, or "" if an error is not the server's.
func QuoteError(err error) string {
	server, isServers := errors.AsType[*mysql.MySQLError](err)
	if !isServers {
		return ""
	}

	quote := fmt.Sprintf("MySQL error %d: %s", server.Number, secret.MySQLMessage(0, server.Message))
	if server.Number == errorCannotConvert {
		quote += " (MySQL 9 cannot list its transactions while one of them runs a statement with an emoji or raw bytes)"
	}
	return quote
}

func classify(err error) error {
	if server, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return numbers[server.Number]
	}
	for _, unsupported := range []error{mysql.ErrCleartextPassword, mysql.ErrNativePassword, mysql.ErrOldPassword, mysql.ErrUnknownPlugin} {
		if errors.Is(err, unsupported) {
			return ErrLogin
		}
	}
	if _, ok := errors.AsType[net.Error](err); ok || address.FailureOf(err) != nil {
		return ErrUnreachable
	}
	for _, lost := range []error{driver.ErrBadConn, mysql.ErrInvalidConn, sql.ErrConnDone, io.EOF, io.ErrUnexpectedEOF, context.DeadlineExceeded} {
		if errors.Is(err, lost) {
			return ErrUnreachable
		}
	}
	return nil
}
