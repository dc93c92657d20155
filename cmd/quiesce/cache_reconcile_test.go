package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	driver "github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/quiescetest"
)

func TestReconcile_CommandsAreThoseOfTheAPI(t *testing.T) {
	pool.Parallel(t)
	cluster, addr := quiescetest.Start(t)
	file := filepath.Join(t.TempDir(), "orders.yaml")
	if err := os.WriteFile(file, []byte("source: main\ntable: orders\nprimary_key: [id]\ntarget: cache\nkey: \"order:{id}\"\nmode: write_through\nencoding: json\ncolumns: [{name: id}]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	putMapping(t, cluster, file)
	id := ""
	for _, step := range []struct {
		line string
		code int
		want string
	}{
		{"reconciliation run orders --repair --mode invalidate", exitUsage, "give one of them"},
		{"reconciliation run orders --mode repair", exitUsage, "(invalid)"},
		{"reconciliation run orders --sample 2", exitUsage, "sample: must"},
		{"reconciliation run orders --fill-missing", exitUsage, "requires mode rewrite"},
		{"reconciliation run orders --confirm 0s", exitUsage, "--confirm"},
		{"reconciliation run nothing", exitRefused, "mapping_not_found"},
		{"reconciliation run orders --repair --from 3 --to [\"9\"] --sample 0.5 --cap 7 --rate 100 --fill-missing --confirm 2s --no-wait", 0, "has started"},
		{"reconciliation run orders", exitRefused, "reconciliation_running"},
		{"reconciliation ls", 0, "rows from 3 to 9, 50% of them"},
		{"reconciliation ls orders -o json", 0, `"cap": 7`},
		{"reconciliation show $", 0, "may repair"},
		{"reconciliation differences $", 0, ""},
		{"reconciliation approve $", exitRefused, "no_approval_needed"},
		{"reconciliation pause $", 0, "is paused"},
		{"reconciliation ls orders", 0, "paused"},
		{"reconciliation resume $", 0, "continues"},
		{"reconciliation cancel $", 0, "is cancelled"},
		{"reconciliation cancel $", exitRefused, "reconciliation_ended"},
		{"reconciliation watch $", exitUndone, "was cancelled"},
		{"reconciliation show x", exitUsage, "is not an id"},
		{"reconciliation schedule set orders", exitUsage, "needs --cron"},
		{"reconciliation schedule set orders --cron @never", exitUsage, "cron: schedule invalid"},
		{"reconciliation schedule set orders --cron @daily --window 22:00", exitUsage, "two times of day"},
		{"reconciliation schedule set orders --cron @hourly --zone Europe/Berlin --window 22:00-06:00 --jitter 5m --sample 0.01 --repair", 0, "22:00-06:00"},
		{"reconciliation schedule ls", 0, "Europe/Berlin"},
		{"reconciliation schedule show orders", 0, "1% of them"},
		{"reconciliation schedule rm orders", 0, "schedule of orders is removed"},
		{"reconciliation schedule show orders", exitRefused, "schedule_not_found"},
	} {
		var out strings.Builder
		c := &cli{getenv: func(string) string { return addr }, out: &out, err: &out}
		if code := c.run(append(strings.Fields(strings.ReplaceAll(step.line, "$", id)), "--timeout", "5s")); code != step.code || !strings.Contains(out.String(), step.want) {
			t.Errorf("quiesce %s: %d, not %d with %q:\n%s", step.line, code, step.code, step.want, out.String())
		}
		if _, after, begun := strings.Cut(out.String(), "reconciliation watch "); begun && id == "" {
			id, _, _ = strings.Cut(after, " ")
		}
	}
}

// ends returns a cluster in which one reconciliation ends with the given result.
func ends(t *testing.T, p api.Reconciliation, found ...api.Difference) *server {
	return newServer(t, map[string]any{"POST /v1/reconciliations": api.ReconciliationStarted{ID: 7}, "GET /v1/reconciliations/7": p, "GET /v1/reconciliations/7/differences": api.Differences{Differences: found, Total: uint64(len(found))}})
}

func TestReconcile_ExitCodeTellsHowAReconciliationEnded(t *testing.T) {
	pool.Parallel(t)
	stale := api.ReconciliationCounts{Rows: 10, Equal: 8, Stale: 2, Differences: 2}
	done := func(c api.ReconciliationCounts) api.Reconciliation {
		return api.Reconciliation{State: api.ReconciliationDone, Mode: api.ReconciliationDryRun, Counts: c}
	}
	for name, c := range map[string]struct {
		reconciliation api.Reconciliation
		code           int
		say            string
	}{
		"clean":                {api.Reconciliation{State: api.ReconciliationDone, Mode: api.ReconciliationDryRun, Counts: api.ReconciliationCounts{Rows: 10, Equal: 10}}, 0, "all rows"},
		"absent":               {done(api.ReconciliationCounts{Rows: 3, NotCached: 3}), exitNothing, "nothing was compared: the cache has none of the 3 keys"},
		"empty":                {done(api.ReconciliationCounts{}), exitNothing, "nothing was compared: the table has no rows"},
		"left out":             {done(api.ReconciliationCounts{LeftOut: 4}), exitNothing, "the cache leaves out all 4 rows"},
		"unread":               {done(api.ReconciliationCounts{Rows: 3, NotComparable: 3}), exitNothing, "none of the 3 rows can be compared"},
		"partly":               {done(api.ReconciliationCounts{Rows: 3, Equal: 2, NotComparable: 1}), exitDivergent, "1 row could not be compared"},
		"in flight":            {done(api.ReconciliationCounts{Rows: 3, Equal: 2, InFlight: 1}), exitNotInTime, "compare again"},
		"few":                  {done(api.ReconciliationCounts{Rows: 3, Equal: 1, NotCached: 2}), 0, "not cached      2"},
		"differs":              {api.Reconciliation{State: api.ReconciliationDone, Mode: api.ReconciliationDryRun, Counts: stale}, exitDivergent, "quiesce cache repair orders"},
		"repaired":             {api.Reconciliation{State: api.ReconciliationDone, Mode: api.ReconciliationRewrite, Counts: stale}, exitDivergent, "shows whether any are left"},
		"orphans":              {api.Reconciliation{State: api.ReconciliationDone, Mode: api.ReconciliationDryRun, Orphans: true, Keys: &api.ReconciliationKeys{Orphan: 1}}, exitDivergent, "1 difference"},
		"awaiting_approval":    {api.Reconciliation{State: api.ReconciliationAwaitingApproval, Mode: api.ReconciliationRewrite, ApprovalFor: api.ApproveCap, Reason: "2 rows were repaired", Counts: stale}, exitDivergent, "quiesce reconciliation approve 7"},
		"filled":               {api.Reconciliation{State: api.ReconciliationDone, Mode: api.ReconciliationRewrite, FillMissing: true, Filled: 3, Counts: api.ReconciliationCounts{Rows: 10, Missing: 3, Differences: 3, Repaired: 3}}, 0, "3 that were absent"},
		"needs_reconciliation": {api.Reconciliation{State: api.ReconciliationDone, Mode: api.ReconciliationRewrite, Allowance: noLimit, Cause: "the server was restarted", Counts: api.ReconciliationCounts{Rows: 1, Equal: 1}}, 0, "any number without approval\nbecause         the server was restarted"},
		"failed":               {api.Reconciliation{State: api.ReconciliationFailed, Reason: "mapping_changed: x"}, exitFailed, "mapping_changed"},
		"cancelled":            {api.Reconciliation{State: api.ReconciliationCancelled}, exitUndone, "cancelled"},
	} {
		c.reconciliation.ID, c.reconciliation.Mapping = 7, "orders"
		text, code := ends(t, c.reconciliation).quiesce("reconciliation", "run", "orders")
		if code != c.code || !strings.Contains(text, c.say) {
			t.Errorf("%s: %d, not %d with %q:\n%s", name, code, c.code, c.say, text)
		}
	}
}

// A program gets one document, at the end.
func TestReconcile_ProgramsGetTheEnd(t *testing.T) {
	pool.Parallel(t)
	s := ends(t, api.Reconciliation{ID: 7, Mapping: "orders", Mode: api.ReconciliationDryRun, State: api.ReconciliationDone, Counts: api.ReconciliationCounts{Stale: 1, Differences: 1}}, api.Difference{PK: []string{"4"}, Key: "order:4", Class: "stale"})
	text, code := s.quiesce("reconciliation", "run", "orders", "--json")
	_, text, _ = strings.Cut(text, "\n") // the request that was sent
	var got reconciliationReport
	if err := json.NewDecoder(strings.NewReader(text)).Decode(&got); err != nil || code != exitDivergent || got.Reconciliation.ID != 7 || len(got.Differences) != 1 {
		t.Errorf("%d %v\n%s", code, err, text)
	}
}

func TestReconcile_SidesStandBelowEachOtherWithAMarkAtTheFirstDifference(t *testing.T) {
	pool.Parallel(t)
	long := strings.Repeat("x", 200)
	for _, c := range []struct {
		d    api.Difference
		want string
	}{
		{api.Difference{Class: "stale", Key: "order:4", Expected: `{"id":4,"total":1}`, Actual: `{"id":4,"total":2}`, ExpectedAt: 17, ActualAt: 17, Member: "total"},
			"stale  order:4\n  table  {\"id\":4,\"total\":1}\n  cache  {\"id\":4,\"total\":2}\n                         ^ total\n"},
		{api.Difference{Class: "missing", Key: "k", Expected: "a"}, "missing  k\n  table  a\n  cache  (nothing)\n"},
		{api.Difference{Class: "unverified", Key: "k", Actual: "a"}, "unverified  k\n  table  (no value to show)\n  cache  a\n"},
		{api.Difference{Class: "orphan", Key: "k", Actual: "a\x1b[2J"}, "orphan  k\n  table  (no row)\n  cache  a\\x1b[2J\n"},
		{api.Difference{Class: "no_ttl", Key: "k", Expected: "a", Actual: "a"}, "no ttl  k\n  table  a\n  cache  (the same, without an expiry)\n"},
		{api.Difference{Class: "stale", Key: "k", Expected: long + "é1", Actual: long + "é2", ExpectedAt: 202, ActualAt: 202},
			"stale  k\n  table  …" + strings.Repeat("x", 38) + "é1\n  cache  …" + strings.Repeat("x", 38) + "é2\n         " + strings.Repeat(" ", 40) + "^\n"},
		{api.Difference{Class: "stale", Key: "k", Expected: `{"a":1,"n":"<b>x"}`, Actual: "{\"n\":\"\\u003cb\t\",\"a\":1}", ExpectedAt: 16, ActualAt: 14, Member: "n"},
			"stale  k\n  table  …\":1,\"n\":\"<b>x\"}\n  cache  {\"n\":\"\\u003cb\\t\",\"a\":1}\n                      ^ n\n"},
	} {
		var out strings.Builder
		writeDifference(&out, c.d)
		if out.String() != c.want {
			t.Errorf("%+v:\n%q, want\n%q", c.d, out.String(), c.want)
		}
	}
}

func TestReconcile_HistoryTellsWhetherDifferencesGrow(t *testing.T) {
	pool.Parallel(t)
	reconciliation := func(id uint64, mapping, state string, n uint64, sample float64) api.Reconciliation {
		return api.Reconciliation{ID: id, Mapping: mapping, State: state, Sample: sample, Counts: api.ReconciliationCounts{Differences: n}}
	}
	rows := reconciliationTable([]api.Reconciliation{reconciliation(1, "a", "done", 5, 0), reconciliation(2, "b", "done", 1, 0), reconciliation(3, "a", "done", 2, 0.1), reconciliation(4, "a", "failed", 1, 0), reconciliation(5, "a", "done", 8, 0), reconciliation(6, "a", "done", 8, 0), reconciliation(7, "a", "done", 0, 0)}).rows
	for i, want := range []string{"", "", "", "", "grew by 3", "as before", "shrank by 8"} {
		if rows[i][7] != want {
			t.Errorf("reconciliation %d: %q, want %q", i+1, rows[i][7], want)
		}
	}
}

func TestReconcile_PictureTellsHowFarItIsAndWhatHoldsItUp(t *testing.T) {
	pool.Parallel(t)
	got := strings.Join(reconciliationPicture(api.Reconciliation{ID: 7, Mapping: "orders", Mode: api.ReconciliationDryRun, State: api.ReconciliationRunning, Estimate: 1_000_000, Percent: 41.2,
		Counts:   api.ReconciliationCounts{Rows: 412_000, Stale: 12, Differences: 12, InFlight: 3},
		Progress: &api.ReconciliationProgress{RowsPerSecond: 52_300.4, ETAMs: 11_000, Throttled: "threads_running 31 > 25", Open: 2}}), "\n")
	want := "reconciliation 7 of orders (dry run) is running, throttled: threads_running 31 > 25\n" +
		"  [########............]  41.2%  412,000 rows of about 1,000,000, 52,300 a second, 11s left\n" +
		"  12 stale, 3 in flight, 2 being confirmed"
	if got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
}

// drift is a table with its cache, and accounts that can only read them.
type drift struct {
	t         *testing.T
	db        *sql.DB
	cache     *redis.Client
	prefix    string
	dsn       string
	redisAddr string
	user      string
	env       map[string]string
}

func newDrift(t *testing.T) *drift {
	t.Helper()
	server := services.Require(t)
	db := services.Open(t, server.MySQLDSN)
	d := &drift{t: t, db: db, cache: redis.NewClient(&redis.Options{Addr: server.RedisAddr}), prefix: server.Prefix, redisAddr: server.RedisAddr}
	t.Cleanup(func() { d.cache.Close() })
	cfg, err := driver.ParseDSN(server.MySQLDSN)
	if err != nil {
		t.Fatal(err)
	}
	d.user = "once_" + strings.ToLower(cfg.DBName)
	d.user = d.user[:min(len(d.user), 32)]
	services.ExecAll(t, db, "CREATE TABLE orders (id BIGINT PRIMARY KEY, name VARCHAR(40) NOT NULL, card VARCHAR(40) NOT NULL)",
		"INSERT INTO orders WITH RECURSIVE n (seq) AS (SELECT 1 UNION ALL SELECT seq + 1 FROM n WHERE seq < 300) SELECT seq, CONCAT('customer ', seq), CONCAT('card-', seq) FROM n",
		fmt.Sprintf("CREATE USER '%s'@'%%' IDENTIFIED BY 's3cret'", d.user), fmt.Sprintf("GRANT SELECT ON `%s`.* TO '%s'@'%%'", cfg.DBName, d.user))
	t.Cleanup(func() { services.ExecAll(t, db, fmt.Sprintf("DROP USER '%s'@'%%'", d.user)) })
	cfg.User, cfg.Passwd = d.user, "s3cret"
	d.dsn = cfg.FormatDSN()
	d.acl("%R~"+d.prefix+"*", "+@read", "+@connection", "+time", "+info")
	for i := range 300 {
		d.set(i+1, fmt.Sprintf(`{"id":%d,"name":"customer %d","card":"card-%d"}`, i+1, i+1, i+1))
	}
	d.env = map[string]string{envDSN: d.dsn, envRedisPassword: "s3cret"}
	return d
}

func (d *drift) acl(rules ...string) {
	d.t.Helper()
	args := []any{"ACL", "SETUSER", d.user, "reset", "on", ">s3cret"}
	for _, rule := range rules {
		args = append(args, rule)
	}
	d.redis(args...)
	d.t.Cleanup(func() { d.cache.Do(context.Background(), "ACL", "DELUSER", d.user) })
}

func (d *drift) redis(args ...any) {
	d.t.Helper()
	if err := d.cache.Do(d.t.Context(), args...).Err(); err != nil {
		d.t.Fatalf("%v: %v", args[0], err)
	}
}

func (d *drift) key(id int) string { return fmt.Sprintf("%sorder:%d", d.prefix, id) }

func (d *drift) set(id int, value string) { d.t.Helper(); d.redis("SET", d.key(id), value) }

// file writes a mapping with additional lines.
func (d *drift) file(more string) string {
	d.t.Helper()
	path := filepath.Join(d.t.TempDir(), "orders.yaml")
	text := "table: orders\nprimary_key: [id]\ncolumns: [{name: id}, {name: name}, {name: card, mask: true}]\nkey: \"" + d.prefix + "order:{id}\"\nencoding: json\n" + more
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		d.t.Fatal(err)
	}
	return path
}

// once runs the command without the address of a cluster.
func (d *drift) once(args ...string) (text string, code int) {
	d.t.Helper()
	var out strings.Builder
	c := &cli{getenv: func(name string) string { return d.env[name] }, out: &out, err: &out}
	if !slices.Contains(args, "--redis") {
		args = append([]string{"--redis", d.redisAddr}, args...)
	}
	code = c.run(append([]string{"reconciliation", "once", "--redis-user", d.user, "--confirm", "100ms", "--timeout", "20s"}, args...))
	return out.String(), code
}

// Accounts that may only read are sufficient, and nothing is changed.
func TestReconcileOnce_FindsWhatDiffersWithAccountsThatMayOnlyRead(t *testing.T) {
	pool.Parallel(t)
	d := newDrift(t)
	file := d.file("owns_prefix: true\n")
	if text, code := d.once("-f", file); code != 0 || !strings.Contains(text, "300") {
		t.Fatalf("exit code %d:\n%s", code, text)
	}
	d.set(17, `{"id":17,"name":"somebody else","card":"card-17"}`)
	d.redis("DEL", d.key(18))
	d.redis("DEL", d.key(19))
	d.redis("RPUSH", d.key(19), "a")
	d.set(900, `{"id":900,"name":"gone","card":"4111"}`)
	d.set(21, `{"id":21,"name":"customer 21","card":"stolen"}`)
	text, code := d.once("-f", file, "--orphans")
	for _, part := range []string{"2 stale", "1 missing", "1 of another type", "1 key without a row", d.key(17), `"name":"customer 17"`, `"name":"somebody else"`, "(no row)", "5 differences", "***"} {
		if !strings.Contains(text, part) {
			t.Errorf("no %q", part)
		}
	}
	for _, secret := range []string{"s3cret", "card-17", "stolen", "4111"} {
		if strings.Contains(text, secret) {
			t.Errorf("%q is shown", secret)
		}
	}
	if code != exitDivergent || t.Failed() {
		t.Errorf("exit code %d:\n%s", code, text)
	}
	text, code = d.once("-f", file, "--json", "--from", "17", "--to", "19")
	var got reconciliationReport
	if err := json.NewDecoder(strings.NewReader(text)).Decode(&got); err != nil || code != exitDivergent || got.Reconciliation.Counts.Rows != 2 || got.Reconciliation.Counts.Differences != 2 || len(got.Differences) != 2 {
		t.Errorf("exit code %d, %v:\n%s", code, err, text)
	}
	if n := d.cache.Exists(t.Context(), d.key(18)).Val(); n != 0 {
		t.Error("a key was written")
	}
	if text, code := d.once("-f", file, "--sample", "0.3", "--from", "22"); code != 0 || !strings.Contains(text, "with 95% confidence") {
		t.Errorf("exit code %d:\n%s", code, text)
	}
}

func TestReconcileOnce_CountsAnAdoptedKeyWithoutARow(t *testing.T) {
	pool.Parallel(t)
	d := newDrift(t)
	d.set(900, `{"id":900,"name":"gone","card":"4111"}`)
	adopted := "mode: invalidate\ncompare: [\"" + d.prefix + "order:{id}\"]\n"

	text, code := d.once("-f", d.file(adopted), "--orphans")
	if code != exitDivergent || !strings.Contains(text, ", 1 key without a row") || !strings.Contains(text, d.key(900)) {
		t.Errorf("got exit code %d, want %d and the one key without a row:\n%s", code, exitDivergent, text)
	}

	text, code = d.once("-f", d.file(adopted+"keep: [\""+d.key(900)+"\"]\n"), "--orphans")
	if code != 0 || strings.Contains(text, d.key(900)) {
		t.Errorf("got exit code %d, want 0 and no mention of the key under keep:\n%s", code, text)
	}
}

func TestReconcileOnce_SaysWhatIsWrong(t *testing.T) {
	pool.Parallel(t)
	d := newDrift(t)
	file := d.file("")
	for _, c := range []struct {
		args []string
		code int
		say  string
	}{
		{[]string{}, exitUsage, "needs -f"},
		{[]string{"-f", d.file("colour: red\n")}, exitUsage, "colour"},
		{[]string{"-f", d.file("key_columns: [name]\n")}, exitUsage, "cannot be used"},
		{[]string{"-f", file, "--sample", "2"}, exitUsage, "--sample"},
		{[]string{"-f", file, "--redis", "a:1", "--redis", "u:s3cret@b:1"}, exitUsage, "--redis takes only one value"},
		{[]string{"-f", file, "--from", "x"}, exitUsage, "--from"},
		{[]string{"-f", file, "--mysql", "u:s3cret@tcp(127.0.0.1:1)/shop"}, exitUnavailable, "MySQL cannot be reached"},
		{[]string{"-f", file, "--mysql", "nonsense s3cret"}, exitUsage, "mysql://user:password@host:port/database"},
		{[]string{"-f", file, "--redis", "127.0.0.1:1"}, exitUnavailable, "Redis cannot be reached"},
		{[]string{"-f", file, "--redis", "http://u:s3cret@x"}, exitUsage, "redis://"},
		{[]string{"-f", file, "--redis", "redis://u:x@y/s3cret@127.0.0.1:1/0"}, exitUnavailable, "no Redis listens"},
		{[]string{"-f", file, "--redis", "redis://u:12#s3cret@127.0.0.1:1/0"}, exitUnavailable, "no Redis listens"},
		{[]string{"-f", file, "--redis", "redis://u:12?s3cret@127.0.0.1:1/0"}, exitUnavailable, "no Redis listens"},
		{[]string{"-f", file, "--redis", "u:s3cret@127.0.0.1:1"}, exitUnavailable, "no Redis listens"},
		{[]string{"-f", file, "--redis", "rediss://" + d.redisAddr}, exitUnavailable, "Redis cannot be reached"}, // it does not support TLS
	} {
		text, code := d.once(c.args...)
		if code != c.code || !strings.Contains(text, c.say) || strings.Contains(text, "s3cret") {
			t.Errorf("%q: exit code %d, not %d with %q:\n%s", c.args, code, c.code, c.say, text)
		}
	}
	gone := filepath.Join(t.TempDir(), "gone.yaml")
	if err := os.WriteFile(gone, []byte("table: nothing\nprimary_key: [id]\ncolumns: [{name: id}]\nkey: \"x:{id}\"\nencoding: json\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if text, code := d.once("-f", gone); code != exitFailed || !strings.Contains(text, `no table "nothing"`) {
		t.Errorf("exit code %d:\n%s", code, text)
	}
	d.acl("%R~other:*", "+@read", "+@connection", "+time")
	if text, code := d.once("-f", file); code != exitFailed || !strings.Contains(text, "+@read") {
		t.Errorf("exit code %d:\n%s", code, text)
	}
}

func TestReconcile_LsShowsTheLatestWithTheirTrends(t *testing.T) {
	pool.Parallel(t)
	const all = historyShown + 5
	var newestFirst []api.Reconciliation
	for id := uint64(all); id > 0; id-- {
		newestFirst = append(newestFirst, api.Reconciliation{ID: id, Mapping: "a", State: "done", Counts: api.ReconciliationCounts{Differences: id}})
	}
	s := newServer(t, map[string]any{"GET /v1/reconciliations?limit=1000": api.Reconciliations{Reconciliations: newestFirst}})
	list := func(args ...string) string {
		var out strings.Builder
		c := &cli{getenv: func(string) string { return s.URL }, out: &out, err: io.Discard}
		if code := c.run(append([]string{"reconcile", "ls", "--timeout", "5s"}, args...)); code != 0 {
			t.Fatalf("%d: %s", code, out.String())
		}
		return out.String()
	}
	first := strings.Split(list(), "\n")[1]
	if !strings.HasPrefix(first, fmt.Sprint(all)) || !strings.Contains(first, "grew by 1") {
		t.Errorf("the first row is %s", first)
	}
	var shown api.Reconciliations
	if err := json.Unmarshal([]byte(list("--output", "json")), &shown); err != nil || len(shown.Reconciliations) != historyShown || shown.Reconciliations[0].ID != all {
		t.Errorf("%v: %+v", err, shown)
	}
}
