package lifecycle

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	familyStatements = 2_000
	familyRound      = 400 // statements between two comparisons; a leader is killed in the middle
	familyUsers      = 30
	familyArticles   = 3_000 // half of them begin with the first user, who therefore needs several pages

	// The adopted cache has no repeats, and the cluster no spot checks, because both would hide a missed change.
	familyFile = `{name: blog, caches: {
  articles: {columns: [id, title], parents: [{table: "users:author_id", columns: [name]}, {table: "users:editor_id", columns: [name]},
    {table: "shops:region,shop_no", as: shop, columns: [city]}]},
  users: {columns: [id], parents: [{table: "users:boss_id", as: boss, columns: [name]}]},
  pages: {table: articles, adopt: ["page:{id}"], owns_prefix: true, repeat_after_ms: 0,
    parents: [{table: "users:author_id", columns: [name]}, "users:editor_id", "shops:region,shop_no"]}}}`

	articleJoin = `CONCAT('{"id":', a.id, ',"title":', a.title, ',"author":', IFNULL(CONCAT('{"name":', u.name, '}'), 'null'),
		',"editor":', IFNULL(CONCAT('{"name":', e.name, '}'), 'null'), ',"shop":', IFNULL(CONCAT('{"city":', s.city, '}'), 'null'), '}')
		FROM articles a LEFT JOIN users u ON u.id = a.author_id LEFT JOIN users e ON e.id = a.editor_id
		LEFT JOIN shops s ON s.region = a.region AND s.no = a.shop_no`
	userJoin = `CONCAT('{"id":', u.id, ',"boss":', IFNULL(CONCAT('{"name":', b.name, '}'), 'null'), '}') FROM users u LEFT JOIN users b ON b.id = u.boss_id`
)

func TestParents_RandomStatementsLeaveEachKeyEqualToAJoin(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for name, foreignKeys := range map[string]bool{"without foreign keys": false, "with cascades": true} {
		t.Run(name, func(t *testing.T) {
			seed := tier.Seed()
			t.Log("the seed is", seed)
			s := newScene(t, newWorld(t, api.WayBinlog, 3, func(o *harness.Options) {
				o.Prompt = true
				o.Settings["reconcile"] = "{threads_running_max: 10000, target_latency_max: 1m, spot_checks_per_second: 0}"
			}), "articles")
			s.createFamily(foreignKeys)
			s.operator.Write(t, "blog.yaml", familyFile)
			s.quiesce("apply -f blog.yaml --yes", 0)
			before := s.status().Compared.Reconciliation
			s.changeFamily(rand.New(rand.NewPCG(seed, 0)))
			if !foreignKeys && s.status().Compared.Reconciliation != before {
				t.Errorf("a reconciliation may have hidden a missed change:\n%s", s.quiesce("reconciliation ls", 0))
			}
		})
	}
}

func (s *scene) createFamily(foreignKeys bool) {
	s.exec("CREATE TABLE users (id INT PRIMARY KEY, name INT NOT NULL, last_login INT, boss_id INT, KEY (boss_id))",
		"CREATE TABLE shops (region VARCHAR(9), no INT, city INT NOT NULL, PRIMARY KEY (region, no))",
		`CREATE TABLE articles (id INT PRIMARY KEY, title INT NOT NULL, author_id INT, editor_id INT, region VARCHAR(9), shop_no INT,
			KEY (author_id), KEY (editor_id, title), KEY (region, shop_no))`,
		"INSERT INTO shops VALUES ('eu', 0, 0), ('eu', 1, 0), ('us', 0, 0), ('us', 1, 0)")
	var users, articles []string
	for id := range familyUsers {
		users = append(users, fmt.Sprintf("(%d, 0, 0, %d)", id, id/2))
	}
	for id := range familyArticles {
		articles = append(articles, fmt.Sprintf("(%d, 0, %d, %d, '%s', %d)", id, id%2*(id/2%familyUsers), id%familyUsers, []string{"eu", "US"}[id/7%2], id%2))
	}
	s.exec("INSERT INTO users VALUES "+strings.Join(users, ","), "INSERT INTO articles VALUES "+strings.Join(articles, ","))
	if foreignKeys {
		s.exec("ALTER TABLE users ADD FOREIGN KEY (boss_id) REFERENCES users (id) ON DELETE SET NULL",
			`ALTER TABLE articles ADD FOREIGN KEY (author_id) REFERENCES users (id) ON DELETE CASCADE ON UPDATE CASCADE,
				ADD FOREIGN KEY (editor_id) REFERENCES users (id) ON DELETE SET NULL ON UPDATE SET NULL,
				ADD FOREIGN KEY (region, shop_no) REFERENCES shops (region, no) ON DELETE SET NULL ON UPDATE CASCADE`)
	}
}

