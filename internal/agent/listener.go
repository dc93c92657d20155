package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	modeOwner = 0o600
	modeGroup = 0o660
	noGroup   = -1
	// pathBytesMax is the longest path of a socket: 107 bytes on Linux, and 103 on macOS.
	pathBytesMax = len(unix.RawSockaddrUnix{}.Path) - 1
	probeTimeout = time.Second
)

// listener is a socket with the lock that keeps other agents from replacing it.
type listener struct {
	*net.UnixListener
	path string
	file fs.FileInfo // of the socket
	lock *os.File
}

// listen creates the socket. Only its owner can connect, and the members of the group unless that is "".
func listen(path, group string) (*listener, error) {
	path, err := filepath.Abs(path) // a leading @ would otherwise name an abstract socket, which has no permissions
	if err != nil {
		return nil, err
	}
	if len(path) > pathBytesMax {
		return nil, fmt.Errorf("the path has %d bytes, and that of a socket may have %d", len(path), pathBytesMax)
	}
	gid, err := groupID(group)
	if err != nil {
		return nil, err
	}

	if _, err := socketExists(path); err != nil { // so that a wrong path gets no lock file
		return nil, err
	}
	lock, err := lockPath(path)
	if err != nil {
		return nil, err
	}

	l := &listener{path: path, lock: lock}
	if err := l.open(gid); err != nil {
		_ = l.Close()
		return nil, err
	}
	return l, nil
}

// open sets the permissions between bind and listen, while every attempt to connect is still refused.
func (l *listener) open(gid int) error {
	if err := removeStale(l.path); err != nil {
		return err
	}
	fd, err := newSocket()
	if err != nil {
		return err
	}
	socket := os.NewFile(uintptr(fd), l.path)
	defer socket.Close() // the listener has a copy

	_ = unix.Fchmod(fd, modeOwner) // Linux then creates the file with this mode; other systems refuse the call
	if err := unix.Bind(fd, &unix.SockaddrUnix{Name: l.path}); err != nil {
		return os.NewSyscallError("bind", err)
	}
	if l.file, err = os.Lstat(l.path); err != nil {
		return err
	}
	if err := permit(l.path, gid); err != nil {
		return err
	}
	if err := unix.Listen(fd, unix.SOMAXCONN); err != nil {
		return os.NewSyscallError("listen", err)
	}
	accepting, err := net.FileListener(socket)
	if err != nil {
		return err
	}
	l.UnixListener = accepting.(*net.UnixListener)
	return nil
}

// Close removes the socket, unless something else has taken its place. The lock file stays: if it were removed, two agents
// could lock different files of the same name.
func (l *listener) Close() error {
	var errs []error
	if present, err := os.Lstat(l.path); err == nil && os.SameFile(present, l.file) {
		errs = append(errs, os.Remove(l.path))
	}
	if l.UnixListener != nil {
		errs = append(errs, l.UnixListener.Close())
	}
	return errors.Join(append(errs, l.lock.Close())...)
}

// lockPath takes a lock that the kernel releases when this process ends.
func lockPath(path string) (*os.File, error) {
	lock, err := os.OpenFile(path+".lock", os.O_CREATE|os.O_RDWR|unix.O_NOFOLLOW, modeOwner)
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == nil {
		return lock, nil
	}
	_ = lock.Close()
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, errors.New("another agent serves it")
	}
	return nil, os.NewSyscallError("flock", err)
}

// socketExists reports whether there is a socket at the path. It returns an error if something else is there.
func socketExists(path string) (bool, error) {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, err
	case info.Mode().Type() != fs.ModeSocket:
		return false, errors.New("it exists and is not a socket; remove it or choose another path")
	}
	return true, nil
}

// removeStale removes a socket on which nobody listens, as a killed agent leaves it.
func removeStale(path string) error {
	if exists, err := socketExists(path); !exists {
		return err
	}
	probe, err := net.DialTimeout("unix", path, probeTimeout)
	if err == nil {
		_ = probe.Close()
		return errors.New("another program listens on it")
	}
	if !errors.Is(err, unix.ECONNREFUSED) {
		return fmt.Errorf("another program may listen on it: %w", err)
	}
	return os.Remove(path)
}

// newSocket returns a descriptor that child processes do not inherit.
func newSocket() (int, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return 0, os.NewSyscallError("socket", err)
	}
	unix.CloseOnExec(fd)
	return fd, nil
}

func permit(path string, gid int) error {
	if gid == noGroup {
		return os.Chmod(path, modeOwner)
	}
	if err := os.Lchown(path, -1, gid); err != nil {
		return fmt.Errorf("this user must be a member of group %d: %w", gid, err)
	}
	return os.Chmod(path, modeGroup)
}

// groupID accepts a name or a number.
func groupID(group string) (int, error) {
	if group == "" {
		return noGroup, nil
	}
	if gid, err := strconv.ParseUint(group, 10, 31); err == nil {
		return int(gid), nil
	}
	found, err := user.LookupGroup(group)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(found.Gid)
}
