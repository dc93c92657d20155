package nodecmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/httpapi"
	"github.com/quiescehq/quiesce/internal/node"
	"github.com/quiescehq/quiesce/internal/node/config"
)

// Main runs the program and exits. linked is the version that the linker has set, or "".
func Main(linked string) {
	if linked != "" {
		release = linked
	}
	httpapi.SetReleaseMode()
	os.Exit(run(os.Args[1:], os.Getenv, os.Stdout, os.Stderr))
}

const unconfigured = "quiesce-node: a node needs a configuration. Write one with quiesce-node init --mysql URL --redis URL, " +
	"name yours with --config FILE, or try Quiesce without one by running quiesce-node dev"

// isUnconfigured reports whether neither a flag nor a variable has named a configuration.
func isUnconfigured(cfg config.Config, args []string, getenv func(string) string) bool {
	return len(args) == 0 && getenv("QUIESCE_CONFIG") == "" && cfg.NodeID == "" && cfg.DataDir == ""
}

func run(args []string, getenv func(string) string, stdout, stderr io.Writer) int {
	if len(args) > 0 && args[0] == "recover" {
		return recoverNode(args[1:], getenv, stdout, stderr)
	}
	if len(args) > 0 && args[0] == "init" {
		return initNode(args[1:], getenv, os.Stdin, stdout, stderr)
	}
	if len(args) > 0 && args[0] == "add" {
		return addServer(args[1:], getenv, os.Stdin, stdout, stderr)
	}
	if len(args) > 0 && args[0] == "dev" {
		return devCluster(args[1:], getenv, stdout, stderr)
	}
	if len(args) == 1 && (args[0] == "version" || args[0] == "help") {
		args = []string{"--" + args[0]}
	}
	if len(args) > 0 && args[0] == "check" {
		return checkNode(args[1:], getenv, stdout, stderr)
	}
	if len(args) > 0 && args[0] == "key" {
		return keyCommand(args[1:], stdout, stderr)
	}
	cfg, err := config.Load(args, getenv, stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case errors.Is(err, config.ErrVersion):
		fmt.Fprintln(stdout, "quiesce-node", version())
		return 0
	case err != nil && isUnconfigured(cfg, args, getenv):
		fmt.Fprintln(stderr, unconfigured)
		return exitUsage
	case err != nil:
		return complain(config.Config{}, stderr, err)
	}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	defer signal.Stop(signals)
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	sink := openLog(stderr)
	defer sink.Flush()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go endOnSignals(signals, cancel, sink) // runs until the process ends
	fatal := func(err error) { exit(sink, complain(cfg, sink, err)) }
	err = serve(ctx, cfg, node.NewLogger(cfg, sink), fatal, func(n *node.Node) {
		go reloadOnSignals(ctx, hangups, n, func() (config.Config, error) { return config.Load(args, getenv, io.Discard) })
		go tuneGC(ctx, getenv)
	})
	if err != nil {
		return complain(cfg, sink, err)
	}
	return 0
}

// reloadOnSignals reloads the node at each signal, until ctx ends.
func reloadOnSignals(ctx context.Context, signals <-chan os.Signal, n *node.Node, load func() (config.Config, error)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-signals:
			_ = n.Reload(load) // it logs the outcome
		}
	}
}

// forceAfter is the time from the first signal after which another one ends the process at once. Some supervisors
// signal a process and its group, which causes two signals within milliseconds.
const forceAfter = time.Second

// endOnSignals begins to stop at the first SIGTERM or SIGINT. Another one ends the process at once if it comes a second
// or more later.
func endOnSignals(signals <-chan os.Signal, begin context.CancelFunc, stderr *node.LogSink) {
	<-signals
	first := time.Now()
	begin()
	for sig := range signals {
		if time.Since(first) >= forceAfter {
			fmt.Fprintf(stderr, "quiesce-node: another signal (%s): exiting at once, without leaving\n", sig)
			exit(stderr, exitSignal+int(sig.(syscall.Signal)))
		}
	}
}

// version is set by the linker in a release; a build from a checkout shows its revision.
var release = "0.1.0-dev"

func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return release
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 12 {
			return release + "+" + s.Value[:12]
		}
	}
	if v := info.Main.Version; v != "" && v != "(devel)" { // go install ...@version
		return strings.TrimPrefix(v, "v")
	}
	return release
}
