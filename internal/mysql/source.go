package mysql

import (
	"cmp"
	"context"
	"crypto/tls"
	"database/sql"
	"fmt"
	"maps"
	"net"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
)

const (
	dialTimeoutDefault    = 2 * time.Second
	queryTimeoutDefault   = 2 * time.Second
	connectionsMaxDefault = 8
	connectionsMaxMax     = 256
	connectionIdleMax     = time.Minute
	connectionLifeMax     = 5 * time.Minute // so that a changed DNS name takes effect although the old server still answers
)

// Config configures one source. Zero limits mean the defaults: 2 s to connect, 2 s per call, 8 connections.
type Config struct {
	Name           string
	DSN            string        // see [ParseAddress]
	Setting        string        // where the user has given the DSN, for messages
	DSNNow         func() string // returns a DSN whose account new connections use; nil: DSN is used
	TLS            *tls.Config   // encrypts every connection, whatever the DSN says; nil: as in the DSN
	DialTimeout    time.Duration
	QueryTimeout   time.Duration
	ConnectionsMax int
	AnyServer      bool   // also accept a replica, see [Source.Received]; only for reading
	Primary        bool   // the application writes to this server, even if it replicates from another one
	Host           string // host:port in place of that of the DSN, for a replica with the same accounts

	// Sharing joins the account with those of the node's other sources. It may be nil.
	Sharing *Sharing
	// If Pool is set, sources with the same Sharing, Pool and account use the same connections, whatever their databases. It
	// must differ if their TLS does.
	Pool string

	purpose  string // accounts for different purposes share no connections
	database string // in place of that of the DSN
}

// Source is one database on one primary. [Source.In] leads to the other databases of its server.
type Source struct {
	name         string
	database     string
	address      string
	queryTimeout time.Duration
	readBytesMax int
	anyServer    bool
	primary      bool
	pool         inDatabase
	server       *server
	known        *knownIndexes
	locks        *lockedTables

	monitor    *Source // see AlsoAsk
	lastServer string  // see FollowAddress
}

// Open checks the configuration and creates the pool. It does not connect.
func Open(cfg Config) (*Source, error) { return openWith(cfg, nil) }

// openWith is Open with more session variables.
func openWith(cfg Config, variables map[string]string) (*Source, error) {
	if cfg.DialTimeout <= 0 {
		cfg.DialTimeout = dialTimeoutDefault
	}
	if cfg.QueryTimeout <= 0 {
		cfg.QueryTimeout = queryTimeoutDefault
	}
	if cfg.ConnectionsMax <= 0 {
		cfg.ConnectionsMax = connectionsMaxDefault
	}
	cfg.ConnectionsMax = min(cfg.ConnectionsMax, connectionsMaxMax)
	session, err := parseDSN(cfg)
	if err != nil {
		return nil, fmt.Errorf("source %s: %w", cfg.Name, err)
	}
	maps.Copy(session.Params, variables)
	database := session.DBName
	key := poolKey(cfg)
	if key != "" {
		session.DBName = "" // the other sources must not depend on this one's database
	}
	connect, err := mysql.NewConnector(session)
	if err != nil {
		return nil, fmt.Errorf("source %s: %w: the driver refuses it", cfg.Name, ErrDSN)
	}
	own := inDatabase{name: database, setting: cmp.Or(cfg.Setting, "its DSN"), where: "user " + session.User + " at " + session.Addr, isOwn: true}
	connect = explainer{connect, own.setting, own.where}
	at := cfg.Sharing.at(session.Addr)
	own.pool = at.pool(key, func() *pool {
		opener := &connector{Connector: connect, queryTimeout: cfg.QueryTimeout, database: session.DBName}
		if key != "" {
			opener.shares = at
		}
		return newPool(opener, cfg.ConnectionsMax)
	})
	return &Source{name: cfg.Name, database: database, address: session.Addr, queryTimeout: cfg.QueryTimeout,
		readBytesMax: readBytesMaxDefault, anyServer: cfg.AnyServer, primary: cfg.Primary, pool: own, server: at,
		known: &knownIndexes{}, locks: &lockedTables{}}, nil
}

// poolKey returns a text that is equal for configurations that may use the same connections, or "" if cfg shares none.
func poolKey(cfg Config) string {
	if cfg.Pool == "" {
		return ""
	}
	return cfg.purpose + " " + cfg.Pool + " " + cfg.Account()
}

// Account returns a text that is equal for two configurations with the same server and account. It contains the password.
func (cfg Config) Account() string {
	parsed, _ := ParseAddress(cfg.DSN) // opening the account reports an error
	parsed.Database = ""
	return cfg.Host + " " + parsed.Socket + " " + parsed.URL()
}

// In returns the source for another database of the same server. It uses the same connections, and need not be closed. With
// an empty name it returns s. The methods that take a mapping or a specification change to its database by themselves.
func (s *Source) In(database string) *Source {
	if database == "" || database == s.database {
		return s
	}
	other := s.pool
	other.name = database
	other.isOwn = false
	return &Source{name: s.name, database: database, address: s.address, queryTimeout: s.queryTimeout,
		readBytesMax: s.readBytesMax, anyServer: s.anyServer, primary: s.primary, pool: other, server: s.server,
		known: s.known, locks: s.locks, monitor: s.monitor}
}

