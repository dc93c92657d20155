package agent

import (
	"errors"
	"fmt"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// peer is the process that opened a connection. It is held by a pidfd, so that a later process with its number is never
// taken for it. The zero value is an unknown process.
type peer struct {
	pid   int // 0 if it is in a PID namespace that the agent cannot see
	pidfd int
	held  bool // pidfd is open
	gone  bool // it had exited before the agent could look
}

func peerOf(socket *net.UnixConn) (p peer) {
	raw, err := socket.SyscallConn()
	if err != nil {
		return p
	}
	_ = raw.Control(func(fd uintptr) { // if it fails, the process is unknown
		if credentials, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			p.pid = int(credentials.Pid)
		}
		p.pidfd, err = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PEERPIDFD)
		if err != nil && p.pid != 0 { // kernels before 6.5 do not have the option
			p.pidfd, err = unix.PidfdOpen(p.pid, 0)
		}
		p.held, p.gone = err == nil, errors.Is(err, unix.ESRCH)
	})
	return p
}

// exited reports whether the process is known to have exited.
func (p peer) exited() bool {
	if !p.held {
		return p.gone
	}
	ready, err := unix.Poll([]unix.PollFd{{Fd: int32(p.pidfd), Events: unix.POLLIN}}, 0)
	return err == nil && ready > 0
}

// signal with 0 only finds out whether the process may be signalled.
func (p peer) signal(sig syscall.Signal) error {
	if !p.held {
		return errors.ErrUnsupported
	}
	return unix.PidfdSendSignal(p.pidfd, sig, nil, 0)
}

func (p peer) close() {
	if p.held {
		_ = unix.Close(p.pidfd)
	}
}

// String returns what "quiesce lock ls" shows as the value of the process's locks.
func (p peer) String() string {
	if p.pid == 0 {
		return ""
	}
	return fmt.Sprintf("pid %d", p.pid)
}
