package services

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// resetTimeout is short, because a server that needs longer is better replaced.
const resetTimeout = 10 * time.Second

// fingerprint has the state of a pair that a test could leave behind for the next test.
type fingerprint struct {
	variables map[string]string // the global variables of the database
	accounts  []string          // quoted, as DROP USER takes them
	fixed     []string          // what a reset cannot restore, such as plugins, replication and the settings of Redis
}

func (f fingerprint) facts() []string {
	facts := slices.Concat(f.accounts, f.fixed)
	for name, value := range f.variables {
		facts = append(facts, name+" = "+value)
	}
	return facts
}

// positions are the variables that change with each commit.
var positions = []string{"gtid_executed", "gtid_owned", "gtid_binlog_pos", "gtid_binlog_state", "gtid_current_pos"}

// session has one connection to each server of a pair. After its first error, it does nothing more.
type session struct {
	ctx     context.Context
	db      *sql.DB
	redis   func(command ...any) (any, error)
	mariaDB bool
	err     error
}

func (d description) withSession(timeout time.Duration, work func(*session)) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	db, err := sql.Open("mysql", d.dsn("")+"?interpolateParams=true&autocommit=1&sql_select_limit=1000000&foreign_key_checks=0")
	if err != nil {
		return err
	}
	db.SetMaxOpenConns(1)
	cache := redis.NewClient(&redis.Options{Addr: d.Redis.Addr, DisableIdentity: true, Protocol: 2, DialerRetries: 1, MaxRetries: -1, ReadTimeout: timeout})
	send := func(command ...any) (any, error) { return cache.Do(ctx, command...).Result() }
	s := &session{ctx: ctx, db: db, redis: send, mariaDB: d.MySQL.Flavour == "mariadb"}
	work(s)
	return errors.Join(s.err, db.Close(), cache.Close())
}

func (d description) fingerprint() (f fingerprint, err error) {
	err = d.withSession(statementTimeout, func(s *session) { f = s.fingerprint() })
	return f, err
}

// reset removes the connections, accounts, databases, settings, binary logs and keys that a test has left. It returns an error
// unless the pair then has its fresh fingerprint again.
func (d description) reset(fresh fingerprint) error {
	return d.withSession(resetTimeout, func(s *session) {
		used := s.fingerprint()
		s.requireSame(fresh.fixed, used.fixed)
		s.endConnections()
		s.restoreVariables(fresh.variables, used.variables)
		for _, account := range missingFrom(fresh.accounts, used.accounts) {
			s.exec("DROP USER " + account)
		}
		s.dropDatabases()
		s.resetBinaryLog(d.MySQL.Version)
		s.exec("CREATE DATABASE " + d.MySQL.Database + " CHARACTER SET utf8mb4")
		s.exec("FLUSH STATUS")
		s.emptyRedis()
		s.requireSame(fresh.facts(), s.fingerprint().facts())
	})
}

func (s *session) fingerprint() fingerprint {
	f := fingerprint{variables: map[string]string{}}
	for _, row := range s.rows("SHOW GLOBAL VARIABLES") {
		if name, value, _ := strings.Cut(row, "\t"); !slices.Contains(positions, name) {
			f.variables[name] = value
		}
	}
	f.accounts = s.rows("SELECT CONCAT(QUOTE(user), '@', QUOTE(host)) FROM mysql.user")
	queries := []string{"SHOW PLUGINS", "SHOW GRANTS", "XA RECOVER", "SHOW TABLES FROM mysql", "SELECT COUNT(*) FROM mysql.time_zone_name",
		"SELECT routine_name FROM information_schema.routines WHERE routine_schema = 'mysql'"}
	if s.mariaDB {
		queries = append(queries, "SHOW ALL SLAVES STATUS")
	} else {
		queries = append(queries, "SHOW REPLICA STATUS", "SELECT * FROM mysql.component", "SELECT * FROM performance_schema.persisted_variables")
	}
	for _, query := range queries {
		for _, row := range s.rows(query) {
			f.fixed = append(f.fixed, query+": "+row)
		}
	}
	for name, value := range mapOf(s.do("CONFIG", "GET", "*")) {
		f.fixed = append(f.fixed, "Redis: "+name+" "+value)
	}
	f.fixed = append(f.fixed, fmt.Sprint("Redis: ", s.do("ACL", "LIST")))
	return f
}

