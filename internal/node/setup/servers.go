package setup

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

const (
	dialWithin      = 5 * time.Second
	statementWithin = 30 * time.Second
)

// Servers is a MySQL and a Redis to which [Look] has logged in.
type Servers struct {
	MySQL address.MySQL
	Redis address.Redis

	MySQLVersion, RedisVersion string   // with the product's name
	User                       string   // the account of the address, as GRANT names it
	Tables                     []string // of the database, without Quiesce's own
	WhyTriggers                string   // why the binary log cannot be used; empty if it can
	RecordsFounding            bool     // the server is to remember that the cluster was founded

	needsMarker, hasMarker bool
	rds, partialRevokes    bool
	mariaDB                bool
	ignoresCase            bool          // in the names of databases
	furtherScopes          []mysql.Scope // of the grants on other databases: see AddDatabases
	policy                 passwordPolicy
	hosts                  []string // for which the node's account is created
	account                *mysql.Account

	// The accounts of the nodes' user: see FindAccounts.
	ofNodes, others []mysql.Grantee
	loginErr        error // of the nodes' address, from this machine
}

// Look logs in to both servers, or to one if the address of the other is empty. The caller must close the result.
func Look(ctx context.Context, source address.MySQL, target address.Redis) (*Servers, error) {
	s := &Servers{MySQL: source, Redis: target}
	var err error
	if source.Database != "" {
		err = s.lookAtMySQL(ctx)
	}
	if err == nil && len(target.Addrs) > 0 {
		err = s.lookAtRedis(ctx)
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Close ends the connections.
func (s *Servers) Close() {
	if s.account != nil {
		_ = s.account.Close()
	}
}

func (s *Servers) lookAtMySQL(ctx context.Context) (err error) {
	s.account, err = mysql.OpenAccount(mysql.Config{Name: "main", DSN: s.MySQL.URL(), Setting: "--mysql",
		DialTimeout: dialWithin, QueryTimeout: statementWithin})
	if err != nil {
		return err
	}

	id, err := s.account.Identity(ctx)
	if err != nil {
		return err
	}
	if id.ReadOnly {
		return fmt.Errorf("the server at %s is read-only, as a replica is; give the address of the primary in --mysql", s.MySQL.Addr)
	}

	mariaDB := id.Flavour == "mariadb"
	version, _, _ := strings.Cut(id.Version, "-")
	if s.MySQLVersion = "MySQL " + version; mariaDB {
		s.MySQLVersion = "MariaDB " + version
	}

	if s.User, err = s.account.CurrentUser(ctx); err != nil {
		return err
	}
	if err := s.lookAtHosts(ctx); err != nil {
		return err
	}

	settings := map[string]string{}
	err = s.account.Each(ctx, `SHOW GLOBAL VARIABLES WHERE Variable_name IN ('log_bin', 'binlog_format', 'gtid_mode', 'partial_revokes')
		OR Variable_name = 'lower_case_table_names' OR Variable_name LIKE 'validate_password%' OR Variable_name LIKE 'simple_password_check%'`, nil,
		func(cell map[string]string) { settings[cell["variable_name"]] = cell["value"] })
	if err != nil {
		return err
	}

	s.mariaDB = mariaDB
	s.ignoresCase = settings["lower_case_table_names"] != "0"
	s.policy = policyOf(settings)
	s.partialRevokes = settings["partial_revokes"] == "ON"
	s.needsMarker = !mariaDB && settings["gtid_mode"] != "ON"
	if format, known := settings["binlog_format"]; settings["log_bin"] != "ON" {
		s.WhyTriggers = "the server keeps no binary log"
	} else if known && format != "ROW" {
		s.WhyTriggers = "the server's binlog_format is " + format + ", and not ROW"
	}

	return s.account.Each(ctx, `SELECT TABLE_SCHEMA AS db, TABLE_NAME AS name FROM information_schema.TABLES
		WHERE TABLE_SCHEMA = ? AND TABLE_TYPE <> 'VIEW' OR TABLE_SCHEMA = 'mysql' AND TABLE_NAME = 'rds_configuration' ORDER BY 2`,
		[]any{s.MySQL.Database}, s.noteTable)
}

// lookAtHosts finds the hosts for which the node's account must exist. The server chooses an account by its host first, so
// an anonymous account of one host hides every account for '%' from clients on that host. If the list of accounts may
// not be read, the host of the present account stands in for it, because no anonymous account has hidden that one.
func (s *Servers) lookAtHosts(ctx context.Context) error {
	s.hosts = []string{anyHost}
	note := func(cell map[string]string) {
		if host := cell["host"]; host != "" && host != anyHost {
			s.hosts = append(s.hosts, host)
		}
	}

	err := s.account.Each(ctx, "SELECT Host AS host FROM mysql.user WHERE User = '' ORDER BY 1", nil, note)
	if mysql.ErrorNumber(err) != 0 {
		return s.account.Each(ctx, "SELECT SUBSTRING_INDEX(CURRENT_USER(), '@', -1) AS host", nil, note)
	}
	return err
}

func (s *Servers) noteTable(cell map[string]string) {
	switch name := cell["name"]; {
	case cell["db"] == "mysql" && name == "rds_configuration":
		s.rds = true
	case name == markerTable:
		s.hasMarker = true
	case !strings.HasPrefix(name, "quiesce_"):
		s.Tables = append(s.Tables, name)
	}
}

func (s *Servers) lookAtRedis(ctx context.Context) error {
	config, err := rediscache.ConfigOf("cache", s.Redis)
	if err != nil {
		return err
	}
	config.Setting = "--redis"
	target, err := rediscache.Open(config)
	if err != nil {
		return err
	}
	defer target.Close()

	id, err := target.Identity(ctx)
	if err == nil {
		err = target.CheckKind(id)
	}
	if err == nil && id.Role != rediscache.RolePrimary {
		return fmt.Errorf("the server at %s is a replica; give the address of the primary in --redis", s.Redis.Addrs[0])
	}

	s.RedisVersion = "Redis " + id.Version
	return target.WithScriptsChecked(ctx, err)
}

// Run executes statements with the account of the address, up to the first one that fails.
func (s *Servers) Run(ctx context.Context, statements []string) (done int, err error) {
	for i, statement := range statements {
		if _, err := s.account.Exec(ctx, statement); err != nil {
			return i, err
		}
	}
	return len(statements), nil
}
