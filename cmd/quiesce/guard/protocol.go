package guard

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/quiescehq/quiesce/client/bootclock"
)

// The guard's ends of the two pipes, unless envPipes names others.
const (
	ordersFD = 3
	newsFD   = 4
)

// Instant is a moment on a clock that both processes can read. The clock continues while the machine is suspended, as a
// lease does.
type Instant int64

// Now returns the present moment.
func Now() Instant {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t); err != nil {
		return 0 // does not happen: the system has this clock
	}
	return Instant(t.Nano()) + Instant(bootclock.Suspended())
}

// In returns the moment after d.
func In(d time.Duration) Instant { return Now() + Instant(d) }

// until returns the time until the moment.
func (i Instant) until() time.Duration { return time.Duration(i - Now()) }

// Rest determines what happens to processes that the command has started and that still run when it ends.
type Rest string

const (
	EndRest   Rest = "end"   // SIGTERM and, after the grace, SIGKILL
	AwaitRest Rest = "wait"  // the command counts as running until they have ended
	LeaveRest Rest = "leave" // they continue to run
)

// Spec describes the command.
type Spec struct {
	Path  string        `json:"path"`
	Argv  []string      `json:"argv"` // beginning with the name
	Env   []string      `json:"env"`
	Grace time.Duration `json:"grace"` // between SIGTERM and SIGKILL
	Rest  Rest          `json:"rest"`
	Until Instant       `json:"until"`
	TTY   int           `json:"tty"` // descriptor of the terminal in whose foreground the command runs, or NoTTY

	Suspendable bool `json:"suspendable,omitempty"` // SIGTSTP may stop the command
}

// NoTTY is the value of Spec.TTY without a terminal.
const NoTTY = -1

// order is a message to the guard. The first one has the Spec, each later one a single field.
type order struct {
	Spec   *Spec   `json:"spec,omitempty"`
	Until  Instant `json:"until,omitempty"`  // the lock can be relied on until then
	Signal int     `json:"signal,omitempty"` // to send to the command's group; with KillAt, only to the command
	KillAt Instant `json:"kill_at,omitempty"`

	Program *program `json:"program,omitempty"` // with Spec
	Alone   bool     `json:"alone,omitempty"`   // with Signal: only to the command
}

// news is a message from the guard.
type news struct {
	Started int      `json:"started,omitempty"` // process id of the command, which leads its group
	Stopped int      `json:"stopped,omitempty"` // signal that stopped the command
	Outcome *Outcome `json:"outcome,omitempty"` // in the last message
}

// Outcome describes how the command ended.
type Outcome struct {
	Code   int    `json:"code"`             // exit code of the command
	Signal int    `json:"signal,omitempty"` // signal that killed it, or 0
	Cut    bool   `json:"cut,omitempty"`    // the guard ended it, because its time was over or it was told to
	Rest   int    `json:"rest,omitempty"`   // number of processes that were left when the command had ended
	Fault  string `json:"fault,omitempty"`  // why it could not be started
}
