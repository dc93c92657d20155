package lifecycle

import (
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// cascadeCases show that capture names the rows that a foreign key changes, although the server may not log them.
func cascadeCases() []trial {
	return []trial{
		{name: "20,000 children follow a deleted parent each second", way: api.WayBinlog, alone: true, play: frequentCascades},
		{name: "a cascade leaves the other keys of mode invalidate alone", way: api.WayBinlog, alone: true, play: cascadeInModeInvalidate},
		{name: "a parent is deleted from and renamed while no node runs", way: api.WayBinlog, alone: true, play: func(s *scene) string {
			s.exec("CREATE TABLE @_users (id INT PRIMARY KEY)", "INSERT INTO @_users VALUES (1), (2), (3)")
			s.create(", FOREIGN KEY (owner) REFERENCES @_users (id) ON DELETE CASCADE")
			s.add()
			s.withoutNodes(func() { s.exec("DELETE FROM @_users WHERE id = 1", "RENAME TABLE @_users TO @_people") })
			return s.judge(lostData)
		}},
	}
}

// withoutScan requires that a cache is in step after f, and that no reconciliation was necessary for that.
func (s *scene) withoutScan(name string, f func()) {
	last := func() (id uint64) {
		s.quiesce("cache wait "+name, 0)
		cache := s.statusOf(name)
		if !inStep(cache) && cache.State != api.CacheBehind { // on a busy machine, the wait may be seconds ago
			s.t.Errorf("got %+v, want a cache that is in step or behind", cache)
		}
		if cache.Compared != nil {
			id = cache.Compared.Reconciliation
		}
		return id
	}
	before := last()
	f()
	if after := last(); after != before {
		s.t.Errorf("reconciliation %d has scanned the table", after)
	}
}

func frequentCascades(s *scene) string {
	const parents, children, deletes, within = 200, 20_000, 15, time.Second
	s.begin()
	s.digits()
	s.exec("CREATE TABLE @_parents (id INT PRIMARY KEY)", "INSERT INTO @_parents SELECT 100 * a.n + b.n FROM @_d a, @_d b WHERE a.n < 2",
		"CREATE TABLE @_children (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES @_parents (id) ON DELETE CASCADE)",
		"INSERT INTO @_children SELECT 100 * p.id + d.n, p.id FROM @_parents p, @_d d")
	s.quiesce("cache add @_children", 0, "are in the cache")
	var slowest, alter time.Duration
	timed := func(longest *time.Duration, what string, f func()) {
		began, late := time.Now(), s.late()
		f()
		if *longest = max(*longest, time.Since(began)); time.Since(began) > within+s.late()-late {
			s.t.Errorf("%s took %v", what, time.Since(began))
		}
	}
	s.withoutScan("@_children", func() {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for parent := range deletes {
			var keys []string
			for n := range children / parents {
				keys = append(keys, fmt.Sprint(s.table, "_children:", 100*parent+n))
			}
			<-ticker.C
			timed(&slowest, "a cascade", func() {
				s.exec(fmt.Sprint("DELETE FROM @_parents WHERE id = ", parent))
				for began := time.Now(); s.redis.Exists(keys...) > 0 && time.Since(began) < lostData; {
					<-time.After(5 * time.Millisecond)
				}
			})
			if parent%5 == 4 {
				timed(&alter, "ALTER TABLE", func() { s.exec(fmt.Sprintf("ALTER TABLE @_children COMMENT 'after %d'", parent)) })
				// Just after a change of the table there is no snapshot, so a cascade would start a reconciliation.
				s.quiesce("cache wait @_children", 0)
				ticker.Reset(time.Second)
			}
		}
	})
	s.t.Logf("the slowest cascade reached Redis after %v, and the slowest ALTER TABLE took %v", slowest, alter)
	if left := len(s.redis.Keys(s.table + "_children:*")); left != children-deletes*children/parents {
		s.t.Errorf("%d keys are left", left)
	}
	s.quiesce("cache rm @_children --keys", 0)
	return s.judge(lostData)
}

func cascadeInModeInvalidate(s *scene) string {
	s.begin()
	s.exec("CREATE TABLE @_sites (id INT PRIMARY KEY)", "INSERT INTO @_sites VALUES (1), (2), (3)",
		"CREATE TABLE @_pages (id INT PRIMARY KEY, site INT, FOREIGN KEY (site) REFERENCES @_sites (id) ON DELETE CASCADE)",
		"INSERT INTO @_pages VALUES (1, 1), (2, 2), (3, 2)")
	const mapping = "{source: main, target: cache, table: @_pages, primary_key: [id], key: '@_page:{id}', mode: invalidate, owns_prefix: true}"
	s.addFile("@_pages", mapping, "")
	s.await("@_pages")
	for id := 1; id <= 3; id++ {
		s.redis.Do("SET", fmt.Sprint(s.table, "_page:", id), "what a reader stored")
	}
	for _, step := range []struct{ site, left int }{{3, 3}, {1, 2}} {
		s.withoutScan("@_pages", func() { s.exec(fmt.Sprint("DELETE FROM @_sites WHERE id = ", step.site)) })
		if left := s.pagesLeft(); left != step.left {
			s.t.Errorf("without site %d, %d keys are left, not %d", step.site, left, step.left)
		}
	}
	s.quiesce("cache rm @_pages --keys", 0)
	return s.judge(lostData)
}
