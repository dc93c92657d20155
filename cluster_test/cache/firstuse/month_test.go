package firstuse

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// declared is what the team's file says of its cache of users.
type declared struct{ key, encoding, exclude string }

// team keeps one file in git, and applies it after each migration.
type team struct {
	*user
	file    declared
	history []declared
	schema  []string // all statements so far, for a rebuild
	rows    int
	theirs  map[string]string // the strings of other programs

	excludedEarlier []string // these columns stay out until a file lists them
}

func newTeam(t *testing.T, file declared) *team {
	m := &team{user: newUser(t), theirs: map[string]string{}, schema: []string{
		"CREATE TABLE shop.users (id INT PRIMARY KEY, email VARCHAR(50) NOT NULL UNIQUE, name TEXT, password TEXT, fax VARCHAR(9) DEFAULT 'fax')"}}
	m.exec(m.schema[0])
	m.withNode("")
	m.Must(t, "git init -q; git config user.name team; git config user.email team@example.org")
	m.work()
	m.commit(file)
	return m
}

// work adds three users, changes all, and deletes the oldest.
func (m *team) work() {
	for range 3 {
		m.rows++
		m.exec(fmt.Sprintf("INSERT INTO shop.users (id, email, password) VALUES (%d, 'u%[1]d@example.org', 'hunter2')", m.rows))
	}
	m.exec(fmt.Sprintf("UPDATE shop.users SET name = 'v%d' WHERE id %% 2; DELETE FROM shop.users ORDER BY id LIMIT 1", m.rows))
}

func (m *team) commit(file declared, says ...string) {
	m.t.Helper()
	m.history = append(m.history, m.file)
	m.file = file
	m.Write(m.t, "shop.yaml", fmt.Sprintf("name: shop\ncaches:\n  users: {key: '%s', encoding: %s, exclude: [%s]}\n", file.key, file.encoding, file.exclude))
	m.Must(m.t, "git add shop.yaml; git commit -qm 'Change the cache'")
	m.deploy(says...)
}

func (m *team) revert(says ...string) {
	m.t.Helper()
	m.file = m.history[len(m.history)-1]
	m.Must(m.t, "git revert --no-edit HEAD")
	m.deploy(says...)
}

func (m *team) migrate(change string, says ...string) {
	m.t.Helper()
	m.schema = append(m.schema, "ALTER TABLE shop.users "+change)
	m.exec("ALTER TABLE shop.users " + change)
	m.deploy(says...)
}

// deploy is the pipeline. Redis must be right when it ends, and after the application's next writes.
func (m *team) deploy(says ...string) {
	m.t.Helper()
	m.want("quiesce apply -f shop.yaml --yes && quiesce cache wait && quiesce diff -f shop.yaml", 0, says...)
	must(m.t, m.compare())
	m.work()
	m.Must(m.t, "quiesce cache wait")
	must(m.t, m.compare())
}

func (m *team) plant(key, value string) {
	m.theirs[key] = value
	m.redis.Do("SET", key, value)
}

// expected makes the keys from the file and the table, without any code of Quiesce.
func (m *team) expected() map[string]string {
	want := maps.Clone(m.theirs)
	rows, err := m.db.Query("SELECT * FROM shop.users")
	must(m.t, err)
	defer rows.Close()
	names, _ := rows.Columns()
	for rows.Next() && m.file.key != "" {
		cells, into := make([]sql.NullString, len(names)), make([]any, len(names))
		for i := range cells {
			into[i] = &cells[i]
		}
		must(m.t, rows.Scan(into...))
		key, fields := m.file.key, map[string]any{}
		for i, name := range names {
			key = strings.ReplaceAll(key, "{"+name+"}", cells[i].String)
			isExcluded := slices.Contains(strings.Split(m.file.exclude, ", "), name) || slices.Contains(m.excludedEarlier, name)
			if cells[i].Valid && !isExcluded && name != "password" && name != "totp_secret" {
				fields[name] = cells[i].String
			}
		}
		want[key] = fmt.Sprint(m.file.encoding, fields)
	}
	must(m.t, rows.Err())
	return want
}

func (m *team) held(key string) string {
	value := m.redis.Get(key)
	if value == "" {
		return fmt.Sprint("hash", m.redis.HGetAll(key))
	}
	var fields map[string]any
	if json.Unmarshal([]byte(value), &fields) != nil {
		return value
	}
	maps.DeleteFunc(fields, func(_ string, value any) bool { return value == nil })
	return fmt.Sprint("json", fields)
}

// compare looks at every key in Redis, except for guards, and for those of another prefix that the status calls former.
func (m *team) compare() error {
	want, got := m.expected(), map[string]string{}
	status := m.Must(m.t, "quiesce cache status")
	for _, key := range m.redis.Keys("*") {
		prefix, _, _ := strings.Cut(key, ":")
		isFormer := strings.Contains(status, "former keys "+prefix+":") && !strings.HasPrefix(m.file.key, prefix+":")
		if want[key] != "" || prefix != "qg" && !isFormer {
			got[key] = m.held(key)
		}
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("for %+v Redis has\n%v, want\n%v\n%s", m.file, got, want, status)
	}
	return nil
}

