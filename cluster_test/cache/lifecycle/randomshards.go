package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// firstShardedID begins the rows that move between the further shards. The other events leave them alone, so no row stays in two.
const firstShardedID = 200

// shardedShapes have a table STEM_99, to which all the usual events happen, and further shards that come and go. The first cache is
// written, and has a star. The second is adopted, and each of its keys has rows in several shards.
func shardedShapes() []shape {
	const indexed = columns + ", KEY (owner)"
	further := func(stem string) []string {
		return []string{"CREATE TABLE " + stem + "_0 (" + indexed + ")", "CREATE TABLE " + stem + "_1 (" + indexed + ")",
			"INSERT INTO " + stem + "_0 (id, price, owner) VALUES (200, 1, 1), (201, 1, 2), (202, 1, 3)",
			"INSERT INTO " + stem + "_1 (id, price, owner) VALUES (203, 1, 1), (204, 1, 4)"}
	}
	return []shape{
		{name: "piece_99", stem: "piece", columns: indexed, expected: plainKeys, before: further("piece"),
			flags: twoFields + " --table 'PATTERN_*' --skip-tables '*_new,*_old'"},
		{name: "slice_99", stem: "slice", columns: indexed, before: further("slice"), optional: true, readers: true, unreadable: true,
			adopts:   "'PATTERN_{n}' --name @ --key '@:{owner}' --owns-prefix",
			expected: "SELECT CONCAT('@:', owner), CONCAT(COUNT(*), '/', IFNULL(SUM(price), 0)) FROM @ WHERE owner IS NOT NULL GROUP BY owner"},
	}
}

// withPattern fills in the stem of the shards. A server that keeps names in lower case gets it in upper case.
func (s *subject) withPattern(arguments string) string {
	stem := s.stem
	if s.texts("SHOW VARIABLES LIKE 'lower_case_table_names'", 1)[0] == "1" {
		stem = strings.ToUpper(stem)
	}
	return strings.ReplaceAll(arguments, "PATTERN", stem)
}

// furtherShards returns the tables that the application uses beside the subject's own.
func (s *subject) furtherShards() []string {
	if s.stem == "" {
		return nil
	}
	return s.texts("SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME <> '@' AND "+
		"TABLE_NAME REGEXP '^"+s.stem+"_[0-9]+$' ORDER BY 1", 0)
}

// pickTableEvent returns an event for a subject. If there are sharded ones, two of five events concern their shards instead.
func pickTableEvent(r *rand.Rand, s *subject, all []*subject) (*subject, tableEvent) {
	isSharded := func(s *subject) bool { return s.stem != "" }
	if slices.ContainsFunc(all, isSharded) && r.IntN(5) < 2 {
		return pick(r, all, isSharded), pick(r, shardEvents(), nil)
	}
	return s, pick(r, tableEvents(), func(e tableEvent) bool { return e.fits(s) })
}

