package lifecycle

import (
	"fmt"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const cachedPages = 500

// removalCases show that Quiesce does not empty a cache at once unless somebody asks for that.
func removalCases() []trial {
	return []trial{
		{name: "harmless statements leave a cache of mode invalidate alone", alone: true, play: harmlessStatements},
		{name: "a cache of mode invalidate is emptied gradually", way: api.WayBinlog, play: gradualRemoval},
		{name: "an empty table after a cascade needs approval", way: api.WayBinlog, play: emptyAfterCascade},
	}
}

const pagesTable = "@_pages (id INT PRIMARY KEY, v INT)"

// cachePages adds a cache of mode invalidate, and fills it as its readers would.
func (s *scene) cachePages() {
	s.begin()
	s.digits()
	s.exec("CREATE TABLE "+pagesTable, "INSERT INTO @_pages SELECT 100 * a.n + b.n, 0 FROM @_d a, @_d b WHERE a.n < 5")
	const mapping = "{source: main, target: cache, table: @_pages, primary_key: [id], key: '@_page:{id}', mode: invalidate, owns_prefix: true}"
	s.addFile("@_pages", mapping, "")
	s.await("@_pages")
	for id := range cachedPages {
		s.redis.Do("SET", fmt.Sprint(s.table, "_page:", id), "what a reader stored")
	}
}

func (s *scene) pagesLeft() int {
	return len(s.redis.Keys(s.table + "_page:*"))
}

func harmlessStatements(s *scene) string {
	s.cachePages()
	<-time.After(1100 * time.Millisecond) // tables have their time of creation in seconds
	// A statement counts as harmless only if the reader of the binary log is at most a few seconds behind.
	s.quiesce("cache wait @_pages", 0)
	s.exec("CREATE TABLE IF NOT EXISTS "+pagesTable, "ALTER TABLE @_pages ADD INDEX (v)", "CREATE INDEX two ON @_pages (v, id)")
	if s.quiesce("cache wait @_pages", 0); s.pagesLeft() != cachedPages {
		s.t.Errorf("%d of %d keys are left", s.pagesLeft(), cachedPages)
	}
	s.quiesce("cache rm @_pages --keys", 0)
	return s.judge(lostData)
}

func gradualRemoval(s *scene) string {
	s.cachePages()
	s.exec("ALTER TABLE @_pages MODIFY v TINYINT")
	harness.Eventually(s.t, caseMax, "the first key to be removed", func() error {
		if s.pagesLeft() == cachedPages {
			return fmt.Errorf("all are there")
		}
		return nil
	})
	began := time.Now()
	s.quiesce("cache status @_pages", 0, "ALTER", "removes the keys gradually")
	s.await("@_pages")
	if s.t.Logf("the keys were removed within %v", time.Since(began)); s.pagesLeft() > 0 || time.Since(began) < 15*time.Second {
		s.t.Errorf("%d keys are left", s.pagesLeft())
	}
	s.quiesce("cache rm @_pages --keys", 0)
	return s.judge(lostData)
}

func emptyAfterCascade(s *scene) string {
	s.withOwner = true
	s.exec("CREATE TABLE @_users (id INT PRIMARY KEY)", "INSERT INTO @_users VALUES (1), (2), (3)")
	s.create(", FOREIGN KEY (owner) REFERENCES @_users (id) ON DELETE CASCADE")
	s.add()
	s.app.without(func() {
		s.exec("DELETE FROM @_users WHERE id = 1", "CREATE TABLE @_new LIKE @", "RENAME TABLE @ TO @_old, @_new TO @")
	})
	harness.Eventually(s.t, caseMax, "the cluster to ask for approval", func() error {
		if cache := s.status(); !strings.HasPrefix(cache.Next, "quiesce reconciliation approve") {
			return fmt.Errorf("%+v", cache)
		}
		return nil
	})
	if s.redis.Exists(s.table+":1") == 0 {
		s.t.Error("the key of a lost row was removed without approval")
	}
	return s.judge(lostData)
}
