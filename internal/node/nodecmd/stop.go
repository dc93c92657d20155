package nodecmd

import (
	"context"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/internal/node"
	"github.com/quiescehq/quiesce/internal/node/config"
)

// closeWithin is how long a node that has left its cluster, or has not joined it yet, may take to close. Its process then ends
// without waiting for a server, a client or a disk that hangs. That loses nothing, because a node survives kill -9 at any moment.
const closeWithin = 2500 * time.Millisecond

// openLog returns standard error for a process that must outlive the reader of its log.
func openLog(stderr io.Writer) *node.LogSink {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	return node.NewLogSink(&lastWord{out: stderr})
}

// exit ends the process after its last lines, if their reader takes them.
func exit(stderr *node.LogSink, code int) {
	stderr.Flush()
	os.Exit(code)
}

// serve opens a node, calls opened, and runs the node until stop ends. It does not wait for a node that hangs while it stops, so
// the caller must end the process.
func serve(stop context.Context, cfg config.Config, log *slog.Logger, fatal func(error), opened func(*node.Node)) error {
	running := make(chan *node.Node, 1)
	ended := make(chan error, 1)
	go func() {
		n, err := node.Open(cfg, version(), log, fatal)
		if err == nil {
			running <- n
			opened(n)
			err = n.Run(stop)
		}
		ended <- err
	}()

	select {
	case err := <-ended:
		return err
	case <-stop.Done():
	}

	// Leaving the cluster may take the whole shutdown timeout.
	limit, cancel := context.WithTimeout(context.WithoutCancel(stop), cfg.ShutdownTimeout)
	defer cancel()
	select {
	case n := <-running:
		select {
		case err := <-ended:
			return err
		case <-n.Departed():
		case <-limit.Done():
		}
	default: // the node is still opening its data folder
	}

	// Closing gets little time, because cutting it short loses nothing.
	select {
	case err := <-ended:
		return err
	case <-time.After(closeWithin):
	case <-limit.Done():
	}

	log.Warn("exiting without waiting any longer for other nodes, connections and files; nothing acknowledged is lost")
	return nil
}
