package lifecycle

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// blog has a table of posts, whose rows cascade from their authors.
type blog struct {
	*scene
	client *client.Client
}

func newBlog(t *testing.T, way string, changes ...func(*harness.Options)) blog {
	s := newScene(t, newWorld(t, way, 1, append(changes, withNodesOf(t))...), "posts")
	s.exec("CREATE TABLE authors (id INT PRIMARY KEY)", "INSERT INTO authors VALUES (1), (2)",
		"CREATE TABLE posts (id INT NOT NULL PRIMARY KEY, n INT, secret INT, cat INT, author INT, slug VARCHAR(40) UNIQUE, KEY (cat), "+
			"FOREIGN KEY (author) REFERENCES authors (id) ON DELETE CASCADE)",
		"INSERT INTO posts VALUES (1, 0, -1, 7, 1, 'lamp'), (2, 0, -2, 8, 2, 'desk'), (3, 0, -3, 9, 1, 'news/old'), (4, 0, -4, 9, 1, 'a:b')")
	return blog{s, s.newClient()}
}

func (b blog) declare(entry string) string { return b.applyEntry(entry).Want(b.t, 0) }

func (b blog) barrier() error { return b.client.Barrier(b.t.Context(), "posts") }

func (b blog) awaitBarrier() {
	b.t.Helper()
	b.eventually("a true barrier", func() bool { return b.barrier() == nil })
}

func (b blog) store(keys ...string) {
	for _, key := range keys {
		b.redis.Do("SET", key, pickled)
	}
}

// expectKeys compares the keys of the table with a sorted list.
func (b blog) expectKeys(want string) {
	b.t.Helper()
	if have := strings.Join(slices.Sorted(slices.Values(b.keys())), " "); have != want {
		b.t.Errorf("Redis has the keys %q, want %q", have, want)
	}
}

// expectDiscontent requires that the barrier, cache wait, CURRENT AS OF and the state all deny that the cache is right.
func (b blog) expectDiscontent() {
	b.t.Helper()
	waited := b.try("cache wait posts --within 2s").Code == 0
	cache := b.status()
	if err := b.barrier(); err == nil || waited || cache.CurrentAgeMs != nil || inStep(cache) {
		b.t.Fatalf("the barrier returns %v, cache wait succeeds: %t, and the status is %+v", err, waited, cache)
	}
}

func (b blog) logsCascades() bool {
	var name, native string
	_ = admin(b.t, b.pair).QueryRow("SHOW VARIABLES LIKE 'innodb_native_foreign_keys'").Scan(&name, &native) // most servers lack it
	return native == "OFF"
}

func (b blog) whileDown(f func()) {
	b.cluster.Nodes[0].Kill()
	f()
	b.cluster.Nodes[0].Start()
	b.cluster.AwaitWhole()
}

func TestBarrier_AdoptedCacheLosesTheKeysOfDeletedRowsByItself(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	b := newBlog(t, api.WayBinlog)
	b.declare("adopt: ['posts:{slug}', 'posts:by:{id}:{cat}'], parents: [authors], keep: ['posts:*:views']")
	type post struct{ Slug string }
	load := func(_ context.Context, slug string) (post, error) { return post{slug}, nil }
	typed, err := redisquiesce.NewTyped(b.newReader(), "posts:{slug}", time.Hour, load)
	if err != nil {
		t.Fatal(err)
	}
	read := func(slugs ...string) {
		for _, slug := range slugs {
			if _, err := typed.Get(t.Context(), slug); err != nil {
				t.Fatal(err)
			}
		}
	}

	read("a:b", "lamp", "news/old")
	b.redis.Do("SET", "posts:by:2:8", b.get("posts:lamp"), "EX", 3600) // a value of the typed cache
	b.store("posts:lamp:views")
	b.whileDown(func() {
		const move = "UPDATE posts SET cat = 5 WHERE id = 2"
		if b.logsCascades() { // no repair follows, which would find an unlogged change
			b.exec(move)
		} else {
			b.unlogged(move)
		}
		b.exec("DELETE FROM authors WHERE id = 1")
	})
	b.awaitBarrier()
	b.expectKeys("posts:lamp:views")

	read("desk")
	b.exec("TRUNCATE posts")
	b.awaitBarrier()
	b.expectKeys("posts:lamp:views")

	read("gone")
	b.quiesce("cache repair posts", 65)
	b.awaitBarrier()
	b.expectKeys("posts:lamp:views")
}

