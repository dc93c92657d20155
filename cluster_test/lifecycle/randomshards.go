package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// firstShardedID begins the rows that move between the further shards. The other events leave them alone, so no row stays in two.
const firstShardedID = 200

// shardedShape has the table pieces, to which all the usual events happen, and further shards that come and go.
func shardedShape() shape {
	return shape{name: "pieces", sharded: true, columns: columns, expected: plainKeys,
		flags: twoFields + " --table 'piece*' --skip-tables '*_new,*_old'",
		before: []string{"CREATE TABLE piece_0 (" + columns + ")", "CREATE TABLE piece_1 (" + columns + ")",
			"INSERT INTO piece_0 (id, price) VALUES (200, 1), (201, 1), (202, 1)", "INSERT INTO piece_1 (id, price) VALUES (203, 1), (204, 1)"}}
}

func (s *subject) furtherShards() []string {
	if !s.sharded {
		return nil
	}
	return s.texts(`SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME LIKE 'piece\_%' ORDER BY 1`, 0)
}

// pickTableEvent returns an event for a subject. If there is a sharded one, a quarter of all events concern its shards instead.
func pickTableEvent(r *rand.Rand, s *subject, all []*subject) (*subject, tableEvent) {
	at := slices.IndexFunc(all, func(s *subject) bool { return s.sharded })
	if at >= 0 && r.IntN(4) == 0 {
		return all[at], pick(r, shardEvents(), nil)
	}
	return s, pick(r, tableEvents(), func(e tableEvent) bool { return e.fits(s) })
}

func shardEvents() []tableEvent {
	return []tableEvent{
		{name: "rows are copied to another shard, and then deleted", play: func(s *subject, r *rand.Rand) {
			from, to := s.twoShards(r)
			s.exec(drawn(r, []string{"INSERT INTO " + to + " (id, price) SELECT id, $ FROM " + from, "DELETE FROM " + from})...)
		}},
		{name: "a row is deleted, and then inserted into another shard", play: func(s *subject, r *rand.Rand) {
			s.place(r, pick(r, s.furtherShards(), nil))
		}},
		{name: "a shard is created", play: func(s *subject, r *rand.Rand) {
			table := s.freeShard()
			s.exec("CREATE TABLE " + table + " (" + columns + ")")
			s.place(r, table)
		}},
		{name: "a full table becomes a shard", play: func(s *subject, r *rand.Rand) {
			s.exec("CREATE TABLE staged (" + columns + ")")
			s.place(r, "staged")
			s.exec("RENAME TABLE staged TO " + s.freeShard())
		}},
		{name: "a shard is dropped", play: func(s *subject, r *rand.Rand) {
			if all := s.furtherShards(); len(all) > 2 {
				s.exec("DROP TABLE " + pick(r, all, nil))
			}
		}},
		{name: "a shard does not fit for a while", play: func(s *subject, r *rand.Rand) {
			table := pick(r, s.furtherShards(), nil)
			s.exec(drawn(r, []string{"ALTER TABLE " + table + " CHANGE price cost INT", "UPDATE " + table + " SET cost = $",
				"ALTER TABLE " + table + " CHANGE cost price INT"})...)
		}},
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
		if name := fmt.Sprint("piece_", n); !slices.Contains(all, name) {
			return name
		}
	}
}

// place deletes a row wherever it is, and inserts it into a table.
func (s *subject) place(r *rand.Rand, table string) {
	id := firstShardedID + r.IntN(10)
	for _, other := range s.furtherShards() {
		s.exec(fmt.Sprintf("DELETE FROM %s WHERE id = %d", other, id))
	}
	s.exec(fmt.Sprintf("INSERT INTO %s (id, price) VALUES (%d, %d)", table, id, r.IntN(1000)))
}