func (s *session) requireSame(fresh, used []string) {
	changed := slices.Concat(missingFrom(fresh, used), missingFrom(used, fresh))
	if s.err == nil && len(changed) > 0 {
		s.err = fmt.Errorf("the test has changed %.80q", changed[0])
	}
}

// missingFrom returns the candidates that a list does not have.
func missingFrom(list, candidates []string) []string {
	listed := map[string]bool{}
	for _, item := range list {
		listed[item] = true
	}
	return slices.DeleteFunc(slices.Clone(candidates), func(item string) bool { return listed[item] })
}

// endConnections waits until the other connections are gone, so that their transactions have been rolled back.
func (s *session) endConnections() {
	const others = "SELECT id FROM information_schema.processlist WHERE id <> CONNECTION_ID() AND user NOT IN ('system user', 'event_scheduler')"
	err := harness.Poll(resetTimeout, "the test's connections end", func() bool {
		ids := s.rows(others)
		for _, id := range ids {
			_, _ = s.db.ExecContext(s.ctx, "KILL "+id) // the connection may have ended by itself
		}
		return len(ids) == 0
	})
	s.err = errors.Join(s.err, err)
}

func (s *session) restoreVariables(fresh, used map[string]string) {
	for name, text := range fresh {
		if used[name] == text {
			continue
		}
		var value any = text
		if number, err := strconv.ParseUint(text, 10, 64); err == nil {
			value = number
		}
		s.exec("SET GLOBAL "+name+" = ?", value)
	}
}

func (s *session) dropDatabases() {
	for _, name := range missingFrom([]string{"mysql", "sys", "information_schema", "performance_schema"}, s.rows("SHOW DATABASES")) {
		s.exec("DROP DATABASE `" + strings.ReplaceAll(name, "`", "``") + "`")
	}
}

func (s *session) resetBinaryLog(version string) {
	if s.mariaDB || strings.HasPrefix(version, "8.0.") {
		s.exec("RESET MASTER")
	} else {
		s.exec("RESET BINARY LOGS AND GTIDS")
	}
}

func (s *session) emptyRedis() {
	s.do("CLIENT", "KILL", "TYPE", "normal")
	s.do("CLIENT", "KILL", "TYPE", "pubsub")
	s.do("FLUSHALL")
	s.do("SCRIPT", "FLUSH")
	s.do("CONFIG", "RESETSTAT")
}

func (s *session) do(command ...any) (reply any) {
	if s.err == nil {
		reply, s.err = s.redis(command...)
	}
	return reply
}

func (s *session) exec(statement string, args ...any) {
	if s.err != nil {
		return
	}
	if _, err := s.db.ExecContext(s.ctx, statement, args...); err != nil {
		s.err = fmt.Errorf("%s: %w", statement, err)
	}
}

// rows returns the rows of a query, each with tabs between its columns.
func (s *session) rows(query string) []string {
	if s.err != nil {
		return nil
	}
	table, err := readTable(s.ctx, s.db, query)
	if err != nil {
		s.err = fmt.Errorf("%s: %w", query, err)
	}
	return table
}

func readTable(ctx context.Context, db *sql.DB, query string) (table []string, err error) {
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	cells := make([]any, len(columns))
	for i := range cells {
		cells[i] = new(sql.NullString)
	}
	texts := make([]string, len(columns))
	for rows.Next() {
		if err := rows.Scan(cells...); err != nil {
			return nil, err
		}
		for i, cell := range cells {
			texts[i] = cell.(*sql.NullString).String
		}
		table = append(table, strings.Join(texts, "\t"))
	}
	return table, rows.Err()
}
