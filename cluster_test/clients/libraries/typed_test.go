package libraries

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/google/uuid"
	"github.com/shopspring/decimal"
	"gorm.io/gorm"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

type author struct {
	gorm.Model
	Name     string
	Password string `json:"-" quiesce:"include"`
	Articles []article
}

type article struct {
	gorm.Model
	Slug      string          `gorm:"size:100;uniqueIndex"`
	Public    uuid.UUID       `gorm:"type:char(36)"`
	Price     decimal.Decimal `gorm:"type:decimal(30,10)"`
	Image     []byte
	Likes     *int `json:",omitempty"`
	Draft     bool
	Note      sql.NullString
	Published sql.NullTime
	Labels    map[string]int `gorm:"serializer:json"`
	AuthorID  uint
	Author    *author
	Tags      []tag `gorm:"many2many:article_tags"`
}

type tag struct {
	ID   uint
	Name string
}

func randomArticle(r *rand.Rand, slug string) *article {
	a := &article{Slug: slug, Public: uuid.UUID{3: byte(r.Int())}, Price: decimal.New(r.Int64()-r.Int64(), -r.Int32N(10)), Draft: r.IntN(2) == 0,
		Author: &author{Name: "Åsa 中 😀", Password: "secret"}, Tags: make([]tag, r.IntN(3))}
	if r.IntN(3) > 0 {
		a.Image = []byte{0xff, 0, 1}[:r.IntN(4)]
		a.Likes = new(r.IntN(2))
		a.Note = sql.NullString{String: "ab"[:r.IntN(2)], Valid: true}
		a.Published = sql.NullTime{Time: time.UnixMilli(r.Int64N(4e12)), Valid: true}
		a.Labels = map[string]int{"a": r.Int(), "b": 0}
	}
	return a
}

// blog is an instance with GORM models, whose connections are in a zone other than UTC.
type blog struct {
	*world
	app   *client.App
	log   *logText
	orm   *gorm.DB
	cache *redisquiesce.Cache
}

func (w world) blog(config client.Config) *blog {
	dsn, err := driver.ParseDSN(w.dsn)
	must(w, err)
	dsn.ParseTime = true
	dsn.Loc, err = time.LoadLocation("Australia/Adelaide")
	must(w, err)
	w.dsn = dsn.FormatDSN()
	b := &blog{world: &w}
	b.app, b.log = join(w.T, config)
	b.orm = w.openGORM(b.app, false)
	must(w, b.orm.Set("gorm:table_options", "COLLATE utf8mb4_general_ci").AutoMigrate(&author{}, &article{}, &tag{}))
	must(w, b.orm.Create(randomArticle(rand.New(rand.NewPCG(1, 1)), "lamp")).Error)
	must(w, redisquiesce.Attach(b.app, w.redis))
	b.cache, err = redisquiesce.NewCache(w.redis, redisquiesce.AnswerWithin(patient))
	must(w, err)
	w.Cleanup(b.cache.Close)
	return b
}

func (b *blog) load(ctx context.Context, slug string) (a article, err error) {
	err = b.orm.WithContext(ctx).Preload("Author.Articles").Preload("Tags").First(&a, "slug = ?", slug).Error
	return a, err
}

func (b *blog) articles(template string, checkShare float64) *redisquiesce.Typed[string, article] {
	articles, err := redisquiesce.NewTyped(b.cache, template, time.Hour, b.load, redisquiesce.NotFound(gorm.ErrRecordNotFound),
		redisquiesce.CheckShare(checkShare), redisquiesce.MaxStale(time.Hour), redisquiesce.AbsentFor(time.Hour))
	must(b, err)
	return articles
}

func (b *blog) metric(name string) int {
	w := httptest.NewRecorder()
	b.app.Metrics().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	_, rest, _ := strings.Cut(w.Body.String(), "\nquiesce_app_"+name+`_total{template="article:{slug}"} `)
	text, _, _ := strings.Cut(rest, "\n")
	n, err := strconv.Atoi(text)
	must(b, err)
	return n
}

