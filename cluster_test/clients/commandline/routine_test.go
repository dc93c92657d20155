package commandline

import (
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/cluster/clusterkey"
)

// hangUp gives each node more settings, and waits until it has said so once more after SIGHUP.
func hangUp(c *harness.Cluster, settings map[string]string, says string) {
	for _, n := range c.Nodes {
		before := strings.Count(n.Output(), says)
		maps.Copy(n.Settings, settings)
		n.Write()
		n.Signal(syscall.SIGHUP)
		c.Await(n.ID+" to say "+says, func() error {
			if strings.Count(n.Output(), says) == before {
				return errors.New("not yet")
			}
			return nil
		})
	}
}

func TestHangup_ClusterGainsAndChangesItsServersWithoutARestart(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	place, q := ownPlace(t), newCLI(t, c)
	w := newTable(t, place)
	w.exec("INSERT INTO items VALUES (1, 'one', 0)")
	var told atomic.Int32
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { told.Add(1) }))
	defer hook.Close()
	follows := func(get func() string, n int) {
		t.Helper()
		w.exec(fmt.Sprint("UPDATE items SET n = ", n))
		c.Await("the row to reach Redis", func() error {
			if got := get(); got != fmt.Sprintf(`{"id":1,"n":%d}`, n) {
				return fmt.Errorf("it holds %q", got)
			}
			return nil
		})
	}
	first := func() string { return w.cache.Get(t.Context(), "items:1").Val() }

	hangUp(c, map[string]string{"sources": fmt.Sprintf("{main: {dsn: %q, outbox: {dsn: %[1]q}}}", place.MySQLDSN),
		"targets": fmt.Sprintf("{cache: {addr: %q}}", place.RedisAddr)}, `changed="sources, targets"`)
	c.Await("all nodes to publish the target", func() error {
		var listed api.Targets
		if c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/targets"}, &listed); len(listed.Targets) != 1 || len(listed.Targets[0].Nodes) != 3 {
			return fmt.Errorf("%+v", listed)
		}
		return nil
	})
	q.must(t, 0, "--timeout", "1m", "cache", "add", "items", "--columns", "id,n", "--mysql", place.MySQLDSN)
	follows(first, 1)

	hangUp(c, map[string]string{"targets": "{cache: {adr: x}}"}, "targets.cache.adr: unknown setting; did you mean addr?")
	follows(first, 2)
	c.Shell().Run(t, "quiesce why").Want(t, 0, "could not reload its configuration", "did you mean addr?")
	c.Shell().Run(t, "quiesce status -o json").Want(t, 0, `"notices"`) // as a warning, it would fail the check of a rolling restart

	next := services.OwnRedis(t)
	hangUp(c, map[string]string{"targets": fmt.Sprintf("{cache: {addr: %q}}", next.Addr), "webhooks": fmt.Sprintf("[{url: %q, lag: 1s}]", hook.URL)},
		`changed="targets, webhooks"`)
	follows(func() string { return next.Get("items:1") }, 3)
	if out := c.Shell().Must(t, "quiesce why"); strings.Contains(out, "could not reload") {
		t.Errorf("the warning outlasts a successful reload:\n%s", out)
	}
	if got := first(); got != `{"id":1,"n":2}` {
		t.Errorf("the former target holds %s", got)
	}
	q.must(t, 0, "outbox", "pause", "--mapping", "items", "--reason", "test")
	w.exec("UPDATE items SET n = 4")
	c.Await("the new webhook to be told", func() error {
		if told.Load() == 0 {
			return errors.New("not yet")
		}
		return nil
	})
}

