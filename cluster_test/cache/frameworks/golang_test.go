package frameworks

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// goApplication is one of the programs in apps/go. Its tables have a row for each product, of which 41 to 43 are marked as deleted.
type goApplication struct {
	name, tables string
	caches       []string // that the survey must propose
	pages        []string // with a verb for the number of a row
	changes      []rowChange
}

// rowChange is a statement, and what some pages show after it. Each has rows of its own.
type rowChange struct {
	sql   string
	pages shown
}

// shown has a text for each path.
type shown map[string]string

const notFound = "not found"

var goZero = goApplication{
	name:   "gozero",
	caches: []string{"user", "user_platform_authorization"},
	tables: `CREATE TABLE user (id BIGINT PRIMARY KEY, create_time DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP,
			update_time DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP, delete_time DATETIME,
			del_state TINYINT NOT NULL DEFAULT 0, mobile CHAR(11) NOT NULL UNIQUE, nickname VARCHAR(50) NOT NULL, info VARCHAR(100));
		INSERT INTO user (id, mobile, nickname, info)
			SELECT id, 13800000000 + id, CONCAT('Guest number ', id), IF(id % 2, NULL, 'Likes the sea') FROM products;
		UPDATE user SET del_state = 1, delete_time = NOW() WHERE id BETWEEN 41 AND 43;
		CREATE TABLE user_platform_authorization (id BIGINT PRIMARY KEY, create_time DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP,
			del_state TINYINT NOT NULL DEFAULT 0, user_id BIGINT NOT NULL, auth_type VARCHAR(12) NOT NULL, auth_key VARCHAR(64) NOT NULL,
			level BIGINT, UNIQUE (user_id, auth_type));
		INSERT INTO user_platform_authorization SELECT 100 + id, NOW(), del_state, id, 'system', CONCAT('open-', id), NULLIF(id % 3, 0) FROM user`,
	pages: []string{"/user/%d", "/mobile/138000000%02d", "/authorization/1%02d", "/user/%d/system"},
	changes: []rowChange{
		{"UPDATE user SET nickname = 'Renamed' WHERE id = 1", shown{"/user/1": "Renamed", "/mobile/13800000001": "Renamed"}},
		{"UPDATE user SET mobile = '13900000002' WHERE id = 2",
			shown{"/user/2": "13900000002", "/mobile/13800000002": notFound, "/mobile/13900000002": "Guest number 2"}},
		{"UPDATE user SET info = 'Filled in' WHERE id = 3", shown{"/user/3": "Filled in"}},
		{"UPDATE user SET create_time = '2020-01-02 10:00:00' WHERE id = 4", shown{"/user/4": "2020-01-02T10:00:00+08:00"}},
		{"UPDATE user SET del_state = 1 WHERE id = 5", shown{"/user/5": notFound, "/mobile/13800000005": notFound}},
		{"UPDATE user SET del_state = 0 WHERE id = 41", shown{"/user/41": "Guest number 41", "/mobile/13800000041": "Guest number 41"}},
		{"INSERT INTO user (id, mobile, nickname) VALUES (60, '13800000060', 'Newcomer')",
			shown{"/user/60": "Newcomer", "/mobile/13800000060": "Newcomer"}},
		{"DELETE FROM user WHERE id = 6", shown{"/user/6": notFound, "/mobile/13800000006": notFound}},
		{"UPDATE user_platform_authorization SET auth_key = 'rotated' WHERE id = 111",
			shown{"/authorization/111": "rotated", "/user/11/system": "rotated"}},
		{"UPDATE user_platform_authorization SET auth_type = 'wechat' WHERE id = 112",
			shown{"/authorization/112": "wechat", "/user/12/system": notFound, "/user/12/wechat": "open-12"}},
		{"UPDATE user_platform_authorization SET del_state = 1 WHERE id = 113", shown{"/authorization/113": notFound, "/user/13/system": notFound}},
		{"UPDATE user_platform_authorization SET del_state = 0 WHERE id = 142", shown{"/authorization/142": "open-42", "/user/42/system": "open-42"}},
		{"INSERT INTO user_platform_authorization VALUES (170, NOW(), 0, 14, 'wechat', 'second', NULL)",
			shown{"/authorization/170": "second", "/user/14/wechat": "second"}},
		{"DELETE FROM user_platform_authorization WHERE id = 115", shown{"/authorization/115": notFound, "/user/15/system": notFound}},
	},
}