func TestTyped_AHitEqualsWhatGORMLoads(t *testing.T) {
	t.Parallel()
	const rows = 100
	b, seed := newWorld(t).blog(noCluster(t)), tier.Seed()
	r, articles := rand.New(rand.NewPCG(seed, 0)), b.articles("article:{slug}", 0)
	for i := range rows {
		slug := fmt.Sprint("Ärticle ", i)
		must(t, b.orm.Create(randomArticle(r, slug)).Error)
		want, err := b.load(t.Context(), slug)
		must(t, err)
		for range 2 {
			if got, err := articles.Get(t.Context(), slug); err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d: %v\n got %+v\nwant %+v", seed, err, got, want)
			}
		}
		if _, offset := want.CreatedAt.Zone(); offset == 0 || want.Author.Password == "" {
			t.Fatalf("the test shows nothing with %+v", want)
		}
	}
	if stats := b.cache.Stats(); stats.Hits != rows || stats.Errors != 0 {
		t.Errorf("got %+v, want %d hits and no errors", stats, rows)
	}
}

func TestTyped_EverySpellingOfAKeySeesEachChange(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.startNodes(1)
	b := w.blog(nodes.Config())
	nodes.Shell().Must(t, "quiesce cache adopt articles --key 'article:{slug}' --key 'id:{id}'")
	articles := b.articles("article:{slug}", 0)
	byID, err := redisquiesce.NewTyped(b.cache, "id:{id}", time.Hour, func(_ context.Context, id string) (a article, err error) {
		err = b.orm.First(&a, "id = ?", id).Error
		return a, err
	}, redisquiesce.NotFound(gorm.ErrRecordNotFound), redisquiesce.CheckShare(0))
	must(t, err)
	for i, deleted := range []any{nil, nil, "2020-01-01", nil} {
		b.exec("UPDATE articles SET likes = ?, deleted_at = ?", i, deleted)
		harness.Eventually(t, patient, "a barrier", func() error { return b.app.Barrier(t.Context()) })
		for cache, keys := range map[*redisquiesce.Typed[string, article]][]string{articles: {"lamp", "Lamp", "lamp ", "lämp"}, byID: {"1", "01", "1abc"}} {
			for _, key := range keys {
				a, err := cache.Get(t.Context(), key)
				if errors.Is(err, gorm.ErrRecordNotFound) != (deleted != nil) || deleted == nil && *a.Likes != i {
					t.Errorf("change %d, key %q: %+v, %v", i, key, a, err)
				}
			}
		}
		for _, key := range b.redis.Keys(t.Context(), "[ai]*").Val() {
			hasRow := strings.Contains(b.redis.Get(t.Context(), key).Val(), "lamp")
			if hasRow && !slices.Contains([]string{"article:lamp", "id:1"}, key) {
				t.Errorf("%q is stored", key)
			}
		}
	}
	const rows, absences = 3 * 2, 6
	if fills := b.cache.Stats().Fills + b.cache.Stats().Refused; fills != rows+absences {
		t.Errorf("%d values were sent to Redis, want %d", fills, rows+absences)
	}
}

func TestTyped_SaysWhenNothingKeepsItRightAndItsAdviceWorks(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.startNodes(1)
	b, shell := w.blog(nodes.Config()), nodes.Shell()
	b.articles("article:{slug}", 0)
	awaitText(t, b.log.String, "quiesce apply: TABLE")
	_, line, _ := strings.Cut(b.log.String(), "quiesce apply: TABLE")
	line, _, _ = strings.Cut(line, `"`)
	shell.Write(t, "blog.yaml", "name: blog\ncaches:\n  articles"+line+"\n  pages: {table: articles, adopt: ['page:{slug}:{en|de}']}\n  rows: {table: articles, key: 'row:{slug}'}\n")
	shell.Must(t, "quiesce apply -f blog.yaml --yes")
	for _, template := range []string{"article:{slug}", "page:{slug}:de", "page:{slug}:fr", "row:{slug}"} {
		b.articles(template, 0)
		time.Sleep(200 * time.Millisecond) // so that a wrong warning comes before the awaited ones
	}
	awaitText(t, b.log.String, "covers page:{slug}:fr")
	awaitText(t, b.log.String, "the cache rows writes other values")
	if strings.Count(b.log.String(), "nothing keeps") != 3 {
		t.Errorf("want 3 warnings with \"nothing keeps\", got:\n%s", b.log.String())
	}

	_, advice, _ := strings.Cut(b.log.String(), "covers page:{slug}:fr. With the name of the table, run: ")
	command, _, _ := strings.Cut(advice, ". If")
	shell.Must(t, strings.Replace(command, "TABLE", "articles", 1))
	shell.Must(t, "quiesce export | grep -F 'page:{slug}:fr'")
}

