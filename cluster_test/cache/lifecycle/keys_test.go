package lifecycle

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// keyShapes has tables whose primary key is (k, id). Each value of k comes with its part of a Redis key. The application's
// session is at +05:30.
var keyShapes = []struct {
	table, columnType string
	parts             map[string]string
}{
	{"titles", "VARBINARY(255)", map[string]string{"'A'": "41", "''": "", "REPEAT(x'fe', 255)": strings.Repeat("fe", 255)}},
	{"paths", "VARBINARY(767)", map[string]string{"REPEAT('a', 256)": strings.Repeat("61", 256), "REPEAT('a', 300)": strings.Repeat("61", 300)}},
	{"classes", "VARCHAR(99) COLLATE utf8mb4_bin", map[string]string{"'A::B'": "A%3A%3AB", "'A%3A%3AB'": "A%253A%253AB", "'5%'": "5%"}},
	{"urls", "VARCHAR(99) COLLATE utf8mb4_general_ci", map[string]string{"'HTTP://x'": "http%3A//x"}},
	{"stamps", "TIMESTAMP NOT NULL DEFAULT '2001-01-01'", map[string]string{"'2024-03-01 05:00:00'": "2024-02-29 23:30:00"}},
	{"moments", "TIMESTAMP(3) NOT NULL DEFAULT '2001-01-01'", map[string]string{"'2024-03-01 05:30:00.05'": "2024-03-01 00:00:00.050"}},
	{"kinds", "ENUM('z', 'Paid', 'a:b', '1', 'it''s')", map[string]string{"1": "z", "2": "Paid", "3": "a%3Ab", "4": "1", "5": "it's"}},
	{"flags", "SET('r', 'w')", map[string]string{"''": "", "'w,r'": "r,w", "'w'": "w"}},
	{"years", "YEAR", map[string]string{"2024": "2024", "0": "0000"}},
	{"clocks", "TIME(1)", map[string]string{"'8:30'": "08:30:00.0", "'-100:00:00.5'": "-100:00:00.5"}},
	{"bits", "BIT(64)", map[string]string{"0": "0", "49": "49", "18446744073709551615": "18446744073709551615"}},
	{"zips", "INT(5) ZEROFILL", map[string]string{"12": "12", "0": "0"}},
	{"prices", "DECIMAL(6,2) ZEROFILL", map[string]string{"1.5": "1.50"}},
	{"chinese", "VARCHAR(9) COLLATE gbk_chinese_ci", map[string]string{"'中文'": "中文", "'Ab'": "Ab", "'?'": "?"}},
	{"wide", "CHAR(9) COLLATE utf16_general_ci", map[string]string{"'Ab'": "Ab", "'é'": "é"}},
	{"danish", "VARCHAR(9) COLLATE utf8mb4_danish_ci", map[string]string{"'Århus'": "Århus", "'aA'": "aA"}},
	{"cased", "VARCHAR(9) COLLATE latin1_general_cs", map[string]string{"'a'": "a", "'A'": "A"}},
}

func TestCacheAdd_TakesKeysOfEveryType(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, way := range []string{api.WayTrigger, api.WayBinlog} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, way, 1)
			for _, c := range keyShapes {
				t.Run(c.table, func(t *testing.T) {
					t.Parallel()
					checkKeyShape(newScene(t, w, c.table), c.columnType, c.parts)
				})
			}
		})
	}
}