var goRedisCache = goApplication{
	name:   "gorm",
	caches: []string{"customers"},
	tables: `CREATE TABLE customers (id BIGINT UNSIGNED PRIMARY KEY, created_at DATETIME(3), deleted_at DATETIME(3),
			email VARCHAR(100) UNIQUE, name VARCHAR(100), about TEXT, INDEX (deleted_at));
		INSERT INTO customers SELECT id, NOW(3), IF(id BETWEEN 41 AND 43, NOW(3), NULL), CONCAT('buyer', id, '@example.test'),
			CONCAT('Buyer number ', id), REPEAT('A buyer of lamps. ', id % 10) FROM products`,
	pages: []string{"/customer/%d", "/email/buyer%d@example.test"},
	changes: []rowChange{
		{"UPDATE customers SET name = 'Renamed' WHERE id = 1", shown{"/customer/1": "Renamed", "/email/buyer1@example.test": "Renamed"}},
		{"UPDATE customers SET email = 'moved@example.test' WHERE id = 2",
			shown{"/customer/2": "moved@", "/email/buyer2@example.test": notFound, "/email/moved@example.test": "Buyer number 2"}},
		{"UPDATE customers SET deleted_at = NOW() WHERE id = 3", shown{"/customer/3": notFound, "/email/buyer3@example.test": notFound}},
		{"UPDATE customers SET deleted_at = NULL WHERE id = 41",
			shown{"/customer/41": "Buyer number 41", "/email/buyer41@example.test": "Buyer number 41"}},
		{"INSERT INTO customers VALUES (60, NOW(), NULL, 'new@example.test', 'Newcomer', '')",
			shown{"/customer/60": "Newcomer", "/email/new@example.test": "Newcomer"}},
		{"DELETE FROM customers WHERE id = 4", shown{"/customer/4": notFound, "/email/buyer4@example.test": notFound}},
	},
}

var loginData = regexp.MustCompile(`^(session|lock|queue):`)

// The applications have no preset, and are adopted only with the file that the survey prints.
func TestLong_GoApplicationsAreFreshWithThePrintedFile(t *testing.T) {
	tier.Long(t)
	for _, a := range []goApplication{goZero, goRedisCache} {
		long.Case(t, a.name+" stays stale without Quiesce", func(t *testing.T) {
			s := a.start(t)
			a.change(s)
			fresh, stale := a.answers(s)
			total.StalePagesWithoutQuiesce += len(stale)
			if len(fresh) > 0 {
				t.Errorf("these are not cached: %q", fresh)
			}
		})
		long.Case(t, a.name+" shows each change, and keeps its sessions, locks and jobs", a.testAdoption)
	}
}

func (a goApplication) testAdoption(t *testing.T) {
	s := a.start(t)
	s.want("quiesce cache adopt --target cache >caches.yaml && cat caches.yaml", 0, "!This looks like")
	s.want("grep -v '^ *#' caches.yaml", 0, "!session:", "!lock:", "!queue:")
	planted := s.plantAmongFile()
	before := s.dump()
	s.want("quiesce apply -f caches.yaml --yes && quiesce diff -f caches.yaml", 0)
	s.awaitFollowing("")
	if left := len(s.dump()); left != len(before) {
		t.Errorf("the adoption has left %d of %d keys, although all were right", left, len(before))
	}

	planted.plant()
	a.answers(s) // each page is cached when its row changes
	a.change(s)
	changed := time.Now()
	for _, cache := range a.caches {
		s.want("quiesce cache status "+cache, 0)
		s.awaitSettled(cache, changed)
	}
	fresh, stale := a.answers(s)
	total.Applications++
	total.StalePages += len(stale)
	t.Logf("%d of %d answers are fresh", len(fresh), len(fresh)+len(stale))
	if len(stale) > 0 {
		t.Errorf("these stay stale: %q", stale)
	}
	s.awaitFollowing("")
	wantLoginsKept(t, before, s.dump())
	planted.check(t)

	planted.truncate(t, a.caches...)
	if page := fmt.Sprintf(a.pages[0], 20); !s.shows(edit{path: page, shows: notFound}) {
		total.StalePages++
		t.Errorf("after a true barrier, %s still shows a deleted row", page)
	}
}

func wantLoginsKept(t *testing.T, before, now map[string]string) {
	kinds := map[string]bool{}
	for key, value := range before {
		kind := loginData.FindString(key)
		if kind == "" {
			continue
		}
		kinds[kind] = true
		if now[key] != value {
			total.ForeignKeysTouched++
			t.Errorf("%s was touched", key)
		}
	}
	if len(kinds) != 3 {
		t.Errorf("Redis had only %v", kinds)
	}
}

// start runs the application with servers of its own, and fills its cache, also with misses.
func (a goApplication) start(t *testing.T) *site {
	program := filepath.Join(harness.BuildAll(t, "cluster_test/cache/frameworks/apps/go"), a.name)
	s := newWorld(t, 1, false).newSite(a.name)
	s.exec("USE shop; " + a.tables)
	server := exec.CommandContext(t.Context(), program)
	server.Env = s.environment()
	server.Stderr = os.Stderr
	s.serve(server, "/login/1")
	for id := 1; id <= rows; id++ {
		s.mustPage(fmt.Sprint("/login/", id), nil)
		for _, page := range a.pages {
			s.mustPage(fmt.Sprintf(page, id), nil)
		}
	}
	if early, _ := a.answers(s); len(early) > 0 {
		t.Fatalf("these show a change before it is made: %q", early)
	}
	return s
}

func (a goApplication) change(s *site) {
	for _, c := range a.changes {
		s.exec("USE shop; " + c.sql)
	}
}

// answers returns the paths of the pages that show their changes, and of those that do not.
func (a goApplication) answers(s *site) (fresh, stale []string) {
	for _, c := range a.changes {
		for path, text := range c.pages {
			if s.shows(edit{path: path, shows: text}) {
				fresh = append(fresh, path)
			} else {
				stale = append(stale, path)
			}
		}
	}
	return fresh, stale
}
