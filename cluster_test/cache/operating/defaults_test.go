package operating

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/counting"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// awaitOutput repeats a command until it succeeds with some texts, and returns its output. A text after "!" must be absent.
func awaitOutput(w *counting.World, line string, texts ...string) (output string) {
	w.T.Helper()
	harness.Eventually(w.T, harness.ReadyWithin, line, func() error {
		result := w.Cluster.Shell().Run(w.T, line)
		output = result.Output
		return result.Check(0, texts...)
	})
	return output
}

// follow runs the command in some advice that has a part.
func follow(w *counting.World, advice, part string) {
	w.T.Helper()
	for _, phrase := range text.Phrases(advice) {
		if phrase.IsCommand && strings.Contains(phrase.Text, part) {
			w.Cluster.Shell().Run(w.T, phrase.Text).Want(w.T, 0)
			return
		}
	}
	w.T.Fatalf("no command with %q is in %s", part, advice)
}

func TestColumn_ThatATableHasGainedIsNamedUntilItIsCachedOrExcluded(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, v := startRemovalWorld(t)
	w.Exec("CREATE TABLE users (id INT PRIMARY KEY, name TEXT, salary INT, active BOOL)")
	w.Exec("INSERT INTO users VALUES (1, 'Bob', 7, TRUE)")
	w.Run("cache add users --typed --columns id,name,active")
	awaitOutput(w, "quiesce cache status --check", "!lack")

	for _, table := range []string{"users", "carts", "orders"} {
		w.Exec("ALTER TABLE " + table + " ADD banned BOOL NOT NULL DEFAULT 1, ADD password CHAR(8) DEFAULT 'hunter2'")
	}
	const note = "its values lack the new columns banned"
	w.Cluster.Shell().Run(t, "quiesce key check users 1").Want(t, 0, note, "!salary")
	v.Await("caches", note)
	v.Await("row?name=users&pk=1", note)
	w.Run("cache add users --ttl 1h --yes")
	awaitOutput(w, "quiesce why --check")

	follow(w, awaitOutput(w, "quiesce cache status users", note), "--columns")
	follow(w, awaitOutput(w, "quiesce cache status carts", note), "--columns")
	for _, cache := range []string{"users", "carts", "orders"} {
		follow(w, awaitOutput(w, "quiesce cache status "+cache, "password"), "--exclude")
	}
	awaitOutput(w, "quiesce cache wait && quiesce cache status --check", "!lack")
	for key, want := range map[string]string{
		"users:1": `{"id":1,"name":"Bob","active":true,"banned":true}`, "carts:1": `{"id":1,"n":0,"banned":1}`, "orders:1": `{"id":1,"n":0}`,
	} {
		if got := w.Value(key); got != want {
			t.Errorf("%s is %s, want %s", key, got, want)
		}
	}
}

func TestFormerKeys_HaveACleanupThatCanBeHastenedOrCancelled(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, _ := startRemovalWorld(t)
	rekey := func(cache, key string) (plan, status, cleanup string) {
		plan = w.Run("cache add " + cache + " --yes --key " + key)
		status = w.Run("cache status " + cache)
		id := regexp.MustCompile(`cleanup (\d+) removes them an hour after`).FindStringSubmatch(status)
		if id == nil || !strings.Contains(plan, "removes them in an hour") {
			t.Fatalf("no cleanup is announced in:\n%s\n%s", plan, status)
		}
		return plan, status, "quiesce cleanup show " + id[1]
	}

	_, _, first := rekey("carts", "basket:{id}")
	plan, _, second := rekey("carts", "carts:{id}")
	awaitOutput(w, first, "cancelled")
	awaitOutput(w, second, "waiting")

	follow(w, plan, "cleanup new")
	awaitOutput(w, second, "cancelled")
	if former, present := w.Value("basket:1"), w.Value("carts:1"); former != "" || present == "" {
		t.Errorf("the former key is %q and the present one %q, want only the present one", former, present)
	}

	_, status, third := rekey("orders", "order:{id}")
	follow(w, status, "cleanup cancel")
	awaitOutput(w, third, "cancelled")
	awaitOutput(w, "quiesce cache status orders", "its former keys orders:{id}", "!an hour")
}

