package lifecycle

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// blogScene has articles with an author and an editor, and categories that have parents of their own.
func blogScene(t *testing.T) *scene {
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "articles")
	s.exec("CREATE TABLE users (id INT PRIMARY KEY, name VARCHAR(20), password_hash VARCHAR(60), last_login INT)",
		"CREATE TABLE categories (id INT PRIMARY KEY, title TEXT, parent_id INT, FOREIGN KEY (parent_id) REFERENCES categories (id) ON DELETE SET NULL)",
		`CREATE TABLE articles (id INT PRIMARY KEY, author_id INT, editor_id INT, category_id INT,
			FOREIGN KEY (author_id) REFERENCES users (id) ON DELETE CASCADE, FOREIGN KEY (editor_id) REFERENCES users (id) ON DELETE SET NULL)`,
		"INSERT INTO users VALUES (1, 'Ada', 'x', 0), (2, 'Bo', 'y', 0)", "INSERT INTO categories VALUES (1, 'Home', NULL), (2, 'Lamps', 1)",
		"INSERT INTO articles VALUES (1, 1, 2, 2), (2, 2, NULL, 2)")
	return s
}

func TestParents_AreInTheValuesAndFollowTheirRows(t *testing.T) {
	tier.Full(t)
	s := blogScene(t)
	s.quiesce("cache add @ --parent users:author_id --exclude author_id,editor_id,category_id", 0, "2 of 2",
		"users.password_hash is left out, because it looks secret", "a change of one row of users may touch the keys of 1 row")
	s.holds("@", `{"id":1,"users":{"id":1,"name":"Ada","last_login":0}}`, "GET", "articles:1")
	s.quiesce("cache add @ --parent author=users:author_id --parent users:editor_id --columns users.name", 0)
	s.exec("UPDATE users SET name = 'Bob' WHERE id = 2")
	s.holds("@", `{"id":1,"author":{"name":"Ada"},"editor":{"name":"Bob"}}`, "GET", "articles:1")
	s.holds("@", `{"id":2,"author":{"name":"Bob"},"editor":null}`, "GET", "articles:2")
	s.quiesce("export >caches.yaml && quiesce diff -f caches.yaml", 0)
	s.quiesce("mapping grants @", 0, "GRANT SELECT (`id`, `author_id`, `editor_id`) ON `shop`.`articles`", "GRANT SELECT (`id`, `name`) ON `shop`.`users`")

	s.exec("DELETE FROM users WHERE id = 2")
	s.holds("@", `{"id":1,"author":{"name":"Ada"},"editor":null}`, "GET", "articles:1")
	s.holds("@", "0", "EXISTS", "articles:2")

	s.redis.Do("SET", "articles:1", `{"id":1,"author":{"name":"Eve"},"editor":null}`)
	s.quiesce("key check @ 1", 1, "stale", "Eve")
	s.quiesce("cache repair @", 65, "1 stale", "author")
	s.holds("@", `{"id":1,"author":{"name":"Ada"},"editor":null}`, "GET", "articles:1")

	s.quiesce("cache add categories --parent categories --exclude parent_id --columns categories.title", 0)
	s.exec("UPDATE categories SET title = 'House' WHERE id = 1")
	s.holds("categories", `{"id":2,"title":"Lamps","categories":{"title":"House"}}`, "GET", "categories:2")
	s.exec("DELETE FROM categories WHERE id = 1")
	s.holds("categories", `{"id":2,"title":"Lamps","categories":null}`, "GET", "categories:2")
}

