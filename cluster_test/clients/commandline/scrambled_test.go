package commandline

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/scramble"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// buildScrambled returns a folder with a node and a command line whose explanations, statuses and refusals are gibberish.
func buildScrambled(t *testing.T) (folder string) {
	t.Helper()
	root := harness.Root(t)
	overlay := scramble.Overlay(t, root+"/fsm/*.go", root+"/internal/explain/*.go", root+"/httpapi/refusal_words.go",
		root+"/internal/cache/health/*.go", root+"/internal/cache/doubt/*.go", root+"/internal/cache/observe/*.go")

	folder = t.TempDir()
	build := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-ldflags=-s -w", "-overlay", overlay, "-o", folder, "./cmd/node", "./cmd/quiesce")
	build.Dir = root
	harness.Finish(t, build).Want(t, 0)
	return folder
}

// Scripts branch on the exit codes of docs/cli.md, so a build in which the sentences are gibberish must have them too.
func TestExitCodes_DependOnNoSentence(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	programs := buildScrambled(t)
	place := ownPlace(t)
	w := newTable(t, place)
	w.exec(services.MarkerTable)
	w.exec("INSERT INTO items VALUES (1, 'one', 1), (2, 'two', 2)")

	c := harness.Start(t, harness.Options{Nodes: 1, Binary: filepath.Join(programs, "node"), MySQL: place.MySQLDSN, Outbox: place.MySQLDSN,
		Redis: place.RedisAddr, Settings: map[string]string{"reconcile": "{spot_checks_per_second: 0}"}})
	shell := harness.Shell{Dir: t.TempDir()}.With(c.Env()...).With(harness.Path(programs), "QUIESCE_MYSQL_DSN="+place.MySQLDSN)
	want := func(code int, script string, parts ...string) {
		t.Helper()
		shell.Run(t, script).Want(t, code, parts...)
	}

	want(0, "quiesce why cluster", "xxxxxx", "!quorum")
	want(0, "quiesce status --check")
	want(66, "quiesce cache status --check")
	want(1, "quiesce cache repair missing")
	want(67, "QUIESCE_TOKEN=$(quiesce token new reader 'read:*') quiesce outbox pause --all")
	want(75, "quiesce lock run job -- quiesce lock run job --wait 0 -- true")

	// A wrong key is found and repaired.
	want(0, "quiesce cache add items && quiesce cache wait items")
	want(0, "quiesce reconciliation run items")
	if err := w.cache.Set(t.Context(), "items:1", `{"id":1,"name":"one","n":7}`, 0).Err(); err != nil {
		t.Fatal(err)
	}
	want(1, "quiesce key check items 1")
	want(65, "quiesce reconciliation run items")
	want(65, "quiesce cache status --check")
	want(65, "quiesce cache repair items")
	want(0, "quiesce cache wait items && quiesce key check items 1")

	// A pause holds a change back.
	want(0, "quiesce outbox pause --mapping items")
	w.exec("UPDATE items SET n = 8 WHERE id = 2")
	want(75, "quiesce cache wait items --within 2s")
	want(0, "quiesce outbox resume --mapping items && quiesce cache wait items")

	// A migration stops the cache until it is taken back.
	w.exec("ALTER TABLE items RENAME COLUMN n TO amount")
	want(75, "quiesce cache wait items --within 5s")
	want(65, "quiesce why --check")
	w.exec("ALTER TABLE items RENAME COLUMN amount TO n")
	c.Await("the cache to recover", func() error { return shell.Run(t, "quiesce cache wait items").Check(0) })
	want(0, "quiesce cache rm items --keys")

	c.Nodes[0].Kill()
	want(69, "quiesce --timeout 1s lock ls")
}
