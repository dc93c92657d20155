package main

import (
	"cmp"
	"database/sql"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	driver "github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const written = "../../internal/mapping/forms/testdata/"

// shop is a cache, and the table whose values real libraries have written to testdata.
type shop struct {
	t      *testing.T
	server services.Services
	db     *sql.DB
	cache  *redis.Client
}

func newShop(t *testing.T) *shop {
	t.Helper()
	server := services.Require(t)
	db := services.Open(t, server.MySQLDSN+"?multiStatements=true")
	table, err := os.ReadFile(written + "table.sql")
	if err != nil {
		t.Fatal(err)
	}
	services.ExecAll(t, db, string(table))
	s := &shop{t: t, server: server, db: db, cache: redis.NewClient(&redis.Options{Addr: server.RedisAddr})}
	t.Cleanup(func() { s.cache.Close() })
	return s
}

// ids are the primary keys of the three rows.
var ids = []string{"1", "2", "9007199254740993"}

// put caches the values that a library wrote for the rows, and returns the file of a mapping for them.
func (s *shop) put(writer string, change func(string) string) (file string) {
	s.t.Helper()
	prefix := s.server.Prefix + writer + ":"
	for i, id := range ids {
		held, err := os.ReadFile(fmt.Sprintf("%svalues/%s.%d", written, writer, i+1))
		if err != nil {
			s.t.Fatal(err)
		}
		if err := s.cache.Set(s.t.Context(), prefix+id, change(string(held)), 0).Err(); err != nil {
			s.t.Fatal(err)
		}
	}
	var columns []string
	for _, name := range strings.Fields("id is_active stock price weight rating name status attrs released seen_at created_at updated_at") {
		columns = append(columns, "{name: "+name+"}")
	}
	return s.file("table: products\nprimary_key: [id]\nkey: \"" + prefix + "{id}\"\nencoding: json\ncolumns: [{name: uuid, binary: hex}, " + strings.Join(columns, ", ") + "]\n")
}

func (s *shop) file(text string) string {
	s.t.Helper()
	path := filepath.Join(s.t.TempDir(), "mapping.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

func (s *shop) run(dsn string, args ...string) (text string, code int) {
	s.t.Helper()
	var out strings.Builder
	c := &cli{getenv: func(string) string { return "" }, out: &out, err: &out}
	code = c.run(append(args, "--mysql", dsn, "--redis", s.server.RedisAddr, "--timeout", "20s"))
	return out.String(), code
}

func (s *shop) once(file string, args ...string) (text string, code int) {
	s.t.Helper()
	return s.run(s.server.MySQLDSN, append([]string{"reconciliation", "once", "-f", file, "--confirm", "20ms"}, args...)...)
}

func asWritten(s string) string { return s }

func TestReconcileOnce_ComparesWhatLibrariesWriteWithTheServersOwnRows(t *testing.T) {
	pool.Parallel(t)
	s := newShop(t)
	for _, writer := range []string{"laravel", "laravel-cache", "django", "rails", "go"} {
		file := s.put(writer, asWritten)
		if text, code := s.once(file); code != 0 || !strings.Contains(text, "equal           3") {
			t.Errorf("%s: exit code %d:\n%s", writer, code, text)
		}
	}
	file := s.put("rails", func(held string) string { return strings.Replace(held, "0.123Z", "0.124Z", 1) })
	text, code := s.once(file, "--json")
	var got reconciliationReport
	if err := json.NewDecoder(strings.NewReader(text)).Decode(&got); err != nil || code != exitDivergent || len(got.Differences) != 1 {
		t.Fatalf("exit code %d, %v:\n%s", code, err, text)
	}
	if d := got.Differences[0]; d.Member != "created_at" || d.ExpectedMember != `"2024-03-31 02:30:00.123456"` || d.ActualMember != `"2024-03-31T02:30:00.124Z"` ||
		!strings.HasPrefix(string([]rune(d.Actual)[d.ActualAt-1:]), d.ActualMember) {
		t.Errorf("%+v", d)
	}
	if text, code := s.once(file, "--columns", "id,name"); code != 0 {
		t.Errorf("created_at does not matter: exit code %d:\n%s", code, text)
	}
	if text, code := s.once(file, "--exact"); code != exitDivergent || !strings.Contains(text, "3 stale") {
		t.Errorf("not one has the bytes that Quiesce writes: exit code %d:\n%s", code, text)
	}
	if text, code := s.once(file, "--zone", "Nowhere/Land"); code != exitUsage || !strings.Contains(text, "--zone") {
		t.Errorf("exit code %d:\n%s", code, text)
	}
}

// The guessed mapping works at once. Other rows may be absent.
func TestMappingGuess_WritesAMappingThatWorks(t *testing.T) {
	pool.Parallel(t)
	s := newShop(t)
	services.ExecAll(t, s.db, "CREATE TABLE items (order_id INT, line INT, sku VARCHAR(20), amount DECIMAL(8,2), PRIMARY KEY (order_id, line)); INSERT INTO items VALUES (7, 1, 'a-1', 10.50), (7, 2, 'b-2', 3)",
		"CREATE TABLE users (login VARCHAR(20) COLLATE utf8mb4_general_ci PRIMARY KEY, full_name VARCHAR(20)); INSERT INTO users VALUES ('ann', 'Ann')")
	p := s.server.Prefix
	s.put("spring", asWritten)
	for _, set := range [][]any{
		{"SET", p + "v1:items:7:2", `{"orderId":7,"line":2,"code":"b-2","amount":"3.00","url":"/x"}`, "PX", 600_000}, {"HSET", p + "item-{7}-1", "order_id", "7", "line", "1", "amount", "9"},
		{"SET", p + "amount/7/1", "10.5"}, {"SET", p + "user:ann", `s:33:"{"login":"ann","full_name":"Ann"}";`}, {"SET", p + "php", `a:1:{s:2:"id";i:1;}`}, {"RPUSH", p + "list:1", "1"}, {"SET", p + "nobody:5", "{}"},
		{"SET", p + "a1b:php", `a:1:{s:2:"id";i:1;}`},
	} {
		if err := s.cache.Do(t.Context(), set...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		table, key string
		code       int // exit code of the comparison, or of the guess if it fails
		say        []string
	}{
		{"products", "spring:1", 0, []string{"name: is_active, as: isActive, format: bool}", "name: uuid, format: uuid}"}},
		{"items", "v1:items:7:2", 0, []string{`v1:items:{order_id}:{line}'`, "name: sku, as: code}", "name: order_id, as: orderId}", "string: true", "not compared: url"}},
		{"items", "item-{7}-1", exitDivergent, []string{`item-{{{order_id}}}-{line}'`, "encoding: hash", "name: amount}   # differs", "does not have: sku"}},
		{"items", "amount/7/1", 0, []string{"encoding: string", "name: amount"}},
		{"users", "user:ann", 0, []string{"fold: both", "mode: invalidate"}},
		{"products", "php", exitFailed, []string{"nothing can be guessed"}},
		{"products", "a1b:php", exitFailed, []string{"nothing can be guessed"}},
		{"products", "none", exitFailed, []string{"Redis has no key"}},
		{"products", "list:1", exitFailed, []string{"neither a string nor a hash"}},
		{"products", "nobody:5", exitFailed, []string{"nothing can be guessed"}},
		{"nothing", "spring:1", exitFailed, []string{"no table"}},
	} {
		text, code := s.run(s.server.MySQLDSN, "mapping", "guess", "--table", c.table, "--key", p+c.key)
		for _, say := range c.say {
			if !strings.Contains(text, say) {
				t.Errorf("%s: no %q", c.key, say)
			}
		}
		guessed := text
		if code == 0 {
			text, code = s.once(s.file(guessed))
		}
		if code != c.code || t.Failed() {
			t.Fatalf("%s: exit code %d:\n%s\n%s", c.key, code, guessed, text)
		}
	}
	guessed, _ := s.run(s.server.MySQLDSN, "mapping", "guess", "--table", "users", "--key", p+"user:ann")
	if text, code := s.once(s.file(guessed), "--exact"); code != exitDivergent {
		t.Errorf("--exact takes PHP's wrapper for the bytes that Quiesce writes: exit code %d:\n%s", code, text)
	}
}

// replicate makes another server a replica of the shop's database, with a delay.
func (s *shop) replicate(behindSeconds int) (dsn string, replica *sql.DB) {
	s.t.Helper()
	primary, err := driver.ParseDSN(s.server.MySQLDSN)
	if err != nil {
		s.t.Fatal(err)
	}
	own, err := driver.ParseDSN(services.Own(s.t).MySQLDSN)
	if err != nil {
		s.t.Fatal(err)
	}
	if replica, err = sql.Open("mysql", own.FormatDSN()); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { replica.Close() })
	services.ExecAll(s.t, replica, "CREATE DATABASE "+primary.DBName+" CHARACTER SET utf8mb4", fmt.Sprintf("SET GLOBAL server_id = %d", 1_000+rand.Uint32N(1<<30))) // a primary accepts only one replica with the same server_id
	host, port, _ := net.SplitHostPort(primary.Addr)
	from := fmt.Sprintf("SOURCE_HOST='%s', SOURCE_PORT=%s, SOURCE_USER='%s', SOURCE_PASSWORD='%s', SOURCE_DELAY=%d", host, port, primary.User, primary.Passwd, behindSeconds)
	from += ", SOURCE_CONNECT_RETRY=1" // the shared server may have no connection to spare, and the default is a minute
	s.t.Cleanup(func() {
		if s.t.Failed() {
			s.t.Log(cells(s.t, replica, "SHOW REPLICA STATUS"))
		}
	})
	file, position := s.logEnd()
	if s.words("", "mariadb") != "" {
		services.ExecAll(s.t, replica, "SET GLOBAL replicate_do_db = '"+primary.DBName+"'",
			"CHANGE MASTER TO "+strings.ReplaceAll(from, "SOURCE_", "MASTER_")+fmt.Sprintf(", MASTER_LOG_FILE='%s', MASTER_LOG_POS=%s", file, position), "START SLAVE")
	} else {
		services.ExecAll(s.t, replica, "CHANGE REPLICATION FILTER REPLICATE_DO_DB = ("+primary.DBName+")",
			"CHANGE REPLICATION SOURCE TO "+from+fmt.Sprintf(", GET_SOURCE_PUBLIC_KEY=1, SOURCE_LOG_FILE='%s', SOURCE_LOG_POS=%s", file, position), "START REPLICA")
	}
	services.ExecAll(s.t, replica, "SET GLOBAL read_only = 1")
	own.DBName = primary.DBName
	return own.FormatDSN(), replica
}

// cells returns the first row of a result by the lower-case names of its columns.
func cells(t *testing.T, db *sql.DB, query string) map[string]string {
	t.Helper()
	rows, err := db.Query(query)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	columns, _ := rows.Columns()
	raw, into := make([]sql.RawBytes, len(columns)), make([]any, len(columns))
	for i := range into {
		into[i] = &raw[i]
	}
	if !rows.Next() || rows.Scan(into...) != nil {
		t.Fatalf("%s: no answer", query)
	}
	out := map[string]string{}
	for i, column := range columns {
		out[strings.ToLower(column)] = string(raw[i])
	}
	return out
}

// logEnd returns the file and position at which the primary's binary log ends.
func (s *shop) logEnd() (file, position string) {
	s.t.Helper()
	statement := "SHOW BINARY LOG STATUS"
	if _, err := s.db.Exec(statement); err != nil { // MariaDB and MySQL 8.0 do not know it
		statement = "SHOW MASTER STATUS"
	}
	end := cells(s.t, s.db, statement)
	return end["file"], end["position"]
}

// words returns the words for the running server.
func (s *shop) words(mysql, mariadb string) string {
	s.t.Helper()
	if strings.Contains(cells(s.t, s.db, "SELECT @@version AS version")["version"], "MariaDB") {
		return mariadb
	}
	return mysql
}

// received waits until a replica has received everything that the primary has written. It need not have applied it.
func (s *shop) received(replica *sql.DB) {
	s.t.Helper()
	file, position := s.logEnd()
	harness.Until(s.t, "the replica has received all", func() bool {
		now := cells(s.t, replica, s.words("SHOW REPLICA STATUS", "SHOW SLAVE STATUS"))
		in, _ := strconv.Atoi(cmp.Or(now["read_source_log_pos"], now["read_master_log_pos"]))
		end, _ := strconv.Atoi(position)
		return cmp.Or(now["source_log_file"], now["master_log_file"]) == file && in >= end // other tests write, too
	})
}

// The cache follows the primary, and the replica is a second behind.
func TestReconcileOnce_OnAReplicaADifferenceOutlastsItsLag(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	s := newShop(t)
	dsn, replica := s.replicate(1)
	services.ExecAll(t, s.db, "CREATE TABLE t (id INT PRIMARY KEY, name VARCHAR(20)); INSERT INTO t VALUES (1, 'old'), (2, 'old')")
	harness.Until(t, "the replica has the table", func() bool {
		var n int
		return replica.QueryRow("SELECT COUNT(*) FROM "+strings.Split(strings.Split(dsn, "/")[1], "?")[0]+".t").Scan(&n) == nil && n == 2
	})
	file := s.file("table: t\nprimary_key: [id]\nkey: \"" + s.server.Prefix + "t:{id}\"\nencoding: json\ncolumns: [{name: id}, {name: name}]\n")
	change := func(name string) {
		services.ExecAll(t, s.db, "UPDATE t SET name = '"+name+"'")
		for id := range 2 {
			if err := s.cache.Set(t.Context(), fmt.Sprintf("%st:%d", s.server.Prefix, id+1), fmt.Sprintf(`{"id":%d,"name":"%s"}`, id+1, name), 0).Err(); err != nil {
				t.Fatal(err)
			}
		}
	}
	change("new")
	s.received(replica)
	if text, code := s.run(dsn, "reconciliation", "once", "-f", file, "--confirm", "20ms"); code != 0 {
		t.Errorf("cache and primary agree: exit code %d:\n%s", code, text)
	}
	services.ExecAll(t, s.db, "UPDATE t SET name = 'newer' WHERE id = 2")
	s.received(replica)
	if text, code := s.run(dsn, "reconciliation", "once", "-f", file, "--confirm", "20ms"); code != exitDivergent || !strings.Contains(text, "1 stale") || !strings.Contains(text, "newer") {
		t.Errorf("exit code %d:\n%s", code, text)
	}
	if _, err := replica.Exec("STOP REPLICA"); err != nil {
		t.Fatal(err)
	}
	if text, code := s.run(dsn, "reconciliation", "once", "-f", file); code != exitFailed || !strings.Contains(text, "stopped replicating") {
		t.Errorf("exit code %d:\n%s", code, text)
	}
}