func TestParents_WrongRequestsSayWhatToDo(t *testing.T) {
	tier.Full(t)
	s := blogScene(t)
	s.exec("CREATE TABLE notes_0 (id INT PRIMARY KEY, user_id VARCHAR(9), KEY (user_id))", "CREATE TABLE tags (name VARCHAR(20))",
		"CREATE TABLE links (id INT PRIMARY KEY, tag VARCHAR(20), KEY (tag))")
	s.quiesce("cache add @ --parent users", 64, "2 foreign keys to users", "--parent users:author_id --parent users:editor_id")
	s.quiesce("cache add @ --parent categories", 64, "no foreign key to categories", "--parent categories:category_id")
	s.quiesce("cache add @ --parent users:nobody", 64, `"nobody" is not a column of "articles"`)
	s.quiesce("cache add @ --parent users:author_id,editor_id", 64, "one column for each of id")
	s.quiesce("cache add @ --parent users:author_id --columns users.nmae", 64, `table "users" has no column "nmae"`)
	s.quiesce("cache adopt @ --key 'a:{id}' --parent users --columns users.nmae", 64, `no column "nmae"`)
	s.quiesce("cache adopt @ --key 'a:{id}' --parent users --ignore-changes author_id", 64, "refers to a parent")
	s.quiesce("cache add @ --parent id=users:author_id", 64, `repeats the name "id"`)
	s.quiesce("cache add @ --parent users:author_id --way outbox", 64, "needs the way binlog")
	s.quiesce("cache add notes --table 'notes_{n}' --parent users:user_id", 64, "several tables cannot have parents")
	s.quiesce("cache add notes_0 --parent users:user_id", 64, "need the same type")
	s.quiesce("cache add links --parent tags:tag", 64, "no primary key")

	out := s.quiesce("cache add @ --parent categories:category_id", 64, "no index that finds the children")
	_, statement, _ := strings.Cut(out, "ALTER TABLE")
	statement, _, _ = strings.Cut(statement, ";")
	s.exec("ALTER TABLE" + statement)
	s.quiesce("cache add @ --parent categories:category_id", 0, "may touch the keys of 2 rows")

	s.quiesce("cache adopt @ --name pages --key 'a:{id}' --parent users:author_id", 0)
	s.quiesce("cache adopt @ --name pages --key 'b:{id}' --parent categories:category_id --parent users", 0,
		"articles.author_id = users.id", "articles.editor_id = users.id", "articles.category_id = categories.id")
	s.quiesce("cache adopt @ --name pages --key 'c:{id}' --parent users:editor_id", 0, "articles.author_id = users.id", "articles.category_id = categories.id")
}

func TestParents_InAFileOutlastMigrationsAndTruncation(t *testing.T) {
	tier.Full(t)
	s := blogScene(t)
	s.exec("ALTER TABLE @ ADD INDEX (category_id)")
	s.operator.Write(t, "blog.yaml", `{name: blog, caches: {
  articles: {columns: [id], parents: [{table: "categories:category_id", as: category, columns: [title]}]},
  pages: {table: articles, adopt: ["page:{id}"], parents: [users, "categories:category_id"]}}}`)
	s.redis.Do("MSET", "page:1", pickled, "page:2", pickled)
	s.quiesce("apply -f blog.yaml --yes && quiesce diff -f blog.yaml", 0)
	s.exec("UPDATE users SET last_login = 5 WHERE id = 1")
	s.holds("pages", "0", "EXISTS", "page:1")
	s.holds("pages", "1", "EXISTS", "page:2")

	s.exec("ALTER TABLE categories RENAME COLUMN title TO label", "UPDATE categories SET label = 'Lights' WHERE id = 2")
	s.obey(s.awaitWhy("@", "categories.title is gone and label is new"))
	s.holds("@", `{"id":1,"category":{"title":"Lights"}}`, "GET", "articles:1")
	s.quiesce("apply -f blog.yaml --yes", 0)
	s.holds("@", `{"id":1,"category":{"title":"Lights"}}`, "GET", "articles:1")

	s.quiesce("cache add short --table @ --parent users:author_id --columns id", 0)
	s.exec("ALTER TABLE users DROP COLUMN last_login")
	s.obey(s.awaitWhy("short", "users.last_login is gone"))
	s.holds("short", `{"id":1,"users":{"id":1,"name":"Ada"}}`, "GET", "short:1")

	s.quiesce("cache wait pages --within 2m", 0)
	s.redis.Do("SET", "page:1", pickled)
	s.exec("TRUNCATE categories")
	s.quiesce("cache wait @ --within 2m && quiesce cache wait pages --within 2m", 0)
	s.holds("@", `{"id":1,"category":null}`, "GET", "articles:1")
	s.holds("pages", "0", "EXISTS", "page:1")
}

