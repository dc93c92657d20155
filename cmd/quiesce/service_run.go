package main

import (
	"context"
	"crypto/rand"
	"errors"
	"math"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cmd/quiesce/guard"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// serviceRun is one run of a command as an instance of a service.
type serviceRun struct {
	cli     *cli
	command []string
	path    string // of the command's program

	service      string
	name         string
	address      string
	release      string
	grace        time.Duration
	lameDuck     time.Duration
	timeout      time.Duration // for the command after its signal, or 0
	set          func(flag string) bool
	ttl          time.Duration
	intent       string
	recycles     bool
	platform     string
	gate         gate
	drainFile    string
	drainSignal  string
	signal       syscall.Signal
	verbose      bool
	exitWhenLost bool
	socketFlags  socketFlags
}

// Environment variables of a command that runs as an instance, besides client.EnvAddrs and client.EnvInstance.
const (
	envService    = "QUIESCE_SERVICE"
	envInstanceID = "QUIESCE_INSTANCE_ID" // not set if the cluster could not be reached at the start
)

const runLong = `Run any program as an instance of a service, so that it can be drained and restarted like one with the client
library. Do not use this for programs with the client library: they would register twice.

The instance is ready when --ready-file exists or --ready-url answers 2xx, or at once if neither is given.
The URL is asked every second for as long as the command runs. After three failures in a row the instance is not
available until the next 2xx: it counts against the budget and stops a rollout. The command is not ended.

It stops on SIGTERM, SIGINT or --drain-signal, when its terminal is closed, or when an operator drains it:

  1. It serves until the disruption budget has room. After a signal it waits only for a part of --grace.
  2. --draining-file is created, so that your readiness probe can fail.
  3. The command serves for --lame-duck.
  4. The command gets --drain-signal. Until then the drain can be undone.
  5. After a signal the command gets SIGKILL near the end of --grace. Otherwise it may take as long as it needs.
     --drain-timeout limits both.

The command finds a socket for locks, elections and drain notices in QUIESCE_SOCKET: see docs/socket.md. If it has
a "drain" connection open, step 4 first tells it so, and waits until it has closed that connection.

Other signals are passed on, to the command alone. If the cluster cannot be reached or is full, the command still
starts and stops. If the lease ends, the command keeps running, and the instance registers again.

The exit code is that of the command; 75 if it had to be killed, 76 if the instance was replaced or forced,
and 128+n if another signal n came a second or more after the first.`

func (c *cli) runCommand() *cobra.Command {
	r := &serviceRun{cli: c}
	cmd := &cobra.Command{
		Use:   "run --service NAME -- COMMAND [ARGUMENT...]",
		Short: "Run any program as an instance of a service",
		Long:  runLong,
		Example: `  quiesce run --service orders --ready-url http://127.0.0.1:8080/healthz --draining-file /run/orders/draining -- ./orders
  quiesce run --service web --grace 40s --drain-signal QUIT -- nginx -g 'daemon off;'`,
		RunE: func(cmd *cobra.Command, args []string) error {
			r.set = cmd.Flags().Changed
			if err := r.parse(args, cmd.ArgsLenAtDash()); err != nil {
				return err
			}
			return r.run(cmd.Context())
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&r.service, "service", c.getenv(envService), "name of the service ($"+envService+")")
	flags.StringVar(&r.name, "name", c.getenv(client.EnvInstance),
		"name of the instance, which should stay the same across restarts ($"+client.EnvInstance+", default the host name with a random part)")
	flags.StringVar(&r.address, "address", "", "host:port of the instance; without it, the endpoints of the service leave it out")
	flags.StringVar(&r.release, "release", c.getenv(client.EnvRelease),
		"the release that the command is, such as a version or a commit, for quiesce rollout new --release ($"+client.EnvRelease+")")
	flags.DurationVar(&r.grace, "grace", graceFrom(c.getenv(client.EnvGrace)),
		"time between the platform's SIGTERM and its SIGKILL; set a little less ($"+client.EnvGrace+")")
	flags.DurationVar(&r.lameDuck, "lame-duck", 0,
		"how long to serve after the instance is no longer ready: two probe periods or more ($"+client.EnvLameDuck+", default 3s, less if --grace is below 25s)")
	flags.DurationVar(&r.timeout, "drain-timeout", 0,
		"how long the command may take after --drain-signal (default the rest of --grace)")
	flags.DurationVar(&r.ttl, "ttl", 10*time.Second,
		"length of the lease: after this long without a keepalive, the instance counts as lost")
	flags.StringVar(&r.intent, "intent", api.IntentRestart,
		"restart: a replacement will come after a stop; remove: none will come")
	flags.BoolVar(&r.recycles, "recycles", false,
		"the command exits with 0 on purpose, as a worker does at its time limit, so that is no crash")
	flags.StringVar(&r.platform, "platform", "",
		"kubernetes or none (default kubernetes if $"+envKubernetes+" is set)")
	flags.StringVar(&r.gate.file, "ready-file", "",
		"the instance is ready when this file exists; it is removed at the start and at the end")
	flags.StringVar(&r.gate.url, "ready-url", "", "the instance is ready while this URL returns 2xx")
	flags.BoolVar(&r.gate.once, "ready-once", false, "ask --ready-url only until its first 2xx")
	flags.BoolVar(&r.exitWhenLost, "exit-when-lost", false,
		"end the command with code 76 when the lease has ended ($"+client.EnvExitWhenLost+")")
	flags.StringVar(&r.drainFile, "draining-file", "", "file that exists while the instance is draining or paused")
	flags.StringVar(&r.drainSignal, "drain-signal", "TERM", "signal that asks the command to end")
	flags.StringVar(&r.socketFlags.path, "socket", "", "`PATH` of the command's socket (default in a new temporary directory)")
	r.socketFlags.addAccessFlags(flags)
	flags.BoolVarP(&r.verbose, "verbose", "v", false, "report each step on standard error")
	return cmd
}

// graceFrom parses the variable. The client library reports an invalid value.
func graceFrom(text string) time.Duration {
	if grace, err := time.ParseDuration(text); err == nil {
		return grace
	}
	return client.GraceDefault
}

const (
	envKubernetes = "KUBERNETES_SERVICE_HOST"
	platformNone  = "none"
)

func wrongServiceName(name string) error {
	return usage("--service %q must have up to 63 lower-case letters, digits, dots, dashes and underscores, "+
		"and begin with a letter or digit", name)
}

// parse reads the arguments before and after the dashes.
func (r *serviceRun) parse(args []string, dash int) error {
	switch {
	case dash < 0:
		return usage("the command is missing: quiesce run --service NAME -- COMMAND [ARGUMENT...]")
	case dash > 0:
		return usage("unexpected %q before --: quiesce run --service NAME -- COMMAND [ARGUMENT...]", args[0])
	case len(args) == 0:
		return usage("the command after -- is missing")
	case r.service == "":
		return usage("--service is missing")
	case !mapping.ValidName(r.service):
		return wrongServiceName(r.service)
	case r.timeout < 0:
		return usage("--drain-timeout must not be negative, not %s", r.timeout)
	case r.intent != api.IntentRestart && r.intent != api.IntentRemove:
		return usage("--intent must be %s or %s, not %q", api.IntentRestart, api.IntentRemove, r.intent)
	}
	if err := r.gate.validate(); err != nil {
		return err
	}
	if err := r.socketFlags.validate(); err != nil {
		return err
	}
	r.command = args
	if r.name == "" {
		r.name = client.DefaultName()
	}
	if r.signal = unix.SignalNum("SIG" + strings.TrimPrefix(strings.ToUpper(r.drainSignal), "SIG")); r.signal == 0 {
		return usage("--drain-signal %q is not the name of a signal, such as TERM or QUIT", r.drainSignal)
	}
	var err error
	r.path, err = programOf(r.command[0])
	return err
}

// run registers the instance and runs the command.
func (r *serviceRun) run(ctx context.Context) error {
	if err := removeFile(r.gate.file); err != nil {
		return err
	}
	if err := prepareDrainFile(r.drainFile); err != nil {
		r.cli.say("cannot use --draining-file, so balancers may not notice a drain: " + err.Error())
	}
	signals := catch(passedOn(true))
	defer signals.stop()
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // so that a closed log pipe ends neither this program nor its command
	s := &serving{serviceRun: r, signals: signals, mark: rand.Text(), stops: make(chan os.Signal, stopsHeld)}
	removeSocket, err := s.offerSocket()
	if err != nil {
		return err
	}
	defer removeSocket()
	app, err := s.join()
	if err != nil {
		switch {
		case errors.Is(err, client.ErrGrace):
			err = usage("%w; or say so with --grace, --lame-duck and --drain-timeout", err)
		case errors.Is(err, client.ErrConfig):
			err = usage("%w", err)
		}
		return err
	}
	s.app = app
	return s.serve(ctx)
}

// join registers the instance. A signal ends the wait for a cluster that does not answer, because there is no command
// yet that would need a clean end.
func (s *serving) join() (*client.App, error) {
	type outcome struct {
		app *client.App
		err error
	}
	options, err := s.cli.withKey(s.options())
	if err != nil {
		return nil, err
	}
	joined := make(chan outcome, 1)
	go func() { // ends within seconds, or with the process
		app, err := client.Join(s.service, options...)
		joined <- outcome{app, err}
	}()
	for {
		select {
		case o := <-joined:
			return o.app, o.err
		case sig := <-s.signals.heard:
			if !asksToEnd(sig) && sig != s.signal {
				continue
			}
			select {
			case o := <-joined:
				if o.err == nil {
					s.app = o.app
					s.leave("")
				}
			case <-time.After(joinAfterSignal):
			}
			return nil, silently(128 + int(sig.(syscall.Signal)))
		}
	}
}

// withKey adds the administrator's token to the options of an instance, if --key is given.
func (c *cli) withKey(options []client.Option) ([]client.Option, error) {
	if c.key == "" {
		return options, nil
	}
	admin, err := c.access()
	if err != nil {
		return nil, usage("%w", err)
	}
	return append(options, client.With(client.Config{Token: admin.String()})), nil
}

// joinAfterSignal is how long to wait for a running registration after a signal, in order to undo it.
const joinAfterSignal = 100 * time.Millisecond

func (s *serving) options() []client.Option {
	options := []client.Option{client.FromEnv(), client.Addrs(s.cli.addrs...), client.Name(s.name), client.Address(s.address), client.Release(s.release),
		client.ManualReady(), client.ReadyCheck(s.gate.check()), client.Unguarded(), client.Signals(s.stops),
		client.NoUndoFrom(client.PhaseReject), // the command gets its signal then
		client.Labels(map[string]string{markLabel: s.mark, "command": text.Clip(s.command[0], api.LabelValueMax)}),
		client.Logger(s.cli.logger(s.verbose))}
	for flag, option := range map[string]client.Option{
		"grace": client.Grace(s.grace), "lame-duck": client.LameDuck(s.lameDuck), "ttl": client.LeaseTTL(s.ttl),
	} {
		if s.set(flag) { // otherwise the environment or the library's default applies
			options = append(options, option)
		}
	}
	if s.timeout > 0 { // one phase gets all of it, and the part that the library reserves at the end
		options = append(options, client.PhaseLimit(client.PhaseReject, s.timeout+min(s.timeout/7, 2*time.Second)), client.PhaseLimit(client.PhaseConsumers, 0),
			client.PhaseLimit(client.PhaseTransactions, 0))
	}
	if s.exitWhenLost {
		options = append(options, client.ExitWhenLost())
	}
	if s.intent == api.IntentRemove {
		options = append(options, client.Removing())
	}
	switch s.platform {
	case "":
	case platformNone:
		options = append(options, client.Platform(""))
	default:
		options = append(options, client.Platform(s.platform))
	}
	return options
}

// spec describes the command for the guard. It has no time limit, so an unreachable cluster does not end it. Its
// children end with it, so that the next run finds their ports free.
func (s *serving) spec(environment []string) guard.Spec {
	return guard.Spec{Path: s.path, Argv: s.command, Env: environment, Grace: s.grace / restParts, Rest: guard.EndRest, Until: math.MaxInt64, TTY: guard.NoTTY, Suspendable: true}
}

// restParts determines how long processes that the command left behind have between SIGTERM and SIGKILL.
const restParts = 5 // grace / restParts
