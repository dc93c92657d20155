package install

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// server is a machine on which the deb is installed.
type server interface {
	// configure runs a command of quiesce-node that writes to /etc/quiesce.
	configure(t harness.T, command string, flags ...string)
	read(t harness.T, path string) string
	// start returns when the node has reported that it is ready.
	start(t harness.T)
	stop(t harness.T)
}

// withSystemd is a machine in namespaces, with a real systemd.
type withSystemd struct {
	harness.Shell
	pid string
}

// boot returns nil, and says why, if systemd cannot run here.
func boot(t harness.T, deb string) *withSystemd {
	m := &withSystemd{Shell: harness.Shell{Dir: t.TempDir()}}
	machine := m.Start(t, `exec "$1" "$PWD"`, filepath.Join(harness.Root(t), "cluster_test/deploy/install/machine.sh"))
	t.Cleanup(func() {
		_ = machine.Signal(syscall.SIGTERM) // it may have ended by itself
		machine.Wait(t, harness.ReadyWithin)
	})
	harness.Eventually(t, harness.ReadyWithin, "systemd to run or to fail", func() error {
		pid, err := os.ReadFile(filepath.Join(m.Dir, "pid"))
		m.pid = strings.TrimSpace(string(pid))
		if !machine.Running() {
			return nil
		}
		return err
	})
	if !machine.Running() {
		t.Logf("systemd cannot run here, so the test does its work for the unit: %s", machine.Output())
		return nil
	}
	m.Must(t, `cp "$2" "/proc/$1/root/run/quiesce.deb"`, m.pid, deb)
	harness.Eventually(t, harness.ReadyWithin, "the machine to boot", func() error {
		if out, code := m.Try(t, enter, m.pid, "systemctl", "is-system-running"); code != 0 {
			return fmt.Errorf("systemd says %s", out)
		}
		return nil
	})
	m.run(t, "dpkg", "--install", "/run/quiesce.deb")
	return m
}

// enter runs a command as root on the machine with a process id.
const enter = `pid=$1; shift; timeout 60 nsenter --all --target "$pid" env -i PATH=/usr/sbin:/usr/bin HOME=/root "$@"`

func (m *withSystemd) run(t harness.T, command ...string) string {
	t.Helper()
	out, code := m.Try(t, enter, append([]string{m.pid}, command...)...)
	if code != 0 {
		journal, _ := m.Try(t, enter, m.pid, "journalctl", "--lines=30")
		t.Fatalf("%s exits with %d:\n%s\n%s", command[:2], code, out, journal)
	}
	return out
}

func (m *withSystemd) configure(t harness.T, command string, flags ...string) {
	m.run(t, append([]string{"quiesce-node", command}, flags...)...)
}

func (m *withSystemd) read(t harness.T, path string) string { return m.run(t, "cat", path) }
func (m *withSystemd) start(t harness.T)                    { m.run(t, "systemctl", "enable", "--now", "quiesce-node") }
func (m *withSystemd) stop(t harness.T)                     { m.run(t, "systemctl", "stop", "quiesce-node") }

// withoutSystemd has the files of the deb in a folder, and does for the unit what systemd would do.
type withoutSystemd struct {
	harness.Shell
	whole harness.T // the node outlives the check that starts it
	node  *harness.Process
}

func (m *withoutSystemd) configure(t harness.T, command string, flags ...string) {
	m.Must(t, `quiesce-node "$@"`, append([]string{command, "etc/quiesce"}, flags...)...)
}

func (m *withoutSystemd) read(t harness.T, path string) string { return m.Must(t, `cat ".$1"`, path) }

func (m *withoutSystemd) start(t harness.T) {
	unit := m.read(t, "/usr/lib/systemd/system/quiesce-node.service")
	m.Must(t, "rm -rf credentials; mkdir credentials")
	for _, found := range regexp.MustCompile(`(?m)^LoadCredential=(.*):(.*)`).FindAllStringSubmatch(unit, -1) {
		m.Must(t, `cp ".$2" "credentials/$1"`, found[1], found[2])
	}
	socket, err := net.ListenPacket("unixgram", fmt.Sprint("@quiesce-unit-", time.Now().UnixNano()))
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	state := m.Dir + "/var/lib/quiesce"
	variables, command := environmentAndCommand(unit)
	variables = append(variables, "CREDENTIALS_DIRECTORY="+m.Dir+"/credentials", "NOTIFY_SOCKET="+socket.LocalAddr().String(),
		"QUIESCE_DATA_DIR="+state, "QUIESCE_BACKUP_DIR="+state+"/backups")
	m.node = m.With(variables...).Start(m.whole, "exec "+command)
	_ = socket.SetReadDeadline(time.Now().Add(harness.ReadyWithin))
	for message := make([]byte, 4096); !strings.HasPrefix(string(message), "READY=1"); {
		if _, _, err := socket.ReadFrom(message); err != nil {
			t.Fatalf("the node does not report that it is ready: %v\n%s", err, m.node.Output())
		}
	}
}

func (m *withoutSystemd) stop(t harness.T) {
	if err := m.node.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	m.node.Wait(t, harness.ReadyWithin)
}

func environmentAndCommand(unit string) (variables []string, command string) {
	for _, found := range regexp.MustCompile(`(?m)^Environment=(.*)`).FindAllStringSubmatch(unit, -1) {
		variables = append(variables, found[1])
	}
	return variables, regexp.MustCompile(`(?m)^ExecStart=(.*)`).FindStringSubmatch(unit)[1]
}
