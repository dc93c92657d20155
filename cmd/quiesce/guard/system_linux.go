package guard

import (
	"bytes"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// inheritOrphans makes this process the parent of descendants whose parents have ended, so that none is out of reach.
func inheritOrphans() error { return unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// commandAttributes makes the command the leader of a process group. The kernel kills it when the thread that forked it
// ends.
func commandAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// dieWithParent repeats the Pdeathsig of commandAttributes for the calling thread, the only one that survives an exec.
func dieWithParent() error {
	return unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(syscall.SIGKILL), 0, 0, 0)
}

// children returns the processes whose parent is this one. Only this process reaps them, so their numbers cannot belong
// to other processes. It reads /proc/*/stat, because not every kernel has /proc/self/task/*/children.
func children() []int {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	self := os.Getpid()
	var out []int
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		if stat, err := os.ReadFile("/proc/" + e.Name() + "/stat"); err == nil && parentIn(stat) == self {
			out = append(out, pid)
		}
	}
	return out
}

// parentIn returns the parent from a line of /proc/*/stat: number (name) state parent ... The name may contain
// anything, so it is skipped from the end. Zombies are included, because they keep the number of their group.
func parentIn(stat []byte) int {
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(fields) < 2 {
		return 0
	}
	parent, _ := strconv.Atoi(string(fields[1]))
	return parent
}
