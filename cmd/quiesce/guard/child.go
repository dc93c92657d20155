package guard

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"
)

// ErrGuard means that the guard could not be started, or died.
var ErrGuard = errors.New("guard: the process that guards the command failed")

// Child is a command with its guard, in the program that started them. It is safe for concurrent use.
type Child struct {
	process *os.Process
	orders  *os.File
	sending sync.Mutex

	pid     int
	stopped chan syscall.Signal
	ended   chan struct{}
	outcome Outcome
	err     error
}

// Start starts a guard for a command. self is this program with arguments that make it call Main. If the command cannot
// be started, its Outcome has a Fault. The command gets this process's standard streams and inherited descriptors.
func Start(self []string, s Spec) (*Child, error) {
	ordersOut, ordersIn, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrGuard, err)
	}
	newsOut, newsIn, err := os.Pipe()
	if err != nil {
		_, _ = ordersOut.Close(), ordersIn.Close()
		return nil, fmt.Errorf("%w: %w", ErrGuard, err)
	}
	c := &Child{orders: ordersIn,
		stopped: make(chan syscall.Signal, 1), ended: make(chan struct{})}
	c.process, err = startGuard(self, ordersOut, newsIn)
	_, _ = ordersOut.Close(), newsIn.Close()
	if err != nil {
		_, _ = ordersIn.Close(), newsOut.Close()
		return nil, fmt.Errorf("%w: %w", ErrGuard, err)
	}
	c.send(order{Spec: &s, Program: programOf(s)}, 0) // may be longer than a pipe holds; the guard reads it first
	decoder := json.NewDecoder(newsOut)
	var first news
	if err := decoder.Decode(&first); err != nil {
		first.Outcome = nil
	}
	c.pid = first.Started
	go c.follow(decoder, newsOut, first) // ends with the guard; see Ended
	return c, nil
}

// follow reads the guard's messages until the last one.
func (c *Child) follow(decoder *json.Decoder, pipe *os.File, n news) {
	defer close(c.ended)
	defer func() { _, _ = pipe.Close(), c.orders.Close() }()
	var err error
	for err == nil && n.Outcome == nil {
		if n.Stopped != 0 {
			select {
			case c.stopped <- syscall.Signal(n.Stopped):
			default:
			}
		}
		n = news{}
		err = decoder.Decode(&n)
	}
	if n.Outcome != nil {
		c.outcome = *n.Outcome
	} else {
		c.err = fmt.Errorf("%w: it ended without a word", ErrGuard)
		c.killGroup()
	}
	_, _ = c.process.Wait() // the exit code has no further information
}

// PID returns the process id of the command, which leads its process group, or 0 if it could not be started.
func (c *Child) PID() int { return c.pid }

// Ended returns a channel that is closed when no process of the command is left, except those that may stay. See
// Outcome.
func (c *Child) Ended() <-chan struct{} { return c.ended }

// Outcome returns how the command ended. Call it after Ended is closed.
func (c *Child) Outcome() (Outcome, error) { return c.outcome, c.err }

// Stopped returns a channel with the signals that stopped the command. A SIGTSTP, as from Ctrl-Z, has already been
// undone, unless Spec.Suspendable is set.
func (c *Child) Stopped() <-chan syscall.Signal { return c.stopped }

// Extend sets the time until which the command may run.
func (c *Child) Extend(until Instant) { c.send(order{Until: until}, sendWithin) }

// Signal sends a signal to the command's process group.
func (c *Child) Signal(s syscall.Signal) { c.send(order{Signal: int(s)}, sendWithin) }

// Pass sends a signal only to the command, as if the sender had signalled it directly.
func (c *Child) Pass(s syscall.Signal) { c.send(order{Signal: int(s), Alone: true}, sendWithin) }

// End asks the command to end now. It is killed after the given time, or earlier if its time is over.
func (c *Child) End(within time.Duration) { c.send(order{KillAt: In(within)}, sendWithin) }

// Stop sends a signal only to the command, which then ends its own children. After the given time, all remaining
// processes are killed. Processes that the command leaves behind get SIGTERM first.
func (c *Child) Stop(s syscall.Signal, within time.Duration) {
	c.send(order{Signal: int(s), KillAt: In(within)}, sendWithin)
}

// Kill kills the command's process group without the guard, for a guard that does not work.
func (c *Child) Kill() {
	select {
	case <-c.ended:
	default:
		c.killGroup()
	}
}

func (c *Child) killGroup() {
	if c.pid > 0 {
		_ = syscall.Kill(-c.pid, syscall.SIGKILL) // ESRCH means that it has ended
	}
}

// sendWithin is the time limit for an order to the guard. If a hanging guard has no room for it, the order is lost, and
// the earlier time remains valid. The limit is much longer than a write needs, so that a process that was stalled for a
// moment does not lose a signal.
const sendWithin = time.Second

// send has no effect if the guard has ended, which its messages report. An order fits into the pipe, so it is written
// completely or not at all. With within 0 there is no time limit.
func (c *Child) send(o order, within time.Duration) {
	line, err := json.Marshal(o)
	if err != nil {
		return // impossible: no field can fail
	}
	c.sending.Lock()
	defer c.sending.Unlock()
	var until time.Time
	if within > 0 {
		until = time.Now().Add(within)
	}
	_ = c.orders.SetWriteDeadline(until)
	_, _ = c.orders.Write(append(line, '\n'))
}