func TestAdd_LosesNoFilterAndNoFlag(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, _ := startRemovalWorld(t)
	shell := w.Cluster.Shell()
	shell.Run(t, "quiesce cache add carts --key 'a:{id}' --key 'b:{id}'").Want(t, 64, "only one value")

	for _, step := range []struct {
		file     string
		isCached bool
	}{{"where: [{column: n, op: '>', value: 0}]", false}, {"ttl_ms: 1h", false}, {"where: []", true}} {
		shell.Run(t, `quiesce cache add carts --yes -f - <<<"$1" && quiesce cache wait carts`, step.file).Want(t, 0)
		if got := w.Value("carts:1"); (got != "") != step.isCached {
			t.Errorf("after the file %q, the key is %q", step.file, got)
		}
	}
}

func TestAdd_AsksForWhatOnlyTheUserKnows(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, _ := startRemovalWorld(t)
	shell := w.Cluster.Shell()
	w.Exec("CREATE TABLE visits (id INT PRIMARY KEY, at DATETIME)")
	w.Exec("INSERT INTO visits VALUES (1, '2030-01-01 08:00:00')")

	w.Exec("SET GLOBAL time_zone = '+08:00'")
	shell.Run(t, "quiesce cache add visits --typed").Want(t, 64, "time zone +08:00", "--zone")
	shell.Run(t, "quiesce cache add visits --typed --zone UTC").Want(t, 0)
	w.Exec("SET GLOBAL time_zone = '+00:00'")
	shell.Run(t, "quiesce cache add seen --table visits --typed").Want(t, 0)

	const adoption = "quiesce cache adopt visits --name priced --yes --key 'price:${id}'"
	w.Redis.Do("SET", "price:1", "x")
	shell.Run(t, adoption).Want(t, 64, "write price:{id}")
	w.Redis.Do("SET", "price:$1", "x")
	shell.Run(t, adoption).Want(t, 0)
}

func TestTemplate_OfASideTableRaisesNoDoubtUnlessItIsWrong(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := counting.Start(t, harness.Options{Nodes: 1, Open: true}, func(*harness.Cluster) {})
	w.Exec("CREATE TABLE communities (name_lc VARBINARY(20) PRIMARY KEY)")
	for i := range 50 {
		w.Exec("INSERT INTO communities VALUES (?)", fmt.Sprint("club", i))
		w.Redis.Do("SET", fmt.Sprint("community:club", i), "x", "EX", 600)
	}
	w.Exec("CREATE TABLE articles (id INT PRIMARY KEY)")
	for id := range 50 {
		w.Exec("INSERT INTO articles VALUES (?)", id)
		w.Redis.Do("SET", fmt.Sprint("article:", id), "x", "EX", 600)
	}

	// Both tables are filled first, because the first cache starts a reader that may still deliver such inserts to the second.
	w.Run("cache adopt communities --yes --key community:{name_lc:text}")
	w.Run("cache adopt articles --yes --key article:{id}")

	for _, c := range []struct {
		table, columns, rows, key string
		isWrong                   bool
	}{
		{"no_rules", "name_lc VARBINARY(20) PRIMARY KEY", "", "community:{name_lc:text}", false},
		{"few_rules", "name VARBINARY(20) PRIMARY KEY", "('club1'), ('club2')", "community:{name:text}", false},
		{"misspelled", "name_lc VARBINARY(20) PRIMARY KEY", "('Club1'), ('Club2')", "community:{name_lc:text}", true},
		{"awards", "article_id INT PRIMARY KEY", "(7)", "article:{article_id}", false},
		{"covers", "id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES articles (id)", "(7)", "article:{id}", false},
		{"comments", "id INT PRIMARY KEY, article_id INT", "(1, 41), (2, 42)", "article:{id}", true},
	} {
		table := c.table
		w.Exec("CREATE TABLE " + table + " (" + c.columns + ")")
		if c.rows != "" {
			w.Exec("INSERT INTO " + table + " VALUES " + c.rows)
		}

		const doubt = "most keys of the form"
		plan := w.Run("cache adopt " + table + " --yes --key " + c.key)
		if strings.Contains(plan, doubt) != c.isWrong {
			t.Errorf("the plan of %s is %s", table, plan)
		} else if c.isWrong {
			awaitOutput(w, "quiesce cache status "+table, doubt)
		} else {
			awaitOutput(w, "quiesce cache status "+table, "!"+doubt, "!still looking", "!Redis has no key")
		}
	}
}

