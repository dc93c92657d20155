package services

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	// EnvDescription is the environment variable with the path of the file that describes the shared pair.
	EnvDescription = "QUIESCE_TEST_SERVICES"

	statementTimeout = 30 * time.Second
	dialTimeout      = 3 * time.Second
	nameBytes        = 6
)

var errStale = errors.New("the description names servers that do not answer")

// MarkerTable creates the table that capture needs on a MySQL without GTIDs.
const MarkerTable = "CREATE TABLE IF NOT EXISTS quiesce_marker (reader INT UNSIGNED NOT NULL PRIMARY KEY, commits BIGINT UNSIGNED NOT NULL)"

// Services describes a test's own part of a shared pair of servers.
type Services struct {
	MySQLDSN      string // go-sql-driver form; an empty database of this test's own, dropped in its cleanup
	MySQLAdminDSN string // the same server and account without a database; the account may do everything
	RedisAddr     string // host:port; keep every key below Prefix
	Prefix        string // this test's own, ends with a colon

	RedisCommand []string // the command that started the shared Redis, without arguments: for tests that start one with other options
}

// Require returns t's part of the shared pair. It starts the pair if necessary, and fails t if that is impossible.
func Require(t harness.T) Services {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	pair, err := sharedPair(t)
	if err != nil {
		t.Fatalf("servers for the test: %v", err)
	}
	name := "q_" + randomName(t)
	createDatabase(t, pair, name)
	return Services{
		MySQLDSN:      pair.dsn(name),
		MySQLAdminDSN: pair.dsn(""),
		RedisAddr:     pair.Redis.Addr,
		Prefix:        name + ":",
		RedisCommand:  pair.Redis.Command,
	}
}

// sharedPair finds the pair, or starts it. Several processes may do so at once, because the script locks the folder and
// does not restart running servers.
func sharedPair(t harness.T) (description, error) {
	t.Helper()
	if path := os.Getenv(EnvDescription); path != "" {
		pair, err := readDescription(path)
		if err == nil {
			err = pair.answers()
		}
		if err != nil {
			return description{}, fmt.Errorf("%s=%s: %w", EnvDescription, path, err)
		}
		return pair, nil
	}
	folder, err := runScript(t, "shared-dir")
	if err != nil {
		return description{}, err
	}
	path := filepath.Join(folder, descriptionFile)
	if pair, err := readDescription(path); err == nil && pair.answers() == nil {
		return pair, nil
	}
	if _, err := runScript(t, "up", folder); err != nil {
		return description{}, err
	}
	pair, err := readDescription(path)
	if err != nil {
		return description{}, err
	}
	return pair, pair.answers()
}

// description is services.json, as scripts/services.sh writes it.
type description struct {
	MySQL struct {
		Flavour  string `json:"flavour"`
		Version  string `json:"version"`
		Host     string `json:"host"`
		Port     int    `json:"port"`
		User     string `json:"user"`
		Password string `json:"password"`
		Database string `json:"database"`
		Socket   string `json:"socket"`
		PID      int    `json:"pid"`
	} `json:"mysql"`
	Redis struct {
		Addr    string   `json:"addr"`
		PID     int      `json:"pid"`
		Command []string `json:"command"`
	} `json:"redis"`
}

const descriptionFile = "services.json"

func readDescription(path string) (description, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return description{}, fmt.Errorf("read the servers' description: %w", err)
	}
	var pair description
	if err := json.Unmarshal(text, &pair); err != nil {
		return description{}, fmt.Errorf("read the servers' description %s: %w", path, err)
	}
	return pair, nil
}

// answers checks the pair by logging in to MySQL, because another program may use a dead server's port, but would
// refuse the password. Redis has no password, but both servers are started and ended together.
func (d description) answers() error {
	conn, err := net.DialTimeout("tcp", d.Redis.Addr, dialTimeout)
	if err != nil {
		return fmt.Errorf("%w: redis: %w", errStale, err)
	}
	if err := conn.Close(); err != nil {
		return fmt.Errorf("%w: redis: %w", errStale, err)
	}
	if err := d.execute("DO 1"); err != nil {
		return fmt.Errorf("%w: mysql: %w", errStale, err)
	}
	return nil
}

func (d description) mysqlAddr() string { return fmt.Sprintf("%s:%d", d.MySQL.Host, d.MySQL.Port) }

func (d description) dsn(database string) string {
	config := mysql.NewConfig()
	config.User, config.Passwd = d.MySQL.User, d.MySQL.Password
	config.Net, config.Addr = "tcp", d.mysqlAddr()
	config.DBName = database
	return config.FormatDSN()
}

// execute executes one statement on its own connection, so that no pool outlives the call.
func (d description) execute(statement string) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), statementTimeout)
	defer cancel()
	db, err := sql.Open("mysql", d.dsn(""))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	_, err = db.ExecContext(ctx, statement)
	return err
}

func createDatabase(t harness.T, pair description, name string) {
	t.Helper()
	if err := pair.execute("CREATE DATABASE " + name + " CHARACTER SET utf8mb4"); err != nil {
		t.Fatalf("create the test's database: %v", err)
	}
	t.Cleanup(func() {
		if err := pair.execute("DROP DATABASE IF EXISTS " + name); err != nil {
			t.Errorf("drop the test's database: %v", err)
		}
	})
}

func randomName(t harness.T) string {
	t.Helper()
	var name [nameBytes]byte
	if _, err := rand.Read(name[:]); err != nil {
		t.Fatalf("random name: %v", err)
	}
	return hex.EncodeToString(name[:])
}