// parseDSN sets everything in the session that affects how values are printed.
func parseDSN(cfg Config) (*mysql.Config, error) {
	session, _, err := readDSN(cfg.DSN)
	if err != nil {
		return nil, err
	}
	if cfg.Host != "" {
		session.Net, session.Addr = "tcp", cfg.Host
		if session.TLS != nil { // its certificate has its own name
			session.TLS = session.TLS.Clone()
			session.TLS.ServerName, _, _ = net.SplitHostPort(cfg.Host)
		}
	}
	if session.DBName = cmp.Or(cfg.database, session.DBName); session.DBName == "" {
		return nil, fmt.Errorf("%w: it names no database; add that after the host, as in mysql://user:password@host:3306/shop", ErrDSN)
	}
	if err := session.Apply(mysql.Charset("utf8mb4", "")); err != nil {
		return nil, fmt.Errorf("%w: charset", ErrDSN)
	}
	if cfg.DSNNow != nil {
		if err := session.Apply(mysql.BeforeConnect(renewAccount(cfg.DSNNow))); err != nil {
			return nil, fmt.Errorf("%w: account", ErrDSN)
		}
	}
	session.Collation = ""
	session.InterpolateParams = true // always use the text protocol, because the binary one prints floats and times differently
	session.ParseTime = false
	session.MultiStatements = false
	session.AllowAllFiles = false
	session.ColumnsWithAlias = false
	if cfg.TLS != nil {
		session.TLS = cfg.TLS
		session.AllowFallbackToPlaintext = false
	}
	session.Timeout = cfg.DialTimeout
	session.ReadTimeout = cfg.QueryTimeout
	session.WriteTimeout = cfg.QueryTimeout
	session.Logger = &mysql.NopLogger{} // everything that it would print is in the returned errors
	session.Params = map[string]string{
		"autocommit":       "1",
		"completion_type":  "0",                    // CHAIN would leave a transaction open after each commit
		"sql_select_limit": "18446744073709551615", // rows beyond a limit would count as deleted
		"time_zone":        "'+00:00'",
		"sql_mode":         "'STRICT_TRANS_TABLES,NO_ENGINE_SUBSTITUTION'", // PAD_CHAR_TO_FULL_LENGTH and ANSI_QUOTES would change results

		"lock_wait_timeout":        lockWaitSeconds,
		"innodb_lock_wait_timeout": lockWaitSeconds,
		"wait_timeout":             idleSeconds,
	}
	return session, nil
}

// renewAccount sets the account of a new connection to that of the present DSN. If the present DSN is invalid, the
// account stays.
func renewAccount(dsn func() string) func(context.Context, *mysql.Config) error {
	return func(_ context.Context, session *mysql.Config) error {
		if _, now, err := parseEither(dsn()); err == nil {
			session.User, session.Passwd = now.User, now.Password
		}
		return nil
	}
}

// reconnect replaces the connections. After a planned switch they stay with the former primary, while the address leads to
// the new one.
func (s *Source) reconnect() {
	if !s.anyServer {
		s.pool.reconnect()
	}
}

// Close ends the pool. Calls in progress fail.
func (s *Source) Close() error { return s.pool.db.Close() }

// Name returns the configured name.
func (s *Source) Name() string { return s.name }

// Where returns the server and the database, without the account. It is equal for two sources with the same database.
func (s *Source) Where() string { return s.address + "/" + s.database }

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

// Identity asks the server for its identity.
func (s *Source) Identity(ctx context.Context) (Identity, error) {
	id := Identity{Flavour: flavourMySQL, Database: s.database}
	var mode string
	if err := s.one(ctx, "SELECT @@version, @@server_id, "+readOnly, &id.Version, &id.ServerID, &mode); err != nil {
		return Identity{}, s.wrap(ctx, err)
	}
	if id.ReadOnly = !writable(mode); id.ReadOnly {
		defer s.reconnect()
	}
	if strings.Contains(strings.ToLower(id.Version), flavourMariaDB) {
		id.Flavour = flavourMariaDB
	}
	// The variables are read by pattern, because reading one that the server does not have is an error.
	var name string
	err := s.one(ctx, "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('server_uuid', 'server_uid')", &name, &id.UUID)
	if err != nil && err != sql.ErrNoRows {
		return Identity{}, s.wrap(ctx, err)
	}
	return id, nil
}

// one reads a single row. Each question has its own time limit, so that a server that answers slowly can answer several.
func (s *Source) one(ctx context.Context, question string, into ...any) error {
	ctx, cancel := context.WithTimeout(ctx, s.queryTimeout)
	defer cancel()
	return s.pool.QueryRowContext(ctx, question).Scan(into...)
}

// writable parses @@global.read_only, which is 0 or 1, and a word in newer versions of MariaDB.
func writable(readOnly string) bool { return readOnly == "0" || readOnly == "OFF" }
