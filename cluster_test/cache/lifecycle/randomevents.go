package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// tableEvent is something that happens to one table or to its keys. The application stands still meanwhile.
type tableEvent struct {
	name   string
	shape  string // the only one that it fits; "" for all
	way    string // the only capture method that it fits; "" for all
	hidden bool   // only a comparison of values finds its damage
	play   func(s *subject, r *rand.Rand)
}

func (e tableEvent) fits(s *subject) bool {
	return (e.shape == "" || e.shape == s.name) && (e.way == "" || e.way == s.way) && !(e.hidden && s.unreadable)
}

// statements returns an event. In its statements, # stands for a random id and $ for a random price.
func statements(texts ...string) func(*subject, *rand.Rand) {
	return func(s *subject, r *rand.Rand) { s.exec(drawn(r, texts)...) }
}

func unloggedStatements(texts ...string) func(*subject, *rand.Rand) {
	return func(s *subject, r *rand.Rand) { s.unlogged(drawn(r, texts)...) }
}

func drawn(r *rand.Rand, texts []string) (out []string) {
	numbers := strings.NewReplacer("#", fmt.Sprint(1+r.IntN(30)), "$", fmt.Sprint(r.IntN(1000)))
	for _, text := range texts {
		out = append(out, numbers.Replace(text))
	}
	return out
}

func (s *subject) key(id int) string {
	if s.hash {
		return fmt.Sprint(s.table, ":eu:", id)
	}
	return fmt.Sprint(s.table, ":", id)
}

func (s *subject) spoil(key string) {
	command := []any{"SET", key, `{"id":0}`}
	if s.hash {
		command = []any{"HSET", key, "id", "0", "price", "-1"}
	}
	if err := services.GoRedis(s.redis).Do(s.t.Context(), command...).Err(); err != nil && !redis.IsOOMError(err) {
		s.t.Fatal(err)
	}
}

func tableEvents() []tableEvent {
	return []tableEvent{
		{name: "rows are updated", play: statements("UPDATE @ SET price = $ WHERE id <= #")},
		{name: "rows are deleted", play: statements("DELETE FROM @ WHERE id BETWEEN # AND # + 3")},
		{name: "all rows are replaced", play: func(s *subject, r *rand.Rand) { s.exec(rowsOf(r.IntN(1000))) }},
		{name: "a primary key changes", play: statements("UPDATE IGNORE @ SET id = id + 100 WHERE id = #")},
		{name: "TRUNCATE and a reload", play: statements("TRUNCATE @", "INSERT INTO @ (id, price) VALUES (#, $)")},
		{name: "the table is swapped", play: func(s *subject, r *rand.Rand) {
			s.exec(drawn(r, []string{"CREATE TABLE @_new (" + s.columns + ")", "INSERT INTO @_new (id, price, owner) SELECT id, $, owner FROM @",
				"RENAME TABLE @ TO @_old, @_new TO @", "DROP TABLE @_old"})...)
		}},
		{name: "a dump is restored", play: func(s *subject, r *rand.Rand) { s.restoreAfter("@", drawn(r, []string{"UPDATE @ SET price = $"})) }},
		{name: "an index comes and goes", play: statements("CREATE INDEX passing ON @ (price)", "DROP INDEX passing ON @")},
		{name: "a column comes and goes", play: statements("ALTER TABLE @ ADD passing INT FIRST", "UPDATE @ SET price = $ WHERE id = #",
			"ALTER TABLE @ DROP passing")},
		{name: "a mapped column is widened and narrowed", play: statements("ALTER TABLE @ MODIFY price BIGINT", "UPDATE @ SET price = $ WHERE id = #",
			"ALTER TABLE @ MODIFY price INT")},
		{name: "OPTIMIZE", play: statements("OPTIMIZE TABLE @")},
		{name: "a trigger is dropped", way: api.WayTrigger, play: statements("DROP TRIGGER IF EXISTS quiesce_@_au", "UPDATE @ SET price = $")},
		{name: "a cascade", shape: "child", play: statements("DELETE FROM @_parents WHERE id = 1 + # % 3", "INSERT INTO @_parents VALUES (1 + # % 3)")},
		{name: "embedded rows change", shape: "document", play: statements("UPDATE @_items SET n = $, `of` = # WHERE id = 1 + $ % 3")},
		{name: "a dump of the embedded table is restored", shape: "document", play: func(s *subject, r *rand.Rand) {
			s.restoreAfter("@_items", drawn(r, []string{"UPDATE @_items SET n = $"}))
		}},
		{name: "an UPDATE is not logged", hidden: true, play: unloggedStatements("UPDATE @ SET price = $ WHERE id <= #")},
		{name: "a DELETE is not logged", hidden: true, play: unloggedStatements("DELETE FROM @ WHERE id = #")},
		{name: "a key is changed", hidden: true, play: func(s *subject, r *rand.Rand) { s.spoil(s.key(1 + r.IntN(30))) }},
		{name: "a key is added", hidden: true, play: func(s *subject, r *rand.Rand) { s.spoil(s.key(500 + r.IntN(30))) }},
		{name: "a key is removed", play: func(s *subject, r *rand.Rand) { s.redis.Do("DEL", s.key(1+r.IntN(30))) }},
	}
}

// restoreAfter dumps a table, changes it, and restores the dump.
func (s *subject) restoreAfter(table string, changes []string) {
	program := "mysqldump"
	if strings.Contains(s.texts("SELECT VERSION()", 0)[0], "MariaDB") {
		program = "mariadb-dump"
	}
	dump := services.RunTool(s.t, s.pair.MySQLAdminDSN, "", services.DumpProgram(s.t, program), database, s.named(table))
	s.exec(changes...)
	services.RunTool(s.t, s.pair.MySQLAdminDSN, dump, services.Client(s.t), database)
}

// serverEvent is something that happens to a server, and so to all tables. The applications stand still meanwhile.
type serverEvent struct {
	name string
	play func(s *scene)
}

// playAmong plays the event with the scene of one subject. The event itself may destroy what Redis has, so the planted keys of all
// subjects are checked before it, and planted again after it.
func (e serverEvent) playAmong(all []*subject, one *subject) {
	for _, s := range all {
		s.checkPlanted(s.events...)
	}
	e.play(one.scene)
	for _, s := range all {
		s.plantAfresh()
	}
}

func serverEvents() []serverEvent {
	return []serverEvent{
		{"FLUSHALL", func(s *scene) { s.redis.Do("FLUSHALL") }},
		{"Redis saves a dump", func(s *scene) { s.redis.Do("SAVE") }},
		{"Redis restarts with its last dump", func(s *scene) {
			s.redis.Kill()
			s.redis.Start()
			s.redis.Do("REPLICAOF", "NO", "ONE") // a former replica starts as one
		}},
		{"an empty Redis takes over", func(s *scene) { s.replaceRedis(services.OwnRedis(s.world.t)) }},
		{"the address of Redis moves to a former replica", func(s *scene) {
			next := services.OwnReplica(s.world.t, s.redis)
			next.Do("REPLICAOF", "NO", "ONE")
			s.exec("UPDATE @ SET price = price + 1")
			s.target.Move(next.Addr)
			s.redis = next
		}},
		{"MySQL is killed and starts again", func(s *scene) { s.pair.KillMySQL(); s.pair.StartMySQL() }},
	}
}

func pick[T any](r *rand.Rand, all []T, fits func(T) bool) T {
	all = slices.DeleteFunc(slices.Clone(all), func(x T) bool { return fits != nil && !fits(x) })
	return all[r.IntN(len(all))]
}