// checkKeyShape takes a table through a fill, each kind of change, a reconciliation and a spot check.
func checkKeyShape(s *scene, columnType string, parts map[string]string) {
	s.appDB = open(s.t, s.dsn("app")+"?time_zone=%27%2B05:30%27")
	insert := func(id int) {
		for value := range parts {
			services.ExecAll(s.t, s.appDB, s.named(fmt.Sprintf("INSERT INTO @ VALUES (%s, %d, 1)", value, id)))
		}
	}
	keysOf := func(ids ...int) (keys []string) {
		for _, part := range parts {
			for _, id := range ids {
				keys = append(keys, fmt.Sprintf("%s:%s:%d", s.table, part, id))
			}
		}
		slices.Sort(keys)
		return keys
	}
	expect := func(n string, ids ...int) {
		s.quiesce("cache wait @", 0) // on a busy machine the cache may be behind again when the command prints its state
		s.follow("the cache is in step", func(cache api.Cache) bool { return cache.State == api.CacheInStep })
		keys := s.redis.Keys(s.table + ":*")
		if slices.Sort(keys); !slices.Equal(keys, keysOf(ids...)) {
			s.t.Fatalf("the keys are %q, not %q", keys, keysOf(ids...))
		}
		for _, key := range keys {
			if value := s.redis.Get(key); !strings.HasSuffix(value, `"n":`+n+"}") {
				s.t.Fatalf("%s is %s", key, value)
			}
		}
	}
	s.exec("CREATE TABLE @ (k " + columnType + ", id INT, n INT, PRIMARY KEY (k, id))")
	insert(1)
	s.quiesce("cache add @", 0, fmt.Sprintf("%d of %[1]d are in the cache", len(parts)))
	expect("1", 1)

	insert(2)
	insert(3)
	services.ExecAll(s.t, s.appDB, s.named("UPDATE @ SET id = 4 WHERE id = 1"), s.named("DELETE FROM @ WHERE id = 2"), s.named("UPDATE @ SET n = 2"))
	expect("2", 3, 4)
	s.quiesce("reconciliation run @ --orphans", 0)
	for _, key := range keysOf(3) {
		s.quiesce(`key check @ "`+key+`"`, 0, key+": equal")
	}

	for _, key := range keysOf(3, 9) {
		s.redis.Do("SET", key, s.redis.Get(keysOf(4)[0])+" x")
	}
	if s.table == "chinese" {
		s.redis.Do("SET", "chinese:😀:4", "{}") // its column cannot hold this text
	}
	s.follow("spot checks find a wrong key", func(cache api.Cache) bool { return cache.SpotChecks != nil && cache.SpotChecks.Different > 0 })
	s.follow("the orphans are removed", func(cache api.Cache) bool {
		next := "quiesce cache repair " + s.table
		if strings.Contains(cache.Next, "approve") {
			next = cache.Next
		}
		s.shell(s.t, next) // it is refused while the leader repairs by itself
		return !slices.ContainsFunc(keysOf(9), func(key string) bool { return s.redis.Do("EXISTS", key) == int64(1) })
	})
}

// follow waits until the status of the cache satisfies done.
func (s *scene) follow(what string, done func(api.Cache) bool) {
	s.eventually(what, func() bool { return done(s.status()) })
}

func TestCacheAdd_SaysWhichRowsHaveNoKeyAndWhatHelps(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "roles")
	s.exec("CREATE TABLE @ (a VARCHAR(9) COLLATE utf8mb4_general_ci, b VARCHAR(9) COLLATE utf8mb4_bin, c INT, d INT, e INT, "+
		"PRIMARY KEY (a, b, c, d, e))",
		"INSERT INTO @ VALUES ('X', 'Y', 1, 2, 3), ('A:B', 'C', 1, 2, 3)", "CREATE VIEW seen AS SELECT * FROM @",
		"CREATE TABLE huge (k VARBINARY(999) PRIMARY KEY)", "INSERT INTO huge VALUES ('a'), (REPEAT('z', 999))")
	s.quiesce("cache add @ --key @:{a}:{b}:{c}:{d}:{e}", 1, "1 of 2 rows cannot be cached", "--escape percent")
	s.quiesce("cache add @ --escape percent", 0, "2 of 2 are in the cache")
	s.quiesce("key check @ @:a%3Ab:C:1:2:3", 0, "equal")
	s.quiesce("cache add huge", 1, "1 of 2 rows cannot be cached", "shorter unique index")
	s.quiesce("cache add seen", 64, "is a view")
	s.quiesce("cache add x --table other.items", 64, "SELECT and REFERENCES on each database")
}

