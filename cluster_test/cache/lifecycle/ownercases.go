package lifecycle

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// pickled is the beginning of what Django stores for an object.
const pickled = "\x80\x05\x95\x1b\x00\x00\x00\x00\x00\x00\x00}\x94"

// ownerCases show that Quiesce overwrites or removes only what is its own.
func ownerCases() []trial {
	return []trial{
		{name: "cache add finds the keys of a framework", play: foreignKeys},
		{name: "a cache of mode invalidate meets a key of another type", play: otherType},
		{name: "the former keys of a cache are cleaned up", play: formerKeys},
		{name: "a mapped column is renamed", play: renamedColumn},
		{name: "a backup from before two changes of caches is restored", own: true, play: restoredBackup},
	}
}

func (s *scene) get(key string) string { return s.redis.Get(s.named(key)) }

// advice returns the command in an output that stands between two texts, without the name of the program.
func (s *scene) advice(out, begin, end string) string {
	_, rest, found := strings.Cut(out, "quiesce "+begin)
	command, _, ends := strings.Cut(rest, end)
	if !found || !ends {
		s.t.Fatalf("there is no advice %q in:\n%s", begin, out)
	}
	return begin + command
}

func (s *scene) eventually(what string, holds func() bool) {
	harness.Eventually(s.t, caseMax, what, func() error {
		if holds() {
			return nil
		}
		<-time.After(200 * time.Millisecond)
		return fmt.Errorf("the status is %+v", s.status())
	})
}

func foreignKeys(s *scene) string {
	s.create("")
	for key, held := range map[string][2]string{
		"@:5":      {pickled, "pickle"},
		"@:777777": {`{"value":{"id":777777},"expires":1}`, `the member "expires"`}, // its row is gone
		"@:6":      {`{"id":"6","price":"10","note":"first"}`, "another notation"},
	} {
		s.redis.Do("SET", s.named(key), held[0])
		s.quiesce("cache add @ --exclude owner", 1, key, held[1], "nothing was changed", "quiesce cache adopt", "--overwrite")
		s.quiesce("cache add @ --exclude owner --owns-prefix --dry-run", 1, key)
		if s.get(key) != held[0] {
			s.t.Errorf("%s was overwritten", key)
		}
		s.redis.Do("DEL", s.named(key))
		s.requireNothing()
	}
	s.redis.Do("SET", s.table+":5", `{"id":5,"price":1}`) // it is only stale
	s.quiesce("cache add @ --exclude owner --dry-run", 0)
	s.redis.Do("SET", s.table+":5", pickled)
	s.addFlags = " --overwrite --owns-prefix"
	s.add()
	s.judge(lostData)
	return reported
}

func otherType(s *scene) string {
	s.begin()
	s.exec("CREATE TABLE @_pages (id INT PRIMARY KEY, v INT)", "INSERT INTO @_pages VALUES (1, 0), (2, 0)")
	s.redis.Do("SET", s.table+"_page:1", pickled)
	const mapping = "{source: main, target: cache, table: @_pages, primary_key: [id], key: '@_page:{id}', mode: invalidate, owns_prefix: true}"
	s.addFile("@_pages", mapping, "--dry-run", "removes all keys gradually")
	twoKeys := strings.Replace(mapping, "key: '@_page:{id}'", "keys: ['@_page:{id}', '@_stats:{id}']", 1)
	s.addFile("@_pages", twoKeys, "--dry-run", "a key of any type is removed")
	s.addFile("@_pages", mapping, "", "only keys of type string")
	s.addFile("@_pages", mapping, "--dry-run --overwrite", "a key of any type is removed")
	s.await("@_pages")
	s.redis.Do("SET", s.table+"_page:1", pickled)
	s.redis.Do("HSET", s.table+"_page:2", "visits", 7)
	s.exec("UPDATE @_pages SET v = 1")
	s.awaitWhy("@_pages", "a key of another type was not removed")
	if s.get("@_page:1") != "" {
		s.t.Error("the string is still there")
	}
	if s.redis.HGet(s.table+"_page:2", "visits") != "7" {
		s.t.Error("the hash of another program is gone")
	}
	s.quiesce("cache rm @_pages --keys", 0)
	if s.redis.Do("DEL", s.table+"_page:2") != int64(1) {
		s.t.Error("cache rm has removed the hash of another program")
	}
	return s.judge(lostData)
}

