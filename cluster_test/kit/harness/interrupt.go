package harness

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// forceAfter is the time from the first signal after which another signal ends the process at once. One request to stop
// may be two signals within milliseconds, because supervisors signal both a process and its process group.
const forceAfter = time.Second

// Interrupted returns the context of a program. It ends at the first SIGINT or SIGTERM. If another signal comes a
// second or more later, it ends the process at once, and the kernel kills its children.
func Interrupted() (context.Context, context.CancelFunc) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	context.AfterFunc(ctx, func() { time.AfterFunc(forceAfter, stop) })
	return ctx, stop
}

// LetChildrenReceiveSignals is for the TestMain of tests that send SIGHUP or SIGINT. The first is ignored under nohup, and the
// second in the background of a script. Child processes would inherit that. They do not inherit a handler, so this process
// catches and discards such a signal instead.
func LetChildrenReceiveSignals() {
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
}