func TestCacheAdd_TakesFilesAsPeopleHaveThem(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "orders")
	s.exec("CREATE TABLE @ (id INT PRIMARY KEY, code VARCHAR(9) NOT NULL UNIQUE, hash BINARY(1), n INT)", "INSERT INTO @ VALUES (1, 'Ab', 'a', 1)")
	file := func(text string) string {
		path := filepath.Join(t.TempDir(), "m.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	s.quiesce("cache add bycode -f "+file("table: orders\nkey: c:{code}"), 0, `c:ab = {"id":1,"code":"Ab","hash":"61","n":1}`)
	s.quiesce("cache add @ -f "+file("columns: [id, hash]\nwhere: {column: n, op: '=', value: 1}"), 0, `orders:1 = {"id":1,"hash":"61"}`)
	s.quiesce("cache add @ -f "+file("ttl_ms: 7d"), 0, `orders:1 = {"id":1,"hash":"61"}`)
	s.quiesce("cache add @ --dry-run --columns id --ttl 1h -f "+file("ttl_ms: 7d"), 64, "--columns cannot be used with -f: write that into the file")
	s.quiesce("cache add @ --dry-run -f "+file("ttl_ms: 7d"), 0)
	s.quiesce("cache add @ --ttl 1w --key 'o#{id}' --dry-run", 0, "if you do not want that, write o{id}")
	for _, format := range []string{"table", "yaml", "json"} {
		shown := file(s.quiesce("mapping show @ -o "+format, 0))
		if out := s.quiesce("cache add @ -f "+shown, 0); strings.Contains(out, ": from ") {
			t.Errorf("with the output in %s:\n%s", format, out)
		}
	}
	s.quiesce("cache ls", 0, "bycode", "orders")
	s.quiesce("cache show @", 0, "CURRENT AS OF", "orders:{id}")
	s.quiesce("key check bycode c:ab", 0, "c:ab: equal")

	s.redis.Do("SET", "app:1", `{"id":1,"n":1}`)
	guessed := file(s.quiesce("mapping guess --table @ --key app:1 --redis "+s.redis.Addr+" --mysql '"+s.dsn("app")+"'", 0))
	s.quiesce("cache add guessed -f "+guessed, 0, "app:{id}")
	s.quiesce("cache rm guessed", 0)
}

func TestCacheAdd_TakesListsWithKeysOfEveryType(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, way := range []string{api.WayTrigger, api.WayBinlog} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			s := newScene(t, newWorld(t, way, 1), "days")
			const key = "kind ENUM('z', 'a') NOT NULL, at TIMESTAMP NOT NULL DEFAULT '2001-01-01'"
			s.exec("CREATE TABLE @ ("+key+", PRIMARY KEY (kind, at))",
				"CREATE TABLE visits (id INT(3) ZEROFILL PRIMARY KEY, "+key+", FOREIGN KEY (kind, at) REFERENCES @ (kind, at) ON DELETE CASCADE)",
				"INSERT INTO @ (kind) VALUES ('z'), ('a')", "INSERT INTO visits (id, kind) VALUES (1, 'z'), (2, 'a')")
			s.quiesce("cache add @ --embed visits", 0, "2 of 2 are in the cache")
			group := "table: visits\nkey: k:{kind}\ncolumns: id\nencoding: set\ngroup: {}\nowns_prefix: true"
			s.quiesce("cache add kinds -f - <<EOF\n"+group+"\nEOF", 0, "2 of 2 are in the cache")
			s.deliver("INSERT INTO visits (id, kind) VALUES (3, 'a')", "DELETE FROM @ WHERE kind = 'z'")
			s.quiesce("cache wait kinds", 0)
			s.holds("kinds", "2", "SCARD", "k:a")
			for _, name := range []string{"@", "kinds"} {
				s.quiesce("reconciliation run "+name+" --orphans", 0)
			}
		})
	}
}
