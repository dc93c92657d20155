package replica_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
)

func (c *cluster) backup(n *node) []byte {
	c.t.Helper()
	b, err := n.Backup(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	var out bytes.Buffer
	if err := b.Write(&out); err != nil {
		c.t.Fatal(err)
	}
	return out.Bytes()
}

func (c *cluster) restore(n *node, backup []byte) replica.Restored {
	c.t.Helper()
	out, err := n.Restore(c.t.Context(), bytes.NewReader(backup), replica.RestoreOptions{})
	if err != nil {
		c.t.Fatal(err)
	}
	return out
}

// sameEverywhere waits until all running nodes have applied the same entries. Their states must then be equal.
func (c *cluster) sameEverywhere() {
	c.t.Helper()
	harness.UntilExplained(c.t, "the same entries everywhere", func() (bool, string) {
		st := c.leader().Status(c.t.Context())
		for _, n := range st.Nodes {
			switch {
			case n.Status == "alive" && n.Applied != st.Applied:
				return false, fmt.Sprintf("%+v", st.Nodes)
			case n.Status == "alive" && n.Digest != st.Digest:
				c.t.Fatalf("the states differ at one index: %+v", st.Nodes)
			}
		}
		return true, ""
	})
}

func (c *cluster) take(n *node, name string) uint64 {
	return c.must(n, acquire("a", name))[0].Lock.Grants[0].Token
}

func TestRestore_BackupTakesThePlaceOfTheStateOnEveryNode(t *testing.T) {
	t.Parallel()
	for _, kind := range []store.Kind{store.WAL, store.BoltDB} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3, nil)
			c.kind = kind
			c.startAll()
			lead := c.leader()
			c.must(lead, open("a"))
			c.take(lead, "before")
			backup := c.backup(lead)
			c.must(lead, open("b"))
			last := c.take(lead, "after")
			was := lead.Status(t.Context())

			got := c.restore(lead, backup)
			if got.Token < last+fsm.RestoreTokenJump || got.Revision <= was.Revision || got.Sessions != 1 || got.Locks != 1 || got.Of.Cluster != was.ClusterID {
				t.Errorf("after token %d and revision %d: %+v", last, was.Revision, got)
			}
			leases, err := lead.Keepalive(t.Context(), []string{"a", "b"})
			if err != nil || leases[0].Gone || !leases[1].Gone {
				t.Errorf("keepalives after the restore: %+v %v", leases, err)
			}
			if token := c.take(lead, "anew"); token <= got.Token {
				t.Errorf("token %d after %d", token, got.Token)
			}
			c.sameEverywhere()
			for _, n := range c.nodes {
				c.stop(n)
			}
			c.startAll()
			c.leader().View(func(s *fsm.State) {
				before, after, anew := s.Holders("before"), s.Holders("after"), s.Holders("anew")
				if before != 1 || after != 0 || anew != 1 || s.Token() <= got.Token {
					t.Errorf("after a restart: holders of before %d, after %d, anew %d, token %d", before, after, anew, s.Token())
				}
			})
			c.sameEverywhere()
		})
	}
}

// After the restore, the log on the other nodes does not continue that of a follower that was down.
func TestRestore_NodeThatWasDownFollows(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	lead, down := c.leader(), c.follower()
	c.must(lead, open("a"))
	backup := c.backup(lead)
	c.stop(down)
	c.take(lead, "after")
	c.restore(lead, backup)
	c.take(lead, "anew")
	c.ready(c.start(down.id))
	c.sameEverywhere()
}

