package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/fsm"
)

func backupAndServer(t *testing.T) (*backupServer, *server) {
	t.Helper()
	var whole bytes.Buffer
	if err := fsm.New().WriteBackup(&whole, fsm.Origin{Cluster: "c-1"}); err != nil {
		t.Fatal(err)
	}
	edge, s := &backupServer{gives: whole.Bytes()}, newServer(t, nil)
	s.Config.Handler = edge
	return edge, s
}

func namedPipe(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestBackup_SaysWhenItReplacesAFile(t *testing.T) {
	pool.Parallel(t)
	_, s := backupAndServer(t)
	file := filepath.Join(t.TempDir(), "a.backup")
	if out, code := s.quiesce("backup", "save", file); code != 0 || strings.Contains(out, "replaced") {
		t.Errorf("a new file: exit %d, %s", code, out)
	}
	written := time.Date(2026, 2, 3, 4, 5, 6, 0, time.UTC)
	if err := errors.Join(os.WriteFile(file, []byte("former"), 0o600), os.Chtimes(file, written, written)); err != nil {
		t.Fatal(err)
	}
	if out, code := s.quiesce("backup", "save", file); code != 0 || !strings.Contains(out, "replaced  a file of 6 bytes that was written at 2026-02-03T04:05:06Z") {
		t.Errorf("an existing file: exit %d, %s", code, out)
	}
}

func TestBackup_IntoAMissingFolderSaysWhatToDo(t *testing.T) {
	pool.Parallel(t)
	_, s := backupAndServer(t)
	folder := filepath.Join(t.TempDir(), "missing")
	out, code := s.quiesce("backup", "save", filepath.Join(folder, "a.backup"))
	want := "no file can be created in " + folder + ": no such file or directory. Name a file in a folder that exists"
	if code != exitRefused || !strings.Contains(out, want) || strings.Contains(out, ".part") {
		t.Errorf("exit %d, %s", code, out)
	}
}

func TestBackup_IsStreamedWithTheSummaryOnStandardError(t *testing.T) {
	pool.Parallel(t)
	edge, s := backupAndServer(t)
	save := func(file string) (out, said string, code int) {
		var o, e bytes.Buffer
		code = (&cli{getenv: func(string) string { return "" }, out: &o, err: &e}).run([]string{"--addrs", s.URL + " ,", "backup", "save", file})
		return o.String(), e.String(), code
	}
	if out, said, code := save("-"); code != 0 || out != string(edge.gives) || !strings.Contains(said, "c-1") {
		t.Errorf("-: exit %d, %d bytes of %d, %s", code, len(out), len(edge.gives), said)
	}
	pipe, read := namedPipe(t), make(chan []byte, 1)
	go func() { b, _ := os.ReadFile(pipe); read <- b }()
	if out, said, code := save(pipe); code != 0 || out != "" || !bytes.Equal(<-read, edge.gives) {
		t.Errorf("a pipe: exit %d, %q, %s", code, out, said)
	}
	edge.gives = edge.gives[:len(edge.gives)-1]
	if _, said, code := save("-"); code == 0 {
		t.Errorf("a cut backup: exit 0, %s", said)
	}
}

func TestBackup_IsReadFromPipesAndGzip(t *testing.T) {
	pool.Parallel(t)
	edge, s := backupAndServer(t)
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = w.Write(edge.gives)
	_ = w.Close()
	through := func(content []byte) string {
		pipe := namedPipe(t)
		go func() { _ = os.WriteFile(pipe, content, 0o600) }()
		return pipe
	}
	for _, content := range [][]byte{edge.gives, packed.Bytes()} {
		if out, code := s.quiesce("backup", "show", through(content)); code != 0 || !strings.Contains(out, "c-1") {
			t.Errorf("show: exit %d, %s", code, out)
		}
		edge.took = nil
		if out, code := s.quiesce("backup", "restore", through(content), "--dry-run"); code != 0 || !bytes.Equal(edge.took, edge.gives) {
			t.Errorf("restore: exit %d, %d bytes: %s", code, len(edge.took), out)
		}
	}
	if out, code := s.quiesce("backup", "restore", through([]byte("\x28\xb5\x2f\xfd...")), "--dry-run"); code == 0 || !strings.Contains(out, "zstd -dc") {
		t.Errorf("zstd: exit %d, %s", code, out)
	}
}

func TestRights_ThatHardlyCoverWhatWasMeantAreRefused(t *testing.T) {
	pool.Parallel(t)
	for right, want := range map[string]string{"use:a,use:b": "separate rights by spaces", "use:shop/": `does not cover "shop/x"`, "use:shop/*": ""} {
		if err := checkRights([]string{right}, true); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", right, err, want)
		}
		if err := checkRights([]string{right}, false); err != nil {
			t.Errorf("%s cannot be taken from a token that has it: %v", right, err)
		}
	}
}