func (m *team) uninstall() {
	m.t.Helper()
	m.want("quiesce uninstall --yes && ! quiesce cache status | grep former", 0)
	m.file = declared{}
	must(m.t, m.compare())
}

func TestApply_RedisIsWhatTheFileSaysThroughATeamsMonth(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	m := newTeam(t, declared{"u:{id}", "hash", ""})
	m.plant("u:lock", "held")
	m.plant("session:1", "pickled")
	m.commit(declared{"u:{id}", "hash", "password"})
	m.want("! for id in $(quiesce reconciliation ls | grep -oE '^[0-9]+'); do quiesce reconciliation show $id -o json; done | grep hunter2", 0)
	m.migrate("ADD nick VARCHAR(9) DEFAULT 'nick'")
	m.migrate("ADD totp_secret VARCHAR(9) DEFAULT 'seed'", "totp_secret is left out")
	m.commit(declared{"u:{id}", "hash", "password, fax"})
	m.migrate("DROP fax", "exclude names fax")
	m.migrate("ADD iban VARCHAR(9) DEFAULT 'DE02'")
	m.commit(declared{"u:{id}", "hash", "password, fax, iban"})
	m.migrate("ADD level INT DEFAULT 3")

	m.commit(declared{"user:{id}", "hash", "password, fax, iban"})
	m.migrate("RENAME COLUMN nick TO handle")
	m.revert("this cache owns them")
	m.migrate("MODIFY level BIGINT DEFAULT 4")
	m.commit(declared{"u:{id}", "json", "password, fax, iban"}, "each key becomes a Redis string")
	m.migrate("DROP handle")
	m.revert()
	m.migrate("ADD INDEX (level)")
	m.commit(declared{"member:{email}", "json", "password, fax, iban"})
	m.migrate("DROP PRIMARY KEY, ADD PRIMARY KEY (email), ADD UNIQUE (id)")

	m.exec("DROP DATABASE shop; CREATE DATABASE shop; " + strings.Join(m.schema, "; "))
	m.work()
	harness.Eventually(t, 2*time.Minute, "the cache of the rebuilt database", m.compare)
	m.deploy()

	m.plant("user:9999", "of a program that has moved in")
	m.uninstall()
}

func TestApply_CacheKnowsItsKeysAfterAnyChanges(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	seed := tier.Seed()
	t.Log("seed", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	m := newTeam(t, declared{"u:{id}", "hash", "password"})
	for range 8 {
		if removal := pick("", "", "", "quiesce cache rm users --yes", "quiesce cache rm users --keys"); removal != "" {
			m.want(removal, 0)
			m.work()
			m.excludedEarlier = nil
		} else {
			m.excludedEarlier = append(m.excludedEarlier, strings.Split(m.file.exclude, ", ")...)
		}
		next := declared{pick("u:{id}", "user:{email}"), pick("hash", "json"), "password" + pick("", ", name", ", fax")}
		if next == m.file {
			m.deploy()
		} else {
			m.commit(next)
		}
	}
	m.want("quiesce cache rm users; quiesce cache status", 0, "note on the removed cache users")
	m.uninstall()
}

func TestApply_OtherProgramsKeepTheirFieldsAndKeys(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	m := newTeam(t, declared{"u:{id}", "hash", "password"})
	m.commit(declared{"u:{id}", "hash", "password, fax"})
	harness.Eventually(t, harness.ReadyWithin, "a former field to be free for others", func() error {
		m.redis.Do("HSET", "u:9", "fax", "theirs", "visits", 7)
		m.exec("UPDATE shop.users SET name = UUID()")
		m.Must(t, "quiesce cache wait")
		if m.redis.HGet("u:9", "fax") == "" {
			return errors.New("the hash u:9 has lost the field fax")
		}
		return nil
	})
	m.want("quiesce cache add users --encoding json", 1, "u:9 holds a Redis hash")

	m.want(`QUIESCE_TOKEN=$(quiesce token new narrow operate:users 2>/dev/null) quiesce cache rm users --keys`, 67, "nothing was changed")
	m.exec("UPDATE shop.users SET name = 'not paused'")
	m.want("quiesce cache wait && quiesce cache add users --key 'user:{id}'", 0)
	m.want(`eval "$(quiesce cache status | grep -o 'quiesce cleanup new.* --yes')"`, 0)
	m.await("! quiesce cache status | grep former", 0)
	if left := m.redis.Keys("u:*"); len(left) != 1 || m.held("u:9") != "hashmap[fax:theirs visits:7]" {
		t.Errorf("%q are left, and u:9 is %s", left, m.held("u:9"))
	}
}
