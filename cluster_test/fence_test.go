package cluster_test

import (
	"bufio"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/fence"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const (
	newsWithin = 60 * time.Second
	ofFirst    = 10 // what each holder adds to the balance
	ofSecond   = 100
)

// A process acquires a lock, reads a row and a key, and is stopped until its lease has expired. Another process gets
// the lock and does the same work. Then the first one continues with its next step, which is to write.
//
// This test checks G4.
func TestFence_StoppedHolder(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	for when, story := range map[string]func(*contest) result{"after": (*contest).wakeAfter, "before": (*contest).wakeBefore} {
		t.Run("is refused by the guards "+when+" its successor has written", func(t *testing.T) {
			t.Parallel()
			ended := story(newContest(t, c, writesGuarded))
			if ended.zombie.MySQL != outcomeFenced || ended.zombie.Redis != outcomeFenced {
				t.Errorf("its writes ended: MySQL %q, Redis %q", ended.zombie.MySQL, ended.zombie.Redis)
			}
			if ended.row != ofSecond || ended.cached != ofSecond {
				t.Errorf("the row holds %d and the key %d, not the %d of the second holder", ended.row, ended.cached, ofSecond)
			}
		})
	}
	// Negative control for the rule "read after the fence": a guard that has not seen the new token accepts the old
	// one, and the new holder overwrites a value that it has not read.
	t.Run("passes a guard that its successor has not advanced", func(t *testing.T) {
		t.Parallel()
		ended := newContest(t, c, writesLate).wakeBefore()
		if ended.zombie.MySQL != outcomeWritten || ended.zombie.Redis != outcomeWritten {
			t.Errorf("its writes ended: MySQL %q, Redis %q", ended.zombie.MySQL, ended.zombie.Redis)
		}
		if ended.row != ofSecond || ended.cached != ofSecond {
			t.Errorf("the row holds %d and the key %d: the rule has lost its reason", ended.row, ended.cached)
		}
	})
	// Negative control: a lock alone does not prevent lost updates, whichever lock service is used.
	t.Run("without guards overwrites its successor", func(t *testing.T) {
		t.Parallel()
		ended := newContest(t, c, writesBare).wakeAfter()
		if ended.zombie.MySQL != outcomeWritten || ended.zombie.Redis != outcomeWritten {
			t.Errorf("its writes ended: MySQL %q, Redis %q", ended.zombie.MySQL, ended.zombie.Redis)
		}
		if ended.row != ofFirst || ended.cached != ofFirst {
			t.Errorf("the row holds %d and the key %d: no update was lost, so the guards have nothing to show", ended.row, ended.cached)
		}
	})
	t.Run("that looks at its lock sees the loss at once", func(t *testing.T) {
		t.Parallel()
		ended := newContest(t, c, writesHeld).wakeAfter()
		if ended.zombie.LostErr == "" || !ended.zombie.Done {
			t.Errorf("Err said %q, Done closed: %v", ended.zombie.LostErr, ended.zombie.Done)
		}
		if ended.zombie.MySQL != outcomeSkipped || ended.row != ofSecond || ended.cached != ofSecond {
			t.Errorf("its write ended %q, the row holds %d and the key %d", ended.zombie.MySQL, ended.row, ended.cached)
		}
	})
}

// contest is a row and a key that two holders of one lock change.
type contest struct {
	*testing.T
	db    *sql.DB
	cache *redis.Client
	holding
}

// result has the last report of the stopped holder, and the final values.
type result struct {
	zombie      news
	row, cached int64
}

func newContest(t *testing.T, c *harness.Cluster, writes string) *contest {
	t.Helper()
	servers := services.Require(t)
	db, err := sql.Open("mysql", servers.MySQLDSN)
	if err != nil {
		t.Fatal(err)
	}
	k := &contest{T: t, db: db, cache: redis.NewClient(&redis.Options{Addr: servers.RedisAddr}), holding: holding{Addrs: c.Addrs(), Token: c.Config().Token, DSN: servers.MySQLDSN,
		Redis: servers.RedisAddr, Key: servers.Prefix + "balance", Lock: servers.Prefix, Writes: writes}}
	t.Cleanup(func() { _ = k.db.Close(); _ = k.cache.Close() })
	for _, statement := range []string{
		"CREATE TABLE accounts (id BIGINT PRIMARY KEY, balance BIGINT NOT NULL, " + fence.ColumnSchema + ") ENGINE=InnoDB",
		"INSERT INTO accounts (id, balance) VALUES (1, 0)",
	} {
		services.Exec(t, db, statement)
	}
	if err := k.cache.Set(t.Context(), k.Key, 0, 0).Err(); err != nil {
		t.Fatal(err)
	}
	return k
}

