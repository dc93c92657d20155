package guard

import (
	"fmt"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// envPipes tells the guard the descriptors of its two pipes. They have no fixed numbers, because any number may belong
// to a descriptor that the command is to inherit.
const envPipes = "QUIESCE_GUARD_PIPES"

const (
	standardStreams = 3
	closedFD        = ^uintptr(0) // in ProcAttr.Files
)

// startGuard starts the guard's process. The pipes and all inherited descriptors keep their numbers.
func startGuard(self []string, orders, news *os.File) (*os.Process, error) {
	in, out := int(orders.Fd()), int(news.Fd())
	var files []uintptr
	// ForkExec may use the two numbers after the list for itself.
	for fd := 0; fd <= max(in, out) || inherited(fd) || inherited(fd+1); fd++ {
		if fd == in || fd == out || inherited(fd) {
			files = append(files, uintptr(fd))
		} else {
			files = append(files, closedFD)
		}
	}
	env := lastOfEach(append(os.Environ(), fmt.Sprintf("%s=%d %d", envPipes, in, out)))
	pid, err := syscall.ForkExec(pathOf(self[0]), self, &syscall.ProcAttr{Env: env, Files: files, Sys: &syscall.SysProcAttr{Setpgid: true}})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", self[0], err)
	}
	return os.FindProcess(pid)
}

// pipes returns the guard's ends of its pipes, which the command does not inherit.
func pipes() (orders, news *os.File) {
	in, out := ordersFD, newsFD
	_, _ = fmt.Sscan(os.Getenv(envPipes), &in, &out) // missing if the program was upgraded while an older one waited for a lock
	syscall.CloseOnExec(in)
	syscall.CloseOnExec(out)
	return os.NewFile(uintptr(in), "orders"), os.NewFile(uintptr(out), "news")
}

// inherited reports whether a descriptor stays open in a started program. Those that Go opens do not.
func inherited(fd int) bool {
	flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0)
	return err == nil && flags&unix.FD_CLOEXEC == 0
}

// CloseInherited closes the descriptors that this process has inherited, except the standard streams. Call it after
// Start, so that a pipe or a socket is closed when the command closes it.
func CloseInherited() {
	open, _ := os.ReadDir("/dev/fd") // without the list they stay open until the end
	syscall.ForkLock.Lock()          // on some systems, Go marks a new descriptor only after opening it
	defer syscall.ForkLock.Unlock()
	for _, entry := range open {
		if fd, err := strconv.Atoi(entry.Name()); err == nil && fd >= standardStreams && inherited(fd) {
			_ = syscall.Close(fd)
		}
	}
}