// A request that is under way during a restore is either applied or not, and no token is granted twice.
func TestRestore_UnderLoadGivesNoTokenTwice(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	lead := c.leader()
	c.must(lead, open("a"))
	backup := c.backup(lead)
	ctx, cancel := context.WithCancel(t.Context())
	var load sync.WaitGroup
	var mu sync.Mutex
	given, high := map[uint64]string{}, uint64(0)
	for w := range 8 {
		load.Go(func() {
			pace := time.NewTicker(2 * time.Millisecond) // during a restore, requests are refused at once; without a pause, they would leave the cluster no processor time
			defer pace.Stop()
			for i := 0; ctx.Err() == nil; i++ {
				<-pace.C
				name := fmt.Sprintf("%d/%d", w, i)
				results, err := lead.Propose(ctx, acquire("a", name))
				if err != nil {
					continue
				}
				mu.Lock()
				token := results[0].Lock.Grants[0].Token
				if other := given[token]; other != "" {
					t.Errorf("token %d was given for %s and for %s", token, other, name)
				}
				given[token], high = name, max(high, token)
				mu.Unlock()
			}
		})
	}
	enough := func(n int) {
		harness.UntilExplained(t, "load", func() (bool, string) {
			mu.Lock()
			defer mu.Unlock()
			return len(given) >= n, fmt.Sprint(len(given), " of ", n)
		})
	}
	enough(50)
	for range 3 {
		mu.Lock()
		before := high
		mu.Unlock()
		if got := c.restore(lead, backup); got.Token <= before {
			t.Errorf("the restore went to token %d, %d had been given", got.Token, before)
		}
		mu.Lock()
		n := len(given)
		mu.Unlock()
		enough(n + 50)
	}
	cancel()
	load.Wait()
	t.Logf("%d tokens", len(given))
	c.sameEverywhere()
}

// After a restore, a session of the backup lives for its TTL, and not much longer if it gets no keepalives.
func TestRestore_SessionsEndTheirTTLAfterIt(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	lead := c.leader()
	c.must(lead, fsm.Op{Command: fsm.OpenSession{ID: "dead", TTLMs: 10_000}}, fsm.Op{Command: fsm.OpenSession{ID: "kept", TTLMs: 10_000}})
	backup := c.backup(lead)
	c.must(lead, fsm.Op{Command: fsm.CloseSession{ID: "dead"}})
	begun := time.Now()
	c.restore(lead, backup)
	late, restored := harness.Lateness(t), time.Now()
	harness.UntilExplained(t, "the session to end that nobody keeps", func() (bool, string) {
		now := c.leader()
		if leases, err := now.Keepalive(t.Context(), []string{"kept"}); err == nil && leases[0].Gone {
			t.Fatal("the kept session ended")
		}
		lives := false
		now.View(func(s *fsm.State) { _, lives = s.Session("dead") })
		return !lives, "it lives"
	})
	if took := time.Since(begun); took < 10*time.Second {
		t.Errorf("a session with a TTL of 10 s ended %s after the restore began", took)
	}
	if took := time.Since(restored); took > 20*time.Second+late() {
		t.Errorf("a session with a TTL of 10 s ended %s after the restore", took)
	}
}

func TestRestore_RefusedChangesNothing(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	lead := c.leader()
	c.must(lead, open("a"))
	backup := c.backup(lead)
	digest := lead.Status(t.Context()).Digest
	for name, tc := range map[string]struct {
		stream []byte
		code   string
	}{
		"cut":   {backup[:len(backup)-1], replica.CodeBackupDamaged},
		"empty": {nil, replica.CodeBackupDamaged},
		"newer": {bytes.Replace(backup, []byte("BACKUP 1"), []byte("BACKUP 9"), 1), replica.CodeBackupNewer},
	} {
		_, err := lead.Restore(t.Context(), bytes.NewReader(tc.stream), replica.RestoreOptions{})
		if refused := (*replica.RefusedError)(nil); !errors.As(err, &refused) || refused.Code != tc.code {
			t.Errorf("%s: %v", name, err)
		}
	}
	if out, err := lead.Restore(t.Context(), bytes.NewReader(backup), replica.RestoreOptions{DryRun: true}); err != nil || out.Token < fsm.RestoreTokenJump || out.Sessions != 1 {
		t.Errorf("a dry run: %+v %v", out, err)
	}
	if _, err := c.follower().Restore(t.Context(), bytes.NewReader(backup), replica.RestoreOptions{}); !errors.Is(err, replica.ErrNotApplied) {
		t.Errorf("at a follower: %v", err)
	}
	if _, err := c.follower().Backup(t.Context()); !errors.Is(err, replica.ErrNotApplied) {
		t.Errorf("a backup of a follower: %v", err)
	}
	if now := lead.Status(t.Context()).Digest; now != digest {
		t.Error("a refused restore changed the state")
	}
}

