package lifecycle

import (
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/bystanders"
	"github.com/quiescehq/quiesce/cluster_test/kit/oracle"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// shape is a kind of table and cache for the random run. In its texts, @ stands for the table's name.
type shape struct {
	name    string
	before  []string // statements that create other tables
	columns string
	mapping string // for cache add -f; otherwise flags are used
	flags   string

	// expected returns each key with its value. The oracle writes the value itself, without the product's code.
	expected string

	stem   string // of further tables STEM_N, whose rows have the ids from firstShardedID on; empty if there are none
	adopts string // the arguments of cache adopt, in place of flags

	hash       bool // the values are hashes
	optional   bool // a key may be absent
	readers    bool // readers fill the cache
	unreadable bool // Quiesce cannot compare its values, and says so; it gets no damage that only a comparison finds
	plants     bool // data that exists only in Redis lies among its keys
}

const (
	jsonHead  = `CONCAT('{"id":', id, ',"price":', IFNULL(price, 'null')`
	jsonValue = jsonHead + `, '}')`
	plainKeys = "SELECT CONCAT('@:', id), " + jsonValue + " FROM @"
	twoFields = "--columns id,price"
)

func fileOf(more string) string {
	return "{table: @, primary_key: [id], key: '@:{id}', encoding: json, " + more + "}"
}

// randomShapes returns those that a way can follow.
func randomShapes(way string) []shape {
	const fields = "columns: [{name: id}, {name: price}], "
	all := []shape{
		{name: "plain", columns: columns, flags: twoFields, expected: plainKeys},
		{name: "shared", columns: columns, flags: twoFields + " --owns-prefix=false --no-schedule", expected: plainKeys},
		{name: "expiring", columns: columns, flags: twoFields + " --ttl 1h", expected: plainKeys, optional: true},
		{name: "hashed", columns: "id INT, price INT, note TEXT, owner INT, region CHAR(2) NOT NULL DEFAULT 'eu', PRIMARY KEY (region, id)",
			flags: twoFields + " --encoding hash", hash: true,
			expected: `SELECT CONCAT('@:', region, ':', id), CONCAT_WS(' ', CONCAT('"id"="', id, '"'), CONCAT('"price"="', price, '"')) FROM @`},
		{name: "child", columns: columns + ", FOREIGN KEY (owner) REFERENCES @_parents (id) ON DELETE CASCADE", flags: twoFields,
			before: []string{"CREATE TABLE @_parents (id INT PRIMARY KEY)", "INSERT INTO @_parents VALUES (1), (2), (3)"}, expected: plainKeys},
		{name: "document", columns: columns, flags: twoFields + " --embed @_items:of --exclude @_items.of,@_items.id",
			before: []string{"CREATE TABLE @_items (id INT PRIMARY KEY, `of` INT, n INT, KEY (`of`))", "INSERT INTO @_items VALUES (1, 1, 0), (2, 1, 0), (3, 2, 0)"},
			expected: "SELECT CONCAT('@:', id), " + jsonHead + `, ',"@_items":[', IFNULL((SELECT GROUP_CONCAT('{"n":', n, '}' ORDER BY i.id) ` +
				"FROM @_items i WHERE i.`of` = @.id), ''), ']}') FROM @"},
		{name: "filtered", columns: columns, mapping: fileOf(fields + "mode: write_through, where: [{column: price, op: '<', value: '500'}]"),
			expected: plainKeys + " WHERE price < 500"},
		{name: "ifpresent", columns: columns, mapping: fileOf(fields + "mode: write_through_if_present"), expected: plainKeys,
			optional: true, readers: true},
		{name: "invalidated", columns: columns, mapping: fileOf("mode: invalidate"), expected: plainKeys,
			optional: true, readers: true, unreadable: true, plants: true},
	}
	if way == api.WayBinlog {
		all = append(all, shardedShapes()...)
	}
	return all
}

// subject is one table of the random run.
type subject struct {
	*scene
	shape
	events []string // since it was last right
	hidden bool     // one of them has left no trace in the log
}

// rowsOf fills a table anew.
func rowsOf(price int) string {
	var rows []string
	for id := 1; id <= 30; id++ {
		rows = append(rows, fmt.Sprintf("(%d, %d, %d)", id, price, 1+id%3))
	}
	return "REPLACE INTO @ (id, price, owner) VALUES " + strings.Join(rows, ", ")
}

func (s *subject) setUp() {
	s.exec(s.before...)
	s.exec("CREATE TABLE @ ("+s.columns+")", rowsOf(10))
	s.app.start(s.t, s.appDB, s.table)
	switch {
	case s.mapping != "":
		s.addFile("@", s.mapping, "")
	case s.adopts != "":
		s.quiesce("cache adopt "+s.withPattern(s.adopts), 0)
	default:
		s.quiesce("cache add @ "+s.withPattern(s.flags), 0)
	}
	s.plantAfresh()
}

// plantAfresh plants the keys of the shape in the present Redis, under the same names each time.
func (s *subject) plantAfresh() {
	if s.plants {
		s.planted = nil
		s.plant(bystanders.Template{Text: "@:{id}", Numeric: true, Row: `{"id":#,"price":10}`})
	}
}

func (s *subject) want() map[string]string {
	values := map[string]string{}
	expected := s.expected
	if s.stem != "" {
		const rows = "SELECT id, price, owner FROM "
		all := rows + strings.Join(append(s.furtherShards(), "@"), " UNION ALL "+rows)
		expected = strings.Replace(expected, "FROM @", "FROM ("+all+") AS shards", 1)
	}
	for _, line := range s.texts("SELECT CONCAT(k, ' ', v) FROM (SELECT '' AS k, '' AS v FROM DUAL WHERE FALSE UNION ALL "+expected+") AS t", 0) {
		key, value, _ := strings.Cut(line, " ")
		values[key] = value
	}
	return values
}

// wrongKey returns a difference between the table and Redis, or "".
func (s *subject) wrongKey() string {
	var fields []string
	if s.hash {
		fields = []string{"id", "price", "note", "owner"}
	}
	for _, d := range s.differences(s.table+":", fields, s.want()) {
		mayBeAbsent := s.optional || s.unfill != nil
		if !bystanders.Is(d.Key) && (d.Have != "" || !mayBeAbsent) {
			return describe(d)
		}
	}
	return ""
}

// differences compares the keys that have a prefix with the wanted values. They are hashes with these fields, or strings without.
func (s *scene) differences(prefix string, fields []string, want map[string]string) []oracle.Difference {
	m := oracle.Mapping{Prefix: prefix, Hash: fields != nil}
	for _, name := range fields {
		m.Columns = append(m.Columns, oracle.Column{Name: name})
	}
	report, err := m.CompareWith(s.t.Context(), services.GoRedis(s.redis), want)
	if err != nil {
		s.t.Fatal(err)
	}
	return report.Differences
}

// read fills the cache as its readers would. Nothing may change meanwhile.
func (s *subject) read() {
	for key, value := range s.want() {
		s.redis.Do("SET", key, value)
	}
}
