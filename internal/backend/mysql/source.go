package mysql

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"strings"
	"sync/atomic"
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

	staysOpen bool // its connections are held while nothing runs on them, so they must not count as busy
}

// Source is one database on one primary. [Source.In] leads to the other databases of its server.
type Source struct {
	name         string
	database     string
	address      string
	zone         string
	queryTimeout time.Duration
	readBytesMax int
	anyServer    bool
	primary      bool
	impatient    bool // see impatiently
	forRequest   bool // see ForRequest
	pool         inDatabase
	server       *server
	known        *knownIndexes
	locks        *lockedTables
	batches      *batches

	profile *atomic.Pointer[profile] // of the server that has answered last; nil before the first
	isMySQL atomic.Bool              // see Account.NoteFlavour

	monitor     *Source     // see AlsoAsk
	asksMonitor atomic.Bool // only the monitor has seen the replication the last time
	runsApplier atomic.Bool // the last result of RunsApplier
	lastServer  string      // see FollowAddress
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
	database := session.DBName
	key := poolKey(cfg)
	if key != "" {
		session.DBName = "" // the other sources must not depend on this one's database
	}
	probe, errProbe := mysql.NewConnector(session)
	connect, err := mysql.NewConnector(withVariables(session, variables))
	if err != nil || errProbe != nil {
		return nil, fmt.Errorf("source %s: %w: the driver refuses it", cfg.Name, ErrDSN)
	}
	own := inDatabase{name: database, setting: cmp.Or(cfg.Setting, "its DSN"), where: "user " + session.User + " at " + session.Addr, isOwn: true}
	connect = explainer{connect, own.setting, own.where}
	at := cfg.Sharing.at(session.Addr)
	limit := at.limitOf(session.User)
	if cfg.staysOpen {
		at = newServer()
	}
	own.pool = at.pool(key, func() *pool {
		opener := &connector{Connector: limitedConnector{connect, limit}, queryTimeout: cfg.QueryTimeout, database: session.DBName, isolation: cfg.isolation()}
		if key != "" {
			opener.shares = at
		}
		return newPool(opener, explainer{probe, own.setting, own.where}, cfg.ConnectionsMax, limit)
	})
	parsed, _ := ParseAddress(cfg.DSN) // parseDSN has accepted it
	return &Source{name: cfg.Name, database: database, address: session.Addr, zone: parsed.Zone, queryTimeout: cfg.QueryTimeout,
		readBytesMax: readBytesMaxDefault, anyServer: cfg.AnyServer, primary: cfg.Primary, pool: own, server: at,
		known: &knownIndexes{}, locks: &lockedTables{}, batches: newBatches(), profile: &atomic.Pointer[profile]{}}, nil
}

// isolation returns the level of the sessions. Those that only read have the level that a transaction of several reads needs, which
// makes no difference to a single one. Those that write must take no locks on gaps.
func (cfg Config) isolation() string {
	if cfg.purpose == "" {
		return "REPEATABLE READ"
	}
	return "READ COMMITTED"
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
	parsed.Database, parsed.Zone = "", ""
	return cfg.Host + " " + parsed.Socket + " " + parsed.URL()
}

// Zone returns the time zone that the source's address names, or "".
func (s *Source) Zone() string { return s.zone }

// In returns the source for another database of the same server. It uses the same connections, and need not be closed. With
// an empty name it returns s. The methods that take a mapping or a specification change to its database by themselves.
func (s *Source) In(database string) *Source {
	if database == "" || database == s.database {
		return s
	}
	other := s.pool
	other.name = database
	other.isOwn = false
	return s.withPool(other)
}

// withPool returns a copy of the source that has the database of a pool.
func (s *Source) withPool(p inDatabase) *Source {
	return &Source{name: s.name, database: p.name, address: s.address, queryTimeout: s.queryTimeout,
		readBytesMax: s.readBytesMax, anyServer: s.anyServer, primary: s.primary, impatient: s.impatient, pool: p, server: s.server,
		known: s.known, locks: s.locks, batches: s.batches, profile: s.profile, monitor: s.monitor, forRequest: s.forRequest}
}

// parseDSN sets everything in the driver that affects how values are printed.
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
	if cfg.DSNNow != nil {
		if err := session.Apply(mysql.BeforeConnect(renewAccount(cfg.DSNNow))); err != nil {
			return nil, fmt.Errorf("%w: account", ErrDSN)
		}
	}
	session.Collation = ""
	if strings.Contains(cfg.DSN, "charset=") { // that of the application, such as gbk, may be unsafe for the next setting
		_ = session.Apply(mysql.Charset("utf8mb4", "")) // it never fails
	}
	session.InterpolateParams = true // always use the text protocol, because the binary one prints floats and times differently
	session.ParseTime = false
	_ = session.Apply(mysql.TinyInt1IsBool(false)) // it never fails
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
	session.Params = nil
	return session, nil
}

// withVariables returns a copy of a configuration that also sets all that affects values in the server's session, and some more variables.
func withVariables(plain *mysql.Config, more map[string]string) *mysql.Config {
	session := plain.Clone()
	_ = session.Apply(mysql.Charset("utf8mb4", "")) // it never fails
	session.Params = map[string]string{
		"autocommit":       "1",
		"completion_type":  "0",                    // CHAIN would leave a transaction open after each commit
		"sql_select_limit": "18446744073709551615", // rows beyond a limit would count as deleted
		"time_zone":        "'+00:00'",
		"sql_mode":         "'STRICT_TRANS_TABLES,NO_ENGINE_SUBSTITUTION'", // PAD_CHAR_TO_FULL_LENGTH and ANSI_QUOTES would change results

		"sql_quote_show_create":    "1", // the results of SHOW GRANTS and SHOW CREATE are parsed
		"lock_wait_timeout":        lockWaitSeconds,
		"innodb_lock_wait_timeout": lockWaitSeconds,
		"wait_timeout":             idleSeconds,
	}
	maps.Copy(session.Params, more)
	return session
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

// one reads a single row. Each question has its own time limit, so that a server that answers slowly can answer several.
func (s *Source) one(ctx context.Context, question string, into ...any) error {
	ctx, cancel := context.WithTimeout(ctx, s.queryTimeout)
	defer cancel()
	return s.pool.QueryRowContext(ctx, question).Scan(into...)
}

// writable parses @@global.read_only, which is 0 or 1, and a word in newer versions of MariaDB.
func writable(readOnly string) bool { return readOnly == "0" || readOnly == "OFF" }