// wakeAfter resumes the first holder after the second one has written.
func (k *contest) wakeAfter() (ended result) {
	k.Helper()
	first, second := k.change()
	second.finish()
	first.signal(syscall.SIGCONT)
	ended.zombie = first.await()
	return k.look(ended)
}

// wakeBefore resumes the first holder after the second one has read, but before it writes.
func (k *contest) wakeBefore() (ended result) {
	k.Helper()
	first, second := k.change()
	first.signal(syscall.SIGCONT)
	ended.zombie = first.await()
	second.finish()
	return k.look(ended)
}

// change lets a holder read, and stops it. It returns when another holder has the lock and has read the same values.
func (k *contest) change() (first, second *holder) {
	k.Helper()
	first = k.start(ofFirst)
	before := first.await()
	first.stop()
	first.write() // it continues with this input when it is resumed
	stopped := time.Now()
	second = k.start(ofSecond)
	taken := second.await()
	k.Logf("token %d was taken from token %d after %s", taken.Token, before.Token, time.Since(stopped).Round(time.Millisecond))
	if before.Row != 0 || before.Cached != 0 || taken.Row != 0 || taken.Cached != 0 || taken.Token <= before.Token {
		k.Fatalf("the holders began with %+v and %+v", before, taken)
	}
	return first, second
}

// look adds the final values of the row and the key.
func (k *contest) look(ended result) result {
	k.Helper()
	if err := k.db.QueryRowContext(k.Context(), balanceOnly).Scan(&ended.row); err != nil {
		k.Fatal(err)
	}
	var err error
	if ended.cached, err = k.cache.Get(k.Context(), k.Key).Int64(); err != nil {
		k.Fatal(err)
	}
	return ended
}

// holder is a process that runs a holding.
type holder struct {
	*testing.T
	command *exec.Cmd
	in      io.WriteCloser
	out     *os.File
	lines   *bufio.Scanner
}

func (k *contest) start(add int64) *holder {
	k.Helper()
	k.Add = add
	text, err := json.Marshal(k.holding)
	if err != nil {
		k.Fatal(err)
	}
	executable, err := os.Executable()
	if err != nil {
		k.Fatal(err)
	}
	out, into, err := os.Pipe()
	if err != nil {
		k.Fatal(err)
	}
	defer func() { _ = into.Close() }() // the process has its own copy
	h := &holder{T: k.T, command: exec.Command(executable), out: out, lines: bufio.NewScanner(out)}
	h.command.Env = append(os.Environ(), envHolder+"="+string(text))
	h.command.Stdout, h.command.Stderr = into, os.Stderr
	if h.in, err = h.command.StdinPipe(); err != nil {
		k.Fatal(err)
	}
	if err := h.command.Start(); err != nil {
		k.Fatal(err)
	}
	k.Cleanup(func() {
		_ = h.command.Process.Kill()
		_ = h.command.Wait() // it was killed, or has ended
		_ = out.Close()
	})
	return h
}

// await returns the next report of the holder.
func (h *holder) await() (n news) {
	h.Helper()
	if err := h.out.SetReadDeadline(time.Now().Add(newsWithin)); err != nil {
		h.Fatal(err)
	}
	if !h.lines.Scan() {
		h.Fatalf("the holder said nothing: %v", h.lines.Err())
	}
	if err := json.Unmarshal(h.lines.Bytes(), &n); err != nil {
		h.Fatalf("%s: %v", h.lines.Text(), err)
	}
	return n
}

// write lets the holder continue with its write.
func (h *holder) write() {
	h.Helper()
	if _, err := fmt.Fprintln(h.in); err != nil {
		h.Fatal(err)
	}
}

// finish lets a holder write, and checks that nothing was refused.
func (h *holder) finish() {
	h.Helper()
	h.write()
	if wrote := h.await(); wrote.MySQL != outcomeWritten || wrote.Redis != outcomeWritten {
		h.Fatalf("the rightful holder: %+v", wrote)
	}
}

// stop returns when the system has stopped the process.
func (h *holder) stop() {
	h.Helper()
	h.signal(syscall.SIGSTOP)
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(h.command.Process.Pid, &status, syscall.WUNTRACED, nil); err != nil || !status.Stopped() {
		h.Fatalf("the holder did not stop: %v, %v", status, err)
	}
}

func (h *holder) signal(s syscall.Signal) {
	h.Helper()
	if err := h.command.Process.Signal(s); err != nil {
		h.Fatal(err)
	}
}