func TestTemplate_WithKeysThatAPersonHasKeptRaisesNoDoubt(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := counting.Start(t, harness.Options{Nodes: 1, Open: true}, func(*harness.Cluster) {})
	const doubt = "most keys of the form"
	fill := func(table string) {
		for id := range 500 {
			w.Redis.Do("SET", fmt.Sprint(table, ":", id), "some items", "EX", 600)
		}
	}
	for _, table := range []string{"declared", "answered"} {
		w.Exec("CREATE TABLE " + table + " (id INT PRIMARY KEY)")
		for id := range 5 { // too few to be the majority of any sample
			w.Exec("INSERT INTO "+table+" VALUES (?)", id)
		}
		fill(table)
		w.Run("cache adopt " + table + " --yes --key " + table + ":{id}")
		awaitOutput(w, "quiesce cache status "+table, doubt)
	}

	w.Run("cache add declared --yes --keep declared:*")
	w.Cluster.Shell().Run(t, "quiesce cache repair answered")
	follow(w, awaitOutput(w, "quiesce cache status answered", "reconciliation keep"), "reconciliation keep")
	fill("answered")
	awaitOutput(w, "quiesce cache status", "!"+doubt, "!still looking", "!Redis has no key")
}

func TestWhy_SeesBesideAStatementWithAnEmoji(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := counting.Start(t, harness.Options{Nodes: 1, Open: true}, func(*harness.Cluster) {})
	w.Counters("carts", "other")
	w.Exec("CREATE TABLE posts (id INT PRIMARY KEY, body TEXT) CHARSET utf8mb4")
	w.Exec("INSERT INTO posts VALUES (1, '')")
	w.Cluster.Shell().Run(t, `quiesce cache add carts --way trigger --yes --mysql "$1"`, w.DSN).Want(t, 0)

	holder, err := w.DB.BeginTx(t.Context(), nil)
	w.Check(err)
	defer holder.Rollback()
	_, err = holder.ExecContext(t.Context(), "UPDATE posts SET body = 'x'")
	w.Check(err)
	waited := make(chan error, 1)
	go func() {
		_, err := w.DB.ExecContext(t.Context(), "UPDATE posts SET body = '👍'")
		waited <- err
	}()

	// Only MySQL 9 cannot list its transactions meanwhile, and then its error is quoted.
	isExplained := regexp.MustCompile(`has waited for a row lock|MySQL error 3854: Cannot convert string \[hidden\]`)
	harness.Until(t, "why to report the wait", func() bool { return isExplained.MatchString(w.Cluster.Shell().Run(t, "quiesce why").Output) })

	if why := w.Cluster.Shell().Run(t, "quiesce why --check"); strings.Contains(why.Output, "3854") && why.Code != 0 {
		t.Errorf("the statement may be harmless, but the check fails: %s", why.Output)
	}

	// After any DDL, a barrier has to look at the process list.
	w.Exec("ALTER TABLE other COMMENT 'changed'")
	w.Exec("UPDATE carts SET n = 5")
	w.Run("cache wait carts --within 15s")

	w.Check(holder.Rollback())
	w.Check(<-waited)
	awaitOutput(w, "quiesce why", "!waited for", "!3854")
}