func formerKeys(s *scene) string {
	s.begin()
	s.redis.Do("SET", s.table+":lock", "of another program")
	out := s.quiesce("cache add @ --key '@:v2:{id}'", 0)
	command := s.advice(out, "cleanup new", "` counts them")
	s.quiesce(command, 0, "nothing was removed")
	s.quiesce(command+" --yes", 0)
	s.eventually("the former keys to be removed", func() bool { return s.get("@:1")+s.get("@:5")+s.get("@:9") == "" })
	if s.get("@:lock") == "" || s.get("@:v2:1") == "" {
		s.t.Errorf("quiesce %s has removed too much", command)
	}
	s.quiesce("cleanup new --target cache --pattern '@:*'", 0, "spared:")
	s.quiesce("cleanup new --target cache --pattern '@:*' --yes", 0)
	s.eventually("the pattern to be cleaned up", func() bool { return s.get("@:lock") == "" })
	if s.get("@:v2:1") == "" {
		s.t.Error("a cleanup has removed the keys of a living cache")
	}
	if out := s.quiesce("cache add @ --owns-prefix=false", 0) + s.quiesce("cache add @ --key '@:v3:{id}' --dry-run", 0); strings.Contains(out, "cleanup new") {
		s.t.Errorf("it advises to remove keys that the cache does not own:\n%s", out)
	}
	s.quiesce("cache add @ --owns-prefix", 0)
	s.quiesce(s.advice(s.quiesce("cache add @ --key '@:{id}' --owns-prefix", 0), "cleanup new", "` counts them")+" --yes", 0)
	return s.judge(changedTable)
}

func renamedColumn(s *scene) string {
	s.begin()
	s.exec("CREATE TABLE @_t (id INT PRIMARY KEY, v INT, name TEXT, old INT, hidden INT)", "INSERT INTO @_t VALUES (1, 2, 'a', 3, 4)")
	s.quiesce("cache add @_t --key '@_key:{id}' --exclude hidden", 0)
	s.exec("ALTER TABLE @_t RENAME COLUMN name TO NAME, DROP old")
	s.quiesce("cache add @_t", 0, "NAME as name")
	s.exec("ALTER TABLE @_t RENAME COLUMN v TO w, RENAME COLUMN id TO number")
	s.quiesce("cache add @_t", 1, "no column id any more", "--renamed", "nothing was changed")
	s.quiesce("cache add @_t --renamed id=number", 1, "--renamed 'v=w'", "--exclude v")
	s.quiesce("cache add @_t --renamed nope=never", 64, "OLD=NEW")
	for range 2 {
		s.quiesce("cache add @_t --renamed id=number --renamed v=w", 0)
	}
	s.exec("UPDATE @_t SET w = 5")
	if s.await("@_t"); s.get("@_key:1") != `{"id":1,"v":5,"name":"a"}` {
		s.t.Errorf("the value is %q", s.get("@_key:1"))
	}
	s.quiesce("cache rm @_t --keys --owns-prefix", 0)
	s.judge(lostData)
	return reported
}

func restoredBackup(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1))
	s.begin()
	for _, table := range []string{"early", "changed", "late"} {
		s.exec("CREATE TABLE "+table+" (id INT PRIMARY KEY, v INT)", "INSERT INTO "+table+" VALUES (1, 0)")
	}
	s.quiesce("cache add early", 0)
	s.quiesce("cache add changed", 0)
	file := "'" + filepath.Join(s.t.TempDir(), "monday.backup") + "'"
	s.quiesce("backup save "+file, 0, "caches: 3")
	s.quiesce("cache rm early", 0)
	s.quiesce("cache add changed --key 'other:{id}'", 0)
	s.quiesce("cache add late", 0)
	for _, flags := range []string{"--dry-run", "--reason test"} {
		out := s.quiesce("backup restore "+file+" "+flags, 0, "cache early", "comes back", "cache changed", "key: from other:{id} to changed:{id}",
			"cache late", "its keys late:* stay")
		if strings.Contains(out, "cache "+s.table) {
			s.t.Errorf("it names a cache that stays as it is:\n%s", out)
		}
	}
	s.judge(changedTable)
	return reported
}