func TestHangup_NoChangeIsLostWhileTheTasksAreReplaced(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const rows = 200
	place := ownPlace(t)
	w := newTable(t, place)
	c := harness.Start(t, harness.Options{MySQL: place.MySQLDSN, Outbox: place.MySQLDSN, Redis: place.RedisAddr})
	newCLI(t, c).must(t, 0, "--timeout", "1m", "cache", "add", "items", "--columns", "id,n", "--mysql", place.MySQLDSN)
	var reloaded atomic.Bool
	var writer sync.WaitGroup
	last := map[int]int{}
	writer.Go(func() {
		for n := 0; n < rows || !reloaded.Load(); n++ {
			if _, err := w.db.ExecContext(t.Context(), "REPLACE INTO items VALUES (?, '', ?)", n%rows, n); err != nil {
				t.Error(err)
				return
			}
			last[n%rows] = n
		}
	})
	stop := func() { reloaded.Store(true); writer.Wait() }
	defer stop()
	for i := range 10 {
		hangUp(c, map[string]string{"reconcile": fmt.Sprintf("{backlog_max: %d}", 60_000+i)}, "changed=reconcile")
	}
	stop()
	c.Await("the last changes to reach Redis", func() error {
		for id, n := range last {
			if got := w.cache.Get(t.Context(), fmt.Sprint("items:", id)).Val(); got != fmt.Sprintf(`{"id":%d,"n":%d}`, id, n) {
				return fmt.Errorf("row %d has %d, and its key %s", id, n, got)
			}
		}
		return nil
	})
}

func TestBackup_EachNodeWritesOneThatCanBeRestored(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c, dir := harness.Start(t, harness.Options{}), t.TempDir()
	q := newCLI(t, c)
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Body: map[string]int{"ttl_ms": 600_000}}, nil)
	c.AwaitSameState()
	hangUp(c, map[string]string{"backup": fmt.Sprintf("{dir: %q, every: 1d, keep: 2}", dir)}, "backup written and verified")
	files, _ := filepath.Glob(filepath.Join(dir, "*"))
	if len(files) != 3 {
		t.Fatalf("three nodes have written %q", files)
	}
	for _, file := range files {
		if out := q.must(t, 0, "backup", "restore", file, "--dry-run"); !strings.Contains(out, "sessions: 1") {
			t.Errorf("%s: want a backup with 1 session, got:\n%s", file, out)
		}
	}
}

func TestCheck_FindsWhatWouldFailAfterARestart(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	place := ownPlace(t)
	db, err := sql.Open("mysql", place.MySQLDSN)
	if err == nil {
		_, err = db.ExecContext(t.Context(), services.MarkerTable) // a MySQL without GTIDs needs it
		err = errors.Join(err, db.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	c := harness.Start(t, harness.Options{MySQL: place.MySQLDSN, Outbox: place.MySQLDSN, Binlog: place.MySQLDSN, Redis: place.RedisAddr})
	n := c.Nodes[0]
	check := func(code int, flags []string, lines ...string) {
		t.Helper()
		n.Write()
		command := exec.CommandContext(t.Context(), n.Binary, append([]string{"check", "--config", n.Config()}, flags...)...)
		out, _ := command.CombinedOutput()
		for _, line := range lines {
			if command.ProcessState.ExitCode() != code || !regexp.MustCompile("(?m)^"+line).Match(out) || strings.Contains(string(out), "s3cret") {
				t.Errorf("exit code %d, want %d and %s in\n%s", command.ProcessState.ExitCode(), code, line, out)
			}
		}
	}
	check(0, nil, "ok +data_dir .* node n1", "ok +expect n2 .* has the cluster key", "ok +sources.main +logged in", "ok +targets.cache",
		"(ok|warning) +sources.main.binlog", "warning +sources.main.outbox .*tables are missing")
	check(1, []string{"--data-dir", c.Nodes[1].Dir, "--backup-dir", n.Config()}, `FAILED +data_dir .*"n2"`, "FAILED +backup.dir .*no folder")
	check(64, []string{"--log-level", "loud"}, "quiesce-node: log_level")

	c.Nodes[2].Kill()
	check(0, nil, "warning +expect n3 .*refused")

	_, server, _ := strings.Cut(place.MySQLDSN, "@")
	n.Settings["sources"] = fmt.Sprintf("{main: {dsn: %q, outbox: {dsn: %q}, binlog: {dsn: %[2]q}}}", place.MySQLDSN, "nobody:s3cret@"+server)
	n.Settings["targets"] = fmt.Sprintf("{cache: {addr: %q, username: nobody, password: s3cret}}", place.RedisAddr)
	n.SetKeys(clusterkey.New())
	check(1, nil, "ok +sources.main ", "FAILED +sources.main.outbox .*denied", "FAILED +sources.main.binlog .*refuses",
		"FAILED +targets.cache .*refuses the user name or the password", "FAILED +expect n2 .*does not prove a key")
}