func TestParents_ACounterIsNamedAndCanBeIgnored(t *testing.T) {
	tier.Full(t)
	s := blogScene(t)
	s.digits()
	s.exec("INSERT INTO @ (id, author_id) SELECT 10 + a.n + 100 * b.n, 1 FROM @_d a, @_d b WHERE b.n < 50")
	s.redis.Do("SET", "page:2", pickled)
	s.quiesce("cache adopt @ --key 'page:{id}' --parent users:author_id", 0)
	for range 3 {
		s.exec("UPDATE users SET last_login = last_login + 1 WHERE id = 1")
		s.passBarrier()
	}
	s.awaitText("the busy parent", s.printing("why cache/@"), "changes of users.last_login", "ignore_changes")

	s.quiesce("cache add @ --ignore-changes users.last_logni", 64, `table "users" has no column "last_logni"`)
	s.quiesce("cache add @ --ignore-changes users.id", 64, "always count")
	s.quiesce("cache add @ --ignore-changes users.last_login", 0)
	s.quiesce("export >caches.yaml && quiesce diff -f caches.yaml", 0)
	s.passBarrier()
	s.redis.Do("SET", "page:1", pickled)
	s.exec("UPDATE users SET last_login = last_login + 1 WHERE id = 1")
	s.holds("@", "1", "EXISTS", "page:1")
	if why := s.try("why cache/@").Output; strings.Contains(why, "most of its work") {
		t.Errorf("the note has stayed:\n%s", why)
	}

	s.exec("UPDATE users SET last_login = last_login + 1, name = 'Grace' WHERE id = 1")
	s.holds("@", "0", "EXISTS", "page:1")
}

// passBarrier returns as soon as a barrier for all caches has passed.
func (s *scene) passBarrier() {
	s.t.Helper()
	harness.Eventually(s.t, caseMax, "a barrier", func() error {
		var result api.BarrierResult
		s.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/barrier", Body: api.Barrier{WaitMs: 1_000}}, &result)
		if !result.Current {
			return fmt.Errorf("%+v", result)
		}
		return nil
	})
}

func TestParents_BarrierAndStatusKnowOfManyChildren(t *testing.T) {
	tier.Full(t)
	s := blogScene(t)
	const last = 6_000
	var rows []string
	for id := 3; id <= last; id++ {
		rows = append(rows, fmt.Sprintf("(%d, 1)", id))
	}
	s.exec("INSERT INTO @ (id, author_id) VALUES " + strings.Join(rows, ","))
	s.quiesce("cache add @ --parent users:author_id --columns id,users.name", 0, "may touch the keys of 5,999 rows")
	for _, name := range []string{"Ann", "Amy", "Aya"} {
		s.exec("UPDATE users SET name = '" + name + "' WHERE id = 1")
		s.passBarrier()
		if got := s.get(fmt.Sprint("@:", last)); !strings.Contains(got, name) {
			t.Errorf("after the barrier for %s, the last child is %s", name, got)
		}
	}

	s.quiesce("outbox pause --mapping @", 0)
	s.exec("UPDATE users SET name = 'Ava' WHERE id = 1")
	s.quiesce("cache wait @ --within 2s", 75)
	if out := s.try("reconciliation run @ -o json").Output; !strings.Contains(out, `"stale": 0`) || !strings.Contains(out, `"in_flight": 5999`) {
		t.Errorf("the children that are still to come should have no verdict:\n%.2000s", out)
	}
	s.quiesce("outbox resume --mapping @", 0)
	s.holds("@", fmt.Sprintf(`{"id":%d,"users":{"name":"Ava"}}`, last), "GET", fmt.Sprint("articles:", last))
}