func TestTyped_WarnsOnceBeforeTheFirstApplyAndNamesTablesAfterwards(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	nodes := w.startNodes(1)
	b := w.blog(nodes.Config())
	articles := b.articles("article:{slug}", 0)
	loadUntil := func(text string) {
		harness.Until(t, "the log to say: "+text, func() bool {
			must(t, b.cache.Invalidate(t.Context(), "article:lamp"))
			_, err := articles.Get(t.Context(), "lamp")
			must(t, err)
			return strings.Contains(b.log.String(), text)
		})
	}

	loadUntil("nothing keeps")
	loadUntil("stops trusting its hits")
	if n := len(regexp.MustCompile("level=WARN.*template=").FindAllString(b.log.String(), -1)); n != 1 {
		t.Errorf("the cache has logged %d warnings, want 1:\n%s", n, b.log)
	}

	nodes.Shell().Must(t, "quiesce cache adopt articles --key 'article:{slug}'")
	loadUntil("table=authors")
}

func TestTyped_FindsAForgottenTableAndIsNotFooledByChanges(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.startNodes(1)
	b, shell := w.blog(nodes.Config()), nodes.Shell()
	shell.Must(t, "quiesce cache adopt articles --key 'article:{slug}'")
	articles := b.articles("article:{slug}", 1)
	get := func() article {
		a, err := articles.Get(t.Context(), "lamp")
		must(t, err)
		return a
	}
	get()
	b.exec("UPDATE authors SET name = 'Grace'")
	harness.Eventually(t, patient, "the new name", func() error {
		if name := get().Author.Name; name != "Grace" {
			return errors.New(name)
		}
		return nil
	})
	awaitText(t, b.log.String, "field=Author.Name")

	changeDuring := func(checks int) {
		checks += b.metric("cache_checks")
		for began := time.Now(); b.metric("cache_checks") < checks; time.Sleep(5 * time.Millisecond) {
			b.exec("UPDATE articles SET draft = NOT draft") // the same values come back again and again
			get()
			get()
			if time.Since(began) > patient {
				t.Fatal("no hits are checked")
			}
		}
	}
	changeDuring(5)
	shell.Must(t, "quiesce outbox pause --mapping articles --reason test") // now each change is on its way for long
	changeDuring(6)
	if n := b.metric("cache_differences"); n != 1 {
		t.Errorf("%d differences:\n%s", n, b.log)
	}

	// One stale value is no trouble, but a cache that keeps finding them is.
	shell.Must(t, "quiesce outbox resume --mapping articles")
	if why := shell.Run(t, "quiesce why").Output; strings.Contains(why, "stale values") {
		t.Errorf("after one stale value, why says:\n%s", why)
	}
	harness.Eventually(t, patient, "why to name the template", func() error {
		get()
		b.exec("UPDATE authors SET name = UUID()")
		get()
		if why := shell.Run(t, "quiesce why").Output; !strings.Contains(why, "The cache article:{slug} of ") {
			return errors.New(why)
		}
		return nil
	})
}

func TestTyped_CheckLeavesOutIgnoredColumns(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	nodes := w.startNodes(1)
	b := w.blog(nodes.Config())
	nodes.Shell().Must(t, "quiesce cache adopt articles --key 'article:{slug}' --ignore-changes likes")
	articles := b.articles("article:{slug}", 1)
	readUntil := func(what string, isReached func() bool) {
		harness.Until(t, what, func() bool {
			_, err := articles.Get(t.Context(), "lamp")
			must(t, err)
			return isReached()
		})
	}
	readUntil("a hit", func() bool { return b.cache.Stats().Hits > 0 })

	b.exec("UPDATE articles SET likes = 77")
	readUntil("a check after the change", func() bool { return b.metric("cache_checks") >= 2 })
	if n := b.metric("cache_differences"); n != 0 {
		t.Fatalf("an ignored column has caused %d differences, want none:\n%s", n, b.log)
	}

	b.exec("UPDATE authors SET name = 'Grace'")
	readUntil("the uncovered change to be found", func() bool { return strings.Contains(b.log.String(), "field=Author.Name") })
}

