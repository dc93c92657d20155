package harness

import "syscall"

// attributes puts a node into its own process group, so that an interrupt from the terminal only reaches the test. The
// kernel kills the node when the thread that started it ends. Go ends a thread only when a goroutine that is locked to
// it ends, which does not happen here.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