func TestBarrier_IsFalseWhileAWrittenCacheKeepsTheKeysOfDeletedRows(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	b := newBlog(t, api.WayBinlog)
	b.quiesce("cache add posts --owns-prefix=false", 0)
	b.exec("TRUNCATE posts")
	b.eventually("the advice", func() bool { return strings.Contains(b.status().Next, "--owns-prefix") })
	b.expectDiscontent()

	b.exec("INSERT INTO posts (id) VALUES (5)")
	if b.barrier() == nil || b.get("posts:5") == "" {
		t.Error("a barrier should still wait for new changes, and then be false")
	}
	b.quiesce("cache add posts --ttl 1h", 0, "--owns-prefix")
	b.expectDiscontent()

	b.eventually("the advice to help", func() bool {
		if cache := b.status(); cache.State == api.CacheDifferent {
			b.shell(t, cache.Next)
		}
		return b.barrier() == nil
	})
	b.expectKeys("posts:5")
}

func TestBarrier_ChangesThatWaitOutlastOtherTemplates(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, way := range []string{api.WayBinlog, api.WayTrigger} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			b := newBlog(t, way)
			b.declare("adopt: ['posts:cat:{cat}', 'posts:page:{id}']")
			for _, templates := range []string{"'posts:page:{id}', 'posts:author:{author}'", "'posts:page:{id}'"} {
				b.awaitBarrier()
				b.store("posts:page:1", "posts:page:2")
				b.quiesce("outbox pause --mapping posts", 0)
				b.exec("UPDATE posts SET n = n + 1 WHERE id = 1")
				b.eventually("the event", func() bool { return strings.Contains(b.quiesce("outbox ls", 0), "posts") })
				var plan string
				b.resumeDuring(func() { plan = b.applyEntry("adopt: [" + templates + "]").Output })
				if !strings.Contains(plan, "former keys") || regexp.MustCompile(`former keys.*page`).MatchString(plan) {
					t.Errorf("the plan should name only the dropped template as former:\n%s", plan)
				}
				b.awaitBarrier()
				if way == api.WayBinlog {
					b.expectKeys("posts:page:2")
				} else { // a repair has taken the place of the event
					b.expectKeys("")
				}
			}
		})
	}
}

func TestRepeat_OutlastsOtherTemplates(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	b := newBlog(t, api.WayBinlog)
	b.declare("adopt: ['posts:cat:{cat}', 'posts:page:{id}']")
	endSlowReader := b.hold("START TRANSACTION WITH CONSISTENT SNAPSHOT")
	for _, id := range []string{"1", "3"} { // the first change becomes an event, and the second a batch
		b.exec("UPDATE posts SET n = 1 WHERE id = " + id)
		b.awaitBarrier()
	}
	b.declare("adopt: ['posts:page:{id}']")
	b.store("posts:page:1", "posts:page:2", "posts:page:3")
	endSlowReader()
	b.eventually("the last repeat", func() bool { return b.get("posts:page:1")+b.get("posts:page:3") == "" })
	b.expectKeys("posts:page:2")
}

func TestBarrier_MigrationOutsideTheLogLeavesNoWrongValue(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const update = "UPDATE posts SET n = 5 WHERE id = 1"
	for name, migrate := range map[string]func(b blog){
		"a value moves": func(b blog) {
			b.unlogged("ALTER TABLE posts MODIFY secret INT AFTER id", "SET sql_log_bin = 1", update)
		},
		"the key moves, and an index follows": func(b blog) {
			b.unlogged("ALTER TABLE posts MODIFY secret INT FIRST", "SET sql_log_bin = 1", update, "CREATE INDEX n ON posts (n)")
		},
		"the key moves while the node is down": func(b blog) {
			b.whileDown(func() {
				b.exec(update)
				b.unlogged("ALTER TABLE posts ADD other INT FIRST")
			})
		},
		"a value moves and comes back while nobody reads": func(b blog) {
			b.quiesce("outbox pause --source main", 0)
			b.unlogged("ALTER TABLE posts MODIFY secret INT AFTER id", "SET sql_log_bin = 1", update,
				"SET sql_log_bin = 0", "ALTER TABLE posts MODIFY secret INT AFTER n")
			b.quiesce("outbox resume --source main", 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBlog(t, api.WayBinlog)
			b.quiesce("cache add posts --columns id,n", 0)
			b.redis.Do("CONFIG", "SET", "slowlog-max-len", 100_000, "slowlog-log-slower-than", 0)
			for range 3 {
				b.exec("UPDATE posts SET n = n + 1")
				b.awaitBarrier()
			}
			migrate(b)
			b.awaitBarrier()
			if value := b.get("posts:1"); value != `{"id":1,"n":5}` {
				t.Errorf("after a true barrier, the key holds %s", value)
			}
			commands := fmt.Sprint(b.redis.Do("SLOWLOG", "GET", -1))
			if !strings.Contains(commands, `"n":3`) || strings.Contains(commands, `":-1`) {
				t.Error("Redis should have received the earlier values, and never the excluded column")
			}
		})
	}
}