func TestRestore_OneAtATime(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, nil)
	c.startAll()
	lead := c.leader()
	backup := c.backup(lead)
	stream, feed := io.Pipe()
	first := make(chan error, 1)
	go func() {
		_, err := lead.Restore(t.Context(), stream, replica.RestoreOptions{})
		first <- err
	}()
	if _, err := feed.Write(backup[:10]); err != nil { // this was read, so the first restore is running
		t.Fatal(err)
	}
	var refused *replica.RefusedError
	if _, err := lead.Restore(t.Context(), bytes.NewReader(backup), replica.RestoreOptions{}); !errors.As(err, &refused) || refused.Code != replica.CodeRestoreRunning {
		t.Errorf("a second restore: %v", err)
	}
	go func() { _, _ = feed.Write(backup[10:]); _ = feed.Close() }()
	if err := <-first; err != nil {
		t.Error(err)
	}
}

// onMessage calls a function before a certain message is logged.
type onMessage struct {
	slog.Handler
	message string
	call    func()
}

func (h onMessage) Enabled(context.Context, slog.Level) bool { return true }

func (h onMessage) Handle(ctx context.Context, r slog.Record) error {
	if r.Message == h.message {
		h.call()
	}
	if !h.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h onMessage) WithAttrs(a []slog.Attr) slog.Handler {
	h.Handler = h.Handler.WithAttrs(a)
	return h
}

// If a leader is cut off in the middle of a restore, it has a state that the other nodes will never have. It must end,
// and must not start again with this state.
func TestRestore_LeaderCutOffInTheMiddleNeverServesWhatOthersLack(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	network := newNetwork()
	c := newCluster(t, 3, func(cfg *replica.Config) {
		network.tune(cfg)
		addr := cfg.PeerAddr
		cfg.Logger = slog.New(onMessage{cfg.Logger.Handler(), "restoring a backup", func() { network.isolate(addr) }})
	})
	c.startAll()
	lead := c.leader()
	c.must(lead, open("a"))
	backup := c.backup(lead)
	c.take(lead, "after")
	if _, err := lead.Restore(t.Context(), bytes.NewReader(backup), replica.RestoreOptions{}); err == nil || errors.Is(err, replica.ErrNotApplied) {
		t.Errorf("the outcome of a restore that nobody else heard of: %v", err)
	}
	if err := lead.fault(); !errors.Is(err, replica.ErrRestoreUnfinished) {
		t.Errorf("the node goes on: %v", err)
	}
	c.stop(lead)
	if r, err := replica.Open(c.config(lead.id, lead.dir, lead)); !errors.Is(err, store.ErrRejoin) {
		t.Errorf("it starts again: %v", err)
		_ = r.Close()
	}
	next := c.leader()
	next.View(func(s *fsm.State) {
		if s.Holders("after") != 1 {
			t.Error("the others lost what was acknowledged before a restore that did not take place")
		}
	})
	c.sameEverywhere()
}

// The state of a single node cannot differ from that of others.
func TestRestore_SingleNodeGoesOnAfterACrashInTheMiddle(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, nil)
	c.startAll()
	lead := c.leader()
	c.must(lead, open("a"))
	backup := c.backup(lead)
	c.take(lead, "after")
	c.restore(lead, backup)
	if err := lead.MarkRestoring(1); err != nil {
		t.Fatal(err)
	}
	c.stop(lead)
	c.ready(c.start(lead.id))
	c.take(c.leader(), "anew")
}

