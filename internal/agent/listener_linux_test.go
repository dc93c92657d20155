package agent

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// dialAs connects with the file permissions of another user. Only the directory of the socket has to admit that user.
func dialAs(uid, gid int, path string) error {
	dir := must(os.Open(filepath.Dir(path)))
	defer dir.Close()
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with its changed ids
		_, _ = unix.Setfsgid(gid), unix.Setfsuid(uid)
		conn, err := net.Dial("unix", fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(path)))
		if err == nil {
			_ = conn.Close()
		}
		result <- err
	}()
	return <-result
}

func TestListen_OtherUsersCanConnectOnlyAsMembersOfTheGroup(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can act as another user")
	}
	const stranger, members = 54321, 54322
	for _, c := range []struct {
		group string
		gid   int
		want  error
	}{
		{"", members, unix.EACCES},
		{"", os.Getgid(), unix.EACCES},
		{fmt.Sprint(members), stranger, unix.EACCES},
		{fmt.Sprint(members), members, nil},
	} {
		path := socketPath(t)
		if err := os.Chmod(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		l := must(listen(path, c.group))
		if err := dialAs(stranger, c.gid, path); !errors.Is(err, c.want) {
			t.Errorf("with group %q, a member of %d gets %v, want %v", c.group, c.gid, err, c.want)
		}
		_ = l.Close()
	}
}
