package nodecmd

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
	"github.com/quiescehq/quiesce/internal/node/config"
)

// Each error is as the packages return it, at the start and while the node runs.
func TestComplain_SaysWhatToDo(t *testing.T) {
	t.Parallel()
	const sound, damaged = "", "move the data folder away"
	refused := func(errno syscall.Errno) []error {
		cause := &fs.PathError{Op: "open", Path: "/data/raft/wal/1.wal", Err: errno}
		return []error{
			cause,
			fmt.Errorf("%w: %w", store.ErrUnusable, cause),
			fmt.Errorf("%w: log append: %w", store.ErrStore, cause),
			errors.Join(fmt.Errorf("%w: %w", store.ErrUnusable, cause), errors.New("close: again")),
		}
	}
	for _, c := range []struct {
		errs []error
		code int
		says string
		cost string
	}{
		{refused(syscall.ENOSPC), 74, "free some space", sound},
		{refused(syscall.EDQUOT), 74, "free some space", sound},
		{refused(syscall.EROFS), 74, "mount it for writing", sound},
		{refused(syscall.EACCES), 77, "chown -R", sound},
		{refused(syscall.EPERM), 77, "chown -R", sound},
		{refused(syscall.EMFILE), 75, "LimitNOFILE", sound},
		{refused(syscall.ENFILE), 75, "LimitNOFILE", sound},
		{refused(syscall.ENOMEM), 75, "MemoryMax", sound},
		{refused(syscall.EIO)[1:], 74, "look at the disk", sound},
		{refused(syscall.ESTALE)[1:], 74, "look at the disk", sound},
		{refused(syscall.ENOENT), 78, "mount the volume", sound},
		{[]error{&store.HungError{Op: "log append"}}, 74, "look at the disk", sound},
		{[]error{&store.InUseError{Path: "/data", PID: 7}}, 69, "end that process", sound},
		{[]error{fmt.Errorf("cannot listen: %w", &net.OpError{Op: "listen", Err: os.NewSyscallError("bind", syscall.EADDRINUSE)})}, 69, "address", sound},
		{[]error{fmt.Errorf("cannot listen: %w", &net.OpError{Op: "listen", Err: os.NewSyscallError("bind", syscall.EACCES)})}, 69, "address", sound},
		{[]error{fmt.Errorf("cannot listen: %w", &net.OpError{Op: "listen", Err: os.NewSyscallError("socket", syscall.EMFILE)})}, 75, "LimitNOFILE", sound},
		{[]error{config.UsageError{Err: fmt.Errorf("cannot read the configuration: %w", syscall.EMFILE)}}, 75, "LimitNOFILE", sound},
		{[]error{config.UsageError{Err: fmt.Errorf("cannot read the configuration: %w", fs.ErrPermission)}}, 64, "configuration", sound},
		{[]error{fmt.Errorf("%w: index 7: %w", replica.ErrBadEntry, fsm.ErrNewerLog), store.ErrNewer}, 78, "start that version", sound},
		{[]error{fmt.Errorf("%w: index 7: %w", replica.ErrBadEntry, fsm.ErrOlderLog), store.ErrOlder}, 78, "quiesce backup save", sound},
		{[]error{store.ErrMissing}, 78, "mount the volume", sound},
		{[]error{store.ErrNodeID, store.ErrLogStore, store.ErrClusterID}, 78, "correct data_dir", sound},
		{[]error{replica.ErrInstallLoop, replica.ErrTransferStuck, replica.ErrRestoreUnfinished}, 75, "start the node again", sound},
		{[]error{store.ErrDamaged, store.ErrSnapshotDamaged, fmt.Errorf("%w: index 7: %w", replica.ErrBadEntry, fsm.ErrDamagedEntry)}, 78, "quiesce node admit n7", damaged},
		{[]error{errors.New("something else")}, 1, "report it", sound},
	} {
		for _, err := range c.errs {
			var out bytes.Buffer
			code := complain(config.Config{NodeID: "n7", DataDir: "/data"}, &out, err)
			said := out.String()
			if code != c.code || !strings.Contains(said, c.says) || strings.Count(said, "\n") != 1 || !strings.Contains(said, strings.Split(err.Error(), "\n")[0]) {
				t.Errorf("%v: exit code %d, want %d, and %q in one line: %s", err, code, c.code, c.says, said)
			}
			if c.cost == sound && regexp.MustCompile(`away|empty|remove|admit`).MatchString(said) || !strings.Contains(said, c.cost) {
				t.Errorf("%v: advice that costs the folder: %t, want %t: %s", err, c.cost == sound, c.cost == damaged, said)
			}
		}
	}
}

// Operators and service managers rely on the documentation.
func TestEnds_AreThoseOfTheDocsAndOfTheUnit(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../../docs/operations.md")
	if err != nil {
		t.Fatal(err)
	}
	var told []string
	for _, line := range regexp.MustCompile(`(?m)^\| [1-9]\d* \|.*$`).FindAllString(string(text), -1) {
		told = append(told, line)
	}
	var want []string
	for _, e := range ends {
		want = append(want, fmt.Sprintf("| %d | %s |", e.code, e.reason))
	}
	slices.Sort(told)
	slices.Sort(want)
	if !slices.Equal(told, want) {
		t.Errorf("docs/operations.md has\n%s\nand the program\n%s", strings.Join(told, "\n"), strings.Join(want, "\n"))
	}
	unit, err := os.ReadFile("../../../deploy/systemd/quiesce-node.service")
	if err != nil {
		t.Fatal(err)
	}
	if line := fmt.Sprintf("\nRestartPreventExitStatus=%d %d %d\n", exitUsage, exitPermission, exitFolder); !strings.Contains(string(unit), line) {
		t.Errorf("deploy/systemd/quiesce-node.service lacks %q", line)
	}
}