func familyStatement(r *rand.Rand) string {
	user, other, article, value := 1+r.IntN(familyUsers), r.IntN(familyUsers), r.IntN(familyArticles+100), r.IntN(1e6)
	shop := fmt.Sprintf("region = '%s' AND no = %d", []string{"eu", "us"}[r.IntN(2)], r.IntN(3))
	all := []string{
		fmt.Sprintf("UPDATE users SET name = %d WHERE id = %d", value, other),
		fmt.Sprintf("UPDATE users SET name = name + 1 WHERE id BETWEEN %d AND %d", user, user+3),
		fmt.Sprintf("UPDATE users SET last_login = %d WHERE id = %d", value, other),
		fmt.Sprintf("UPDATE users SET boss_id = %d WHERE id = %d", other, user),
		fmt.Sprintf("INSERT INTO users VALUES (%d, %d, 0, %d)", user, value, other),
		fmt.Sprintf("UPDATE articles SET author_id = %d WHERE id BETWEEN %d AND %d", other, article, article+5),
		fmt.Sprintf("UPDATE articles SET editor_id = %d, title = %d WHERE id = %d", user, value, article),
		fmt.Sprintf("UPDATE articles SET region = 'EU', shop_no = %d WHERE id = %d", r.IntN(3), article),
		fmt.Sprintf("REPLACE INTO articles VALUES (%d, %d, %d, NULL, 'us', 0)", article, value, other),
		fmt.Sprintf("DELETE FROM articles WHERE id = %d", article),
	}
	rare := []string{
		fmt.Sprintf("DELETE FROM users WHERE id = %d", user),
		fmt.Sprintf("UPDATE users SET id = %d WHERE id = %d", 1+r.IntN(familyUsers), user),
		fmt.Sprintf("UPDATE shops SET city = %d WHERE %s", value, shop),
		fmt.Sprintf("UPDATE shops SET no = %d WHERE %s", r.IntN(3), shop),
		fmt.Sprintf("INSERT INTO shops VALUES ('%s', %d, %d)", []string{"eu", "us"}[r.IntN(2)], r.IntN(3), value),
		"DELETE FROM shops WHERE " + shop,
	}
	if r.IntN(12) == 0 {
		all = rare
	}
	return all[r.IntN(len(all))]
}

// changeFamily runs the statements. One that a constraint refuses does not count.
func (s *scene) changeFamily(r *rand.Rand) {
	const duplicate, stillReferred, noParent = 1062, 1451, 1452
	const stillReferredBrief, noParentBrief = 1217, 1216 // the same without the constraint's name, as MySQL 8.0 tells this account
	refusals := []uint16{duplicate, stillReferred, noParent, stillReferredBrief, noParentBrief}
	s.compareFamily()
	for done := 0; done < familyStatements; {
		statement := familyStatement(r)
		_, err := s.appDB.ExecContext(s.t.Context(), statement)
		if refusal, is := errors.AsType[*mysql.MySQLError](err); is && slices.Contains(refusals, refusal.Number) {
			continue
		}
		if err != nil {
			s.t.Fatalf("%s failed: %v", statement, err)
		}
		switch done++; done % familyRound {
		case familyRound / 2:
			leader := s.cluster.Leader()
			services.ExecAll(s.t, s.appDB, "UPDATE users SET name = name + 1 WHERE id = 0")
			leader.Kill()
			leader.Start()
		case 0:
			s.cluster.AwaitWhole()
			s.compareFamily()
		}
	}
}

// compareFamily requires that each key equals a join, and then fills the adopted cache as its readers would.
func (s *scene) compareFamily() {
	s.t.Helper()
	s.passBarrier()
	s.compareKeys("users:", s.joined("SELECT u.id, "+userJoin), false)
	articles := s.joined("SELECT a.id, " + articleJoin)
	s.compareKeys("articles:", articles, false)
	s.compareKeys("page:", articles, true)
	var pages []any
	for id, value := range articles {
		pages = append(pages, "page:"+id, value)
	}
	s.redis.Do(append([]any{"MSET"}, pages...)...)
}

// joined returns the second column of a query by its first.
func (s *scene) joined(query string) map[string]string {
	values := map[string]string{}
	query += " ORDER BY 1"
	texts := s.texts(query, 1)
	for i, id := range s.texts(query, 0) {
		values[id] = texts[i]
	}
	return values
}

func (s *scene) compareKeys(prefix string, want map[string]string, mayBeAbsent bool) {
	s.t.Helper()
	keys := s.redis.Keys(prefix + "*")
	if !mayBeAbsent && len(keys) != len(want) {
		s.t.Fatalf("Redis has %d keys %s*, and MySQL %d rows", len(keys), prefix, len(want))
	}
	for i, got := range services.GoRedis(s.redis).MGet(s.t.Context(), keys...).Val() {
		if value := want[strings.TrimPrefix(keys[i], prefix)]; got != nil && got != value {
			s.t.Fatalf("%s is %s, and the join gives %q", keys[i], got, value)
		}
	}
}
