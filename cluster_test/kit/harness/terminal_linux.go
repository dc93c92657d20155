package harness

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// ExecInTerminal starts a program as Exec does, with a controlling terminal. The returned function closes the terminal,
// which sends SIGHUP to the program.
func ExecInTerminal(t T, program, log string, variables []string, arguments ...string) (p *Process, hangUp func()) {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	person, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = person.Close() })
	if err := unix.IoctlSetPointerInt(int(person.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(int(person.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = terminal.Close() }() // the process has its own descriptor
	command := exec.Command(program, arguments...)
	command.Stdin, command.SysProcAttr = terminal, &syscall.SysProcAttr{Setsid: true, Setctty: true, Pdeathsig: syscall.SIGKILL}
	if p, err = execute(t, command, log, variables); err != nil {
		t.Fatalf("start %s: %v", program, err)
	}
	return p, func() { _ = person.Close() }
}
