package mysql

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
)

// Identity identifies the server that answered.
type Identity struct {
	Flavour  string `json:"flavour"` // mysql or mariadb
	Version  string `json:"version"`
	ServerID uint64 `json:"server_id"`
	UUID     string `json:"uuid,omitempty"` // server_uuid, on MariaDB server_uid where it has one
	ReadOnly bool   `json:"read_only"`
	Database string `json:"database"`
}

const (
	flavourMySQL   = "mysql"
	flavourMariaDB = "mariadb"
)

// whichProcess is an expression that changes when the server restarts, or when another one answers. The upper bits of UUID_SHORT()
// have the second of the start.
const whichProcess = "CONCAT_WS(' ', @@version, @@server_id, @@hostname, @@port, @@datadir, UUID_SHORT() >> 24)"

// profile has the facts that stay the same while a server runs. Reading them takes several statements, some of which go through all
// variables of the server, so it is remembered for as long as whichProcess has the same value.
type profile struct {
	process string
	id      Identity               // without ReadOnly and Database
	life    atomic.Pointer[string] // nil until it is asked for, and on Galera, where it can change at any time
}

// Identity asks the server for its identity.
func (s *Source) Identity(ctx context.Context) (Identity, error) {
	known, isReadOnly, err := s.observe(ctx, func(*profile) string { return "" })
	if err != nil {
		return Identity{}, err
	}
	id := known.id
	id.ReadOnly, id.Database = isReadOnly, s.database
	return id, nil
}

// observe returns the profile of the server, usually with one statement. That also selects the columns that more returns, each after
// a comma.
func (s *Source) observe(ctx context.Context, more func(*profile) string, into ...any) (known *profile, isReadOnly bool, err error) {
	var process, mode string
	ask := func() error {
		return s.one(ctx, "SELECT "+whichProcess+", "+readOnly+more(known), append([]any{&process, &mode}, into...)...)
	}

	if known = s.profile.Load(); known != nil {
		err = ask()
	}
	isOtherProcess := known != nil && err == nil && process != known.process
	if known == nil || unknownVariable(err) || isOtherProcess {
		if known, err = s.readProfile(ctx); err == nil {
			s.profile.Store(known)
			err = ask()
		}
	}
	if err != nil {
		return nil, false, s.wrap(ctx, err)
	}

	if !writable(mode) {
		s.reconnect()
	}
	return known, !writable(mode), nil
}

// readProfile asks over one connection, so that both answers are of the same server.
func (s *Source) readProfile(ctx context.Context) (*profile, error) {
	conn, err := s.connection(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	p := &profile{id: Identity{Flavour: flavourMySQL}}
	if err := s.oneVia(ctx, conn, "SELECT "+whichProcess+", @@version, @@server_id", &p.process, &p.id.Version, &p.id.ServerID); err != nil {
		return nil, err
	}
	if strings.Contains(strings.ToLower(p.id.Version), flavourMariaDB) {
		p.id.Flavour = flavourMariaDB
	}
	// The variables are read by pattern, because reading one that the server does not have is an error.
	var name string
	err = s.oneVia(ctx, conn, "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('server_uuid', 'server_uid')", &name, &p.id.UUID)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return nil, err
	}
	return p, nil
}

// life returns the server's host, port and start. The nodes of a Galera cluster have the same data, and count as one.
func (s *Source) life(ctx context.Context, known *profile) (string, error) {
	if life := known.life.Load(); life != nil {
		return *life, nil
	}
	conn, err := s.connection(ctx)
	if err != nil {
		return "", err
	}
	defer conn.Close()

	var name, life, process string
	err = s.oneVia(ctx, conn, "SHOW GLOBAL STATUS LIKE 'wsrep_cluster_state_uuid'", &name, &life)
	if life != "" || (err != nil && !errors.Is(err, sql.ErrNoRows)) {
		return life, err
	}

	if err := s.oneVia(ctx, conn, "SELECT "+whichProcess+", CONCAT_WS('/', @@hostname, @@port)", &process, &life); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*s.queryTimeout)
	defer cancel()
	start, _, err := startOf(ctx, conn)
	if err != nil {
		return "", err
	}

	life += "/" + strconv.FormatInt(start, 10)
	if process == known.process {
		known.life.Store(&life)
	}
	return life, nil
}

// connection takes one from the pool. The caller must close it.
func (s *Source) connection(ctx context.Context) (*sql.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, s.queryTimeout)
	defer cancel()
	return s.pool.Conn(ctx)
}

// oneVia is [Source.one] on a connection.
func (s *Source) oneVia(ctx context.Context, conn *sql.Conn, question string, into ...any) error {
	ctx, cancel := context.WithTimeout(ctx, s.queryTimeout)
	defer cancel()
	return conn.QueryRowContext(ctx, question).Scan(into...)
}

// LocalZone returns the name of the time zone in which the server fills a DATETIME for a new session, or "" if that is UTC all year.
func (s *Source) LocalZone(ctx context.Context) (name string, err error) {
	const question = `SELECT IF(
		CONVERT_TZ('2030-01-15', '+00:00', @@global.time_zone) = '2030-01-15' AND CONVERT_TZ('2030-07-15', '+00:00', @@global.time_zone) = '2030-07-15',
		'', IF(@@global.time_zone = 'SYSTEM', @@system_time_zone, @@global.time_zone))`
	err = s.one(ctx, question, &name)
	return name, s.wrap(ctx, err)
}
