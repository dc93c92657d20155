package harness

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// ErrNoNamespace means that this machine does not allow PID namespaces.
var ErrNoNamespace = errors.New("this machine allows no PID namespace")

// ExecFirst starts a program as Exec does, but as the first process of a PID namespace, as in a container without an
// init process.
func ExecFirst(t T, program, log string, variables []string, arguments ...string) (*Process, error) {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	as := attributes()
	as.Cloneflags = syscall.CLONE_NEWPID
	if os.Geteuid() != 0 {
		as.Cloneflags |= syscall.CLONE_NEWUSER
		as.UidMappings = []syscall.SysProcIDMap{{ContainerID: os.Getuid(), HostID: os.Getuid(), Size: 1}}
		as.GidMappings = []syscall.SysProcIDMap{{ContainerID: os.Getgid(), HostID: os.Getgid(), Size: 1}}
	}
	command := exec.Command(program, arguments...)
	command.SysProcAttr = as
	p, err := execute(t, command, log, variables)
	if errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EINVAL) {
		err = fmt.Errorf("%w: %w", ErrNoNamespace, err)
	}
	return p, err
}