func shardEvents() []tableEvent {
	return []tableEvent{
		{name: "rows are copied to another shard, and then deleted", play: func(s *subject, r *rand.Rand) {
			from, to := s.twoShards(r)
			s.exec(drawn(r, []string{"INSERT INTO " + to + " (id, price, owner) SELECT id, $, owner FROM " + from + " WHERE id < 1000",
				"DELETE FROM " + from})...)
		}},
		{name: "a row is deleted, and then inserted into another shard", play: func(s *subject, r *rand.Rand) {
			s.place(r, pick(r, s.furtherShards(), nil))
		}},
		{name: "a shard is created", play: func(s *subject, r *rand.Rand) {
			table := s.freeShard()
			s.exec("CREATE TABLE " + table + " (" + s.columns + ")")
			s.place(r, table)
		}},
		{name: "a full table becomes a shard", play: func(s *subject, r *rand.Rand) {
			s.exec("CREATE TABLE staged (" + s.columns + ")")
			s.place(r, "staged")
			s.exec("RENAME TABLE staged TO " + s.freeShard())
		}},
		{name: "a shard is dropped", play: func(s *subject, r *rand.Rand) {
			if all := s.furtherShards(); len(all) > 2 {
				s.exec("DROP TABLE " + pick(r, all, nil))
			}
		}},
		{name: "a shard is saved to a copy, and then changes", play: func(s *subject, r *rand.Rand) {
			table := pick(r, s.furtherShards(), nil)
			s.onShard(r, table, "DROP TABLE IF EXISTS %_bak", "CREATE TABLE %_bak LIKE %", "INSERT INTO %_bak SELECT * FROM %",
				"DELETE FROM % WHERE id MOD 2 = # MOD 2", "UPDATE % SET price = $")
		}},
		{name: "an old dump of a shard is loaded beside it, and dropped", play: func(s *subject, r *rand.Rand) {
			s.onShard(r, pick(r, s.furtherShards(), nil), "CREATE TABLE %_restore LIKE %", "INSERT INTO %_restore (id, price, owner) SELECT id, $, 9 FROM %",
				"DO SLEEP(0.5)", "DROP TABLE %_restore")
		}},
		{name: "a shard is swapped", play: func(s *subject, r *rand.Rand) {
			s.onShard(r, pick(r, s.furtherShards(), nil), "CREATE TABLE staged LIKE %",
				"INSERT INTO staged (id, price, owner) SELECT id, $, owner FROM % WHERE id MOD 3 > 0", "RENAME TABLE % TO former, staged TO %", "DROP TABLE former")
		}},
		{name: "a shard is archived", play: func(s *subject, r *rand.Rand) {
			if all := s.furtherShards(); len(all) > 2 {
				s.onShard(r, pick(r, all, nil), "DROP TABLE IF EXISTS archived", "RENAME TABLE % TO archived")
			}
		}},
		{name: "a shard is widened", play: func(s *subject, r *rand.Rand) {
			table := pick(r, s.furtherShards(), nil)
			s.onShard(r, table, "ALTER TABLE % MODIFY id BIGINT UNSIGNED")
			s.placeID(r, table, 1<<63+r.Uint64N(10))
		}},
		{name: "a shard does not fit for a while", play: func(s *subject, r *rand.Rand) {
			table := pick(r, s.furtherShards(), nil)
			s.exec(drawn(r, []string{"ALTER TABLE " + table + " CHANGE price cost INT", "UPDATE " + table + " SET cost = $",
				"ALTER TABLE " + table + " CHANGE cost price INT"})...)
		}},
	}
}

// onShard runs statements in which % stands for a shard.
func (s *subject) onShard(r *rand.Rand, table string, statements ...string) {
	for _, statement := range drawn(r, statements) {
		s.exec(strings.ReplaceAll(statement, "%", table))
	}
}

func (s *subject) twoShards(r *rand.Rand) (a, b string) {
	all := s.furtherShards()
	a = pick(r, all, nil)
	return a, pick(r, all, func(other string) bool { return other != a })
}

// freeShard returns the first name that no shard has, which a dropped one may have had.
func (s *subject) freeShard() string {
	all := s.furtherShards()
	for n := 0; ; n++ {
		if name := fmt.Sprint(s.stem, "_", n); !slices.Contains(all, name) {
			return name
		}
	}
}

// place deletes a row wherever it is, and inserts it into a table.
func (s *subject) place(r *rand.Rand, table string) {
	s.placeID(r, table, firstShardedID+r.Uint64N(10))
}

func (s *subject) placeID(r *rand.Rand, table string, id uint64) {
	for _, other := range s.furtherShards() {
		s.exec(fmt.Sprintf("DELETE FROM %s WHERE id = %d", other, id))
	}
	s.exec(fmt.Sprintf("INSERT INTO %s (id, price, owner) VALUES (%d, %d, %d)", table, id, r.IntN(1000), 1+r.IntN(5)))
}