// from returns a backup as if another cluster had made it.
func from(t *testing.T, backup []byte, of fsm.Origin) []byte {
	t.Helper()
	state, _, err := fsm.ReadBackup(bytes.NewReader(backup))
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	if err := state.WriteBackup(&out, of); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func (n *node) newestAuditEntry() (newest fsm.AuditEntry) {
	n.View(func(s *fsm.State) { s.AuditEntries(0, func(a fsm.AuditEntry) bool { newest = a; return false }) })
	return newest
}

func TestRestore_AnotherClustersBackupNeedsAWord(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, func(cfg *replica.Config) { cfg.Cluster = "production" })
	c.startAll()
	lead := c.leader()
	c.must(lead, open("a"))
	taken := time.Date(2026, 2, 3, 4, 5, 6, 0, time.UTC)
	backup := from(t, c.backup(lead), fsm.Origin{Cluster: "c-7", Name: "staging", WallMs: uint64(taken.UnixMilli())})
	for _, dry := range []bool{true, false} {
		var refused *replica.RefusedError
		_, err := lead.Restore(t.Context(), bytes.NewReader(backup), replica.RestoreOptions{DryRun: dry})
		if !errors.As(err, &refused) || refused.Code != replica.CodeBackupForeign {
			t.Fatalf("dry run %v: %v", dry, err)
		}
		for _, want := range []string{`cluster "staging" (c-7), taken at 2026-02-03T04:05:06Z`, `cluster "production"`, "quiesce backup restore FILE --foreign"} {
			if !strings.Contains(refused.Detail, want) {
				t.Errorf("no %s in: %s", want, refused.Detail)
			}
		}
	}
	out, err := lead.Restore(t.Context(), bytes.NewReader(backup), replica.RestoreOptions{Foreign: true, AuditEntry: fsm.AuditEntry{Action: "cluster.restore", Reason: "lost"}})
	if err != nil || out.Of.Name != "staging" {
		t.Fatalf("%+v, %v", out, err)
	}
	if act := lead.newestAuditEntry(); !strings.Contains(act.Subject, "staging") || act.Reason != "lost" || len(act.Details) != 1 || !strings.Contains(act.Details[0], out.Saved) {
		t.Errorf("the audit says %+v", act)
	}
}

func TestRestore_ReplacedStateIsSavedFirst(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, nil)
	c.startAll()
	lead := c.leader()
	early := c.backup(lead)
	c.must(lead, open("a"))
	out := c.restore(lead, early)
	if lead.sessions() != 0 {
		t.Fatalf("%d sessions after the restore", lead.sessions())
	}
	saved, err := os.ReadFile(out.Saved)
	if err != nil {
		t.Fatal(err)
	}
	c.restore(lead, saved)
	if lead.sessions() != 1 {
		t.Error("the saved state lacks the session that the restore removed")
	}

	folder := filepath.Dir(out.Saved)
	if err := errors.Join(os.RemoveAll(folder), os.WriteFile(folder, nil, 0o600)); err != nil { // no file can be created in it
		t.Fatal(err)
	}
	var refused *replica.RefusedError
	if _, err := lead.Restore(t.Context(), bytes.NewReader(early), replica.RestoreOptions{}); !errors.As(err, &refused) || refused.Code != replica.CodeStateUnsaved ||
		!strings.Contains(refused.Detail, folder) {
		t.Errorf("the present state cannot be saved: %v", err)
	}
	c.apply(open("b")) // it still leads
	if lead.sessions() != 2 {
		t.Errorf("%d sessions after a refused restore", lead.sessions())
	}
	if out, err := lead.Restore(t.Context(), bytes.NewReader(early), replica.RestoreOptions{Unsaved: true}); err != nil || out.Saved != "" || lead.sessions() != 0 {
		t.Errorf("%+v, %v", out, err)
	}
}

func (n *node) sessions() (count int) {
	n.View(func(s *fsm.State) { count, _, _ = s.Held() })
	return count
}
