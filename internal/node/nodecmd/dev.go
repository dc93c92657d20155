package nodecmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/node/devcluster"
)

const devPort = 7400 // where the command line and the SDK look first

// devCluster runs three nodes until a signal arrives.
func devCluster(args []string, getenv func(string) string, stdout, stderr io.Writer) int {
	sink := openLog(stderr)
	defer sink.Flush()
	stderr = sink

	fail := func(err error) int {
		if isUsage(err) { // there is no configuration to correct
			return failCommand(stderr, "dev", err)
		}
		return complain(config.Config{Dev: true}, stderr, err)
	}

	o := devcluster.Options{Version: version(), Log: stderr, Fatal: func(err error) { exit(sink, fail(err)) }}
	flags := flag.NewFlagSet("quiesce-node dev", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.IntVar(&o.Port, "port", devPort, "port of the first node; the other nodes use the next two, and 0 picks free ports")
	var asked serverFlags
	asked.flags(flags)
	flags.StringVar(&o.LogLevel, "log-level", "error", "log level: debug, info, warn or error")
	example := flags.Bool("example", false, "run a small service and a job")

	err := flags.Parse(args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprintln(stderr, "usage: quiesce-node dev [FLAGS]\n\nRun a trial cluster of three nodes in this process, on loopback and without authentication. Its state is lost when it ends.")
		flags.SetOutput(stderr)
		flags.PrintDefaults()
		return 0
	case err != nil:
	case flags.NArg() > 0:
		err = fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case (asked.mysql == "") != (asked.redis == ""):
		err = errors.New("--mysql and --redis go together: a cache needs both")
	case o.Port < 0 || o.Port > 65533:
		err = errors.New("--port must be from 0 to 65533")
	}
	if err != nil {
		return fail(config.UsageError{Err: fmt.Errorf("%w (dev -h lists the flags)", err)})
	}

	var cacheCommand string
	if asked.mysql != "" {
		if cacheCommand, err = prepareServers(&o, asked, getenv, stdout); err != nil {
			return failCommand(stderr, "dev", err)
		}
	}

	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	defer signal.Stop(signals)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go endOnSignals(signals, cancel, sink)

	cluster, err := devcluster.Start(o)
	if err != nil {
		return fail(err)
	}

	if cluster.Ready(ctx) == nil {
		greet(stdout, cluster.Addrs, cacheCommand, *example)
		if *example {
			cluster.Example(ctx, slog.New(slog.NewTextHandler(stderr, &slog.HandlerOptions{Level: slog.LevelError})))
		}
		<-ctx.Done()
	}

	if err := cluster.Stop(); err != nil {
		return fail(err)
	}
	return 0
}

// prepareServers logs in to the user's servers and puts them into the options. The nodes use the given account, because a
// trial should leave no account behind. It returns the command that caches a table.
func prepareServers(o *devcluster.Options, asked serverFlags, getenv func(string) string, out io.Writer) (string, error) {
	ctx := context.Background()
	source, target, err := asked.parse(getenv, out)
	if err != nil {
		return "", err
	}
	servers, err := asked.logIn(ctx, source, target, out)
	if err != nil {
		return "", err
	}
	defer servers.Close()

	o.MySQL, o.Redis, o.Triggers = servers.MySQL.URL(), servers.Redis.URL(), asked.triggers
	defer fmt.Fprintln(out)
	if o.Triggers {
		return firstCache(servers, true), nil
	}

	if servers.CreateMarker(ctx) {
		step(out, "marker", "created the table quiesce_marker, by which the nodes learn when a commit is visible; drop it after the trial")
	}

	missing, err := servers.Missing(ctx)
	if len(missing) > 0 {
		fmt.Fprintln(out, "\nThis account cannot follow the binary log yet. Have an administrator run these statements; the nodes need no restart:")
		printSQL(out, missing)
	}
	return firstCache(servers, false), err
}

// greet says where the cluster is, and what to try. cacheCommand is empty without servers.
func greet(out io.Writer, addrs []string, cacheCommand string, example bool) {
	fmt.Fprintf(out, "Three nodes are ready, in memory and without any security. Ctrl-C ends them.\n\n")
	fmt.Fprintf(out, "The page: http://%s/ui/\n\n", addrs[0])
	fmt.Fprintf(out, "Try this in another terminal (in a checkout, use go run ./cmd/quiesce for quiesce):\n\n")

	lines := []string{"export QUIESCE_ADDRS=" + strings.Join(addrs, ","), "quiesce status", "quiesce lock run nightly -- echo mine"}
	if example {
		lines = append(lines, "quiesce why lock/"+devcluster.ExampleLock, "quiesce rollout new --service "+devcluster.ExampleService+" --start --watch")
	}
	if cacheCommand != "" {
		lines = append(lines, cacheCommand)
	}
	fmt.Fprintf(out, "    %s\n", strings.Join(lines, "\n    "))

	if cacheCommand != "" {
		fmt.Fprintln(out, "\nRun quiesce cache rm before you stop the nodes. Otherwise, what cache add created stays in MySQL and Redis.")
	} else if !example {
		fmt.Fprintln(out, "\nAdd --example to run a sample service and job, or --mysql URL --redis URL to use your own servers.")
	}
}