func TestCascades_AreNotLostWhenAnotherCacheIsAdded(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	b := newBlog(t, api.WayBinlog)
	b.exec("CREATE TABLE tags (id INT PRIMARY KEY)", "CREATE TABLE notes LIKE tags",
		"CREATE TABLE likes (id INT PRIMARY KEY, tag INT, FOREIGN KEY (tag) REFERENCES tags (id) ON DELETE CASCADE)")
	b.declare("adopt: ['posts:{id}']")
	b.awaitBarrier()
	b.store("posts:2")
	id := 100
	stop := repeatedly(5*time.Millisecond, func() {
		id++
		b.exec(fmt.Sprintf("INSERT INTO authors VALUES (%d)", id), fmt.Sprintf("INSERT INTO posts (id, author) VALUES (%d, %[1]d)", id))
		_ = b.barrier() // otherwise the insert would remove the key
		b.store(fmt.Sprint("posts:", id))
		b.exec(fmt.Sprint("DELETE FROM authors WHERE id = ", id))
	})
	defer stop()
	for _, command := range []string{"add tags", "add likes", "add notes", "rm likes", "rm tags"} {
		b.quiesce("cache "+command, 0)
	}
	stop()
	if err := b.barrier(); err != nil {
		t.Fatal(err)
	}
	b.expectKeys("posts:2")
}

func TestBarrier_PassesWhileTheValuesOfADroppedColumnAreRemoved(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	b := newBlog(t, api.WayBinlog)
	b.declare("adopt: ['posts:{id}']")
	b.awaitBarrier()
	b.store("posts:1", "posts:2")
	letRepairBegin := b.hold("START TRANSACTION WITH CONSISTENT SNAPSHOT")
	b.exec("ALTER TABLE posts DROP COLUMN secret", "UPDATE posts SET n = 1 WHERE id = 1")
	if err := b.barrier(); err != nil {
		t.Fatal(err)
	}
	b.expectKeys("posts:2")

	b.exec("ALTER TABLE posts ADD secret INT")
	if b.barrier() == nil {
		t.Error("the barrier is true although the column is back with other values")
	}
	letRepairBegin()
	b.awaitBarrier()
	b.expectKeys("")
}

func TestFromPrimary_IsTrueAfterAChangeOfARowWithoutAKey(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	b := newBlog(t, api.WayBinlog)
	b.declare("adopt: ['posts:{id}']")
	b.declare("adopt: ['posts:{id}', 'posts:cat:{cat}']")
	reader := b.newReader()
	expect := func(key string, want bool) {
		t.Helper()
		b.awaitBarrier()
		said, err := reader.Fetch(t.Context(), key, time.Hour, func(ctx context.Context) ([]byte, error) {
			return fmt.Append(nil, redisquiesce.FromPrimary(ctx)), nil
		})
		if string(said) != fmt.Sprint(want) {
			t.Errorf("FromPrimary is %s for %s: %v", said, key, err)
		}
	}
	expect("posts:1", false)
	b.exec("INSERT INTO posts (id) VALUES (5)", "UPDATE posts SET n = 1 WHERE id = 2")
	expect("posts:5", true)
	expect("posts:2", true)
	expect("posts:3", false)

	const imported = 3000
	var rows []string
	for id := range imported {
		rows = append(rows, fmt.Sprintf("(%d)", 1000+id))
	}
	b.exec("INSERT INTO posts (id) VALUES " + strings.Join(rows, ", "))
	expect("posts:2500", true)
	expect("users:1", false)
	if keys := services.GoRedis(b.redis).DBSize(t.Context()).Val(); keys > imported/10 {
		t.Errorf("Redis has %d keys after an import", keys)
	}
}