func TestTyped_CheckLeavesOutTheUncountedColumnsOfAParent(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, flags := range []string{"--ignore-changes authors.password,authors.updated_at", "--columns authors.name"} {
		w := newWorld(t)
		nodes := w.startNodes(1)
		b := w.blog(nodes.Config())
		nodes.Shell().Must(t, "quiesce cache adopt articles --key 'article:{slug}' --parent authors "+flags)
		articles := b.articles("article:{slug}", 1)
		var read article
		readUntil := func(what string, isReached func() bool) {
			harness.Until(t, what, func() bool {
				var err error
				read, err = articles.Get(t.Context(), "lamp")
				must(t, err)
				return isReached()
			})
		}
		readUntil("a hit", func() bool { return b.cache.Stats().Hits > 0 })

		b.exec("UPDATE authors SET password = 'other', updated_at = '2030-01-01'")
		checks := b.metric("cache_checks")
		readUntil("a check after the change", func() bool { return b.metric("cache_checks") >= checks+2 })
		if n := b.metric("cache_differences"); n != 0 || read.Author.Password != "secret" {
			t.Fatalf("%s: %d differences and the password %q, want none and the cached one:\n%s", flags, n, read.Author.Password, b.log)
		}

		b.exec("UPDATE authors SET name = 'Grace'")
		readUntil("the new name", func() bool { return read.Author.Name == "Grace" })
	}
}

func (b *blog) barrier() {
	b.Helper()
	harness.Eventually(b, patient, "a barrier", func() error { return b.app.Barrier(b.Context()) })
}

func TestTyped_NamesUncoveredTablesAndItsAdviceMakesItRight(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.startNodes(1)
	b, shell := w.blog(nodes.Config()), nodes.Shell()
	b.exec("CREATE TABLE `Odd Notes` (note TEXT, weight INT)")
	shell.Must(t, "quiesce cache adopt articles --prefix count:of: --yes")
	count := func(ctx context.Context, _ int) (n int, err error) {
		err = b.orm.WithContext(ctx).Raw("SELECT COUNT(*) + (SELECT COUNT(*) FROM `Odd Notes`) FROM articles JOIN authors ON name != ''").Scan(&n).Error
		return n, err
	}
	options := []redisquiesce.TypedOption{redisquiesce.CheckShare(0), redisquiesce.MaxStale(time.Hour)}
	wantCount := func(want int) {
		t.Helper()
		counts, err := redisquiesce.NewTyped(b.cache, "count:of:{id}", time.Hour, count, options...)
		must(t, err)
		for range 2 {
			if got, err := counts.Get(t.Context(), 1); got != want {
				t.Errorf("the count is %d, want %d: %v", got, want, err)
			}
		}
	}
	wantCount(1)
	awaitText(t, b.log.String, "removes its keys by a prefix")
	harness.Until(t, "three warnings", func() bool { return strings.Count(b.log.String(), uncovered) == 3 })

	file := "name: blog\ncaches:\n"
	for _, advice := range regexp.MustCompile(uncovered+".*DependsOn\\(`(.*)`\\).* quiesce apply: (.*})\"").FindAllStringSubmatch(b.log.String(), -1) {
		options = append(options, redisquiesce.DependsOn(advice[1]))
		file += "  " + advice[2] + "\n"
	}
	shell.Write(t, "blog.yaml", file)
	shell.Must(t, "quiesce cache rm articles --yes && quiesce apply -f blog.yaml --yes")
	wantCount(1)
	for _, step := range []struct {
		statement string
		want      int
	}{{"INSERT INTO `Odd Notes` VALUES (NULL, 1)", 2}, {"INSERT INTO articles (slug) VALUES ('desk')", 3}, {"UPDATE authors SET name = ''", 1},
		{"TRUNCATE `Odd Notes`", 0}} {
		b.exec(step.statement)
		b.barrier()
		wantCount(step.want)
	}
	if n := strings.Count(b.log.String(), uncovered); n != 3 {
		t.Errorf("%d warnings:\n%s", n, b.log)
	}
}

