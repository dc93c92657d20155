package harness

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// stepEvery is how often a node reads the step of its clock. It is written into the overlay.
const stepEvery = 100 * time.Millisecond

// stepFile is the environment variable with the path of the file that contains the step, in seconds.
const stepFile = "CLOCK_STEP_FILE"

// The overlay replaces this call in package time. It does not change the monotonic clock, on which all time limits of a
// node must depend.
const (
	readsClock  = "\tsec, nsec, mono := runtimeNow()\n\tif mono == 0 {\n\t\treturn Time{uint64(nsec), sec + unixToInternal, Local}\n"
	stepsClock  = "\tsec, nsec, mono := runtimeNow()\n\tsec += clockStep(mono)\n\tif mono == 0 {\n\t\treturn Time{uint64(nsec), sec + unixToInternal, Local}\n"
	overlayCode = `package time

import (
	"syscall"
	"unsafe"
)

var (
	clockPath              = clockPathOf("%s")
	clockSeconds, clockRead int64
	clockText              [32]byte
)

func clockPathOf(variable string) *byte {
	path, ok := syscall.Getenv(variable)
	if !ok {
		return nil
	}
	p, err := syscall.BytePtrFromString(path)
	if err != nil {
		return nil
	}
	return p
}

// clockStep returns the seconds that the file adds to the wall clock. Timers read the time on the scheduler's stack, so this function must
// not allocate, lock or call the scheduler. Threads that read the file at the same time get the same number.
//
//go:norace
func clockStep(mono int64) int64 {
	if clockPath == nil || clockRead != 0 && mono-clockRead < %d {
		return clockSeconds
	}
	clockRead = mono
	const here = -100
	fd, _, failed := syscall.RawSyscall6(syscall.SYS_OPENAT, ^uintptr(-here-1), uintptr(unsafe.Pointer(clockPath)), syscall.O_RDONLY|syscall.O_CLOEXEC, 0, 0, 0)
	if failed != 0 {
		return clockSeconds
	}
	n, _, failed := syscall.RawSyscall(syscall.SYS_READ, fd, uintptr(unsafe.Pointer(&clockText)), uintptr(len(clockText)))
	syscall.RawSyscall(syscall.SYS_CLOSE, fd, 0, 0)
	if failed != 0 || n == 0 {
		return clockSeconds
	}
	sign, seconds := int64(1), int64(0)
	for i := uintptr(0); i < n; i++ {
		switch c := clockText[i]; {
		case c == '-':
			sign = -1
		case c >= '0' && c <= '9':
			seconds = 10*seconds + int64(c-'0')
		}
	}
	clockSeconds = sign * seconds
	return clockSeconds
}
`
)

// steppableBinary builds a node whose wall clock tests can change: the same program with a package time that adds an
// offset to the system's time. The overlay makes system calls of Linux.
func steppableBinary(t T) string {
	t.Helper()
	return built.once(t, "steppable", "quiesce-node", func(path string) error {
		overlay, err := writeOverlay(filepath.Dir(path))
		if err != nil {
			return err
		}
		return build(t, filepath.Join(Root(t), "cmd/node"), path, "-overlay", overlay, ".")
	})
}

func writeOverlay(dir string) (path string, err error) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", err
	}
	std := filepath.Join(strings.TrimSpace(string(root)), "src", "time")
	original := filepath.Join(std, "time.go")
	text, err := os.ReadFile(original)
	if err != nil {
		return "", err
	}
	if strings.Count(string(text), readsClock) != 1 {
		return "", fmt.Errorf("%s reads the clock in another way than this overlay knows", original)
	}
	replaced := map[string]string{original: filepath.Join(dir, "time.go.txt"), filepath.Join(std, "zclockstep.go"): filepath.Join(dir, "step.go.txt")}
	written := map[string]string{
		replaced[original]:                strings.Replace(string(text), readsClock, stepsClock, 1),
		filepath.Join(dir, "step.go.txt"): fmt.Sprintf(overlayCode, stepFile, stepEvery.Nanoseconds()),
	}
	list, err := json.Marshal(map[string]any{"Replace": replaced})
	if err != nil {
		return "", err
	}
	path = filepath.Join(dir, "overlay.json")
	written[path] = string(list)
	for name, text := range written {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	return path, nil
}

// StartSteppable starts a node whose wall clock the test can change with StepClock. The clock of the machine does not
// change.
func (n *Node) StartSteppable() {
	n.t.Helper()
	n.StepClock(0)
	n.Binary, n.Env = steppableBinary(n.t), []string{stepFile + "=" + n.stepPath()}
	n.Start()
}

func (n *Node) stepPath() string { return n.config + ".step" }

// StepClock sets the wall clock of a steppable node to the machine's time plus d. If the node runs, StepClock waits
// until it uses the new time.
func (n *Node) StepClock(d time.Duration) {
	n.t.Helper()
	fresh := n.stepPath() + ".new"
	if err := os.WriteFile(fresh, []byte(strconv.FormatInt(int64(d/time.Second), 10)), 0o600); err != nil {
		n.t.Fatal(err)
	}
	if err := os.Rename(fresh, n.stepPath()); err != nil { // atomically, so that the node never reads a partial file
		n.t.Fatal(err)
	}
	if !n.Running() {
		return
	}
	Eventually(n.t, ReadyWithin, fmt.Sprintf("%s to be off by %s", n.ID, d), func() error {
		off, err := n.clockOff()
		if err == nil && (off-d).Abs() > 5*time.Second {
			err = fmt.Errorf("it is off by %s", off)
		}
		return err
	})
}

// clockOff returns how far the node's clock is ahead of the machine's. It reads the date of an answer.
func (n *Node) clockOff() (time.Duration, error) {
	answer, err := n.of.Send(n.t.Context(), n, Request{Method: http.MethodGet, Path: "/healthz"})
	if err != nil {
		return 0, err
	}
	date, err := http.ParseTime(answer.Header.Get("Date"))
	return time.Until(date), err
}
