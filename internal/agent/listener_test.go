package agent

import (
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestListen_AdmitsOnlyTheOwnerOrTheGroup(t *testing.T) {
	t.Parallel()
	for group, want := range map[string]fs.FileMode{"": 0o600, strconv.Itoa(os.Getgid()): 0o660} {
		path := socketPath(t)
		l := must(listen(path, group))
		if mode := must(os.Stat(path)).Mode(); mode != fs.ModeSocket|want {
			t.Errorf("with group %q the mode is %s", group, mode)
		}
		if err := l.Close(); err != nil {
			t.Error(err)
		}
		if _, err := os.Lstat(path); err == nil {
			t.Error("the socket is still there")
		}
	}
}

func TestListen_ReplacesAStaleSocket(t *testing.T) {
	t.Parallel()
	path := socketPath(t)
	stale := must(net.ListenUnix("unix", &net.UnixAddr{Name: path}))
	stale.SetUnlinkOnClose(false)
	_ = stale.Close()
	defer must(listen(path, "")).Close()
	_ = must(net.Dial("unix", path)).Close()
}

func TestListen_RefusesAPathThatIsInUse(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		occupy func(path string) error
		want   string
	}{
		"file":      {func(path string) error { return os.WriteFile(path, []byte("data"), 0o600) }, "not a socket"},
		"directory": {func(path string) error { return os.Mkdir(path, 0o700) }, "not a socket"},
		"link":      {func(path string) error { return os.Symlink("elsewhere", path) }, "not a socket"},
		"agent":     {func(path string) error { return closeLater(t, must(listen(path, ""))) }, "another agent"},
		"server":    {func(path string) error { return closeLater(t, must(net.Listen("unix", path))) }, "another program"},
	} {
		path := socketPath(t)
		if err := c.occupy(path); err != nil {
			t.Fatal(err)
		}
		before := must(os.Lstat(path))
		if _, err := listen(path, ""); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: the error is %v, want %q", name, err, c.want)
		}
		if after, err := os.Lstat(path); err != nil || !os.SameFile(before, after) || before.Mode() != after.Mode() {
			t.Errorf("%s: it was replaced or changed: %v", name, err)
		}
	}
}

func closeLater(t *testing.T, l net.Listener) error {
	t.Cleanup(func() { _ = l.Close() })
	return nil
}

func TestListen_ExplainsWhatCannotWork(t *testing.T) {
	t.Parallel()
	path := socketPath(t)
	for _, c := range []struct{ path, group, want string }{
		{path + strings.Repeat("x", pathBytesMax), "", "bytes"},
		{filepath.Join(path, "socket"), "", "no such file or directory"},
		{path, "no-such-group", "unknown group"},
	} {
		if _, err := listen(c.path, c.group); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("the error is %v, want %q", err, c.want)
		}
	}
}

func TestListen_LeavesAFileAloneThatHasTakenThePlaceOfTheSocket(t *testing.T) {
	t.Parallel()
	path := socketPath(t)
	l := must(listen(path, ""))
	_ = must(os.Create(path + ".new")).Close()
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
	if _, err := os.Lstat(path); err != nil {
		t.Error(err)
	}
}
