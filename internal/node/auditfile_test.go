package node

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/node/config/configtest"
)

func entries(ids ...uint64) (out []api.AuditEntry) {
	for _, id := range ids {
		out = append(out, api.AuditEntry{ID: id, Action: "locks.force-release", Subject: "a\nb"})
	}
	return out
}

func idsIn(t *testing.T, path string) (ids []uint64) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		var entry api.AuditEntry
		if err := json.Unmarshal([]byte(line), &entry); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		ids = append(ids, entry.ID)
	}
	return ids
}

func TestAuditFile_GoesOnAfterTheLastWholeLine(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "audit.jsonl")
	for _, step := range []struct {
		last uint64
		add  []api.AuditEntry
		torn string
	}{{0, entries(3, 5), ""}, {5, entries(8), `{"id":9,"action":"lo`}, {8, entries(9), ""}} {
		f, err := openAuditFile(path, slog.New(slog.DiscardHandler))
		if err != nil || f.last != step.last {
			t.Fatalf("after %d, want %d: %v", f.last, step.last, err)
		}
		f.add(step.add)
		file, _ := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
		_, _ = file.WriteString(step.torn)
		_ = file.Close()
	}
	if got := idsIn(t, path); !slices.Equal(got, []uint64{3, 5, 8, 9}) {
		t.Errorf("%v", got)
	}
}

func TestAuditFile_DropsAndCountsWhatCannotBeWritten(t *testing.T) {
	t.Parallel()
	folder := filepath.Join(t.TempDir(), "not-there-yet")
	var said bytes.Buffer
	f, err := openAuditFile(filepath.Join(folder, "audit.jsonl"), slog.New(slog.NewTextHandler(&said, nil)))
	if err != nil {
		t.Fatal(err)
	}
	f.add(entries(1, 2))
	f.add(entries(3))
	if n := testutil.ToFloat64(f.dropped); n != 3 || strings.Count(said.String(), "\n") != 1 {
		t.Errorf("%v dropped, and said %s", n, &said)
	}
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	f.add(entries(4))
	if got := idsIn(t, f.path); !slices.Equal(got, []uint64{4}) || testutil.ToFloat64(f.dropped) != 3 {
		t.Errorf("%v", got)
	}
}

func TestAuditFile_LeavesOtherFilesAlone(t *testing.T) {
	t.Parallel()
	path := configtest.File(t, "a key without a line end")
	if _, err := openAuditFile(path, slog.New(slog.DiscardHandler)); err == nil {
		t.Error("a file with something else in it is taken")
	}
	if b, _ := os.ReadFile(path); string(b) != "a key without a line end" {
		t.Errorf("it is now %q", b)
	}
}

func TestAuditFile_HasWhatTheClusterRecords(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "audit.jsonl")
	cfg, err := config.Load([]string{"-dev", "-http-addr", "127.0.0.1:0", "-audit-file", path}, configtest.Env(), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	n, err := Open(cfg, "test", slog.New(slog.DiscardHandler), func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	url := "http://" + n.listener.Addr().String()
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	harness.Until(t, "a service is made, and in the file", func() bool {
		request, _ := http.NewRequestWithContext(ctx, http.MethodPut, url+"/v1/services/shop", strings.NewReader(`{"max_unavailable":1}`))
		request.Header.Set("Content-Type", "application/json")
		if answer, err := http.DefaultClient.Do(request); err == nil {
			_ = answer.Body.Close()
		}
		b, _ := os.ReadFile(path)
		return bytes.Contains(b, []byte(`"subject":"shop"`))
	})
	var shown []uint64
	for _, entry := range n.edge.AuditSince(0) {
		shown = append(shown, entry.ID)
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if got := idsIn(t, path); !slices.Equal(got, shown[:len(got)]) || len(got) == 0 {
		t.Errorf("the file has %v, the cluster %v", got, shown)
	}
}
