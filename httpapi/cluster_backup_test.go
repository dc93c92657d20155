package httpapi

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

// keeper is a Backups that returns one text and stores another.
type keeper struct {
	text, restored string
	how            replica.RestoreOptions
	err            error // Restore returns it after it has read the stream
	cut            error // Write returns it after it has written the text
}

func (k *keeper) Backup(context.Context, bool) (Backup, error) { return k, nil }
func (k *keeper) Info() api.BackupInfo                         { return api.BackupInfo{Cluster: "c1", Revision: 7} }

func (k *keeper) Write(w io.Writer) error {
	if _, err := io.WriteString(w, k.text); err != nil {
		return err
	}
	return k.cut
}

func (k *keeper) Restore(_ context.Context, stream io.Reader, o replica.RestoreOptions) (api.Restored, error) {
	b, err := io.ReadAll(stream)
	if err != nil {
		return api.Restored{}, errors.Join(&replica.RefusedError{Code: "backup_damaged", Detail: "cut"}, err)
	}
	k.restored, k.how = string(b), o
	return api.Restored{DryRun: o.DryRun, Index: 9}, k.err
}

func newEdgeWith(t *testing.T, k *keeper) *edge {
	e := newEdge(t)
	e.cfg.Backups = k
	return e
}

var asBackup = []string{"Content-Type", api.ContentBackup}

// The body is ten times as large as a JSON body may be, and passes through a follower.
func TestRestore_LargeStreamGoesThroughAFollowerToTheLeader(t *testing.T) {
	t.Parallel()
	k := &keeper{text: strings.Repeat("x", 10*api.BodyBytesMax)}
	lead := newEdgeWith(t, k)
	leader := httptest.NewServer(lead.Handler())
	defer leader.Close()
	follower := newEdge(t)
	follower.rep.leader.Store(&replica.Leader{ID: "n1", HTTPAddr: leader.Listener.Addr().String()})
	front := httptest.NewServer(follower.Handler())
	defer front.Close()

	got, err := http.Get(front.URL + backupPath)
	if err != nil {
		t.Fatal(err)
	}
	defer got.Body.Close()
	if disposition := got.Header.Get("Content-Disposition"); !strings.Contains(disposition, "quiesce-c1-7.backup") || got.Header.Get(api.HeaderIndex) != "7" {
		t.Errorf("headers %v", got.Header)
	}
	answer, err := http.Post(front.URL+restorePath+"?dry_run=true&foreign=true&unsaved=true&by=me&reason=test", api.ContentBackup, got.Body)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK || k.restored != k.text {
		t.Errorf("status %d, %d bytes of %d", answer.StatusCode, len(k.restored), len(k.text))
	}
	if act := k.how.AuditEntry; act.Action != "cluster.restore" || act.By != "me" || act.Reason != "test" || act.WallMs == 0 {
		t.Errorf("for the audit: %+v", act)
	}
	if !k.how.DryRun || !k.how.Foreign || !k.how.Unsaved {
		t.Errorf("asked for: %+v", k.how)
	}
}

// A backup that is cut off must not look complete, even to a client that does not check it.
func TestBackup_CutShortEndsTheConnection(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(newEdgeWith(t, &keeper{text: "half", cut: errors.New("broken")}).Handler())
	defer server.Close()
	got, err := http.Get(server.URL + backupPath)
	if err == nil {
		_, err = io.ReadAll(got.Body)
		got.Body.Close()
	}
	if err == nil {
		t.Error("the end looks like any other")
	}
}

func TestRestore_RefusalsHaveCodes(t *testing.T) {
	t.Parallel()
	k := &keeper{}
	e := newEdgeWith(t, k)
	for name, tc := range map[string]struct {
		err    error
		header []string
		code   api.Code
	}{
		"json":     {nil, nil, api.CodeMediaType},
		"damaged":  {&replica.RefusedError{Code: "backup_damaged"}, asBackup, api.CodeBackupDamaged},
		"deposed":  {replica.ErrNotApplied, asBackup, api.CodeNotApplied},
		"unheard":  {errors.New("?"), asBackup, api.CodeOutcomeUnknown},
		"accepted": {nil, asBackup, ""},
	} {
		k.err = tc.err
		r := e.do(post, restorePath+"?reason=test", "{}", tc.header...)
		if tc.code == "" {
			into[api.Restored](t, r)
		} else if p := r.problem(t); p.Code != tc.code {
			t.Errorf("%s: %+v", name, p)
		}
	}
	if p := e.do(post, restorePath, "", asBackup...).problem(t); p.Code != api.CodeBackupDamaged {
		t.Errorf("no body: %+v", p)
	}
	k.restored = ""
	if p := e.do(post, restorePath, "{}", asBackup...).problem(t); p.Code != api.CodeInvalid || !strings.Contains(p.Detail, "reason") || k.restored != "" {
		t.Errorf("without a reason: %+v, restored %q", p, k.restored)
	}
	if p := e.do(post, restorePath+"?reason=test", "a=b", "Content-Type", "application/x-www-form-urlencoded").problem(t); !strings.Contains(p.Detail, "--data-binary") {
		t.Errorf("curl -d: %+v", p)
	}
	if p := newEdge(t).do(get, backupPath, "").problem(t); p.Code != api.CodeNotFound {
		t.Errorf("without backups: %+v", p)
	}
}

func TestRestore_BodyIsBounded(t *testing.T) {
	t.Parallel()
	k := &keeper{}
	e := newEdgeWith(t, k)
	for name, length := range map[string]int64{"announced": api.BackupBytesMax + 1, "chunked": -1} {
		if name == "chunked" && testing.Short() {
			continue // it reads a gigabyte
		}
		e.cfg.Backups = drain{k}
		r := httptest.NewRequest(post, restorePath+"?reason=test", blanks{})
		r.ContentLength = length
		r.Header.Set("Content-Type", api.ContentBackup)
		w := httptest.NewRecorder()
		e.Handler().ServeHTTP(w, r)
		p := reply{w.Code, w.Result().Header, w.Body.Bytes()}.problem(t)
		if p.Code != api.CodeBodyTooLarge || p.Limit != api.BackupBytesMax {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

// drain discards the backup that it reads.
type drain struct{ *keeper }

func (drain) Restore(_ context.Context, stream io.Reader, _ replica.RestoreOptions) (api.Restored, error) {
	_, err := io.Copy(io.Discard, stream)
	return api.Restored{}, errors.Join(&replica.RefusedError{Code: "backup_damaged"}, err)
}

// The backup is larger than the buffers of both connections, so the leader and the follower have to wait.
func TestBackup_DownloadOutlastsAReaderThatPauses(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	k := &keeper{text: strings.Repeat("x", 48<<20)}
	leader := httptest.NewServer(newEdgeWith(t, k).Handler())
	defer leader.Close()
	follower := newEdge(t)
	follower.rep.leader.Store(&replica.Leader{ID: "n1", HTTPAddr: leader.Listener.Addr().String()})
	front := httptest.NewServer(follower.Handler())
	defer front.Close()

	got, err := http.Get(front.URL + backupPath)
	if err != nil {
		t.Fatal(err)
	}
	defer got.Body.Close()
	time.Sleep(20 * time.Second)

	if n, err := io.Copy(io.Discard, got.Body); err != nil || int(n) != len(k.text) {
		t.Errorf("got %d bytes and %v, want all %d", n, err, len(k.text))
	}
}
