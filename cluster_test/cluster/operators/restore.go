package operators

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// job is the lock of the commands.
const job = "nightly"

// command starts the command line in the background.
func (w *world) command(args ...string) *harness.Process {
	binary, env := w.program()
	return harness.Exec(w.t, binary, filepath.Join(w.t.TempDir(), "command.log"), env, args...)
}

// awaitQueue waits until n commands wait for the lock.
func (w *world) awaitQueue(n int) {
	w.c.Await(fmt.Sprintf("%d in the queue of %s", n, job), func() error {
		var page api.Locks
		answer, err := w.c.Caller().Do(w.t.Context(), harness.Request{Method: http.MethodGet, Path: "/v1/locks?name=" + url.QueryEscape(job)})
		if err == nil {
			err = answer.Into(&page)
		}
		if err == nil && (len(page.Locks) == 0 || page.Locks[0].Waiting != n) {
			err = fmt.Errorf("%+v", page.Locks)
		}
		return err
	})
}

// queue starts a command that holds the lock until it gets a signal, and one that waits for the lock and then creates
// the file done.
func (w *world) queue() (holder, waiter *harness.Process, done string) {
	done = filepath.Join(w.t.TempDir(), "done")
	holder = w.command("lock", "run", job, "--", "sleep", "300")
	w.c.Await("a holder", func() error {
		if out, _ := w.run("lock", "ls", job); !strings.Contains(out, "exclusive") {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	waiter = w.command("lock", "run", job, "--ttl", "2s", "--", "touch", done)
	w.awaitQueue(1)
	return holder, waiter, done
}

// served fails unless the waiter gets the lock and creates its file.
func (w *world) served(waiter *harness.Process, done string) {
	if code := waiter.Wait(w.t, harness.ReadyWithin); code != 0 {
		w.t.Errorf("the waiting lock run exits with %d: %s", code, waiter.Output())
	}
	if _, err := os.Stat(done); err != nil {
		w.t.Errorf("the job was not done: %v", err)
	}
}

func restoreWhileWaiting(w *world) {
	w.start(nil)
	backup := filepath.Join(w.t.TempDir(), "backup")
	if out, code := w.run("backup", "save", backup); code != 0 {
		w.t.Fatalf("no backup: %s", out)
	}
	_, waiter, done := w.queue()
	if out, code := w.run("backup", "restore", backup, "--reason", "bad deploy"); code != 0 {
		w.t.Fatalf("no restore: %s", out)
	}
	w.served(waiter, done)
}

func pauseWhileWaiting(w *world) {
	w.start(nil)
	holder, waiter, done := w.queue()
	if err := waiter.Signal(syscall.SIGSTOP); err != nil {
		w.t.Fatal(err)
	}
	w.awaitQueue(0)
	if err := waiter.Signal(syscall.SIGCONT); err != nil {
		w.t.Fatal(err)
	}
	w.awaitQueue(1)
	if err := holder.Signal(syscall.SIGTERM); err != nil {
		w.t.Fatal(err)
	}
	w.served(waiter, done)
}

// restoreStaging restores the wrong file, a backup of another cluster. The cluster refuses it, until the operator
// insists. Then the replaced state is in the file that the restore named, and can be restored.
func restoreStaging(w *world) {
	w.start(nil)
	w.c.AwaitSameState()
	staging := harness.Start(w.t, harness.Options{Binary: w.node, Nodes: 1, Settings: map[string]string{"min_voters": "1"}})
	file := filepath.Join(w.t.TempDir(), "staging.backup")
	if err := os.WriteFile(file, staging.Backup(staging.Leader()), 0o600); err != nil {
		w.t.Fatal(err)
	}
	if out, code := w.run("backup", "restore", file, "--reason", "bad deploy"); code == 0 || !strings.Contains(out, "--foreign") {
		w.t.Errorf("the backup of another cluster: exit %d, %s", code, out)
	}
	w.complete()
	out, code := w.run("backup", "restore", file, "--reason", "bad deploy", "--foreign", "-o", "json")
	var restored api.Restored
	if err := json.Unmarshal([]byte(out), &restored); code != 0 || err != nil || restored.Saved == "" {
		w.t.Fatalf("exit %d, %v: %s", code, err, out)
	}
	if out, code := w.run("backup", "restore", restored.Saved, "--reason", "it was the wrong file"); code != 0 {
		w.t.Fatalf("the replaced state: exit %d, %s", code, out)
	}
}