func TestTyped_CountByATextIsRightForEverySpellingOfCallerAndRow(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.startNodes(1)
	b := w.blog(nodes.Config())
	b.exec("CREATE TABLE labels (id INT PRIMARY KEY AUTO_INCREMENT, name VARCHAR(20) COLLATE utf8mb4_general_ci, code VARCHAR(9) COLLATE utf8mb4_bin, n INT, " +
		"state ENUM('Paid') DEFAULT 'Paid', city VARCHAR(9) COLLATE utf8mb4_spanish_ci DEFAULT 'León')")
	nodes.Shell().Must(t, "quiesce cache adopt labels --key 'label:{code}:{n}:{name}:{state}:{city}'")
	type key struct{ Code, N, Name, State, City string }
	type wrapper struct {
		Name  string // as the caller has spelled it
		Count int64
	}
	counts, err := redisquiesce.NewTyped(b.cache, "label:{code}:{n}:{name}:{state}:{city}", time.Hour, func(_ context.Context, k key) (wrapper, error) {
		n := b.number("SELECT COUNT(*) FROM labels WHERE code = ? AND n = ? AND name = ? AND state = ? AND city = ?", k.Code, k.N, k.Name, k.State, k.City)
		if n == 0 {
			return wrapper{}, redisquiesce.ErrNotFound
		}
		return wrapper{k.Name, int64(n)}, nil
	}, redisquiesce.CheckShare(0), redisquiesce.MaxStale(0), redisquiesce.AbsentFor(time.Hour))
	must(t, err)
	spellings := []string{"cafe", "Cafe", "café", "CAFÉ", "càfe"}
	for i, asked := range spellings {
		k := key{fmt.Sprint("X", i), []string{"7", "07"}[i%2], asked, "paid", "leon"}
		for rows, stored := range append(spellings, "") {
			harness.Until(t, "a hit for "+asked, func() bool {
				hits := b.cache.Stats().Hits
				if got, err := counts.Get(t.Context(), k); got.Count != int64(rows) {
					t.Fatalf("%v has %d rows, want %d: %v", k, got.Count, rows, err)
				}
				return b.cache.Stats().Hits > hits
			})
			b.exec("INSERT INTO labels (code, n, name) VALUES (?, 7, ?)", k.Code, stored)
			b.barrier()
		}
	}
}

func TestDependsOn_FollowsJoinTablesWithoutAPrimaryKey(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.startNodes(1)
	b := w.blog(nodes.Config())
	for i, table := range []struct{ columns, odd string }{
		{"a BIGINT UNSIGNED, b INT", "NULL"},
		{"a VARCHAR(300), b INT", "CONCAT('{\n', REPEAT('x', 290))"},
		{"a INT, b INT, UNIQUE (a, b)", "NULL"},
		{"a LONGTEXT, b INT, FOREIGN KEY (b) REFERENCES products (id) ON DELETE CASCADE", "NULL"},
	} {
		name := fmt.Sprint("links", i)
		b.exec("CREATE TABLE " + name + " (" + table.columns + ")")
		nodes.Shell().Must(t, "quiesce cache adopt "+name+" --key any:"+name)
		sum := func(context.Context, struct{}) (int, error) {
			return b.number("SELECT COALESCE(SUM(b), 0) FROM " + name), nil
		}
		sums, err := redisquiesce.NewTyped(b.cache, "sum:"+name, time.Hour, sum, redisquiesce.DependsOn("any:"+name), redisquiesce.MaxStale(0),
			redisquiesce.CheckShare(0))
		must(t, err)
		for _, statement := range []string{"DO 0", "INSERT INTO T VALUES (" + table.odd + ", 1)", "UPDATE T SET b = 2", fmt.Sprint("INSERT INTO T VALUES (1, 1", i, ")"),
			fmt.Sprint("DELETE FROM products WHERE id = 1", i), "DELETE FROM T WHERE b = 2"} {
			b.exec(strings.Replace(statement, " T ", " "+name+" ", 1))
			b.barrier()
			want, _ := sum(t.Context(), struct{}{})
			if got, err := sums.Get(t.Context(), struct{}{}); got != want {
				t.Errorf("(%s) after %s: the sum is %d, want %d: %v", table.columns, statement, got, want, err)
			}
		}
	}
}
